//! Tests restoring messages, folders, mailboxes and domains.

use posthouse_directory::{AccountId, RetentionPolicy, RetentionScope};
use posthouse_store::Quota;

use super::*;

/// Fills a mailbox, backs it up and modifies it. Returns the restore point and the original
/// contents.
async fn back_up_and_modify(fixture: &RestoreFixture) -> (u64, Vec<ItemSnapshot>) {
    let anna = fixture.anna;
    fixture.add(anna, "INBOX", &["hello", "invoice"]).await;
    fixture.add(anna, "Work", &["plan", "twin", "twin", "budget"]).await;
    fixture.add(anna, "Work/Old", &["minutes"]).await;
    fixture.add(anna, "Workshop", &["tools"]).await;
    let (point, original) = (fixture.world.back_up().await, fixture.snapshot(anna).await);
    fixture.remove(anna, "Work", (1, 2)).await;
    fixture.flag("Work", 4).await;
    fixture
        .request(Request::ChangeFolder {
            mailbox: anna,
            change: posthouse_store::FolderChange::Discard { name: "Work/Old".into() },
        })
        .await;
    fixture.add(anna, "Work", &["newer"]).await;
    fixture.add(anna, "Work/New", &["newest"]).await;
    fixture.add(anna, "Workshop", &["more tools"]).await;
    (point, original)
}

fn in_folders(all: &[ItemSnapshot], folders: &[&str]) -> Vec<ItemSnapshot> {
    all.iter().filter(|one| folders.contains(&one.0.as_str())).cloned().collect()
}

const WORK: &[&str] = &["Work", "Work/Old", "Work/New"];

