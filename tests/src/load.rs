//! Generates SMTP, IMAP, CalDAV and admin API load during fault injection, and records every
//! operation. The load is bounded: the number of clients is fixed, and each sleeps after every
//! operation.

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{
        Arc, Mutex, PoisonError, RwLock,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    thread::JoinHandle,
    time::Duration,
};

use anyhow::{Context, Result, bail, ensure};
use rustls::ClientConfig;

use crate::{
    cluster::{TestCluster, wait},
    history::{HistoryRecorder, MailboxView, Op, OpOutcome, OpRecord},
    node::PASSWORD,
    wire::{Imap, LineStream, Smtp, tls_config},
};

mod api;
mod calendar;
mod clients;
mod content;
mod mailbox;
mod phone;
mod workloads;

pub use api::ApiClient;
pub use calendar::{ATTENDEE, ORGANIZER, read_final_meetings};
pub use content::{LARGE_MARKER, body, message};
pub use mailbox::{append, view};
pub use phone::PhoneLoad;
pub use workloads::{WorkloadKind, Workloads};

/// The setting that the clients use as a register. None of their other operations depends on it.
pub const REGISTER_SETTING: &str = "ldap.size_limit";
/// The value of the setting that represents an empty register.
pub const SETTING_EMPTY: u64 = 10;

/// The addresses and TLS configuration with which clients reach a node.
#[derive(Clone)]
pub struct NodeEndpoint {
    smtp: SocketAddr,
    imaps: SocketAddr,
    admin: SocketAddr,
    https: SocketAddr,
    tls: Arc<ClientConfig>,
}

impl NodeEndpoint {
    pub fn for_node(cluster: &TestCluster, number: usize) -> Result<Self> {
        let node = cluster.node(number);
        let port = |name: &str| {
            node.ports.get(name).copied().with_context(|| format!("node {number} has no {name}"))
        };
        Ok(Self {
            smtp: port("smtp")?,
            imaps: port("imaps")?,
            admin: port("admin")?,
            https: port("https")?,
            tls: tls_config(&node.ca())?,
        })
    }

    /// Connects an SMTP client.
    pub fn smtp(&self, timeout: Duration) -> Result<Smtp> {
        Smtp::greet(LineStream::plain_with_timeout(self.smtp, timeout)?)
    }

    /// Connects an IMAP client and logs in.
    pub fn imap(&self, user: &str, timeout: Duration) -> Result<Imap> {
        Imap::login_over(
            LineStream::tls_with_timeout(self.imaps, &self.tls, timeout)?,
            user,
            PASSWORD,
        )
    }

    /// Logs in to the admin API as the administrator.
    pub fn web(&self, timeout: Duration) -> Result<ApiClient> {
        ApiClient::login(self.admin, self.tls.clone(), timeout)
    }
}

/// The composition and pace of the load.
#[derive(Clone, Debug)]
pub struct LoadOptions {
    /// The users whose mailboxes are used.
    pub mailboxes: Vec<String>,
    /// The number of clients that send mail by SMTP.
    pub senders: usize,
    /// The number of clients that append messages by IMAP and expunge some of them.
    pub appenders: usize,
    /// The number of clients that read the mailboxes.
    pub readers: usize,
    /// The number of clients that write and read the flags of one message.
    pub flag_clients: usize,
    /// The number of clients that write and read one setting.
    pub setting_clients: usize,
    /// The number of clients that create events with an attendee. [`read_final_meetings`] returns
    /// the results.
    pub organizers: usize,
    /// The workloads for other features. [`Load::take_workloads`] returns them for checking.
    pub workloads: Vec<WorkloadKind>,
    /// How long each client sleeps after an operation.
    pub think_time: Duration,
    /// How long a client waits for a response.
    pub timeout: Duration,
    /// Every nth message is too large to be stored inline in the Raft log. Zero disables large
    /// messages.
    pub large_every: u64,
    /// The prefix of all Message-IDs.
    pub tag: String,
}

impl Default for LoadOptions {
    fn default() -> Self {
        Self {
            mailboxes: ["anna", "bob", "chen"].map(str::to_owned).to_vec(),
            senders: 3,
            appenders: 2,
            readers: 2,
            flag_clients: 2,
            setting_clients: 2,
            organizers: 0,
            workloads: Vec::new(),
            think_time: Duration::from_millis(15),
            timeout: Duration::from_secs(5),
            large_every: 8,
            tag: "m".to_owned(),
        }
    }
}

