use posthouse_directory::{AliasInfo, Rights, Share, ShareAccess};
use posthouse_store::{FolderId, Refusal};

use super::*;
use crate::{
    RetentionError,
    retained::{self, FormerAddresses, RetainedMailboxReader, RetainedMessage},
};

const INVOICE: &str = "From: =?utf-8?q?J=C3=BCrgen?= <j@far.test>\r\nTo: anna@example.test\r\nSubject: Invoice 7\r\n\
    Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\nContent-Type: text/html\r\n\r\n<p>Please <b>pay</b></p>\r\n\
    --b\r\nContent-Type: application/pdf; name=seven.pdf\r\n\r\n%PDF\r\n--b--\r\n";

impl RetentionFixture {
    async fn remove(&self, user: &Account) {
        self.change(retained::removal_change(&self.directory, user, Rights::None)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retained_mailbox_is_readable_and_erasable_only_without_hold() {
    let fixture = RetentionFixture::new().await;
    let anna = fixture.user("anna").await;
    fixture.append(&anna, "INBOX", 3, &[INVOICE]).await;
    fixture.append(&anna, "INBOX", 1, &["Subject: other\r\n\r\n"; 60]).await;
    fixture.remove(&anna).await;
    let all = fixture.directory.retained_mailboxes();
    assert_eq!(
        all.iter().map(|(id, kept)| kept.label(*id)).collect::<Vec<_>>(),
        ["anna@example.test"]
    );
    assert!(all[0].1.removed >= Some(fixture.now));

    let reader = RetainedMailboxReader::new(&fixture.stores, MailboxId(anna.id.0));
    let inbox = reader.folders().await.unwrap().remove(0);
    assert_eq!((inbox.name.as_str(), inbox.messages), ("INBOX", 61));
    let inbox = FolderId(inbox.id);
    let (first, second) = (
        reader.list_messages(inbox, "", 0).await.unwrap(),
        reader.list_messages(inbox, "", 50).await.unwrap(),
    );
    let uids: Vec<u32> =
        first.items.iter().chain(&second.items).map(|summary| summary.uid).collect();
    assert_eq!((uids, first.total), ((1..=61).rev().collect(), 61));
    let found = reader.list_messages(inbox, "jürgen", 0).await.unwrap();
    assert_eq!((found.total, found.items[0].from.as_str()), (1, "Jürgen <j@far.test>"));
    let (summary, bytes) = reader.message(inbox, 1).await.unwrap();
    assert_eq!(bytes, INVOICE.as_bytes());
    let message = RetainedMessage::parse(summary, &bytes);
    assert_eq!(
        (message.text.trim(), message.attachments),
        ("Please pay", vec!["seven.pdf".to_owned()])
    );
    assert!(matches!(
        reader.message(inbox, 62).await,
        Err(RetentionError::Refused(Refusal::NotFound))
    ));

    let erase = |id| retained::erase(&fixture.directory, &fixture.stores, actor(), id);
    let lift = fixture.place_hold(&anna, None).await;
    assert!(matches!(erase(anna.id).await, Err(RetentionError::OnHold(_))));
    assert_eq!(retained::usage(&fixture.stores, anna.id).await.unwrap().items, 61);
    fixture.change(lift).await;
    erase(anna.id).await.unwrap();
    assert!(
        fixture.directory.retained_mailboxes().is_empty()
            && fixture.directory.store_of(anna.id).is_none()
    );
    assert!(matches!(
        reader.folders().await,
        Err(RetentionError::Refused(Refusal::NoSuchMailbox(_)))
    ));

    let ben = fixture.user("ben").await;
    fixture.append(&ben, "INBOX", 1, &[INVOICE]).await;
    assert!(erase(ben.id).await.is_err(), "his is not a kept one");
    assert_eq!(retained::usage(&fixture.stores, ben.id).await.unwrap().items, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hold_covers_every_retained_mailbox_with_its_address() {
    let fixture = RetentionFixture::new().await;
    let (first, ben) = (fixture.user("anna").await, fixture.user("ben").await);
    fixture.remove(&first).await;
    fixture.remove(&ben).await;
    // This user is removed as an older release would have done it.
    let found = fixture.user("anna").await;
    fixture.append(&found, "Sent", 1, &["From: Anna@example.test\r\n\r\n"]).await;
    fixture.change(Change::RemoveAccount(found.id)).await;
    retained::find_orphans(&fixture.directory, &fixture.stores).await.unwrap();
    let (account, address) =
        (Some(fixture.user("anna").await.id.0), Some("anna@example.test".into()));
    fixture.change(Hold::set(new_id(), Some(&Hold { account, address, ..Hold::default() }))).await;

    crate::catch_up(&fixture.directory).await.unwrap();
    let erase = |id| retained::erase(&fixture.directory, &fixture.stores, actor(), id);
    for user in [&first, &found] {
        assert!(matches!(erase(user.id).await, Err(RetentionError::OnHold(_))));
    }
    erase(ben.id).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_orphaned_mailboxes_are_found_and_only_once() {
    let fixture = RetentionFixture::new().await;
    let [anna, ben, empty, erased] =
        ["anna", "ben", "empty", "erased"].map(|name| fixture.user(name));
    let (anna, ben, empty, erased) = (anna.await, ben.await, empty.await, erased.await);
    for user in [&anna, &ben, &erased] {
        fixture.append(user, "INBOX", 1, &["To: list@far.test\r\n\r\n"]).await;
    }
    fixture.append(&anna, "Sent", 1, &["From: Anna@example.test\r\n\r\n"; 2]).await;
    fixture.append(&anna, "Sent", 1, &["From: sales@example.test\r\n\r\n"]).await;
    for user in [&anna, &empty, &erased] {
        fixture.change(Change::RemoveAccount(user.id)).await;
    }
    fixture.request(Request::DiscardMailbox { mailbox: MailboxId(erased.id.0) }).await;

    for expected in [1, 0] {
        assert_eq!(
            retained::find_orphans(&fixture.directory, &fixture.stores).await.unwrap(),
            expected
        );
    }
    let all = fixture.directory.retained_mailboxes();
    assert_eq!(all.len(), 1);
    assert_eq!(
        (all[0].0, all[0].1.guess.as_str(), all[0].1.domain),
        (anna.id, "anna@example.test", None)
    );
    assert_eq!(fixture.directory.store_of(anna.id).map(|store| store.0), Some(1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_user_addresses_are_reported_until_reassigned() {
    let fixture = RetentionFixture::new().await;
    let (anna, ben) = (fixture.user("anna").await, fixture.user("ben").await);
    let alias = |targets: &[&str]| {
        AccountKind::Alias(AliasInfo {
            targets: targets.iter().map(|one| one.to_string()).collect(),
        })
    };
    fixture.account("sales", alias(&["anna", "ben"])).await;
    fixture.change(Share::set(ben.id, 7, anna.id, Some(ShareAccess::Read))).await;
    fixture.remove(&anna).await;
    let former_owner = |address: &str| {
        FormerAddresses::new(&fixture.directory)
            .undeliverable(address)
            .map(|end| end.retained.map(|(id, _)| id))
    };
    for address in ["anna@example.test", "ANNA@example.org"] {
        assert_eq!(former_owner(address), Some(Some(anna.id)), "{address}");
    }
    assert_eq!(former_owner("nobody@example.test"), Some(None));
    for address in ["ben@example.test", "sales@example.test", "anna@far.test", "no address"] {
        assert_eq!(former_owner(address), None, "{address}");
    }
    fixture.account("*", alias(&["ben"])).await;
    let copies = fixture.account("anna", alias(&["anna", "ben"])).await;
    assert_eq!(
        (former_owner("anna@example.test"), former_owner("nobody@example.test")),
        (Some(Some(anna.id)), None)
    );

    fixture.change(Change::RemoveAccount(copies.id)).await;
    let again = Change::PutAccount(Box::new(anna.clone()));
    fixture
        .change(Change::All(
            [vec![again], retained::reattach_changes(&fixture.directory, anna.id, "anna")].concat(),
        ))
        .await;
    assert_eq!(former_owner("anna@example.test"), None);
    assert!(
        fixture.directory.shares_of(ben.id).is_empty(),
        "what Ben had shared with her stays closed"
    );
}
