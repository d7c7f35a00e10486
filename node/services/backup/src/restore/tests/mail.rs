//! Tests restoring messages, folders, mailboxes and domains.

use posthouse_directory::{AccountId, Keeping, KeepingFor};
use posthouse_store::Quota;

use super::*;

/// Fills a mailbox, backs it up and modifies it. Returns the restore point and the original
/// contents.
async fn history(lab: &Lab) -> (u64, Vec<Seen>) {
    let anna = lab.anna;
    lab.add(anna, "INBOX", &["hello", "invoice"]).await;
    lab.add(anna, "Work", &["plan", "twin", "twin", "budget"]).await;
    lab.add(anna, "Work/Old", &["minutes"]).await;
    lab.add(anna, "Workshop", &["tools"]).await;
    let (point, then) = (lab.world.back_up().await, lab.seen(anna).await);
    lab.remove(anna, "Work", (1, 2)).await;
    lab.flag("Work", 4).await;
    lab.ask(Request::RemoveFolder { mailbox: anna, name: "Work/Old".into() }).await;
    lab.add(anna, "Work", &["newer"]).await;
    lab.add(anna, "Work/New", &["newest"]).await;
    lab.add(anna, "Workshop", &["more tools"]).await;
    (point, then)
}

fn part(all: &[Seen], folders: &[&str]) -> Vec<Seen> {
    all.iter().filter(|one| folders.contains(&one.0.as_str())).cloned().collect()
}

const WORK: &[&str] = &["Work", "Work/Old", "Work/New"];

