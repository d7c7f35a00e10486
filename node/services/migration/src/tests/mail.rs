use std::task::Poll;

use posthouse_cluster::Timestamp;
use posthouse_store::{FlagChange, Message, NewItem, Pick, RequestId};

use super::*;
use crate::{
    here::Fault,
    ledger::{Intent, Note},
};

fn item(text: &str) -> NewItem {
    let (flags, received) = (posthouse_store::Flags::default(), Timestamp(0));
    NewItem { message: Message(text.to_owned().into()), flags, received }
}

fn whys(report: &Report, is_missing: bool) -> String {
    let remarks = report.remarks.iter().filter(|it| it.is_missing == is_missing);
    remarks.map(|it| format!("{}: {}: {}\n", it.folder, it.what, it.why)).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn what_changes_there_follows_and_what_was_done_here_stays() {
    let (site, old) = (Site::new().await, Old::default());
    let [flagged, moved, deleted, gone_here, _, _, twin] = old
        .add("INBOX", ["flagged", "moved", "deleted", "gone here", "moved here", "twin", "twin"]);
    let [renamed] = old.add("Old name", ["renamed"]);
    old.flag(&flagged, Flags::SEEN, &["Blue"]);
    assert_eq!(site.copy(&old).await.0.brought.messages, 8);
    assert_eq!((site.mail().await.len(), old.fetched()), (8, 8));
    assert_eq!((site.copy(&old).await.0.new.messages, old.fetched()), (0, 0));

    let (folder, uids) = site.place("INBOX: gone here").await;
    site.ask(|mailbox| Request::Remove { mailbox, folder, uids }).await;
    let (folder, uids) = site.place("INBOX: moved here").await;
    site.ask(|mailbox| Request::Move { mailbox, folder, uids, to: "Archive".into() }).await;
    let ((folder, uids), change) = (site.place("INBOX: flagged 1 Blue").await, FlagChange::Add);
    let flags = posthouse_store::Flags { system: 0, keywords: vec!["Mine".into()] };
    site.ask(|mailbox| Request::SetFlags {
        mailbox,
        folder,
        uids,
        change,
        flags,
        unchanged_since: None,
    })
    .await;
    let messages = vec![item(&message("written here"))];
    site.ask(|mailbox| Request::Append { mailbox, folder: "INBOX".into(), messages }).await;
    old.flag(&flagged, Flags::FLAGGED, &[]);
    old.flag(&old.shift(&moved, "Work"), Flags::SEEN, &[]);
    old.shift(&gone_here, "Work");
    old.shift(&renamed, "New name");
    old.0.lock().folders.remove("Old name");
    old.remove(&deleted);
    old.remove(&twin);
    let [new] = old.add("INBOX", ["new"]);
    assert_eq!(site.copy(&old).await.0.brought.messages, 1);
    let mut wanted = vec![
        "Archive: moved here",
        "INBOX: flagged 4 Mine",
        "INBOX: new",
        "INBOX: twin",
        "INBOX: written here",
        "New name: renamed",
        "Work: moved 1",
    ];
    assert_eq!(site.mail().await, wanted);
    assert!(site.here.folders().await.unwrap().iter().all(|folder| folder.name != "Old name"));
    let all = (Pick::default(), "deleted".to_owned());
    assert_eq!(
        site.here.stores.binned(site.here.mailbox, all, None, 10).await.unwrap().items.len(),
        1
    );

    // The source gets a new UIDVALIDITY.
    let places = site.found().await;
    old.0.lock().folders.values_mut().flat_map(|it| &mut it.1).for_each(|it| it.0.key.push('x'));
    assert_eq!(site.copy(&old).await.0.brought.messages, 0);
    assert_eq!(site.found().await, places);

    // After the cutover, only new messages are imported.
    old.remove(&format!("{new}x"));
    old.flag(&format!("{flagged}x"), 0, &[]);
    old.add("Work", ["straggler"]);
    site.does(site.run(Job::Copy, false), &old).await;
    wanted.push("Work: straggler");
    assert_eq!(site.mail().await, wanted);

    // The ledger is lost, as after a restore.
    site.book().discard().await.unwrap();
    site.copy(&old).await;
    let again: Vec<_> =
        site.mail().await.into_iter().filter(|it| !wanted.contains(&&**it)).collect();
    assert_eq!(again, ["INBOX: moved here", "Work: gone here"]);
    assert_eq!(site.mail().await.len(), wanted.len() + 2);
}

/// Cancels a run after it has yielded `waits` times. Returns whether it completed successfully
/// before that.
async fn ends_within(site: &Site, old: &Old, mut waits: usize) -> bool {
    let run = site.run(Job::Copy, true);
    let mut going = Box::pin(run.go(old.opened()));
    let cut = std::future::poll_fn(|context| match going.as_mut().poll(context) {
        Poll::Pending if waits > 0 => {
            waits -= 1;
            Poll::Pending
        }
        Poll::Pending => Poll::Ready(false),
        Poll::Ready(result) => Poll::Ready(result.is_ok()),
    });
    cut.await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_that_ends_anywhere_loses_and_doubles_nothing() {
    let mut site = Site::new().await;
    for waits in 0.. {
        site.here.mailbox = MailboxId(Uuid::new_v4());
        site.limit(Quota::default()).await;
        let old = Old::default();
        let [moved, deleted, ..] = old.add("INBOX", ["moved", "deleted", "twin", "twin"]);
        let first = ends_within(&site, &old, waits).await;
        old.shift(&moved, "Work");
        old.remove(&deleted);
        let second = ends_within(&site, &old, waits).await;
        // A request that was still in flight may interrupt one more run.
        while !ends_within(&site, &old, usize::MAX).await {}
        assert_eq!(site.mail().await, ["INBOX: twin", "INBOX: twin", "Work: moved"], "{waits}");
        if first && second {
            assert!(waits > 5);
            break;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_has_lost_the_work_stores_nothing_any_more() {
    let (site, old) = (Site::new().await, Old::default());
    old.folder("INBOX", Role::Inbox);
    site.copy(&old).await;
    let (mut stale, request) = (site.book().open().await.unwrap(), Uuid::new_v4());
    let from = (stale.inbox.unwrap(), 1);
    stale.note(Note::Intent(request, Intent { shelf: Uuid::nil(), from, messages: Vec::new() }));
    stale.write().await.unwrap();
    old.add("INBOX", ["one"]);
    site.copy(&old).await;
    let (mailbox, messages) = (site.here.mailbox, vec![item(&message("one"))]);
    let late = Request::Append { mailbox, folder: "INBOX".into(), messages };
    site.here.call((RequestId(request.as_u128()), site.all.now().0), late).await.unwrap();
    assert_eq!(site.mail().await, ["INBOX: one"]);
    stale.note(Note::Mailbox(from.0));
    assert!(matches!(stale.write().await, Err(Fault::Interrupted(_))));
}

#[tokio::test(flavor = "multi_thread")]
async fn folders_find_their_places_and_strange_names_are_told() {
    let (site, old) = (Site::new().await, Old::default());
    let (long, deep) = ("ü".repeat(200), vec!["d"; 70].join("|"));
    old.folder("Weg damit", Role::Junk);
    for name in [
        "Gesendete Objekte",
        "Gesendete Objekte|2020",
        "Weg damit",
        "Werbung",
        "a/b",
        "a_b",
        "x\ty",
        "|",
        &long,
        &deep,
        "Hidden",
    ] {
        old.add(name, ["m"]);
    }
    let (progress, report) = site.copy(&old).await;
    let (long, deep) = ("ü".repeat(122), vec!["d"; 60].join("/"));
    let mut wanted = [
        "Sent",
        "Sent/2020",
        "Junk",
        "Werbung",
        "a_b (2)",
        "a_b",
        "x y",
        "_/_",
        &long,
        &deep,
        "Hidden",
    ]
    .map(|name| format!("{name}: m"));
    wanted.sort();
    assert_eq!(site.mail().await, wanted);
    assert_eq!((progress.problems, report.remarks.len()), (0, 5), "{report:?}");
    assert!(
        whys(&report, false)
            .contains("a/b: its name: no folder can be called so here: it is a_b (2)")
    );
    let folders = site.here.folders().await.unwrap();
    let subscribed = |name: &str| folders.iter().find(|it| it.name == name).unwrap().subscribed;
    assert!(subscribed("Werbung") && !subscribed("Hidden"));

    site.ask(|mailbox| Request::RenameFolder { mailbox, from: "Werbung".into(), to: "Ads".into() })
        .await;
    site.ask(|mailbox| Request::RemoveFolder { mailbox, name: "Hidden".into() }).await;
    old.add("Werbung", ["n"]);
    site.copy(&old).await;
    assert_eq!(site.mail().await[..3], ["Ads: m", "Ads: n", "Junk: m"]);
    assert!(site.here.folders().await.unwrap().iter().all(|folder| folder.name != "Hidden"));
}

#[tokio::test(flavor = "multi_thread")]
async fn what_does_not_come_is_named_and_comes_later() {
    let (site, old) = (Site::new().await, Old::default());
    let [wordy, poison, ..] = old.add("INBOX", ["wordy", "poison", "a", "b"]);
    old.flag(&wordy, 0, &["fine", &"x".repeat(200)]);
    let odd =
        ["", &"x".repeat(200_000), "Subject: nul\r\nDate: 2 Jan 2006 15:04:05 +0000\r\n\r\n\0"]
            .map(|text| old.put("INBOX", text));
    old.edit(&odd[2], |it| it.0.received = None);
    old.add("Locked", ["c"]);
    let [last, _] = old.add("Work", ["d", "e"]);
    old.0.lock().bad = [poison, "Locked".into()].into();
    site.limit(Quota { bytes: None, items: Some(5) }).await;

    let (progress, report) = site.does(site.run(Job::Survey, true), &old).await;
    assert_eq!((progress.found.messages, report.folders.len(), old.fetched()), (9, 2, 0));
    let (_, report) = site.does(site.run(Job::Rehearsal, true), &old).await;
    for part in
        ["Locked: the folder: dropped", "smtp.max_message_bytes", "is full", "message 2, of"]
    {
        assert!(whys(&report, true).contains(part), "{part}: {report:?}");
    }
    assert_eq!((site.mail().await.len(), site.here.folders().await.unwrap().len()), (0, 6));

    site.limit(Quota { bytes: None, items: Some(7) }).await;
    let (progress, report) = site.copy(&old).await;
    assert_eq!((progress.brought.messages, progress.problems), (6, 4), "{report:?}");
    assert!(
        whys(&report, true).contains("it is empty") && whys(&report, false).contains("keywords")
    );
    let (folder, uids) = site.place("INBOX: nul").await;
    assert_eq!(site.here.items(folder, &uids).await.unwrap()[0].received.0, 1_136_214_245_000);

    // A missing message may have moved to the unreadable folder, so it must not be deleted.
    old.shift(&last, "Locked");
    old.edit(&odd[2], |it| it.0.key.push('x'));
    old.add("Work", ["f", "g"]);
    let (progress, report) = site.copy(&old).await;
    assert_eq!((progress.brought.messages, site.mail().await.len()), (1, 7));
    assert!(whys(&report, true).contains("is full"), "{report:?}");
    old.0.lock().bad.clear();
    site.limit(Quota::default()).await;
    assert_eq!(site.copy(&old).await.0.problems, 2);
    let wanted = "INBOX: a|INBOX: b|INBOX: nul|INBOX: poison|INBOX: wordy fine|Locked: c|Locked: d|Work: e|Work: f|Work: g";
    assert_eq!(site.mail().await.join("|"), wanted);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mailbox_that_is_emptied_there_is_not_emptied_here() {
    let (site, old) = (Site::new().await, Old::default());
    for number in 0..260 {
        old.add("INBOX", [&number.to_string()]);
    }
    assert_eq!(site.copy(&old).await.0.brought.messages, 260);
    old.0.lock().folders.values_mut().for_each(|folder| folder.1.truncate(5));
    let (progress, report) = site.copy(&old).await;
    assert_eq!(
        (progress.followed, site.here.folders().await.unwrap().iter().map(|it| it.exists).sum()),
        (0, 260)
    );
    assert!(whys(&report, false).contains("255 of 260 messages"));
}

#[tokio::test(flavor = "multi_thread")]
async fn people_count_as_at_work_by_changes_that_are_not_the_moves_own() {
    let site = Site::new().await;
    let pace = Pace::new(&site.here.stores, site.node.copy_rate().clone());
    let mut events = site.here.stores.events();
    for is_filled in [true, false] {
        pace.fills(site.here.mailbox, is_filled);
        let messages = vec![item("a")];
        site.ask(|mailbox| Request::Append { mailbox, folder: "INBOX".into(), messages }).await;
        while !matches!(events.recv().await, Ok(posthouse_store::Event::Folder { .. })) {}
        assert_eq!(pace.is_busy(), !is_filled);
    }
}
