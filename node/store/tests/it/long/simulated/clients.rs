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
    DeliveryId, Envelope, ItemParts, LocalRecipient, MailboxId, Message, Request, Response, Stores,
    Uid, UidSet,
};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha12Rng;

use super::{
    checker::{ExpectedInbox, InvariantChecker, ObservedInbox},
    cluster::{APPEND_ONLY_MAILBOX, Cluster, DELETION_MAILBOX, RunningNode, ms},
    emails,
    meetings::{self, MeetingAction},
};

/// How long a client waits for a node before it tries another one.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);
/// A setting that affects nothing in the simulation, and its default value.
const SETTING: &str = "ldap.size_limit";
const DEFAULT_VALUE: u64 = 5000;
/// One message in this many is too large to be stored inline in the Raft log.
const LARGE_EVERY: u64 = 4;

#[derive(Clone, Debug)]
enum ClientRequest {
    Deliver(u64),
    Remove(Uid),
    Recover,
    ReadInbox(MailboxId, ExpectedInbox),
    Meeting((MeetingAction, u64)),
    FileDraft(u64),
    ListEmails,
    WriteSetting(u64),
    ReadSetting,
}

#[derive(Clone, Debug)]
enum ClientReply {
    Done,
    Inbox(ObservedInbox),
    Emails(Vec<emails::ObservedEmail>),
    Value(u64),
    /// The request may or may not have taken effect.
    Failed,
}

struct InFlightRequest {
    request: ClientRequest,
    called: u64,
    sent_at: Duration,
    target: Option<(NodeId, u64)>,
    /// The reply, with the sequence number at which it arrived.
    reply: Arc<Mutex<Option<(u64, ClientReply)>>>,
}

struct Client {
    id: u64,
    node: NodeId,
    next: Duration,
    in_flight: Option<InFlightRequest>,
}

pub(crate) struct Clients {
    pub(crate) checker: InvariantChecker,
    clients: Vec<Client>,
    random: ChaCha12Rng,
    serial: u64,
}

/// Returns the unique content of the message with this number.
fn message_text(number: u64) -> Vec<u8> {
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
        local: vec![to(APPEND_ONLY_MAILBOX), to(DELETION_MAILBOX)],
        relay: Vec::new(),
        message: Message(Bytes::from(message_text(number))),
    }
}

/// Reads the INBOX of a mailbox.
pub(crate) async fn read_inbox(stores: &Stores, mailbox: MailboxId) -> Option<ObservedInbox> {
    let request = Request::Folder { mailbox, name: "INBOX".into() };
    let Ok(Response::Folder(folder)) = stores.request(request).await else { return None };
    let mut inbox = ObservedInbox { uid_next: folder.uid_next, ..ObservedInbox::default() };
    let mut from = 1;
    loop {
        let (uids, parts) = (UidSet(vec![(from, u32::MAX)]), ItemParts::default());
        let request = Request::Items { mailbox, folder: folder.id, uids, parts, changed_since: 0 };
        let Ok(Response::Items { items, more }) = stores.request(request).await else {
            return None;
        };
        inbox.items.extend(items.iter().map(|item| (item.uid, item.body)));
        match items.last() {
            Some(last) if more => from = last.uid + 1,
            _ => return Some(inbox),
        }
    }
}

async fn remove(stores: &Stores, uid: Uid) -> Option<()> {
    let request = Request::Folder { mailbox: DELETION_MAILBOX, name: "INBOX".into() };
    let Ok(Response::Folder(folder)) = stores.request(request).await else { return None };
    let uids = UidSet(vec![(uid, uid)]);
    let request = Request::Remove { mailbox: DELETION_MAILBOX, folder: folder.id, uids };
    matches!(stores.request(request).await, Ok(Response::Expunged { .. })).then_some(())
}

