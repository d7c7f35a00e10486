//! Tests when recoverable items are purged permanently, and what prevents a purge.

use super::*;

impl Bench {
    /// Purges all expired items and returns the number of commands that this required.
    pub(super) fn expire(&mut self, keep: Keep) -> usize {
        let request = acted(keep, Request::ChangeBin { mailbox: ADA, change: BinChange::Expire });
        let commands = (1..).find(|_| self.request(request.clone()) == Response::More(false));
        self.sweep_all();
        commands.unwrap()
    }
}

#[test]
fn each_thing_goes_with_its_body_when_its_own_time_is_over() {
    let mut bench = Bench::with_ada();
    let uids = bench.fill("INBOX", &letters(PORTION + 1));
    bench.fill("a", &[letter("folder")]);
    for request in [bench.removal("INBOX", &uids), discard("a")] {
        bench.act(request);
    }
    bench.now.0 += DAY;
    bench.delete("INBOX", "later");
    bench.now.0 += 29 * DAY - 1;
    bench.expire(MONTH);
    assert_eq!(bench.bin().len(), PORTION + 3);
    bench.now.0 += 1;
    assert_eq!(bench.expire(MONTH), 2);
    assert_eq!((subjects(&bench.bin()), bench.rows("bodies")), (vec!["later"], 1));
    bench.now.0 += DAY + 1;
    bench.expire(MONTH);
    let left = ["items", "bodies", "mailbox_bodies", "properties", "trail", "folders"];
    assert_eq!(left.map(|table| bench.rows(table)), [0, 0, 0, 0, 0, 6]);
}

#[test]
fn nothing_leaves_under_a_hold_and_by_hand_only_what_is_picked() {
    let mut bench = Bench::with_ada();
    let uids = bench.fill("INBOX", &letters(3));
    let request = bench.removal("INBOX", &uids);
    // A hold retains the items regardless of the retention period.
    bench.done(acted(HELD, request));
    bench.now.0 += 400 * DAY;
    bench.expire(HELD);
    let taken = bench.take(ADA, HELD, BinChange::Erase(Pick::default()));
    assert_eq!((taken.is_held, taken.items), (true, 0));
    // A request that carries no retention policy purges nothing.
    bench.done(Request::ChangeBin { mailbox: ADA, change: BinChange::Erase(Pick::default()) });
    let all = bench.bin();
    assert_eq!(all.len(), 3);
    let one = Pick { items: Some(vec![all[1].id]), ..Pick::default() };
    assert_eq!(bench.take(ADA, MONTH, BinChange::Erase(one)).items, 1);
    assert_eq!((subjects(&bench.bin()), bench.rows("bodies")), (vec!["n2", "n0"], 2));
    assert_eq!(bench.take(ADA, MONTH, BinChange::Erase(from("INBOX"))).items, 2);
    bench.sweep_all();
    assert_eq!(bench.rows("bodies"), 0);
}

#[test]
fn adding_and_deleting_for_ever_fills_no_disk_with_a_hold_or_without() {
    for keep in [MONTH, HELD] {
        let mut bench = Bench::new();
        let quota = Quota { bytes: Some(1000), items: None };
        bench.done(Request::CreateMailbox { mailbox: ADA, quota });
        let (mut deleted, mut refused) = (0, None);
        while deleted < 300 && refused.is_none() {
            let uids = bench.fill("INBOX", &[letter(&format!("n{deleted:03}"))]);
            let request = bench.removal("INBOX", &uids);
            match bench.request(acted(keep, request)) {
                Response::Refused(refusal) => refused = Some(refusal),
                _ => deleted += 1,
            }
        }
        bench.sweep_all();
        let bin = bench.bin();
        let bytes: u32 = bin.iter().map(|item| item.size).sum();
        assert_eq!(bin[0].summary.subject, format!("n{:03}", deleted - 1));
        if keep.held {
            assert!(matches!(refused, Some(Refusal::Limit(_))) && bin.len() == deleted);
            assert!((20_000..20_100).contains(&bytes), "{bytes}");
        } else {
            assert!(refused.is_none() && (1600..=2000).contains(&bytes), "{bytes}");
            assert_eq!(bench.rows("bodies"), bin.len() as i64);
        }
    }
}

#[test]
fn a_full_bin_loses_the_oldest_also_if_something_of_it_has_come_back() {
    let mut bench = Bench::new();
    let quota = Quota { bytes: Some(1000), items: None };
    bench.done(Request::CreateMailbox { mailbox: ADA, quota });
    let (old, young) = ("o".repeat(60), "y".repeat(60));
    let uids = bench.fill("a", &[letter(&old), letter("back")]);
    let request = bench.removal("a", &uids);
    bench.act(request);
    bench.now.0 += DAY;
    bench.delete("b", &young);
    let back = bench.found(ADA, &from("a"), "back", 10)[0].id;
    assert_eq!(bench.recover(Pick { items: Some(vec![back]), ..Pick::default() }, None).items, 1);
    bench.now.0 += DAY;
    let after_one_more = |number| {
        bench.delete("INBOX", &format!("n{number}"));
        let bin = bench.bin();
        [&old, &young].map(|subject| subjects(&bin).contains(&subject.as_str()))
    };
    assert_eq!((0..40).map(after_one_more).find(|there| *there != [true; 2]), Some([false, true]));
}

#[test]
fn age_counts_from_when_an_item_or_its_folder_came() {
    let mut bench = Bench::with_ada();
    let note = Request::ChangeBin { mailbox: ADA, change: BinChange::NoteEntries(Vec::new()) };
    let old = |bench: &mut Bench, folder: &str, before: Timestamp| {
        let folder = bench.folder(ADA, folder).id;
        let answer = bench.about(ADA, BinQuestion::EnteredBefore { folder, before });
        let BinAnswer::Entered(entered) = answer else { panic!() };
        entered.uids.iter().collect::<Vec<_>>()
    };
    for folder in ["INBOX", "Trash", "a/b"] {
        bench.fill(folder, &letters(2));
    }
    let first = bench.now;
    assert!(old(&mut bench, "Trash", first).is_empty());
    bench.done(note.clone());
    bench.now.0 += 10 * DAY;
    let (folder, second) = (bench.folder(ADA, "INBOX").id, bench.now);
    bench.act(Request::Move { mailbox: ADA, folder, uids: set(&[1]), to: "Trash".into() });
    bench.act(rename("a", "c"));
    assert_eq!(old(&mut bench, "c/b", first), [1, 2]);
    bench.act(rename("c", "Trash/c"));
    bench.done(note.clone());
    assert!(old(&mut bench, "Trash", Timestamp(first.0 - 1)).is_empty());
    assert_eq!(old(&mut bench, "Trash", Timestamp(second.0 - 1)), [1, 2]);
    assert_eq!(old(&mut bench, "Trash", second), [1, 2, 3]);
    assert!(old(&mut bench, "Trash/c/b", Timestamp(second.0 - 1)).is_empty());
    // Simulate a clock that is far behind.
    bench.fill("Trash", &letters(1));
    bench.now = Timestamp(1);
    bench.done(note);
    assert_eq!(old(&mut bench, "Trash", first), [1, 2]);

    let mut remove = |name| {
        let change = BinChange::RemoveEmpty(bench.folder(ADA, name).id);
        bench.request(acted(MONTH, Request::ChangeBin { mailbox: ADA, change }))
    };
    assert_eq!(remove("Trash/c/b"), Response::Refused(Refusal::FolderInUse));
    assert_eq!(remove("Junk"), Response::Done);
}
