//! A node whose clock is set to the day of the fixtures, and clients that share this clock.
//!
//! Certificates, retention periods, queued mail and sync states therefore never expire.

use std::{
    fs,
    net::{SocketAddr, UdpSocket},
    path::{Path, PathBuf},
    sync::Arc,
    thread,
    time::Duration,
};

use anyhow::{Context, Result, bail, ensure};
use posthouse_tests::{
    activesync::{Connection, Phone},
    cluster::{TIMEOUT, wait},
    dav::DavClient,
    nemesis::faketime_wrapper,
    node::{NodeOptions, PASSWORD, TestNode},
    wire::{Smtp, tls_config},
};
use rustls::{ClientConfig, pki_types::UnixTime, time_provider::TimeProvider};
use serde_json::Value;
use tempfile::TempDir;

use super::GROUPWARE_LEVEL;
use crate::cluster::user_data::client::{Client, ClientOptions};

/// 2025-06-02 12:00 UTC, which is far from the nightly jobs.
pub(super) const WRITING_TIME: u64 = 1_748_865_600;
pub(super) const READING_TIME: u64 = WRITING_TIME + 1800;

const CLOCK_FILE: &str = "clock-offset";

pub(super) const REMOTE_SENDER: &str = "sender@remote.example";

/// The number of the cluster's member that lacks all data.
pub(super) const LAGGING_NODE: usize = 3;

/// The time at which clients verify certificates.
#[derive(Debug)]
struct ClientClock;

impl TimeProvider for ClientClock {
    fn current_time(&self) -> Option<UnixTime> {
        Some(UnixTime::since_unix_epoch(Duration::from_secs(READING_TIME + 1800)))
    }
}

/// A temporary directory and a clock for the nodes of one fixture.
pub(super) struct Machine {
    folder: TempDir,
    clock_offset: i64,
    pub(super) command_prefix: Vec<String>,
}

impl Machine {
    /// Starts the clock at a Unix time.
    pub(super) fn at(time: u64) -> Result<Self> {
        let folder = tempfile::tempdir()?;
        let clock_offset = i64::try_from(time)? - i64::try_from(UnixTime::now().as_secs())?;
        let mut command_prefix = faketime_wrapper(&folder.path().join(CLOCK_FILE));
        command_prefix.push("TZ=UTC".into());
        let machine = Self { folder, clock_offset, command_prefix };
        machine.shift_clock(0)?;
        machine.configure(1, "")?;
        Ok(machine)
    }

    /// Sets the nodes' clock ahead of [`Self::now`].
    pub(super) fn shift_clock(&self, seconds: i64) -> Result<()> {
        // libfaketime must never read an empty file.
        let new = self.path().join("new-clock-offset");
        fs::write(&new, format!("{:+}", self.clock_offset + seconds))?;
        Ok(fs::rename(new, self.path().join(CLOCK_FILE))?)
    }

    /// Returns the Unix time on the node's clock.
    pub(super) fn now(&self) -> u64 {
        UnixTime::now().as_secs().saturating_add_signed(self.clock_offset)
    }

    pub(super) fn path(&self) -> &Path {
        self.folder.path()
    }

    pub(super) fn data(&self, number: usize) -> PathBuf {
        self.path().join(data_folder(number))
    }

    fn configure(&self, number: usize, node_toml: &str) -> Result<()> {
        fs::create_dir_all(self.data(number))?;
        Ok(fs::write(self.data(number).join("node.toml"), node_toml)?)
    }

    /// Starts a node on each data directory. Clients use the last one.
    pub(super) fn start(self, options: &NodeOptions) -> Result<Server> {
        let machine = &self;
        // No member of a cluster may be ready before it has a quorum.
        let mut peers = thread::scope(|scope| {
            let numbers = (1..).take_while(|number| machine.data(*number).exists());
            let start = |number| scope.spawn(move || machine.start_node(number, options.clone()));
            let starting: Vec<_> = numbers.map(start).collect();
            starting.into_iter().map(|thread| thread.join().unwrap()).collect::<Result<Vec<_>>>()
        })?;
        let node = peers.pop().context("no data directory")?;
        Ok(Server { node, peers, level: posthouse_cluster::LEVEL, machine: self })
    }