/// The state that all clients share.
struct LoadState {
    options: LoadOptions,
    recorder: HistoryRecorder,
    nodes: RwLock<Vec<Option<NodeEndpoint>>>,
    stop: AtomicBool,
    number: AtomicU64,
    phone_actions: AtomicU64,
    register: Mutex<Option<FlagRegister>>,
    /// The process id of each node at the last refresh.
    pids: Mutex<BTreeMap<usize, u32>>,
}

/// A message whose flags serve as a register.
#[derive(Clone)]
struct FlagRegister {
    uid: u32,
    name: String,
    written: u64,
}

impl LoadState {
    fn is_stopped(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }

    fn next(&self) -> u64 {
        self.number.fetch_add(1, Ordering::Relaxed)
    }

    /// Returns the endpoint of a node, unless the node was down at the last refresh.
    fn endpoint(&self, node: usize) -> Option<NodeEndpoint> {
        let nodes = self.nodes.read().unwrap_or_else(PoisonError::into_inner);
        nodes.get(node - 1).cloned().flatten()
    }

    fn count(&self) -> usize {
        self.nodes.read().unwrap_or_else(PoisonError::into_inner).len()
    }
}

/// The loop that a client runs until the load is stopped.
type ClientLoop = fn(&LoadState, clients::ClientSlot);

/// The running load clients. Dropping this value stops them.
pub struct Load {
    shared: Arc<LoadState>,
    threads: Vec<JoinHandle<()>>,
    workloads: Workloads,
}

impl Load {
    /// Starts the clients.
    pub fn start(cluster: &TestCluster, options: LoadOptions) -> Result<Self> {
        let shared = Arc::new(LoadState {
            recorder: HistoryRecorder::new(None)?,
            nodes: RwLock::default(),
            stop: AtomicBool::new(false),
            number: AtomicU64::new(0),
            phone_actions: AtomicU64::new(0),
            register: Mutex::default(),
            pids: Mutex::default(),
            options,
        });
        let mut load = Self { shared, threads: Vec::new(), workloads: Workloads::default() };
        load.refresh(cluster);
        if load.shared.options.setting_clients > 0 {
            load.reset_setting(cluster)?;
        }
        load.workloads = Workloads::start(cluster, &load.shared)?;
        let options = load.shared.options.clone();
        let kinds: [(usize, ClientLoop); 6] = [
            (options.senders, clients::send),
            (options.appenders, clients::append),
            (options.readers, clients::read),
            (options.flag_clients, clients::flag),
            (options.setting_clients, clients::set),
            (options.organizers, clients::invite),
        ];
        for (count, work) in kinds {
            for number in 0..count {
                let shared = load.shared.clone();
                let client = load.threads.len() as u32 + 1;
                let slot = clients::ClientSlot { client, number };
                load.threads.push(std::thread::spawn(move || work(&shared, slot)));
            }
        }
        Ok(load)
    }

    /// Updates the endpoints of the nodes. Call this after a node has started or stopped.
    pub fn refresh(&self, cluster: &TestCluster) {
        let mut pids = self.shared.pids.lock().unwrap_or_else(PoisonError::into_inner);
        for number in cluster.running() {
            let pid = cluster.node(number).pid();
            if pids.insert(number, pid).is_some_and(|before| before != pid) {
                self.recorder().record(0, number, Op::Start, || OpOutcome::Done);
            }
        }
        let endpoint_for = |number: usize| {
            let running = cluster.node(number).is_running();
            running.then(|| NodeEndpoint::for_node(cluster, number).ok()).flatten()
        };
        let found = (1..=cluster.count()).map(endpoint_for).collect();
        *self.shared.nodes.write().unwrap_or_else(PoisonError::into_inner) = found;
    }

    /// Resets the setting to its empty value, and waits until all nodes report that value.
    fn reset_setting(&self, cluster: &TestCluster) -> Result<()> {
        let timeout = Duration::from_secs(20);
        for (position, number) in cluster.running().into_iter().enumerate() {
            let web = wait(timeout, || NodeEndpoint::for_node(cluster, number)?.web(timeout))?;
            wait(timeout, || {
                if position == 0 {
                    let (status, text) = web.set(REGISTER_SETTING, SETTING_EMPTY)?;
                    ensure!(status == 200, "{status} {text}");
                }
                let value = web.setting(REGISTER_SETTING)?;
                ensure!(value == SETTING_EMPTY, "node {number} shows {value}");
                Ok(())
            })?;
        }
        Ok(())
    }

    pub fn recorder(&self) -> &HistoryRecorder {
        &self.shared.recorder
    }

    /// Waits until `more` further operations have been acknowledged.
    pub fn wait_for(&self, more: usize, timeout: Duration) -> Result<()> {
        let done = || self.recorder().history().iter().filter(|r| r.outcome.is_done()).count();
        let begin = done();
        wait(timeout, || {
            let now = done() - begin;
            ensure!(now >= more, "{now} of {more} operations were acknowledged");
            std::thread::sleep(Duration::from_millis(20));
            Ok(())
        })
    }