#[tokio::test(flavor = "multi_thread")]
async fn replace_matches_preview_and_soft_deletes_extra_items() {
    let fixture = RestoreFixture::new().await;
    let (point, original) = back_up_and_modify(&fixture).await;
    let before = fixture.snapshot(fixture.anna).await;
    let preview =
        fixture.preview(fixture.restore_request(point, Some("Work"), RestoreMode::Replace)).await;
    assert_eq!((preview.state, change_counts(&preview.preview)), (RestoreState::Ready, [3, 1, 2]));
    assert_eq!(fixture.snapshot(fixture.anna).await, before, "a preview changes nothing");
    let mut named = Vec::new();
    for line in &preview.preview.as_ref().unwrap().lines {
        // A page size of one makes pagination cross from restored items to removed items.
        for offset in 0..(line.counts.added + line.counts.changed + line.counts.removed) as usize {
            let of = (line.mailbox, line.path.as_str());
            let page =
                fixture.restores.changes(actor(), preview.id, of, (offset, 1)).await.unwrap();
            let words = |one: &RestoreChangeView| {
                format!("{} {:?} {}", line.name, one.action, one.item.subject)
            };
            named.extend(page.items.iter().map(words));
        }
    }
    let work = ["Work Add plan", "Work Add twin", "Work Change budget", "Work Remove newer"];
    assert_eq!(named, [&work[..], &["Work/Old Add minutes", "Work/New Remove newest"]].concat());

    fixture.add(fixture.anna, "Work", &["after the preview"]).await;
    let done = fixture.finish(preview.id).await;
    assert_eq!((done.state, change_counts(&done.report)), (RestoreState::Done, [3, 1, 2]));
    let mut now = fixture.snapshot(fixture.anna).await;
    let late = new_item("after the preview").message.0;
    assert_eq!(now.extract_if(.., |one| one.1 == late).count(), 1);
    assert_eq!(in_folders(&now, WORK), in_folders(&original, WORK));
    assert_eq!(
        in_folders(&now, &["INBOX", "Workshop"]),
        in_folders(&before, &["INBOX", "Workshop"])
    );
    assert_eq!(
        fixture.recoverable_hashes().await,
        hashes(["newer", "newest"].map(|one| new_item(one).message.0))
    );

    assert_eq!(
        fixture.restore(fixture.restore_request(point, None, RestoreMode::Replace)).await,
        [0, 0, 2]
    );
    assert_eq!(fixture.snapshot(fixture.anna).await, original);
    let audit = format!(
        "{:?}",
        fixture.restores.directory.search_audit_log(None, 100, |_| true).await.unwrap()
    );
    for part in ["requested a preview", "viewed senders", "started restoring", "3 added, 1 changed"]
    {
        assert!(audit.contains(part), "{part}: {audit}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn beside_and_missing_modes_keep_existing_items() {
    let fixture = RestoreFixture::new().await;
    let (point, original) = back_up_and_modify(&fixture).await;
    let before = fixture.snapshot(fixture.anna).await;
    let beside = fixture.restore_request(point, Some("Work"), RestoreMode::Beside);
    assert_eq!(fixture.restore(beside.clone()).await, [5, 0, 0]);
    assert_eq!(fixture.restore(beside).await, [0, 0, 0], "once is enough");
    let mut now = fixture.snapshot(fixture.anna).await;
    let mut copies: Vec<_> = now.extract_if(.., |one| one.0.starts_with("Restored 20")).collect();
    copies.iter_mut().for_each(|one| one.0 = one.0.split_once('/').unwrap().1.to_owned());
    assert_eq!((copies, &now), (in_folders(&original, WORK), &before));
    let all = crate::testing::folders(&fixture.world.parts, fixture.anna).await;
    assert_eq!(
        all.iter().filter(|one| one.name.starts_with("Restored") && one.subscribed).count(),
        3
    );

    // A single message is found by words from its sender and subject.
    let repository = fixture.world.repository();
    let saved = repository.point(point).await.unwrap();
    let mailbox = browse::mailbox(&saved, fixture.anna.0).unwrap();
    let found = browse::items(&repository, mailbox, (None, "PLAN ben@"), (0, 9)).await.unwrap();
    let [hit] = found.items.as_slice() else { panic!("{found:?}") };
    let page = browse::items(&repository, mailbox, (Some("Work"), ""), (1, 2)).await.unwrap();
    assert_eq!(
        (page.total, page.items.iter().map(|one| one.item.number).collect()),
        (4, vec![3, 2])
    );
    let one = RestoreRequest {
        items: vec![hit.item.number],
        ..fixture.restore_request(point, Some(&hit.path), RestoreMode::Replace)
    };
    assert_eq!(fixture.restore(one).await, [1, 0, 0]);
    // The other two deleted messages are in the restored folders.
    assert_eq!(
        fixture.restore(fixture.restore_request(point, None, RestoreMode::Missing)).await,
        [0, 0, 0]
    );
    let now = fixture.snapshot(fixture.anna).await;
    assert!(before.iter().all(|one| now.contains(one)));
    assert_eq!((now.len(), fixture.recoverable_hashes().await), (before.len() + 5 + 1, Vec::new()));
}

#[tokio::test(flavor = "multi_thread")]
async fn restores_domain_and_removed_user_into_another_mailbox() {
    let fixture = RestoreFixture::new().await;
    let (bob, chen) = (fixture.world.user("bob").await, fixture.world.user("chen").await);
    for mailbox in [fixture.anna, bob, chen] {
        fixture.add(mailbox, "INBOX", &["one", "two"]).await;
    }
    let (point, original) = (fixture.world.back_up().await, fixture.snapshot(bob).await);
    for mailbox in [fixture.anna, chen] {
        fixture.remove(mailbox, "INBOX", (1, 1)).await;
    }
    fixture
        .restores
        .directory
        .change(actor(), Change::RemoveAccount(AccountId(bob.0)))
        .await
        .unwrap();
    fixture.request(Request::DiscardMailbox { mailbox: bob }).await;
    let saved = fixture.world.repository().point(point).await.unwrap();
    let listed = browse::mailboxes(&fixture.restores.directory, &saved, "", (0, 9));
    assert_eq!(
        listed.items.iter().map(|one| one.removed).collect::<Vec<_>>(),
        [false, true, false]
    );

    let domain = Some("Example.Test".to_owned());
    let all = RestoreRequest {
        domain,
        mailbox: None,
        ..fixture.restore_request(point, None, RestoreMode::Replace)
    };
    let done = fixture.finish(fixture.preview(all).await.id).await;
    assert_eq!((done.state, change_counts(&done.report)), (RestoreState::Incomplete, [2, 0, 0]));
    let problems = done.report.unwrap().problems;
    assert!(
        matches!(&problems[..], [one] if one.starts_with("bob@example.test: this user was deleted")),
        "{problems:?}"
    );
    assert_eq!(
        (&fixture.snapshot(fixture.anna).await, &fixture.snapshot(chen).await),
        (&original, &original)
    );

    let of_bob = |to: Option<MailboxId>, mode| RestoreRequest {
        mailbox: Some(bob.0),
        to: to.map(|to| to.0),
        ..fixture.restore_request(point, None, mode)
    };
    assert!(
        fixture
            .prepare_error(of_bob(None, RestoreMode::Beside))
            .await
            .contains("create the user again")
    );
    assert!(
        fixture
            .prepare_error(of_bob(Some(chen), RestoreMode::Replace))
            .await
            .contains("cannot be replaced")
    );
    assert_eq!(fixture.restore(of_bob(Some(chen), RestoreMode::Beside)).await, [2, 0, 0]);
    assert!(fixture.snapshot(chen).await.last().unwrap().0.ends_with(" bob/INBOX"));
    let again = fixture.world.user("bob").await;
    assert_eq!(fixture.restore(of_bob(Some(again), RestoreMode::Missing)).await, [2, 0, 0]);
    assert_eq!(fixture.snapshot(again).await, original);
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_requests_are_rejected_with_a_remedy() {
    let fixture = RestoreFixture::new().await;
    let (point, _) = back_up_and_modify(&fixture).await;
    let order = || fixture.restore_request(point, Some("Work"), RestoreMode::Beside);
    for (wrong, words) in [
        (RestoreRequest { point: point + 1, ..order() }, "no such restore point"),
        (RestoreRequest { plan: Uuid::nil(), ..order() }, "no such backup job"),
        (RestoreRequest { mailbox: Some(Uuid::nil()), ..order() }, "no such mailbox"),
        (RestoreRequest { to: Some(Uuid::nil()), ..order() }, "the target mailbox does not exist"),
        (RestoreRequest { domain: Some("example.test".into()), ..order() }, "either"),
        (RestoreRequest { folder: Some("Wor".into()), ..order() }, "no such folder"),
        (RestoreRequest { items: vec![77], ..order() }, "item does not exist"),
        (RestoreRequest { items: vec![1; 1001], ..order() }, "at most 1000"),
        (RestoreRequest { under: Some("a/b".into()), ..order() }, "must not contain /"),
    ] {
        let refusal = fixture.prepare_error(wrong).await;
        assert!(refusal.contains(words), "{words}: {refusal}");
    }
    let limit = |items| {
        let quota = Quota { bytes: None, items: Some(items) };
        fixture.request(Request::BeginMailbox { mailbox: fixture.anna, quota })
    };
    limit(10).await;
    let preview = fixture.preview(order()).await;
    assert!(
        preview.preview.unwrap().problems[0]
            .contains("would exceed its quota by 3 messages. Increase")
    );
    let refusal = fixture.restores.start(actor(), preview.id).await.unwrap_err();
    assert!(refusal.to_string().contains("would exceed its quota by 3 messages"), "{refusal}");
    // The mailbox reaches its quota after the restore has started.
    limit(13).await;
    fixture.restores.start(actor(), preview.id).await.unwrap();
    limit(12).await;
    let done = fixture.finish(preview.id).await;
    assert_eq!((done.state, change_counts(&done.report)), (RestoreState::Incomplete, [4, 0, 0]));
    assert!(done.report.unwrap().problems[0].contains("is full"));
    limit(13).await;
    assert_eq!(fixture.restore(order()).await, [1, 0, 0]);

    let off = RetentionPolicy { recoverable_items: Some(0), ..RetentionPolicy::default() }
        .set(RetentionScope::All);
    fixture.restores.directory.change(actor(), off).await.unwrap();
    assert!(
        fixture
            .prepare_error(fixture.restore_request(point, None, RestoreMode::Replace))
            .await
            .contains("would be lost")
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn item_that_was_moved_or_whose_folder_was_renamed_is_not_missing() {
    let fixture = RestoreFixture::new().await;
    let mailbox = fixture.anna;
    fixture.add(mailbox, "INBOX", &["filed", "deleted"]).await;
    fixture.add(mailbox, "Work", &["plan", "budget"]).await;
    fixture.add(mailbox, "Done", &["minutes"]).await;
    let point = fixture.world.back_up().await;
    let (folder, uids) = (fixture.folder(mailbox, "INBOX").await, UidSet::from_uids([1]));
    fixture.request(Request::Move { mailbox, folder, uids, to: "Done".into() }).await;
    let change = FolderChange::Rename { from: "Work".into(), to: "Projects".into() };
    fixture.request(Request::ChangeFolder { mailbox, change }).await;
    let tidied = fixture.snapshot(mailbox).await;
    fixture.remove(mailbox, "INBOX", (2, 2)).await;
    fixture.remove(mailbox, "Projects", (2, 2)).await;

    let request = fixture.restore_request(point, None, RestoreMode::Missing);
    assert_eq!(fixture.restore(request).await, [2, 0, 0]);
    assert_eq!(fixture.snapshot(mailbox).await, tidied);
}

#[tokio::test(flavor = "multi_thread")]
async fn message_that_was_uploaded_again_is_not_missing() {
    let fixture = RestoreFixture::new().await;
    fixture.add(fixture.anna, "INBOX", &["hello"]).await;
    let point = fixture.world.back_up().await;
    fixture.remove(fixture.anna, "INBOX", (1, 1)).await;
    let mut again = new_item("hello");
    again.received.0 += 1000;
    fixture.live(fixture.anna).client().append("INBOX", vec![again]).await.unwrap();
    let request = fixture.restore_request(point, None, RestoreMode::Missing);
    assert_eq!(change_counts(&fixture.preview(request).await.preview), [0, 0, 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn queued_message_is_skipped_only_if_its_recipient_has_received_it() {
    use posthouse_store::{DeliveryId, FolderUse, Message, NewItem, RelayRecipient};

    for (folder, has_trace, expected) in
        [("Work", true, true), ("Work", false, false), ("Outgoing", true, false)]
    {
        let (fixture, id) = (RestoreFixture::new().await, DeliveryId(7 << 64));
        let (directory, stores) = (&fixture.restores.directory, &fixture.restores.stores);
        let original =
            Message(format!("Received: by a.test id {};\r\n\r\ntext\r\n", id.log_id()).into());
        let (item, mailbox) =
            (NewItem { message: original.clone(), ..new_item("") }, stores.mailbox(fixture.anna));
        let accepted = (Some(id), item.received);
        mailbox
            .create_folder(folder, if folder == "Work" { FolderUse::None } else { FolderUse::Sent })
            .await
            .unwrap();
        mailbox.append(folder, vec![item]).await.unwrap();
        let queued = if has_trace { original } else { new_item("automatic reply").message };
        let anna = RelayRecipient::new("anna@example.test".into(), None, 0);
        let found = crate::queue::was_delivered(directory, stores, accepted, &queued, &anna).await;
        assert_eq!(found, expected, "{folder} {has_trace}");
    }
}
