//! Tests that recoverable items and the audit log follow their mailbox through moves and transfers.

use std::sync::Arc;

use parking_lot::Mutex;
use rand::{RngExt, SeedableRng, rngs::StdRng};

use super::{
    super::long::mailbox_move::MockCluster,
    objects::{change, put, remove},
    *,
};
use crate::{AuditAction, MoveOutcome, ObjectChange};

/// A user who appends, moves, deletes and recovers messages at random. Nothing is ever purged, so
/// each message must exist exactly once.
struct RandomUser {
    random: StdRng,
    added: usize,
    calls: u128,
    /// The numbers of deleted and of recovered messages that the audit log must record.
    deleted: usize,
    recovered: u64,
}

impl RandomUser {
    fn random_request(&mut self, bench: &mut TestBench) -> Option<Request> {
        let Response::Folders(mut all) = bench.request(Request::Folders { mailbox: ADA }) else {
            return None;
        };
        all.retain(|one| {
            one.is_present() && (one.purpose == FolderUse::Inbox || one.name.starts_with('f'))
        });
        let mut any = || all[self.random.random_range(0..all.len())].clone();
        let (Folder { id: folder, name, uid_next, .. }, other) = (any(), any().name);
        let first = self.random.random_range(0..uid_next);
        let (mailbox, uids) = (ADA, UidSet(vec![(first, first + 2)]));
        let new_name = format!("f{}", self.random.random_range(0..4));
        let change_recoverable = |change| Request::ChangeRecoverable { mailbox, change };
        Some(match self.random.random_range(0..16) {
            0..4 => {
                let messages =
                    vec![new_item(message(&format!("n{}", self.added)).as_bytes(), 0, &[])];
                Request::Append { mailbox, folder: name, messages }
            }
            4 | 5 => Request::CreateFolder { mailbox, name: new_name, purpose: FolderUse::None },
            6 => Request::Move { mailbox, folder, uids, to: other },
            7..10 => Request::Remove { mailbox, folder, uids },
            10 | 11 => discard(&name),
            12 => change_recoverable(RecoverableChange::Recover {
                filter: pick_folder(&new_name),
                to: None,
            }),
            13 => change_recoverable(RecoverableChange::Recover {
                filter: pick_folder("INBOX"),
                to: Some(new_name),
            }),
            14 => change_recoverable(RecoverableChange::Expire),
            _ => bench.next_id_assignment()?,
        })
    }

    fn step(&mut self, bench: &mut TestBench) {
        let Some(request) = self.random_request(bench) else { return };
        self.calls += 1;
        let request =
            if request.is_audited() { with_actor(RETAIN_30_DAYS, request) } else { request };
        let call = Call { id: RequestId(self.calls), at: bench.now, request };
        let response = bench.call(call.clone());
        assert_eq!(bench.call(call), response, "once more, as if the answer was lost");
        match response {
            Response::Appended { .. } => self.added += 1,
            Response::Expunged { uids, .. } => self.deleted += uids.iter().count(),
            Response::Recoverable(RecoverableResponse::Processed(taken)) => {
                self.recovered += taken.items
            }
            _ => {}
        }
    }

    fn check(&self, bench: &mut TestBench) {
        let mut bodies: Vec<_> = bench.recoverable_items().iter().map(|item| item.body).collect();
        let recoverable = bodies.len();
        for name in bench.folder_names() {
            let folder = bench.folder(ADA, &name).id;
            bodies.extend(bench.items(ADA, folder).iter().map(|item| item.body));
        }
        assert_eq!(bench.usage(ADA).items as usize, self.added - recoverable);
        let sent = messages(self.added).into_iter();
        let mut sent: Vec<_> =
            sent.map(|text| crate::BodyHash(blake3::hash(text.as_bytes()).into())).collect();
        sent.sort_unstable();
        bodies.sort_unstable();
        assert_eq!(bodies, sent);
        let audit_log = bench.audit_log(ADA, "", 1000);
        let count = |action| audit_log.iter().filter(|entry| entry.action == action).count();
        assert_eq!(
            (count(AuditAction::Deleted), count(AuditAction::Recovered) as u64),
            (self.deleted, self.recovered)
        );
    }
}

#[tokio::test]
async fn no_item_is_lost_or_duplicated_when_a_move_is_interrupted() {
    for seed in 0..4 {
        let world = MockCluster::new(2);
        let random = StdRng::seed_from_u64(seed);
        let user = Arc::new(Mutex::new(RandomUser {
            random,
            added: 0,
            calls: 0,
            deleted: 0,
            recovered: 0,
        }));
        world.with(|inner| (0..60).for_each(|_| user.lock().step(inner.bench(1))));
        for (number, to) in [(1, 2), (2, 1)] {
            let (active_user, mut remaining) = (user.clone(), 90_u64);
            world.before_request(move |inner| {
                let Some(now) = remaining.checked_sub(1) else { return };
                remaining = now;
                let store = inner.homes[&ADA];
                active_user.lock().step(inner.bench(store));
                if (remaining + seed).is_multiple_of(37) {
                    let bench = inner.benches.remove(&store).unwrap();
                    inner.benches.insert(store, bench.restart());
                }
            });
            let move_request = world.request_move(number, ADA, to);
            world
                .drive_until(
                    move_request,
                    ["freeze", "import trail", "mark moved", "digests"][seed as usize],
                )
                .await;
            assert_eq!(
                world.drive_to_completion(move_request).await,
                MoveOutcome::Moved,
                "seed {seed}"
            );
            world.clear_hook();
            world.check_invariants();
            world.with(|inner| user.lock().check(inner.bench(to)));
        }
        let user = user.lock();
        assert!(user.deleted > 0 && user.recovered > 0, "seed {seed}");
    }
}