    /// Stops the clients and returns the history.
    pub fn finish(mut self) -> Vec<OpRecord> {
        self.shared.stop.store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
        self.shared.recorder.history()
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        self.shared.stop.store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
    }
}

/// Waits until the queue is empty and reads the mailboxes through one node. Also returns the
/// Message-IDs whose content differs from what was sent.
pub fn read_final_views(
    cluster: &TestCluster,
    number: usize,
    mailboxes: &[String],
) -> Result<(BTreeMap<String, MailboxView>, Vec<String>)> {
    cluster.wait_until_delivered()?;
    let timeout = Duration::from_secs(30);
    let (mut views, mut damaged) = (BTreeMap::new(), Vec::new());
    for mailbox in mailboxes {
        let mut imap = NodeEndpoint::for_node(cluster, number)?.imap(mailbox, timeout)?;
        let seen = view(&mut imap, 1)?;
        let bodies = mailbox::fetch_bodies(&mut imap)?;
        for (uid, id) in &seen.messages {
            let text = bodies.get(uid).map_or("", String::as_str);
            if text.trim_end() != body(id).trim_end() {
                damaged.push(format!("{id} ({} bytes)", text.len()));
            }
        }
        views.insert(mailbox.clone(), seen);
    }
    Ok((views, damaged))
}

/// Expunges all messages from the INBOX of each user, so that the next round starts with empty
/// ones.
pub fn empty_inboxes(cluster: &TestCluster, number: usize, mailboxes: &[String]) -> Result<()> {
    for mailbox in mailboxes {
        let mut imap =
            NodeEndpoint::for_node(cluster, number)?.imap(mailbox, Duration::from_secs(60))?;
        imap.ok("SELECT INBOX")?;
        if imap.command("UID STORE 1:* +FLAGS.SILENT (\\Deleted)")?.is_empty() {
            bail!("no answer");
        }
        imap.ok("EXPUNGE")?;
    }
    Ok(())
}

/// Returns the register name for the flags of a message.
fn register_name(mailbox: &str, uid: u32) -> String {
    format!("flags:{mailbox}:{uid}")
}

/// Returns the outcome of a rejected operation.
fn rejection(temporary: bool, text: String) -> OpOutcome {
    if temporary { OpOutcome::Temporary(text) } else { OpOutcome::Permanent(text) }
}

/// Returns the register name for the setting.
pub fn setting_register() -> String {
    format!("{}{REGISTER_SETTING}", crate::checker::register::LOCAL_READ_PREFIX)
}

/// Sends a message to one mailbox. Returns the outcome according to the reply code, and whether the
/// connection can be reused.
fn deliver(smtp: &mut Smtp, mailbox: &str, text: &str) -> (OpOutcome, bool) {
    let begin = [
        "MAIL FROM:<sender@remote.example>".to_owned(),
        format!("RCPT TO:<{mailbox}@example.test>"),
        "DATA".to_owned(),
    ];
    for line in begin {
        match smtp.command(&line) {
            Ok(reply) if reply.starts_with(['2', '3']) => {}
            Ok(reply) => {
                let reusable = !reply.starts_with("421") && smtp.command("RSET").is_ok();
                return (rejection(reply.starts_with('4'), reply), reusable);
            }
            // The message data has not been sent, so it cannot have been accepted.
            Err(error) => return (OpOutcome::Temporary(format!("{error:#}")), false),
        }
    }
    match smtp.command(&format!("{}\r\n.", text.trim_end_matches("\r\n"))) {
        Ok(reply) if reply.starts_with('2') => (OpOutcome::Done, true),
        Ok(reply) => {
            let reusable = !reply.starts_with("421");
            (rejection(reply.starts_with('4'), reply), reusable)
        }
        Err(error) => (OpOutcome::Unknown(format!("{error:#}")), false),
    }
}

/// Sends one message through a node and records the operation. Also returns whether the connection
/// can be reused.
pub fn send_one(
    recorder: &HistoryRecorder,
    client: u32,
    node: usize,
    smtp: &mut Smtp,
    mailbox: &str,
    id: &str,
) -> (OpOutcome, bool) {
    let op = Op::Deliver { mailbox: mailbox.to_owned(), id: id.to_owned() };
    let mut reusable = true;
    let outcome = recorder.record(client, node, op, || {
        let (outcome, usable) = deliver(smtp, mailbox, &message(id));
        reusable = usable;
        outcome
    });
    (outcome, reusable)
}
