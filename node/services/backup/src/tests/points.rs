//! Tests the contents, cost and restoration of restore points.

use bytes::Bytes;
use posthouse_directory::{AccountId, KeptMailbox};
use posthouse_store::{
    Among, Facts, FlagChange, FolderUse, Keep, Message, ObjectChange, ObjectKind, Only, Stores,
};

use super::*;
use crate::{
    BackupError, Holder, PlanInput,
    file::{self, Restore},
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_percent_of_changes_is_all_that_is_read_and_sent() {
    let world = World::new().await;
    let mut all = Vec::new();
    for name in ["anna", "ben", "carl", "dora"] {
        all.push(world.user(name).await);
        fill(&world.parts, all[all.len() - 1], name, 300, 6000).await;
    }
    let full = world.try_to_back_up().await;
    let (first, at_first) = (full.point.unwrap().id, live(&world.parts).await);
    assert!(full.read > 7_200_000 && full.sent > full.read, "{} {}", full.read, full.sent);

    let idle = world.try_to_back_up().await;
    assert_eq!((idle.questions, idle.read), (4, 0), "one question for each mailbox");

    // Two users receive the same 12 new messages, and some messages are flagged, moved and deleted.
    for mailbox in &all[..2] {
        fill(&world.parts, *mailbox, "to both", 12, 6000).await;
    }
    let (mailbox, folder) = (all[0], folder(&world.parts, all[0], "INBOX").await.id);
    let (uids, flags) =
        (UidSet(vec![(290, 292)]), Flags { system: Flags::FLAGGED, keywords: Vec::new() });
    let (change, unchanged_since) = (FlagChange::Add, None);
    ask(&world.parts, Request::SetFlags { mailbox, folder, uids, change, flags, unchanged_since })
        .await;
    let uids = UidSet(vec![(280, 284)]);
    ask(&world.parts, Request::Move { mailbox, folder, uids, to: "Trash".into() }).await;
    remove(&world.parts, all[1], 3, 4).await;
    world.place.0.lock().read.clear();
    let next = world.try_to_back_up().await;
    let fetched: usize = world.place.0.lock().read.values().sum();
    eprintln!("full: {} read, {} sent; then: {next:?}, {fetched} fetched", full.read, full.sent);
    assert!((72_000..73_000).contains(&next.read), "each new body once: {}", next.read);
    assert!(next.sent * 50 < full.sent && next.questions < 50, "{next:?}");
    assert!(fetched as u64 * 40 < full.sent, "with all that is read back: {fetched}");
    assert_eq!(saved(&world.repository(), next.point.unwrap().id).await, live(&world.parts).await);
    assert_eq!(saved(&world.repository(), first).await, at_first);

    // A node that has never run the plan also uploads nothing twice.
    std::fs::remove_dir_all(&world.runner.folder).unwrap();
    fill(&world.parts, all[2], "anna", 5, 6000).await;
    assert_eq!(world.try_to_back_up().await.read, 0);
    let files = world.place.0.lock().files.clone();
    let tells = |bytes: &Bytes| bytes.windows(8).take(4000).any(|some| some == b"xxxxxxxx");
    assert!(!files.iter().any(|(path, bytes)| path.contains("anna") || tells(bytes)));
}

async fn put_event(parts: &Parts, mailbox: MailboxId, name: &str, title: &str) {
    let all = parts.stores.object_folders(mailbox, None).await.unwrap().unwrap();
    let change = ObjectChange::Put {
        folder: all.iter().find(|one| one.slug == "calendar").unwrap().id,
        name: name.into(),
        object: Message(format!("BEGIN:VCALENDAR\r\nSUMMARY:{title}\r\n").into()),
        facts: Facts { ident: name.into(), kind: ObjectKind::Event, first: 1, last: 7, flags: 0 },
        quiet: false,
        by: None,
        only: Only::Always,
        mail: Vec::new(),
    };
    ask(parts, Request::ChangeObjects { mailbox, change }).await;
}

async fn trail(parts: &Parts, mailbox: MailboxId) -> Vec<posthouse_store::TrailRow> {
    let source = Source::new(&parts.stores, &parts.env, mailbox, None);
    source.trail(&mut 0, &mut None).await.unwrap().unwrap_or_default()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_whole_domain_comes_back_from_any_point_with_bin_trail_and_kept_mailboxes() {
    let folder = tempfile::tempdir().unwrap();
    let (node, mut parts) = open(folder.path(), 1, 1).await;
    parts.stores =
        Stores::single_keeping(parts.stores.local().remove(0), Keep { days: 30, held: false });
    let world = World::on(folder, node, parts).await;
    let (parts, anna, ben) = (&world.parts, world.user("anna").await, world.user("ben").await);
    ask(
        parts,
        Request::CreateFolder { mailbox: anna, name: "Old".into(), purpose: FolderUse::None },
    )
    .await;
    world.append(anna, "Old", "in a folder that goes", 10).await;
    fill(parts, anna, "=?utf-8?q?Gr=C3=BC=C3=9Fe?=", 4, 20_000).await;
    fill(parts, ben, "ben", 2, 10).await;
    put_event(parts, anna, "a", "Lunch").await;
    put_event(parts, anna, "b", "Stays").await;
    remove(parts, anna, 1, 1).await;
    world.back_up().await;

    let inbox = super::folder(parts, anna, "INBOX").await.id;
    let emails =
        parts.stores.emails(anna, Among::All).of_items(inbox, vec![3]).await.unwrap().value;
    put_event(parts, anna, "a", "Dinner\\, late").await;
    remove(parts, anna, 2, 2).await;
    ask(parts, Request::RemoveFolder { mailbox: anna, name: "Old".into() }).await;
    let kept = KeptMailbox { name: "ben".into(), ..KeptMailbox::default() };
    parts.directory.change(actor(), kept.remove_user(AccountId(ben.0))).await.unwrap();
    let (second, then, rows) = (world.back_up().await, live(parts).await, trail(parts, anna).await);
    assert!(
        then.iter().filter(|one| one.0 == anna).count() >= 7 && rows.len() >= 3,
        "{then:?} {rows:?}"
    );
    let (out, pieces) = tokio::sync::mpsc::channel(64);
    file::make(parts, start(parts, parts.env.clock.now()), PASSPHRASE, world.folder.path(), out)
        .await
        .unwrap();
    let mut files = vec![pieces];
    fill(parts, anna, "later", 2, 10).await;
    world.back_up().await;
    let rehearsal = world.rehearse().await;
    assert!(rehearsal.passed && rehearsal.messages == then.len() as u64 + 2, "{rehearsal:?}");

    // The target and the passphrase are enough to read the repository.
    let wrong = Repository::open(world.place.clone(), "twelve charactera").await;
    assert_eq!(wrong.err(), Some(BackupError::Passphrase));
    let repository = Repository::open(world.place.clone(), PASSPHRASE).await.unwrap();
    let point = repository.point(second).await.unwrap();
    assert_eq!(point.mailbox(ben).unwrap().whose.holder, Holder::Kept);
    let mut labels = Vec::new();
    for folder in repository.folders(point.mailbox(anna).unwrap()).await.unwrap() {
        for piece in folder.pieces.iter().filter(|_| folder.state.folder.purpose != FolderUse::Bin)
        {
            let items = repository.items(piece).await.unwrap();
            labels.extend(items.iter().map(|one| format!("{}|{}", one.from, one.subject)));
        }
    }
    labels.sort();
    let from = "Ben <ben@example.net>|Grüße";
    assert_eq!(labels, [&format!("{from} 2"), &format!("{from} 3"), "|Dinner, late", "|Stays"]);

    let (out, pieces) = tokio::sync::mpsc::channel(64);
    assert_eq!(file::make_of_point(&repository, second, PASSPHRASE, out).await, Ok(Vec::new()));
    files.push(pieces);
    let homes = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let mut of_point = Restore::of_point(&repository, Some(second)).await.unwrap();
    let mut nodes = vec![restored(&mut of_point, homes[2].path()).await];
    for (mut pieces, home) in files.into_iter().zip(&homes) {
        let file: Vec<u8> =
            std::iter::from_fn(|| pieces.try_recv().ok()).flat_map(Result::unwrap).collect();
        nodes.push(
            restored(&mut Restore::open(&file[..], PASSPHRASE).await.unwrap(), home.path()).await,
        );
    }
    for (_, new) in &nodes {
        assert_eq!(live(new).await, then);
        assert_eq!(trail(new, anna).await, rows);
        let again =
            new.stores.emails(anna, Among::All).get(vec![emails[0].id], false).await.unwrap();
        assert_eq!(again.value, emails);
    }

    // The restored cluster has the plan, but must not write until it takes the plan over.
    let ((node, new), [.., home]) = (nodes.swap_remove(0), homes);
    let heir = World::of(home, node, new, world.place.clone());
    let before = world.place.0.lock().files.clone();
    assert!(heir.try_to_back_up().await.point.is_none() && heir.view().foreign);
    assert!(heir.rehearse().await.passed && world.place.0.lock().files == before);
    let changed = PlanInput { passphrase: Some("another long one".to_owned().into()), ..input() };
    world.plans.save(actor(), Some(world.plan), changed).await.unwrap();
    heir.plans.take_over(actor(), heir.plan).await.unwrap();
    let report = heir.try_to_back_up().await;
    assert!(
        report.read < 100 && report.damaged.is_empty() && heir.view().troubles.is_empty(),
        "{report:?}"
    );
    assert_eq!(saved(&repository, report.point.unwrap().id).await, then);
    assert!(world.try_to_back_up().await.point.is_none() && world.view().foreign);
    let old = Repository::open(world.place.clone(), PASSPHRASE).await;
    assert_eq!(old.err(), Some(BackupError::Passphrase), "a restore brings no old passphrase back");
    let opened = Repository::open(world.place.clone(), "another long one").await.unwrap();
    assert_eq!(opened.points().await.unwrap().len(), 4);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn plans_that_cannot_work_are_refused_and_the_passphrase_is_kept_nowhere() {
    let world = World::new().await;
    let other = |passphrase: &str| PlanInput {
        name: "other".into(),
        passphrase: Some(passphrase.to_owned().into()),
        ..input()
    };
    let refusal = async |input| world.plans.save(actor(), None, input).await.unwrap_err();
    assert!(matches!(refusal(input()).await, BackupError::Invalid("name", _)));
    assert!(matches!(refusal(other("short")).await, BackupError::Invalid("passphrase", _)));
    assert_eq!(refusal(other("not that of this place")).await, BackupError::Passphrase);
    assert_eq!(refusal(other(PASSPHRASE)).await, BackupError::Another);
    let documents = world.parts.directory.documents(posthouse_directory::Space::BackupPlan, &[]);
    let key = serde_json::to_string(world.repository().key().bytes()).unwrap();
    assert!(
        !documents[0].1.contains(PASSPHRASE) && !documents[0].1.contains(&key[1..key.len() - 1])
    );

    let point = world.back_up().await;
    world.plans.remove(actor(), world.plan).await.unwrap();
    let again = world.plans.save(actor(), None, other(PASSPHRASE)).await.unwrap();
    assert_eq!(world.plans.repository(again.id).unwrap().points().await.unwrap()[0].id, point);
}