async fn perform(request: ClientRequest, running: RunningNode) -> Option<ClientReply> {
    let RunningNode { directory, stores, .. } = running;
    match request {
        ClientRequest::Deliver(number) => match stores.request(delivery(number)).await {
            Ok(Response::Accepted { .. }) => Some(ClientReply::Done),
            _ => None,
        },
        ClientRequest::Remove(uid) => remove(&stores, uid).await.map(|()| ClientReply::Done),
        ClientRequest::Recover => {
            super::recoverable_items::recover(&stores).await.map(|()| ClientReply::Done)
        }
        ClientRequest::ReadInbox(mailbox, _) => {
            read_inbox(&stores, mailbox).await.map(ClientReply::Inbox)
        }
        ClientRequest::Meeting((action, number)) => {
            meetings::perform(&stores, action, number).await.map(|()| ClientReply::Done)
        }
        ClientRequest::FileDraft(number) => {
            emails::file(&stores, number).await.map(ClientReply::Emails)
        }
        ClientRequest::ListEmails => emails::list_emails(&stores).await.map(ClientReply::Emails),
        ClientRequest::WriteSetting(value) => {
            let change = SettingChange { name: SETTING.into(), value: Some(value.to_string()) };
            let actor = Actor::System("simulation".into());
            directory.change(actor, Change::Set(change)).await.ok().map(|()| ClientReply::Done)
        }
        ClientRequest::ReadSetting => {
            directory.group().read_barrier().await.ok()?;
            Some(ClientReply::Value(directory.integer(SETTING)))
        }
    }
}

/// Sends the request to a node, if that node is running.
fn send(cluster: &Cluster, node: NodeId, in_flight: &mut InFlightRequest) {
    (in_flight.target, in_flight.sent_at, in_flight.reply) =
        (None, cluster.world.now(), Arc::default());
    let Some((incarnation, running)) = cluster.running(node) else { return };
    let Some(disk) = cluster.world.disk(node) else { return };
    in_flight.target = Some((node, incarnation));
    let (reply, sequence) = (in_flight.reply.clone(), cluster.world.sequence().clone());
    let request = in_flight.request.clone();
    cluster.world.spawn(node, async move {
        let outcome = perform(request, running).await.unwrap_or(ClientReply::Failed);
        // If the node has lost power in the meantime, the client never receives the reply.
        if !disk.is_off() {
            *reply.lock() = Some((sequence.next(), outcome));
        }
    });
}

impl Clients {
    pub(crate) fn new(count: u64, seed: u64) -> Self {
        let client = |id| Client { id, node: NodeId(1), next: Duration::ZERO, in_flight: None };
        Self {
            checker: InvariantChecker::default(),
            clients: (0..count).map(client).collect(),
            random: ChaCha12Rng::seed_from_u64(seed),
            serial: 0,
        }
    }

    /// Returns whether no client has a request in flight.
    pub(crate) fn is_idle(&self) -> bool {
        self.clients.iter().all(|client| client.in_flight.is_none())
    }

    /// Advances all clients by one millisecond. If `end` is set, no new requests start.
    pub(crate) fn step(&mut self, cluster: &Cluster, end: bool) {
        let mut clients = std::mem::take(&mut self.clients);
        for client in &mut clients {
            self.step_one(client, cluster, end);
        }
        self.clients = clients;
    }

    fn random_request(&mut self) -> ClientRequest {
        self.serial += 1;
        match self.random.random_range(0..19) {
            0..4 => {
                self.checker.offer(self.serial, &message_text(self.serial));
                ClientRequest::Deliver(self.serial)
            }
            4..6 => match self.checker.pick_uid_to_remove() {
                Some(uid) => ClientRequest::Remove(uid),
                None => ClientRequest::ReadSetting,
            },
            6 => ClientRequest::ReadInbox(
                DELETION_MAILBOX,
                self.checker.expected_inbox(DELETION_MAILBOX),
            ),
            7..9 => ClientRequest::ReadInbox(
                APPEND_ONLY_MAILBOX,
                self.checker.expected_inbox(APPEND_ONLY_MAILBOX),
            ),
            9 => ClientRequest::WriteSetting(DEFAULT_VALUE + self.serial),
            10 | 11 => ClientRequest::Meeting(
                self.checker.meetings.next(MeetingAction::Invite, self.serial),
            ),
            12 => ClientRequest::Meeting(
                self.checker.meetings.next(MeetingAction::Rename, self.serial),
            ),
            13 => ClientRequest::Meeting(
                self.checker.meetings.next(MeetingAction::Cancel, self.serial),
            ),
            14 => ClientRequest::FileDraft(self.serial),
            15 => ClientRequest::ListEmails,
            17 => ClientRequest::Recover,
            16 => ClientRequest::Meeting(
                self.checker.meetings.next(MeetingAction::Submit, self.serial),
            ),
            _ => ClientRequest::ReadSetting,
        }
    }

