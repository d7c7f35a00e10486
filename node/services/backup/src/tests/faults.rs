//! Tests interruptions, full targets, and deleted or damaged files.

use posthouse_remote_storage::Fault;

use super::*;
use crate::{
    BackupError, PlanInput, Retention,
    file::{Restore, make_of_point},
};

pub(super) async fn keep_days(world: &World, days: u32) {
    let input = PlanInput { retention: Retention { days, weeks: 0, months: 0 }, ..input() };
    world.plans.save(actor(), Some(world.plan), input).await.unwrap();
}

/// The interrupted run repairs a pack, saves mail, writes its restore point, deletes an old one
/// with its packs, and compacts a pack.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cut_at_any_write_leaves_all_points_usable_and_nothing_is_sent_twice() {
    let world = World::new().await;
    keep_days(&world, 2).await;
    let anna = world.user("anna").await;
    fill(&world.parts, anna, "old", 20, 10_000).await;
    let mut had = vec![(world.back_up().await, live(&world.parts).await)];
    remove(&world.parts, anna, 1, 11).await;
    fill(&world.parts, anna, "hurt", 2, 1000).await;
    let old = paths(&world, "bodies/");
    world.pass(DAY);
    had.push((world.back_up().await, live(&world.parts).await));
    let hurt = paths(&world, "bodies/").into_iter().find(|path| !old.contains(path)).unwrap();
    world.place.0.lock().files.remove(&hurt);
    let readable = saved(&world.repository(), had[1].0).await;
    assert_eq!(readable.len(), 9);
    fill(&world.parts, anna, "new", 14, 10_000).await;
    world.pass(DAY);
    let (files, state) = (world.place.0.lock().files.clone(), world.plans.state(world.plan));
    let now = live(&world.parts).await;

    for cut in 0.. {
        *world.place.0.lock() =
            Shelf { files: files.clone(), cut_after: Some(cut), ..Shelf::default() };
        world.plans.note_state(world.plan, &state).await.unwrap();
        let report = world.try_to_back_up().await;
        let was_cut = std::mem::take(&mut world.place.0.lock().is_away);
        world.place.0.lock().cut_after = None;
        assert_eq!(was_cut, report.error.is_some() || report.untidy.is_some(), "{cut}: {report:?}");
        let points = world.repository().afresh().points().await.unwrap();
        assert!(points.iter().any(|point| point.id == had[1].0), "{cut}");
        for point in points {
            let found = saved(&world.repository(), point.id).await;
            match had.iter().position(|one| one.0 == point.id) {
                Some(0) => assert_eq!(found, had[0].1, "{cut}"),
                Some(_) => assert!(found.is_superset(&readable), "{cut}"),
                None => assert_eq!(found, now, "{cut}"),
            }
        }
        // Deleting the local cache simulates a different node resuming the backup.
        if cut % 2 == 1 {
            std::fs::remove_dir_all(&world.runner.folder).ok();
        }
        let next = world.back_up().await;
        assert_eq!(saved(&world.repository(), next).await, now, "{cut}");
        assert_eq!(
            saved(&world.repository(), had[1].0).await,
            had[1].1,
            "{cut}: older ones are mended too"
        );
        // The total covers 14 new messages and the 3 that survive in a compacted pack, which an
        // interruption may cause to be uploaded twice more.
        let sent = written(&world, "bodies");
        assert!(sent < 142_000 + 3 * 2400 + 31_000 + 71_000, "{cut}: {sent}");
        let again = world.view().last.unwrap().read;
        assert!(report.point.is_none() || again == 0, "{cut}: {again}");
        assert_eq!(
            (paths(&world, "damaged/").len(), paths(&world, "turns/").len()),
            (0, 1),
            "{cut}"
        );
        if !was_cut {
            let shelf = world.place.0.lock();
            let bodies = shelf.files.iter().filter(|file| file.0.starts_with("bodies/"));
            let stored: usize = bodies.map(|file| file.1.len()).sum();
            assert!(cut > 15 && report.removed == 1 && stored < 240_000, "{cut}: {stored}");
            return;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_place_loses_nothing_and_a_shorter_retention_makes_room() {
    let world = World::new().await;
    let anna = world.user("anna").await;
    fill(&world.parts, anna, "old", 21, 10_000).await;
    let (first, then) = (world.back_up().await, live(&world.parts).await);
    remove(&world.parts, anna, 1, 21).await;
    world.pass(DAY);
    let second = world.back_up().await;
    fill(&world.parts, anna, "new", 21, 10_000).await;
    let used = world.place.0.lock().bytes();
    world.place.0.lock().room = Some(used + 120_000);
    written(&world, "bodies");
    for _ in 0..2 {
        assert!(world.try_to_back_up().await.error.unwrap().contains("Make room there"));
    }
    assert_eq!(saved(&world.repository(), first).await, then);
    keep_days(&world, 0).await;
    let last = world.back_up().await;
    assert_eq!(saved(&world.repository(), last).await, live(&world.parts).await);
    assert!(
        (210_000..220_000).contains(&written(&world, "bodies")),
        "what had arrived was not sent again"
    );
    assert!(last > second && world.repository().points().await.unwrap().len() == 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn any_file_that_is_deleted_is_named_costs_only_itself_and_is_sent_again() {
    let world = World::new().await;
    let anna = world.user("anna").await;
    fill(&world.parts, anna, "old", 14, 10_000).await;
    let (first, all) = (world.back_up().await, live(&world.parts).await);
    let (files, state) = (world.place.0.lock().files.clone(), world.plans.state(world.plan));
    let singles = files.keys().filter(|path| !path.starts_with("turns/")).map(String::as_str);
    for gone in singles.chain(["lists/", "bodies/", "points/", ""]) {
        let rest = files.clone().into_iter().filter(|file| !file.0.starts_with(gone)).collect();
        world.place.0.lock().files = rest;
        world.plans.note_state(world.plan, &state).await.unwrap();
        let is_single = files.contains_key(gone);
        if is_single {
            let left = saved(&world.repository(), first).await.len();
            assert_eq!(left, if gone.starts_with("bodies/") { 7 } else { 14 }, "{gone}");
        }
        let report = world.try_to_back_up().await;
        let is_named = report.damaged.iter().any(|one| gone.starts_with(one.trim_end_matches('*')));
        assert!(
            if is_single { is_named } else { !report.damaged.is_empty() },
            "{gone}: {report:?}"
        );
        assert!(world.view().troubles[0].message.contains("missing or damaged"));
        assert_eq!(saved(&world.repository(), report.point.unwrap().id).await, all, "{gone}");
        if is_single || gone == "bodies/" {
            assert_eq!(saved(&world.repository(), first).await, all, "{gone}");
        }
        assert!(!is_single || report.read < 71_000, "{gone}: {}", report.read);
        assert_eq!(world.try_to_back_up().await.damaged, [""; 0], "{gone}");
    }
    assert!(Repository::open(world.place.clone(), PASSPHRASE).await.is_ok(), "the key is back too");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_rehearsal_finds_a_flipped_bit_in_any_file_and_the_next_run_mends_it() {
    let mut world = World::new().await;
    world.runner.sizes.1 = 30_000;
    let (anna, ben) = (world.user("anna").await, world.user("ben").await);
    fill(&world.parts, anna, "anna", 2, 20_000).await;
    fill(&world.parts, ben, "ben", 1, 10_000).await;
    let (first, all) = (world.back_up().await, live(&world.parts).await);
    let good = world.rehearse().await;
    assert!(good.passed && (good.mailboxes, good.messages) == (2, 3), "{good:?}");
    assert!(!world.runner.folder.join("rehearsal").exists());
    world.runner.sizes.1 = 1 << 20;
    for (top, which) in [("bodies/", 0), ("lists/", 1), ("points/", 1), ("keys/", 0)] {
        let path = paths(&world, top).remove(which);
        flip(&world, &path, 20);
        if top == "bodies/" {
            let mut restore = Restore::of_point(&world.repository().afresh(), None).await.unwrap();
            restore.directory(|_| Ok(())).await.unwrap();
            assert_eq!(restore.mailboxes(None, &|_| {}).await.unwrap().messages, 2);
            assert_eq!(restore.lost(), ["ben@example.test: 1 lost of INBOX"]);
            let (out, mut pieces) = tokio::sync::mpsc::channel(64);
            let made = make_of_point(&world.repository().afresh(), first, PASSPHRASE, out).await;
            assert_eq!(made, Ok(restore.lost()));
            let file: Vec<u8> =
                std::iter::from_fn(|| pieces.try_recv().ok()).flat_map(Result::unwrap).collect();
            let opened = Restore::open(&file[..], PASSPHRASE).await;
            assert_eq!(opened.err(), Some(BackupError::CutOff), "its file passes for no whole one");
        }
        let bad = world.rehearse().await;
        assert!(
            !bad.passed && path.starts_with(bad.damaged[0].trim_end_matches('*')),
            "{path}: {bad:?}"
        );
        assert_eq!(bad.messages, if top == "bodies/" { 2 } else { 3 }, "{path}");
        assert!(world.view().troubles.iter().any(|one| one.grave && one.key.contains("rehearsal")));
        assert_eq!(world.runner.look().await, 1, "a backup follows by itself");
        assert!(world.view().last.unwrap().read < 11_000);
        assert_eq!(saved(&world.repository(), first).await, all, "{path}");
    }
    assert!(world.rehearse().await.passed && world.view().troubles.is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_point_is_written_by_a_run_that_was_overtaken_or_has_lost_a_file() {
    let world = World::new().await;
    let anna = world.user("anna").await;
    fill(&world.parts, anna, "old", 1, 1000).await;
    world.back_up().await;
    let (cluster, old) = (world.plans.cluster(), paths(&world, "bodies/").remove(0));
    let overtake: Hook = Box::new(move |path, files| {
        if path.starts_with("bodies/") {
            files.insert(format!("turns/99-{cluster:x}-0"), Default::default());
        }
        None
    });
    let delete: Hook = Box::new(move |path, files| {
        files.retain(|there, _| *there != old || !path.starts_with("bodies/"));
        None
    });
    for (hook, why) in [(overtake, "another node"), (delete, "has gone while")] {
        world.append(anna, "INBOX", why, 1000).await;
        world.place.0.lock().hook = Some(hook);
        let report = world.try_to_back_up().await;
        assert!(report.error.as_ref().is_some_and(|error| error.contains(why)), "{report:?}");
        assert_eq!(paths(&world, "points/").len(), 2);
    }
    // The target now refuses all deletes.
    keep_days(&world, 0).await;
    let refuse = |path: &str, files: &mut Files| files.contains_key(path).then_some(Fault::Refused);
    world.place.0.lock().hook = None;
    world.back_up().await;
    world.place.0.lock().hook = Some(Box::new(refuse));
    let report = world.try_to_back_up().await;
    assert!(report.untidy.is_some() && !world.view().troubles[0].grave, "{report:?}");
    assert_eq!(
        saved(&world.repository(), report.point.unwrap().id).await,
        live(&world.parts).await
    );
}
