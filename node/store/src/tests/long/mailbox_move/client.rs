//! A client that continuously changes its mailbox in whichever store holds it, and applies the same
//! changes to a reference mailbox that never moves. Both mailboxes must return the same responses
//! and end in the same state.

use std::collections::BTreeMap;

use rand::{RngExt, SeedableRng, rngs::StdRng};

use super::{
    mock_cluster::{MockCluster, MockClusterState},
    *,
};
use crate::{DeliveryId, FlagChange, FolderUse, Refusal};

/// The state of the client, including the reference mailbox in a separate store.
pub(crate) struct RandomClient {
    random: StdRng,
    reference: TestBench,
    mailbox: MailboxId,
    number: u128,
    /// A change that was rejected temporarily and will be retried.
    pending: Option<(Call, Call)>,
    /// The completed changes with their responses. The client occasionally replays one of them.
    completed: Vec<(Call, Response)>,
    /// The deliveries so far. The client repeats them under new request ids.
    delivered: Vec<(DeliveryId, String)>,
    names: BTreeMap<FolderId, String>,
    /// The number of changes that the client may still start.
    pub remaining_changes: usize,
}

impl RandomClient {
    pub(crate) fn new(world: &MockCluster, seed: u64, mailbox: MailboxId) -> Self {
        let mut reference = TestBench::new();
        let quota = Quota { bytes: Some(50 << 20), items: None };
        // The mailboxes are created in the same order as in the test cluster, so that the initial
        // folder ids match.
        reference.request_ok(Request::CreateMailbox { mailbox: ADA, quota });
        reference.request_ok(Request::CreateMailbox { mailbox: BOB, quota });
        let mut client = Self {
            random: StdRng::seed_from_u64(seed),
            reference,
            mailbox,
            number: u128::from(seed) << 80 | 1 << 72,
            pending: None,
            completed: Vec::new(),
            delivered: Vec::new(),
            names: BTreeMap::new(),
            remaining_changes: usize::MAX,
        };
        world.with(|state| {
            for _ in 0..20 {
                client.step(state);
            }
        });
        client
    }

    /// Makes one change, or retries the pending one.
    pub(crate) fn step(&mut self, state: &mut MockClusterState) {
        let pending = self.pending.take().or_else(|| self.random_change(state));
        let Some((call, reference)) = pending else { return };
        let response = self.send(state, call.clone());
        if matches!(&response, Response::Refused(refusal) if refusal.is_transient()) {
            self.pending = Some((call, reference));
            return;
        }
        let expected = self.reference.call(reference);
        assert_eq!(
            self.without_folder_id(&response),
            self.without_folder_id(&expected),
            "{:?}",
            call.request
        );
        self.record_folder_names(state);
        if call.request.is_write() {
            self.completed.push((call, response));
        }
        self.replay_random_request(state);
    }

    fn send(&self, state: &mut MockClusterState, call: Call) -> Response {
        let store = state.homes[&self.mailbox];
        match state.bench(store).call(call.clone()) {
            // The directory is out of date, so follow the redirect.
            Response::Refused(Refusal::Moved { to, .. }) => state.bench(to.0).call(call),
            response => response,
        }
    }

    /// Occasionally replays a recent request as if its response had been lost. The response must be
    /// the same, and nothing may change.
    fn replay_random_request(&mut self, state: &mut MockClusterState) {
        if self.completed.is_empty() || self.random.random_range(0..4) > 0 {
            return;
        }
        let last = self.completed.len() - 1;
        let at = self.random.random_range(last.saturating_sub(30)..=last);
        let (call, first) = self.completed[at].clone();
        let again = self.send(state, call.clone());
        if !matches!(&again, Response::Refused(refusal) if refusal.is_transient()) {
            assert_eq!(again, first, "{:?}", call.request);
        }
    }

    /// Records the folder names by id, for both the moving mailbox and the reference.
    fn record_folder_names(&mut self, state: &mut MockClusterState) {
        let request = Request::Folders { mailbox: self.mailbox };
        let call = |id| Call { id: RequestId(id), at: Timestamp(1), request: request.clone() };
        for response in [self.send(state, call(0)), self.reference.call(call(0))] {
            if let Response::Folders(folders) = response {
                self.names.extend(folders.into_iter().map(|one| (one.id, one.name)));
            }
        }
    }

    /// Clears the folder id in a response, because a folder that is created after a move gets a
    /// different id from that in the reference.
    fn without_folder_id(&self, response: &Response) -> Response {
        match response.clone() {
            Response::Folder(mut folder) => {
                folder.id = FolderId(0);
                Response::Folder(folder)
            }
            Response::Appended { uid_validity, uids, .. } => {
                Response::Appended { folder: FolderId(0), uid_validity, uids }
            }
            other => other,
        }
    }