#[tokio::test(flavor = "multi_thread")]
async fn a_folder_becomes_as_it_was_as_the_preview_says_and_the_rest_goes_to_the_bin() {
    let lab = Lab::new().await;
    let (point, then) = history(&lab).await;
    let before = lab.seen(lab.anna).await;
    let preview = lab.preview(lab.order(point, Some("Work"), Way::Replace)).await;
    assert_eq!((preview.state, deeds(&preview.preview)), (State::Ready, [3, 1, 2]));
    assert_eq!(lab.seen(lab.anna).await, before, "a preview changes nothing");
    let mut named = Vec::new();
    for line in &preview.preview.as_ref().unwrap().lines {
        // A page size of one makes pagination cross from restored items to removed items.
        for offset in 0..(line.counts.added + line.counts.changed + line.counts.removed) as usize {
            let of = (line.mailbox, line.path.as_str());
            let page = lab.restores.changes(actor(), preview.id, of, (offset, 1)).await.unwrap();
            let words =
                |one: &ChangeView| format!("{} {:?} {}", line.name, one.deed, one.item.subject);
            named.extend(page.items.iter().map(words));
        }
    }
    let work = ["Work Add plan", "Work Add twin", "Work Change budget", "Work Remove newer"];
    assert_eq!(named, [&work[..], &["Work/Old Add minutes", "Work/New Remove newest"]].concat());

    lab.add(lab.anna, "Work", &["after the preview"]).await;
    let done = lab.finish(preview.id).await;
    assert_eq!((done.state, deeds(&done.report)), (State::Done, [3, 1, 2]));
    let mut now = lab.seen(lab.anna).await;
    let late = new_item("after the preview").message.0;
    assert_eq!(now.extract_if(.., |one| one.1 == late).count(), 1);
    assert_eq!(part(&now, WORK), part(&then, WORK));
    assert_eq!(part(&now, &["INBOX", "Workshop"]), part(&before, &["INBOX", "Workshop"]));
    assert_eq!(lab.binned().await, hashes(["newer", "newest"].map(|one| new_item(one).message.0)));

    assert_eq!(lab.restore(lab.order(point, None, Way::Replace)).await, [0, 0, 2]);
    assert_eq!(lab.seen(lab.anna).await, then);
    let audit = format!("{:?}", lab.restores.directory.audit(None, 100, |_| true).await.unwrap());
    for part in
        ["asked for a preview", "looked at senders", "began to restore", "3 added, 1 changed"]
    {
        assert!(audit.contains(part), "{part}: {audit}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn what_is_there_stays_when_a_point_is_restored_beside_it_or_only_what_is_missing() {
    let lab = Lab::new().await;
    let (point, then) = history(&lab).await;
    let before = lab.seen(lab.anna).await;
    let beside = lab.order(point, Some("Work"), Way::Beside);
    assert_eq!(lab.restore(beside.clone()).await, [5, 0, 0]);
    assert_eq!(lab.restore(beside).await, [0, 0, 0], "once is enough");
    let mut now = lab.seen(lab.anna).await;
    let mut copies: Vec<_> = now.extract_if(.., |one| one.0.starts_with("Restored 20")).collect();
    copies.iter_mut().for_each(|one| one.0 = one.0.split_once('/').unwrap().1.to_owned());
    assert_eq!((copies, &now), (part(&then, WORK), &before));
    let all = crate::testing::folders(&lab.world.parts, lab.anna).await;
    assert_eq!(
        all.iter().filter(|one| one.name.starts_with("Restored") && one.subscribed).count(),
        3
    );

    // A single message is found by words from its sender and subject.
    let repository = lab.world.repository();
    let saved = repository.point(point).await.unwrap();
    let mailbox = browse::mailbox(&saved, lab.anna.0).unwrap();
    let found = browse::items(&repository, mailbox, (None, "PLAN ben@"), (0, 9)).await.unwrap();
    let [hit] = found.items.as_slice() else { panic!("{found:?}") };
    let page = browse::items(&repository, mailbox, (Some("Work"), ""), (1, 2)).await.unwrap();
    assert_eq!(
        (page.total, page.items.iter().map(|one| one.item.number).collect()),
        (4, vec![3, 2])
    );
    let one =
        Order { items: vec![hit.item.number], ..lab.order(point, Some(&hit.path), Way::Replace) };
    assert_eq!(lab.restore(one).await, [1, 0, 0]);
    assert_eq!(lab.restore(lab.order(point, None, Way::Missing)).await, [2, 0, 0]);
    let now = lab.seen(lab.anna).await;
    assert!(before.iter().all(|one| now.contains(one)));
    assert_eq!((now.len(), lab.binned().await), (before.len() + 5 + 3, Vec::new()));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_domain_comes_back_and_a_removed_user_comes_into_another_mailbox() {
    let lab = Lab::new().await;
    let (bob, chen) = (lab.world.user("bob").await, lab.world.user("chen").await);
    for mailbox in [lab.anna, bob, chen] {
        lab.add(mailbox, "INBOX", &["one", "two"]).await;
    }
    let (point, then) = (lab.world.back_up().await, lab.seen(bob).await);
    for mailbox in [lab.anna, chen] {
        lab.remove(mailbox, "INBOX", (1, 1)).await;
    }
    lab.restores.directory.change(actor(), Change::RemoveAccount(AccountId(bob.0))).await.unwrap();
    lab.ask(Request::RemoveMailbox { mailbox: bob }).await;
    let saved = lab.world.repository().point(point).await.unwrap();
    let listed = browse::mailboxes(&lab.restores.directory, &saved, "", (0, 9));
    assert_eq!(
        listed.items.iter().map(|one| one.removed).collect::<Vec<_>>(),
        [false, true, false]
    );

    let domain = Some("Example.Test".to_owned());
    let all = Order { domain, mailbox: None, ..lab.order(point, None, Way::Replace) };
    let done = lab.finish(lab.preview(all).await.id).await;
    assert_eq!((done.state, deeds(&done.report)), (State::Incomplete, [2, 0, 0]));
    let problems = done.report.unwrap().problems;
    assert!(
        matches!(&problems[..], [one] if one.starts_with("bob@example.test: this user was removed")),
        "{problems:?}"
    );
    assert_eq!((&lab.seen(lab.anna).await, &lab.seen(chen).await), (&then, &then));

    let of_bob = |to: Option<MailboxId>, way| Order {
        mailbox: Some(bob.0),
        to: to.map(|to| to.0),
        ..lab.order(point, None, way)
    };
    assert!(lab.refusal(of_bob(None, Way::Beside)).await.contains("make the user again"));
    assert!(lab.refusal(of_bob(Some(chen), Way::Replace)).await.contains("is not replaced"));
    assert_eq!(lab.restore(of_bob(Some(chen), Way::Beside)).await, [2, 0, 0]);
    assert!(lab.seen(chen).await.last().unwrap().0.ends_with(" bob/INBOX"));
    let again = lab.world.user("bob").await;
    assert_eq!(lab.restore(of_bob(Some(again), Way::Missing)).await, [2, 0, 0]);
    assert_eq!(lab.seen(again).await, then);
}

#[tokio::test(flavor = "multi_thread")]
async fn what_cannot_work_is_refused_with_its_remedy() {
    let lab = Lab::new().await;
    let (point, _) = history(&lab).await;
    let order = || lab.order(point, Some("Work"), Way::Beside);
    for (wrong, words) in [
        (Order { point: point + 1, ..order() }, "no such restore point"),
        (Order { plan: Uuid::nil(), ..order() }, "no such plan"),
        (Order { mailbox: Some(Uuid::nil()), ..order() }, "no such mailbox"),
        (Order { to: Some(Uuid::nil()), ..order() }, "no such mailbox to restore into"),
        (Order { domain: Some("example.test".into()), ..order() }, "either"),
        (Order { folder: Some("Wor".into()), ..order() }, "no such folder"),
        (Order { items: vec![77], ..order() }, "no item"),
        (Order { items: vec![1; 1001], ..order() }, "at most 1000"),
        (Order { under: Some("a/b".into()), ..order() }, "no /"),
    ] {
        let refusal = lab.refusal(wrong).await;
        assert!(refusal.contains(words), "{words}: {refusal}");
    }
    let limit = |items| {
        let quota = Quota { bytes: None, items: Some(items) };
        lab.ask(Request::CreateMailbox { mailbox: lab.anna, quota })
    };
    limit(10).await;
    let preview = lab.preview(order()).await;
    assert!(preview.preview.unwrap().problems[0].contains("lacks room for 3 messages. Raise"));
    let refusal = lab.restores.start(actor(), preview.id).await.unwrap_err();
    assert!(refusal.to_string().contains("lacks room for 3 messages"), "{refusal}");
    // The mailbox reaches its quota after the restore has started.
    limit(13).await;
    lab.restores.start(actor(), preview.id).await.unwrap();
    limit(12).await;
    let done = lab.finish(preview.id).await;
    assert_eq!((done.state, deeds(&done.report)), (State::Incomplete, [4, 0, 0]));
    assert!(done.report.unwrap().problems[0].contains("is full"));
    limit(13).await;
    assert_eq!(lab.restore(order()).await, [1, 0, 0]);

    let off = Keeping { bin: Some(0), ..Keeping::default() }.set(KeepingFor::All);
    lab.restores.directory.change(actor(), off).await.unwrap();
    assert!(lab.refusal(lab.order(point, None, Way::Replace)).await.contains("would be lost"));
}