    /// Creates a cluster of three nodes. Clients use the first one.
    pub(super) fn start_new_cluster(self, options: &NodeOptions) -> Result<Server> {
        let start = |number, join: Option<String>| {
            // The cluster stores these addresses, so they cannot be ephemeral.
            let link = format!("127.0.67.{number}:4041");
            self.configure(
                number,
                &format!("advertise = ['{link}']\n[listen]\nnodes = ['{link}']"),
            )?;
            let host = join.is_some().then(|| format!("mail{number}.example.test"));
            self.start_node(number, NodeOptions { host, join, link: Some(link), ..options.clone() })
        };
        let node = start(1, None)?;
        let join = |number| {
            let invite = wait(TIMEOUT, || node.json(["cluster", "invite"]))?;
            start(number, Some(invite["code"].as_str().context("no code")?.into()))
        };
        let peers = (2..=LAGGING_NODE).map(join).collect::<Result<_>>()?;
        Ok(Server { node, peers, level: posthouse_cluster::LEVEL, machine: self })
    }

    fn start_node(&self, number: usize, mut options: NodeOptions) -> Result<TestNode> {
        let stored = fs::read_to_string(self.data(number).join("node.toml"))?;
        let kept: Vec<_> = stored.lines().filter(|line| !line.starts_with("dns =")).collect();
        if options.join.is_none() {
            // Second factors need a user whose password no mail client uses.
            options.extra_answers = format!("[[users]]\nname = 'fiona'\npassword = '{PASSWORD}'\n");
        }
        TestNode::with(NodeOptions {
            command_prefix: self.command_prefix.clone(),
            data: Some(self.data(number)),
            node_toml: Some(format!("dns = '{}'\n{}\n", start_failing_dns()?, kept.join("\n"))),
            ..options
        })
    }
}

/// Returns the name of a node's data directory, which is also its name in an archive.
pub(super) fn data_folder(number: usize) -> String {
    if number == 1 { "data".into() } else { format!("data-{number}") }
}

/// Starts a DNS server that answers SERVFAIL, so that outbound mail stays in the queue.
fn start_failing_dns() -> Result<SocketAddr> {
    let socket = UdpSocket::bind("127.0.0.1:0")?;
    let address = socket.local_addr()?;
    thread::spawn(move || {
        let mut packet = [0; 4096];
        while let Ok((length, client)) = socket.recv_from(&mut packet) {
            packet[2..4].copy_from_slice(&[0x81, 0x82]);
            let _ = socket.send_to(&packet[..length], client);
        }
    });
    Ok(address)
}

pub(super) struct Server {
    /// The node that clients use.
    pub(super) node: TestNode,
    /// The other members of its cluster.
    pub(super) peers: Vec<TestNode>,
    /// The cluster level of the running program.
    pub(super) level: u32,
    pub(super) machine: Machine,
}

impl Server {
    pub(super) fn cluster_level(&self) -> Result<u32> {
        let status = self.node.json(["cluster", "status"])?;
        let level = status["domain_group"]["level"].as_u64();
        Ok(level.with_context(|| format!("no level: {status}"))?.try_into()?)
    }

    /// Waits until every node has a vote and a complete, current replica of each of the stores.
    pub(super) fn wait_for_replicas(&self) -> Result<()> {
        let count = 1 + self.peers.len();
        let is_current =
            |one: &&Value| one["voter"] == true && one["complete"] == true && one["lag"] == 0;
        wait(TIMEOUT, || {
            let status = self.node.json(["cluster", "status"])?;
            let stores = status["stores"].as_array().context("no stores")?;
            let voters = status["domain_group"]["voters"].as_array().context("no voters")?;
            ensure!(voters.len() == count && stores.len() == count, "{status}");
            for store in stores {
                let replicas = store["replicas"].as_array().context("no replicas")?;
                ensure!(replicas.iter().filter(is_current).count() == count, "{store}");
            }
            Ok(())
        })
    }

