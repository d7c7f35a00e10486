//! Simulated clients that deliver, delete and read mail, schedule meetings and change a setting, on
//! any node.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use parking_lot::Mutex;
use posthouse_cluster::{
    NodeId,
    sim::history::{Action, Operation},
};
use posthouse_directory::{Actor, Change, SettingChange};
use posthouse_store::{
    DeliveryId, Envelope, LocalRecipient, MailboxId, Message, Parts, Request, Response, Stores,
    Uid, UidSet,
};
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha12Rng;

use super::{
    cluster::{Cluster, KEPT, Running, SORTED, ms},
    emails,
    ledger::{Certain, Ledger, Seen},
    meetings::{self, Deed},
};

/// How long a client waits for a node before it tries another one.
const PATIENCE: Duration = Duration::from_secs(4);
/// A setting that affects nothing in the simulation, and its default value.
const SETTING: &str = "ldap.size_limit";
const UNSET: u64 = 5000;
/// One message in this many is too large to be stored inline in the Raft log.
const LARGE_EVERY: u64 = 4;

#[derive(Clone, Debug)]
enum Ask {
    Deliver(u64),
    Remove(Uid),
    Recover,
    Look(MailboxId, Certain),
    Meet((Deed, u64)),
    File(u64),
    Emails,
    Set(u64),
    Get,
}

#[derive(Clone, Debug)]
enum Reply {
    Done,
    Seen(Seen),
    Emails(Vec<emails::Shown>),
    Value(u64),
    /// The request may or may not have taken effect.
    Failed,
}

struct Flight {
    ask: Ask,
    called: u64,
    since: Duration,
    at: Option<(NodeId, u64)>,
    /// The reply, with the sequence number at which it arrived.
    reply: Arc<Mutex<Option<(u64, Reply)>>>,
}

struct Client {
    id: u64,
    node: NodeId,
    next: Duration,
    flight: Option<Flight>,
}

pub(crate) struct Clients {
    pub(crate) ledger: Ledger,
    clients: Vec<Client>,
    random: ChaCha12Rng,
    serial: u64,
}

/// Returns the unique content of the message with this number.
fn text(number: u64) -> Vec<u8> {
    let lines = if number.is_multiple_of(LARGE_EVERY) { 400 } else { 2 };
    let line = format!("{number} is the number of this message, none is like another\r\n");
    format!("Subject: number {number}\r\n\r\n{}", line.repeat(lines)).into_bytes()
}

fn delivery(number: u64) -> Request {
    let to = |mailbox| LocalRecipient { mailbox, address: "to@example.test".into() };
    Request::DeliverOnce {
        delivery: DeliveryId(number.into()),
        envelope: Envelope {
            sender: "from@example.test".into(),
            envelope_id: None,
            return_full: false,
            eight_bit: false,
            utf8: false,
        },
        local: vec![to(KEPT), to(SORTED)],
        relay: Vec::new(),
        message: Message(Bytes::from(text(number))),
    }
}

/// Reads the INBOX of a mailbox.
pub(crate) async fn look(stores: &Stores, mailbox: MailboxId) -> Option<Seen> {
    let request = Request::Folder { mailbox, name: "INBOX".into() };
    let Ok(Response::Folder(folder)) = stores.request(request).await else { return None };
    let mut seen = Seen { uid_next: folder.uid_next, ..Seen::default() };
    let mut from = 1;
    loop {
        let (uids, parts) = (UidSet(vec![(from, u32::MAX)]), Parts::default());
        let request = Request::Items { mailbox, folder: folder.id, uids, parts, changed_since: 0 };
        let Ok(Response::Items { items, more }) = stores.request(request).await else {
            return None;
        };
        seen.items.extend(items.iter().map(|item| (item.uid, item.body)));
        match items.last() {
            Some(last) if more => from = last.uid + 1,
            _ => return Some(seen),
        }
    }
}

async fn remove(stores: &Stores, uid: Uid) -> Option<()> {
    let request = Request::Folder { mailbox: SORTED, name: "INBOX".into() };
    let Ok(Response::Folder(folder)) = stores.request(request).await else { return None };
    let uids = UidSet(vec![(uid, uid)]);
    let request = Request::Remove { mailbox: SORTED, folder: folder.id, uids };
    matches!(stores.request(request).await, Ok(Response::Expunged { .. })).then_some(())
}

async fn perform(ask: Ask, running: Running) -> Option<Reply> {
    let Running { directory, stores, .. } = running;
    match ask {
        Ask::Deliver(number) => match stores.request(delivery(number)).await {
            Ok(Response::Accepted { .. }) => Some(Reply::Done),
            _ => None,
        },
        Ask::Remove(uid) => remove(&stores, uid).await.map(|()| Reply::Done),
        Ask::Recover => super::bin::recover(&stores).await.map(|()| Reply::Done),
        Ask::Look(mailbox, _) => look(&stores, mailbox).await.map(Reply::Seen),
        Ask::Meet((deed, number)) => {
            meetings::perform(&stores, deed, number).await.map(|()| Reply::Done)
        }
        Ask::File(number) => emails::file(&stores, number).await.map(Reply::Emails),
        Ask::Emails => emails::look(&stores).await.map(Reply::Emails),
        Ask::Set(value) => {
            let change = SettingChange { name: SETTING.into(), value: Some(value.to_string()) };
            let actor = Actor::System("simulation".into());
            directory.change(actor, Change::Set(change)).await.ok().map(|()| Reply::Done)
        }
        Ask::Get => {
            directory.group().read_barrier().await.ok()?;
            Some(Reply::Value(directory.integer(SETTING)))
        }
    }
}