    fn step_one(&mut self, client: &mut Client, cluster: &Cluster, end: bool) {
        let now = cluster.world.now();
        let Some(mut in_flight) = client.in_flight.take() else {
            if now >= client.next && !end {
                let (request, called) = (self.random_request(), cluster.world.sequence().next());
                let mut in_flight = InFlightRequest {
                    request,
                    called,
                    sent_at: now,
                    target: None,
                    reply: Arc::default(),
                };
                send(cluster, client.node, &mut in_flight);
                client.in_flight = Some(in_flight);
            }
            return;
        };
        let reply = in_flight.reply.lock().clone();
        let dead = in_flight
            .target
            .is_none_or(|(node, incarnation)| cluster.incarnation(node) != incarnation);
        let timed_out = now - in_flight.sent_at > REQUEST_TIMEOUT;
        let failed = match reply {
            Some((_, ClientReply::Failed)) => true,
            Some((at, reply)) => {
                self.finish(client.id, &in_flight, Some((at, reply)));
                client.next = now + ms(self.random.random_range(1..60));
                return;
            }
            None => dead || timed_out,
        };
        if failed {
            client.node = NodeId(self.random.random_range(1..4));
            // Deliveries and every second new event are retried until they succeed. The outcome of
            // any other request remains unknown.
            let must_retry = match in_flight.request {
                ClientRequest::Deliver(_) => true,
                ClientRequest::Meeting((MeetingAction::Invite, number)) => number.is_multiple_of(2),
                _ => false,
            };
            if !must_retry {
                self.finish(client.id, &in_flight, None);
                client.next = now + ms(self.random.random_range(1..60));
                return;
            }
            send(cluster, client.node, &mut in_flight);
        }
        client.in_flight = Some(in_flight);
    }

    fn finish(
        &mut self,
        client: u64,
        in_flight: &InFlightRequest,
        outcome: Option<(u64, ClientReply)>,
    ) {
        let returned = outcome.as_ref().map(|(at, _)| *at);
        let operation = |action| Operation { client, called: in_flight.called, returned, action };
        match (&in_flight.request, outcome.map(|(_, reply)| reply)) {
            (ClientRequest::Deliver(number), Some(_)) => self.checker.acknowledge(*number),
            (ClientRequest::Remove(uid), Some(_)) => self.checker.removed(*uid),
            (ClientRequest::ReadInbox(mailbox, expected), Some(ClientReply::Inbox(inbox))) => {
                self.checker.observe(*mailbox, &inbox, expected);
            }
            (ClientRequest::Meeting(done), Some(_)) => {
                self.checker.meetings.acknowledged.insert(*done);
            }
            (_, Some(ClientReply::Emails(observed))) => {
                let violation = self.checker.emails.observe(&observed).err();
                self.checker.violations.extend(violation);
            }
            (ClientRequest::WriteSetting(value), _) => {
                self.checker.settings.record(SETTING, operation(Action::Write(*value)));
            }
            (ClientRequest::ReadSetting, Some(ClientReply::Value(value))) => {
                let value = Some(value).filter(|value| *value != DEFAULT_VALUE);
                self.checker.settings.record(SETTING, operation(Action::Read(value)));
            }
            _ => {}
        }
    }
}
