//! The directory writes and WAN round trips of each everyday action at a branch.

use std::{
    thread,
    time::{Duration, Instant},
};

use anyhow::{Result, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_tests::{
    activesync::{CALENDAR, CONTACTS, INBOX, tags::contacts},
    cluster::{ClusterOptions, TIMEOUT, TestCluster, wait},
    dav::{DavClient, event},
    load::{append, message},
    node::{PASSWORD, TestNode},
    wire::{Imap, LineStream, Smtp},
};

use crate::{
    query_directory,
    user::{User, sign_in},
};

const BRANCH: usize = 2;
const USER: &str = "chen";
const ROUND_TRIP: Duration = Duration::from_millis(100);
const REPETITIONS: u32 = 10;
/// The time in which writes that are collected in batches reach the directory.
const BATCH_DELAY: Duration = Duration::from_secs(11);

/// The branch's node with the clients of its user.
struct Desk<'a> {
    node: &'a TestNode,
    user: User,
    imap: Imap,
    dav: DavClient,
    /// The number of the current action, which makes its data unique.
    serial: u32,
}

type Action = fn(&mut Desk<'_>) -> Result<()>;

const ACTIONS: &[(&str, Action)] = &[
    ("IMAP sign-in", |desk| imap(desk.node).map(drop)),
    ("Webmail sign-in", |desk| sign_in(desk.node, USER).map(drop)),
    ("POP3 session", |desk| desk.poll()),
    ("Delivery to a user with rules", |desk| desk.receive()),
    ("Submission to headquarters", |desk| desk.submit("anna@example.test")),
    ("Submission to the internet", |desk| desk.submit("eva@remote.example")),
    ("IMAP APPEND and FETCH", |desk| desk.append_and_fetch()),
    ("CalDAV PUT, and the phone's sync", |desk| desk.add_event()),
    ("A phone adds a contact", |desk| desk.add_contact()),
    ("A phone syncs the inbox", |desk| desk.sync(INBOX)),
    ("Saving a signature", |desk| desk.user.save_signature(&desk.mark())),
    ("Saving rules", |desk| desk.user.save_rules(&desk.mark())),
];

pub(crate) fn measure() -> Result<()> {
    let cluster = start()?;
    let node = cluster.node(BRANCH);
    let user = wait(TIMEOUT, || User::set_up(node, USER))?;
    let dav = DavClient::new(node, Vec::new(), USER)?;
    let mut desk = Desk { node, user, imap: imap(node)?, dav, serial: 0 };
    let without_delay: Vec<_> =
        ACTIONS.iter().map(|(_, action)| desk.shortest_time(*action)).collect::<Result<_>>()?;
    cluster.proxy.set_base_delay(1, BRANCH, ROUND_TRIP / 2);
    let applied = || {
        thread::sleep(BATCH_DELAY);
        query_directory(node, "SELECT position FROM cluster_applied")
    };
    println!("| Action | Time without delay (ms) | WAN round trips | Directory writes |");
    println!("| --- | ---: | ---: | ---: |");
    let mut before = applied()?;
    for ((name, action), local) in ACTIONS.iter().zip(without_delay) {
        let delayed = desk.shortest_time(*action)?;
        let round_trips = delayed.saturating_sub(local).div_duration_f64(ROUND_TRIP);
        let after = applied()?;
        let writes = (after - before) as f64 / f64::from(REPETITIONS);
        println!("| {name} | {} | {round_trips:.1} | {writes:.1} |", local.as_millis());
        before = after;
    }
    Ok(())
}

/// Starts a node at headquarters, and one in an independent branch that has the user's mailbox.
fn start() -> Result<TestCluster> {
    let mut cluster = TestCluster::with(ClusterOptions::nodes(1))?;
    "independent = true\n".clone_into(&mut cluster.options_mut().join_answers);
    cluster.add("branch")?;
    cluster.wait_until_healthy()?;
    cluster.move_mailbox(USER, BRANCH as u64)?;
    cluster.wait_for_leader(BRANCH, BRANCH as u64, |leader| leader == BRANCH)?;
    Ok(cluster)
}

fn imap(node: &TestNode) -> Result<Imap> {
    Imap::login(node.port("imaps"), &node.ca(), USER, PASSWORD)
}

impl Desk<'_> {
    /// Repeats an action. Its shortest time is the one that other processes have disturbed least.
    fn shortest_time(&mut self, action: Action) -> Result<Duration> {
        let mut shortest = Duration::MAX;
        for _ in 0..REPETITIONS {
            self.serial += 1;
            let started = Instant::now();
            action(self)?;
            shortest = shortest.min(started.elapsed());
        }
        Ok(shortest)
    }

    fn mark(&self) -> String {
        format!("item-{}", self.serial)
    }

    fn poll(&self) -> Result<()> {
        let mut lines = LineStream::tls(self.node.port("pop3s"), &self.node.ca())?;
        lines.line()?;
        for command in [&format!("USER {USER}"), &format!("PASS {PASSWORD}"), "STAT", "QUIT"] {
            lines.send(format!("{command}\r\n").as_bytes())?;
            let response = lines.line()?;
            ensure!(response.starts_with("+OK"), "{response}");
        }
        Ok(())
    }

    fn receive(&self) -> Result<()> {
        let mut smtp = Smtp::connect(self.node.port("smtp"))?;
        let reply = smtp.deliver(&format!("{USER}@example.test"), &message(&self.mark()))?;
        ensure!(reply.starts_with("250"), "{reply}");
        Ok(())
    }

    fn submit(&self, to: &str) -> Result<()> {
        let mut smtp =
            Smtp::greet(LineStream::tls(self.node.port("submissions"), &self.node.ca())?)?;
        for line in [
            &format!("AUTH PLAIN {}", STANDARD.encode(format!("\0{USER}\0{PASSWORD}"))),
            &format!("MAIL FROM:<{USER}@example.test>"),
            &format!("RCPT TO:<{to}>"),
            "DATA",
            &format!("From: {USER}@example.test\r\nSubject: {}\r\n\r\nHello.\r\n.", self.mark()),
        ] {
            let reply = smtp.command(line)?;
            ensure!(reply.starts_with(['2', '3']), "{reply}");
        }
        Ok(())
    }

    fn append_and_fetch(&mut self) -> Result<()> {
        let text = message(&self.mark());
        ensure!(append(&mut self.imap, &text)?.is_done(), "the message was not appended");
        self.imap.ok("SELECT INBOX")?;
        self.imap.ok("FETCH * BODY[]").map(drop)
    }

    fn add_event(&mut self) -> Result<()> {
        let mark = self.mark();
        self.dav.put(&mark, &event(&mark, "DTSTART:20990301T090000Z\r\nSUMMARY:Review"))?;
        self.sync(CALENDAR)
    }

    fn add_contact(&mut self) -> Result<()> {
        let name = contacts::FirstName.text(self.mark());
        self.user.phone.add(&self.user.phone.id(CONTACTS), [name]).map(drop)
    }

    fn sync(&mut self, kind: u8) -> Result<()> {
        self.user.phone.sync(&self.user.phone.id(kind)).map(drop)
    }
}