    /// Makes the clients' node the leader of each store, so that its own replicas answer them.
    pub(super) fn lead_all_stores(&self) -> Result<()> {
        let number = 1 + self.peers.len();
        for store in 1..=number {
            wait(TIMEOUT, || {
                let leader = self.node.json(["store", "list"])?[store - 1]["leader"].take();
                if leader != number {
                    self.node.json(format!("store transfer {store} {number} --yes").split(' '))?;
                    bail!("node {leader} leads store {store}");
                }
                Ok(())
            })?;
        }
        Ok(())
    }

    fn tls(&self) -> Result<Arc<ClientConfig>> {
        let mut config = tls_config(&self.node.ca())?;
        Arc::make_mut(&mut config).time_provider = Arc::new(ClientClock);
        Ok(config)
    }

    pub(super) fn anna(&self) -> Result<Client<'_>> {
        self.client("anna")
    }

    pub(super) fn client<'a>(&'a self, user: &'a str) -> Result<Client<'a>> {
        let options = ClientOptions {
            tls: self.tls()?,
            command_prefix: self.machine.command_prefix.clone(),
            has_jmap: self.level >= GROUPWARE_LEVEL,
        };
        Client::with(&self.node, user, "example.test", options)
    }

    pub(super) fn dav(&self, user: &str) -> Result<DavClient> {
        DavClient::new(&self.node, self.machine.command_prefix.clone(), user)
    }

    /// Returns Anna's phone without any keys.
    pub(super) fn phone(&self) -> Result<Phone> {
        self.device("anna", "Phone1")
    }

    pub(super) fn device(&self, user: &str, id: &str) -> Result<Phone> {
        Ok(Phone::new(Connection::to(self.node.port("https"), self.tls()?, user, id)))
    }

    /// Delivers a message from another server.
    pub(super) fn deliver(&self, recipient: &str, text: &str) -> Result<()> {
        let reply = Smtp::connect(self.node.port("smtp"))?.deliver(recipient, text)?;
        ensure!(reply.starts_with("250"), "{recipient}: {reply}");
        Ok(())
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // libfaketime leaves files in /dev/shm if its process is killed.
        for node in self.peers.iter_mut().chain([&mut self.node]) {
            let _ = node.stop();
        }
    }
}

/// Sends a [`message`] in an open session.
pub(super) fn send(smtp: &mut Smtp, from: &str, to: &str, subject: &str) -> Result<()> {
    for command in [
        format!("MAIL FROM:<{from}>"),
        format!("RCPT TO:<{to}>"),
        "DATA".into(),
        message(from, to, subject) + "\r\n.",
    ] {
        let reply = smtp.command(&command)?;
        ensure!(reply.starts_with(['2', '3']), "{command}: {reply}");
    }
    Ok(())
}

/// Builds a message with 8-bit text and an attachment that is large enough to be compressed.
pub(super) fn message(from: &str, to: &str, subject: &str) -> String {
    let attachment = "date,boat,crew,distance,time,weather,remarks\r\n".repeat(30);
    format!(
        "From: {from}\r\nTo: {to}\r\nSubject: {subject}\r\nMessage-ID: <{subject}.{to}>\r\n\
         Date: Mon, 2 Jun 2025 12:00:00 +0000\r\nMIME-Version: 1.0\r\n\
         Content-Type: multipart/mixed; boundary=part\r\n\r\n\
         --part\r\nContent-Type: text/plain; charset=utf-8\r\n\
         Content-Transfer-Encoding: 8bit\r\n\r\nGrüße from the regatta\r\n\
         --part\r\nContent-Type: text/csv; name=log.csv\r\n\r\n{attachment}--part--"
    )
}
