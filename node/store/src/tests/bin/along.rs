//! Tests that recoverable items and the audit log follow their mailbox through moves and transfers.

use std::sync::Arc;

use parking_lot::Mutex;
use rand::{Rng, SeedableRng, rngs::StdRng};

use super::{
    super::moving::World,
    objects::{change, put, remove},
    *,
};
use crate::{Action, MoveEnd, ObjectChange};

/// A user who appends, moves, deletes and recovers messages at random. Nothing is ever purged, so
/// each message must exist exactly once.
struct User {
    random: StdRng,
    added: usize,
    calls: u128,
    /// The numbers of deleted and of recovered messages that the audit log must record.
    deleted: usize,
    recovered: u64,
}

impl User {
    fn request(&mut self, bench: &mut Bench) -> Option<Request> {
        let Response::Folders(mut all) = bench.request(Request::Folders { mailbox: ADA }) else {
            return None;
        };
        all.retain(|one| {
            one.is_there() && (one.purpose == FolderUse::Inbox || one.name.starts_with('f'))
        });
        let mut any = || all[self.random.random_range(0..all.len())].clone();
        let (Folder { id: folder, name, uid_next, .. }, other) = (any(), any().name);
        let first = self.random.random_range(0..uid_next);
        let (mailbox, uids) = (ADA, UidSet(vec![(first, first + 2)]));
        let fresh = format!("f{}", self.random.random_range(0..4));
        let bin = |change| Request::ChangeBin { mailbox, change };
        Some(match self.random.random_range(0..16) {
            0..4 => {
                let messages =
                    vec![new_item(letter(&format!("n{}", self.added)).as_bytes(), 0, &[])];
                Request::Append { mailbox, folder: name, messages }
            }
            4 | 5 => Request::CreateFolder { mailbox, name: fresh, purpose: FolderUse::None },
            6 => Request::Move { mailbox, folder, uids, to: other },
            7..10 => Request::Remove { mailbox, folder, uids },
            10 | 11 => discard(&name),
            12 => bin(BinChange::Recover { pick: from(&fresh), to: None }),
            13 => bin(BinChange::Recover { pick: from("INBOX"), to: Some(fresh) }),
            14 => bin(BinChange::Expire),
            _ => bench.numbering()?,
        })
    }

    fn step(&mut self, bench: &mut Bench) {
        let Some(request) = self.request(bench) else { return };
        self.calls += 1;
        let request = if request.is_act() { acted(MONTH, request) } else { request };
        let call = Call { id: RequestId(self.calls), at: bench.now, request };
        let answer = bench.call(call.clone());
        assert_eq!(bench.call(call), answer, "once more, as if the answer was lost");
        match answer {
            Response::Appended { .. } => self.added += 1,
            Response::Expunged { uids, .. } => self.deleted += uids.iter().count(),
            Response::Bin(BinAnswer::Taken(taken)) => self.recovered += taken.items,
            _ => {}
        }
    }

    fn check(&self, bench: &mut Bench) {
        let mut bodies: Vec<_> = bench.bin().iter().map(|item| item.body).collect();
        let binned = bodies.len();
        for name in bench.names() {
            let folder = bench.folder(ADA, &name).id;
            bodies.extend(bench.items(ADA, folder).iter().map(|item| item.body));
        }
        assert_eq!(bench.usage(ADA).items as usize, self.added - binned);
        let sent = letters(self.added).into_iter();
        let mut sent: Vec<_> =
            sent.map(|text| crate::BodyHash(blake3::hash(text.as_bytes()).into())).collect();
        sent.sort_unstable();
        bodies.sort_unstable();
        assert_eq!(bodies, sent);
        let trail = bench.trail(ADA, "", 1000);
        let count = |action| trail.iter().filter(|line| line.action == action).count();
        assert_eq!(
            (count(Action::Deleted), count(Action::Recovered) as u64),
            (self.deleted, self.recovered)
        );
    }
}

