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

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    activesync::{Connection, Phone},
    dav::DavClient,
    nemesis::faketime_wrapper,
    node::{NodeOptions, PASSWORD, TestNode},
    wire::{Smtp, tls_config},
};
use rustls::{ClientConfig, pki_types::UnixTime, time_provider::TimeProvider};
use tempfile::TempDir;

use super::{EXCHANGE_LEVEL, GROUPWARE_LEVEL};
use crate::cluster::user_data::client::{Client, ClientOptions};

/// 2025-06-02 12:00 UTC, which is far from the nightly jobs.
pub(super) const WRITING_TIME: u64 = 1_748_865_600;
pub(super) const READING_TIME: u64 = WRITING_TIME + 1800;

pub(super) const REMOTE_SENDER: &str = "sender@remote.example";

/// The commands that had another name before [`EXCHANGE_LEVEL`].
const RENAMED_COMMANDS: &[(&str, &str)] = &[
    ("backup run", "backup now"),
    ("delegate", "deputy"),
    ("etrn", "pickup"),
    ("migration users", "migration people"),
    ("recoverable-items audit", "bin trail"),
    ("recoverable-items", "bin"),
    ("retained-mailbox", "kept"),
    ("retention", "keeping"),
    ("rules out-of-office", "rules away"),
    ("schedule", "time"),
];

/// The time at which clients verify certificates.
#[derive(Debug)]
struct ClientClock;

impl TimeProvider for ClientClock {
    fn current_time(&self) -> Option<UnixTime> {
        Some(UnixTime::since_unix_epoch(Duration::from_secs(READING_TIME + 1800)))
    }
}

/// A temporary directory and a clock for one node.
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
        let offset_file = folder.path().join("clock-offset");
        fs::write(&offset_file, format!("{clock_offset:+}"))?;
        let mut command_prefix = faketime_wrapper(&offset_file);
        command_prefix.push("TZ=UTC".into());
        let machine = Self { folder, clock_offset, command_prefix };
        fs::create_dir(machine.data())?;
        fs::write(machine.data().join("node.toml"), "")?;
        Ok(machine)
    }

    /// Returns the Unix time on the node's clock.
    pub(super) fn now(&self) -> u64 {
        UnixTime::now().as_secs().saturating_add_signed(self.clock_offset)
    }

    pub(super) fn path(&self) -> &Path {
        self.folder.path()
    }

    pub(super) fn data(&self) -> PathBuf {
        self.path().join("data")
    }

    pub(super) fn start(self, program: PathBuf) -> Result<Server> {
        let stored = fs::read_to_string(self.data().join("node.toml"))?;
        let kept: Vec<_> = stored.lines().filter(|line| !line.starts_with("dns =")).collect();
        let node = TestNode::with(NodeOptions {
            binary: Some(program),
            command_prefix: self.command_prefix.clone(),
            data: Some(self.data()),
            node_toml: Some(format!("dns = '{}'\n{}\n", start_failing_dns()?, kept.join("\n"))),
            // Second factors need a user whose password no mail client uses.
            extra_answers: format!("[[users]]\nname = 'fiona'\npassword = '{PASSWORD}'\n"),
            ..NodeOptions::default()
        })?;
        Ok(Server { node, level: posthouse_cluster::LEVEL, machine: self })
    }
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
    pub(super) node: TestNode,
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

    fn tls(&self) -> Result<Arc<ClientConfig>> {
        let mut config = tls_config(&self.node.ca())?;
        Arc::make_mut(&mut config).time_provider = Arc::new(ClientClock);
        Ok(config)
    }

    pub(super) fn anna(&self) -> Result<Client<'_>> {
        let options = ClientOptions {
            tls: self.tls()?,
            command_prefix: self.machine.command_prefix.clone(),
            renamed_commands: if self.level < EXCHANGE_LEVEL { RENAMED_COMMANDS } else { &[] },
            has_jmap: self.level >= GROUPWARE_LEVEL,
        };
        Client::with(&self.node, "anna", "example.test", options)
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
        let _ = self.node.stop();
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