/// Sends the request to a node, if that node is running.
fn send(cluster: &Cluster, node: NodeId, flight: &mut Flight) {
    (flight.at, flight.since, flight.reply) = (None, cluster.world.now(), Arc::default());
    let Some((life, running)) = cluster.running(node) else { return };
    let Some(disk) = cluster.world.disk(node) else { return };
    flight.at = Some((node, life));
    let (reply, sequence) = (flight.reply.clone(), cluster.world.sequence().clone());
    let ask = flight.ask.clone();
    cluster.world.spawn(node, async move {
        let outcome = perform(ask, running).await.unwrap_or(Reply::Failed);
        // If the node has lost power in the meantime, the client never receives the reply.
        if !disk.is_off() {
            *reply.lock() = Some((sequence.next(), outcome));
        }
    });
}

impl Clients {
    pub(crate) fn new(count: u64, seed: u64) -> Self {
        let client = |id| Client { id, node: NodeId(1), next: Duration::ZERO, flight: None };
        Self {
            ledger: Ledger::default(),
            clients: (0..count).map(client).collect(),
            random: ChaCha12Rng::seed_from_u64(seed),
            serial: 0,
        }
    }

    /// Returns whether no client has a request in flight.
    pub(crate) fn idle(&self) -> bool {
        self.clients.iter().all(|client| client.flight.is_none())
    }

    /// Advances all clients by one millisecond. If `end` is set, no new requests start.
    pub(crate) fn step(&mut self, cluster: &Cluster, end: bool) {
        let mut clients = std::mem::take(&mut self.clients);
        for client in &mut clients {
            self.step_one(client, cluster, end);
        }
        self.clients = clients;
    }

    fn ask(&mut self) -> Ask {
        self.serial += 1;
        match self.random.random_range(0..19) {
            0..4 => {
                self.ledger.offer(self.serial, &text(self.serial));
                Ask::Deliver(self.serial)
            }
            4..6 => match self.ledger.condemn() {
                Some(uid) => Ask::Remove(uid),
                None => Ask::Get,
            },
            6 => Ask::Look(SORTED, self.ledger.certain(SORTED)),
            7..9 => Ask::Look(KEPT, self.ledger.certain(KEPT)),
            9 => Ask::Set(UNSET + self.serial),
            10 | 11 => Ask::Meet(self.ledger.meetings.next(Deed::Invite, self.serial)),
            12 => Ask::Meet(self.ledger.meetings.next(Deed::Rename, self.serial)),
            13 => Ask::Meet(self.ledger.meetings.next(Deed::CallOff, self.serial)),
            14 => Ask::File(self.serial),
            15 => Ask::Emails,
            17 => Ask::Recover,
            16 => Ask::Meet(self.ledger.meetings.next(Deed::Write, self.serial)),
            _ => Ask::Get,
        }
    }

    fn step_one(&mut self, client: &mut Client, cluster: &Cluster, end: bool) {
        let now = cluster.world.now();
        let Some(mut flight) = client.flight.take() else {
            if now >= client.next && !end {
                let (ask, called) = (self.ask(), cluster.world.sequence().next());
                let mut flight =
                    Flight { ask, called, since: now, at: None, reply: Arc::default() };
                send(cluster, client.node, &mut flight);
                client.flight = Some(flight);
            }
            return;
        };
        let reply = flight.reply.lock().clone();
        let dead = flight.at.is_none_or(|(node, life)| cluster.life(node) != life);
        let late = now - flight.since > PATIENCE;
        let again = match reply {
            Some((_, Reply::Failed)) => true,
            Some((at, reply)) => {
                self.finish(client.id, &flight, Some((at, reply)));
                client.next = now + ms(self.random.random_range(1..60));
                return;
            }
            None => dead || late,
        };
        if again {
            client.node = NodeId(self.random.random_range(1..4));
            // Deliveries and every second new event are retried until they succeed. The outcome of
            // any other request remains unknown.
            let insists = match flight.ask {
                Ask::Deliver(_) => true,
                Ask::Meet((Deed::Invite, number)) => number.is_multiple_of(2),
                _ => false,
            };
            if !insists {
                self.finish(client.id, &flight, None);
                client.next = now + ms(self.random.random_range(1..60));
                return;
            }
            send(cluster, client.node, &mut flight);
        }
        client.flight = Some(flight);
    }

    fn finish(&mut self, client: u64, flight: &Flight, outcome: Option<(u64, Reply)>) {
        let returned = outcome.as_ref().map(|(at, _)| *at);
        let operation = |action| Operation { client, called: flight.called, returned, action };
        match (&flight.ask, outcome.map(|(_, reply)| reply)) {
            (Ask::Deliver(number), Some(_)) => self.ledger.acknowledge(*number),
            (Ask::Remove(uid), Some(_)) => self.ledger.removed(*uid),
            (Ask::Look(mailbox, certain), Some(Reply::Seen(seen))) => {
                self.ledger.saw(*mailbox, &seen, certain);
            }
            (Ask::Meet(done), Some(_)) => {
                self.ledger.meetings.acknowledged.insert(*done);
            }
            (_, Some(Reply::Emails(shown))) => {
                let wrong = self.ledger.emails.saw(&shown).err();
                self.ledger.violations.extend(wrong);
            }
            (Ask::Set(value), _) => {
                self.ledger.settings.record(SETTING, operation(Action::Write(*value)));
            }
            (Ask::Get, Some(Reply::Value(value))) => {
                let value = Some(value).filter(|value| *value != UNSET);
                self.ledger.settings.record(SETTING, operation(Action::Read(value)));
            }
            _ => {}
        }
    }
}