#[tokio::test]
async fn nothing_is_lost_or_doubled_while_a_mailbox_moves_and_stores_and_drivers_die() {
    for seed in 0..4 {
        let world = World::new(2);
        let random = StdRng::seed_from_u64(seed);
        let user =
            Arc::new(Mutex::new(User { random, added: 0, calls: 0, deleted: 0, recovered: 0 }));
        world.with(|inner| (0..60).for_each(|_| user.lock().step(inner.bench(1))));
        for (number, to) in [(1, 2), (2, 1)] {
            let (busy, mut left) = (user.clone(), 90_u64);
            world.meanwhile(move |inner| {
                let Some(now) = left.checked_sub(1) else { return };
                left = now;
                let place = inner.place[&ADA];
                busy.lock().step(inner.bench(place));
                if (left + seed).is_multiple_of(37) {
                    let bench = inner.benches.remove(&place).unwrap();
                    inner.benches.insert(place, bench.restart());
                }
            });
            let wish = world.wish(number, ADA, to);
            world
                .drive_until(
                    wish,
                    ["freeze", "import trail", "mark moved", "digests"][seed as usize],
                )
                .await;
            assert_eq!(world.drive_to_the_end(wish).await, MoveEnd::Moved, "seed {seed}");
            world.nothing_meanwhile();
            world.check();
            world.with(|inner| user.lock().check(inner.bench(to)));
        }
        let user = user.lock();
        assert!(user.deleted > 0 && user.recovered > 0, "seed {seed}");
    }
}

/// Deletes messages, a folder, an event and a calendar, so that each kind is among the recoverable
/// items.
fn furnish(bench: &mut Bench) {
    let (kept, gone) = (bench.calendar("kept", "Kept"), bench.calendar("gone", "Gone"));
    bench.done(put(kept, "a", "1", "event"));
    bench.done(put(gone, "b", "2", "other event"));
    bench.fill("Work", &letters(3));
    bench.fill("INBOX", &[letter("stays")]);
    for subject in ["back", "first", "second"] {
        bench.now.0 += 1;
        bench.delete("INBOX", subject);
    }
    let back = bench.found(ADA, &Pick::default(), "back", 1)[0].id;
    bench.recover(Pick { items: Some(vec![back]), ..Pick::default() }, None);
    for request in
        [discard("Work"), remove(kept, "a"), change(ObjectChange::Discard { folder: gone })]
    {
        bench.now.0 += 1;
        bench.act(request);
    }
}

#[tokio::test]
async fn a_moved_mailbox_has_the_same_bin_trail_and_ages() {
    let world = World::new(2);
    let all = |bench: &mut Bench| {
        let (folder, before) = (bench.folder(ADA, "INBOX").id, Timestamp(u64::MAX));
        let old = bench.about(ADA, BinQuestion::EnteredBefore { folder, before });
        (bench.bin(), bench.trail(ADA, "", 99), old, bench.usage(ADA))
    };
    let before = world.with(|inner| {
        furnish(inner.bench(1));
        inner
            .bench(1)
            .done(Request::ChangeBin { mailbox: ADA, change: BinChange::NoteEntries(vec![]) });
        all(inner.bench(1))
    });
    assert!(matches!(&before.2, BinAnswer::Entered(old) if old.uids.count() == 2));
    assert_eq!(world.drive_to_the_end(world.wish(1, ADA, 2)).await, MoveEnd::Moved);
    world.check();
    world.with(|inner| {
        assert_eq!(all(inner.bench(2)), before);
        assert_eq!(inner.bench(2).recover(Pick::default(), None).items, 7);
        assert_eq!((inner.bench(1).rows("trail"), inner.bench(1).rows("bodies")), (0, 0));
    });
}

#[test]
fn an_heir_gets_bin_and_trail_and_things_come_back_where_the_rest_is() {
    let mut bench = Bench::with_ada();
    bench.done(Request::CreateMailbox { mailbox: BOB, quota: Quota::default() });
    furnish(&mut bench);
    let (before, lines, usage) = (bench.bin(), bench.trail(ADA, "", 99).len(), bench.usage(ADA));
    let hand_over = Request::HandOver { mailbox: ADA, to: BOB, under: "Ada".into() };
    while bench.request(hand_over.clone()) == Response::More(true) {}
    bench.sweep_all();
    let after = bench.found(BOB, &Pick::default(), "", 99);
    let facts =
        |all: &[Binned]| -> Vec<_> { all.iter().map(|one| (one.body, one.deleted)).collect() };
    assert_eq!((facts(&after), bench.usage(BOB)), (facts(&before), usage));
    assert_eq!(bench.trail(BOB, "Ada/", 99).len(), lines);
    let mut taken = bench.take(BOB, MONTH, BinChange::Recover { pick: Pick::default(), to: None });
    taken.folders.sort();
    assert_eq!(taken.folders, ["Ada/INBOX", "Ada/Work", "Gone (Ada)", "Kept (Ada)"]);
    let calendars = bench.calendars(BOB);
    let events: Vec<_> = calendars.iter().flat_map(|one| bench.events_of(BOB, one.id)).collect();
    assert_eq!((calendars.len(), events), (2, vec!["a|1|event".into(), "b|2|other event".into()]));
    bench.sweep_all();
}