/// Deletes messages, a folder, an event and a calendar, so that each kind is among the recoverable
/// items.
fn fill_recoverable_items(bench: &mut TestBench) {
    let (kept, gone) =
        (bench.create_calendar("kept", "Kept"), bench.create_calendar("gone", "Gone"));
    bench.request_ok(put(kept, "a", "1", "event"));
    bench.request_ok(put(gone, "b", "2", "other event"));
    bench.fill("Work", &messages(3));
    bench.fill("INBOX", &[message("stays")]);
    for subject in ["back", "first", "second"] {
        bench.now.0 += 1;
        bench.append_and_delete("INBOX", subject);
    }
    let to_recover = bench.search_recoverable(ADA, &RecoverableFilter::default(), "back", 1)[0].id;
    bench.recover(
        RecoverableFilter { items: Some(vec![to_recover]), ..RecoverableFilter::default() },
        None,
    );
    for request in
        [discard("Work"), remove(kept, "a"), change(ObjectChange::DiscardFolder { folder: gone })]
    {
        bench.now.0 += 1;
        bench.request_as_ada(request);
    }
}

#[tokio::test]
async fn move_preserves_recoverable_items_audit_log_and_item_ages() {
    let world = MockCluster::new(2);
    let all = |bench: &mut TestBench| {
        let (folder, before) = (bench.folder(ADA, "INBOX").id, Timestamp(u64::MAX));
        let old = bench.query_recoverable(ADA, RecoverableQuery::ArrivedBefore { folder, before });
        (bench.recoverable_items(), bench.audit_log(ADA, "", 99), old, bench.usage(ADA))
    };
    let before = world.with(|inner| {
        fill_recoverable_items(inner.bench(1));
        inner.bench(1).request_ok(Request::ChangeRecoverable {
            mailbox: ADA,
            change: RecoverableChange::RecordArrivals(vec![]),
        });
        all(inner.bench(1))
    });
    assert!(matches!(&before.2, RecoverableResponse::AgedItems(old) if old.uids.count() == 2));
    assert_eq!(world.drive_to_completion(world.request_move(1, ADA, 2)).await, MoveOutcome::Moved);
    world.check_invariants();
    world.with(|inner| {
        assert_eq!(all(inner.bench(2)), before);
        assert_eq!(inner.bench(2).recover(RecoverableFilter::default(), None).items, 7);
        assert_eq!((inner.bench(1).row_count("trail"), inner.bench(1).row_count("bodies")), (0, 0));
    });
}

#[test]
fn transfer_target_receives_recoverable_items_and_audit_log() {
    let mut bench = TestBench::with_ada();
    bench.request_ok(Request::CreateMailbox { mailbox: BOB, quota: Quota::default() });
    fill_recoverable_items(&mut bench);
    let (before, entries, usage) =
        (bench.recoverable_items(), bench.audit_log(ADA, "", 99).len(), bench.usage(ADA));
    let transfer = Request::TransferMailbox { mailbox: ADA, to: BOB, under: "Ada".into() };
    while bench.request(transfer.clone()) == Response::More(true) {}
    bench.sweep_all();
    let after = bench.search_recoverable(BOB, &RecoverableFilter::default(), "", 99);
    let facts = |all: &[RecoverableItem]| -> Vec<_> {
        all.iter().map(|one| (one.body, one.deleted)).collect()
    };
    assert_eq!((facts(&after), bench.usage(BOB)), (facts(&before), usage));
    assert_eq!(bench.audit_log(BOB, "Ada/", 99).len(), entries);
    let mut taken = bench.change_recoverable(
        BOB,
        RETAIN_30_DAYS,
        RecoverableChange::Recover { filter: RecoverableFilter::default(), to: None },
    );
    taken.folders.sort();
    assert_eq!(taken.folders, ["Ada/INBOX", "Ada/Work", "Gone (Ada)", "Kept (Ada)"]);
    let calendars = bench.calendars(BOB);
    let events: Vec<_> =
        calendars.iter().flat_map(|one| bench.calendar_events(BOB, one.id)).collect();
    assert_eq!((calendars.len(), events), (2, vec!["a|1|event".into(), "b|2|other event".into()]));
    bench.sweep_all();
}