    /// Generates a change for both the moving mailbox and the reference. Returns `None` if the
    /// folders cannot be listed or no changes remain.
    fn random_change(&mut self, state: &mut MockClusterState) -> Option<(Call, Call)> {
        self.remaining_changes = self.remaining_changes.checked_sub(1)?;
        let mailbox = self.mailbox;
        let list = Request::Folders { mailbox };
        let call = Call { id: RequestId(0), at: Timestamp(1), request: list.clone() };
        let Response::Folders(actual) = self.send(state, call.clone()) else { return None };
        let Response::Folders(reference) = self.reference.call(call) else { panic!() };
        let names = |folders: &[Folder]| -> Vec<String> {
            folders.iter().map(|one| one.name.clone()).collect()
        };
        assert_eq!(names(&actual), names(&reference));
        self.number += 1;
        let (from, to) =
            (self.random.random_range(0..actual.len()), self.random.random_range(0..actual.len()));
        let choice = self.random.random_range(0..20);
        let first = self.random.random_range(1..30);
        let uids = UidSet(vec![(first, first + self.random.random_range(0..8))]);
        let system = self.random.random_range(0..32);
        let new_name = format!("f{}", self.number % 1000);
        let delivery = match self.delivered.last() {
            Some(known) if choice == 18 => known.clone(),
            _ => (DeliveryId(self.number), self.random_message()),
        };
        if (15..=18).contains(&choice) {
            self.delivered.push(delivery.clone());
        }
        let text = self.random_message();
        let request = |folders: &[Folder]| {
            let (source, target) = (&folders[from], &folders[to]);
            let (folder, uids) = (source.id, uids.clone());
            let name = source.name.clone();
            match choice {
                0..=4 => Request::Append {
                    mailbox,
                    folder: name,
                    messages: vec![new_item(text.as_bytes(), system, &["Word"])],
                },
                5..=7 => Request::SetFlags {
                    mailbox,
                    folder,
                    uids,
                    change: FlagChange::Add,
                    flags: flags(system, &["$Done"]),
                    unchanged_since: None,
                },
                8 => Request::Copy { mailbox, folder, uids, to: target.name.clone() },
                9 => Request::Move { mailbox, folder, uids, to: target.name.clone() },
                10..=11 => Request::Expunge { mailbox, folder, uids: None },
                12 => Request::CreateFolder {
                    mailbox,
                    name: new_name.clone(),
                    purpose: FolderUse::None,
                },
                13 => Request::RenameFolder { mailbox, from: name, to: new_name.clone() },
                14 if system < 8 => Request::RemoveFolder { mailbox, name },
                14 => Request::Subscribe { mailbox, name, subscribed: system < 20 },
                15..=18 => Request::DeliverOnce {
                    delivery: delivery.0,
                    envelope: envelope("from@example.test"),
                    local: vec![local(mailbox)],
                    relay: Vec::new(),
                    message: Message(Bytes::from(delivery.1.clone())),
                },
                _ => Request::CreateMailbox {
                    mailbox,
                    quota: Quota {
                        bytes: Some(50 << 20),
                        items: Some(100_000 + u64::from(system)),
                    },
                },
            }
        };
        let (id, at) = (RequestId(self.number), Timestamp(1_700_000_000_000));
        Some((
            Call { id, at, request: request(&actual) },
            Call { id, at, request: request(&reference) },
        ))
    }

    /// Generates a message. Some messages are large enough for the body log, and some repeat an
    /// earlier one.
    fn random_message(&mut self) -> String {
        let number = match self.random.random_range(0..5) {
            0 => u128::from(self.random.random_range(0..10_u32)),
            _ => self.number,
        };
        let length = if self.random.random_range(0..6) == 0 { 20_000 } else { 300 };
        format!("Subject: {number}\r\n\r\n{}", "x".repeat(length))
    }

    /// Completes the pending change and compares all observable state of the mailbox with the
    /// reference.
    pub(crate) fn check_against_reference(&mut self, world: &MockCluster) {
        self.remaining_changes = 0;
        world.with(|state| self.step(state));
        assert!(self.pending.is_none(), "{:?}", self.pending);
        let mailbox = self.mailbox;
        world.with(|state| {
            let store = state.homes[&mailbox];
            let snapshot = snapshot_mailbox(state.bench(store), mailbox);
            assert_eq!(snapshot, snapshot_mailbox(&mut self.reference, mailbox));
            // A delivery that is repeated under a new request id must have no effect.
            for (number, (delivery, text)) in self.delivered.iter().enumerate() {
                let request = Request::DeliverOnce {
                    delivery: *delivery,
                    envelope: envelope("from@example.test"),
                    local: vec![local(mailbox)],
                    relay: Vec::new(),
                    message: Message(Bytes::from(text.clone())),
                };
                let id = RequestId(u128::MAX - number as u128);
                let response = state.bench(store).call(Call { id, at: Timestamp(9), request });
                assert!(matches!(response, Response::Accepted { .. }), "{response:?}");
            }
            assert_eq!(snapshot_mailbox(state.bench(store), mailbox), snapshot, "delivered twice");
        });
    }
}

/// Returns the folders, items, changes since several modseqs, usage and quota of a mailbox, without
/// folder ids. Also checks that every body is readable.
fn snapshot_mailbox(bench: &mut TestBench, mailbox: MailboxId) -> Vec<String> {
    let mut snapshot = Vec::new();
    let Response::Folders(folders) = bench.request(Request::Folders { mailbox }) else { panic!() };
    for mut folder in folders {
        let id = std::mem::replace(&mut folder.id, FolderId(0));
        snapshot.push(format!("{folder:?}"));
        let items = bench.items(mailbox, id);
        for item in &items {
            let body = bench.request(Request::Body { mailbox, body: item.body });
            assert!(matches!(body, Response::Body(_)), "{body:?}");
        }
        snapshot.extend(items.iter().map(|item| format!("{item:?}")));
        for since in [0, 5, 20, 50, 100] {
            let changes = bench.request(Request::Changes { mailbox, folder: id, since });
            snapshot.push(format!("since {since}: {changes:?}"));
        }
    }
    snapshot.push(format!("{:?}", bench.request(Request::Quota { mailbox })));
    snapshot
}
