use posthouse_directory::{Access, AliasInfo, Rights, Share};
use posthouse_store::{FolderId, Refusal};

use super::*;
use crate::{
    Error,
    kept::{self, Former, KeptLetter, Opened},
};

const INVOICE: &str = "From: =?utf-8?q?J=C3=BCrgen?= <j@far.test>\r\nTo: anna@example.test\r\nSubject: Invoice 7\r\n\
    Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\nContent-Type: text/html\r\n\r\n<p>Please <b>pay</b></p>\r\n\
    --b\r\nContent-Type: application/pdf; name=seven.pdf\r\n\r\n%PDF\r\n--b--\r\n";

impl World {
    async fn remove(&self, user: &Account) {
        self.change(kept::removal(&self.directory, user, Rights::None)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_kept_mailbox_is_read_and_is_erased_only_without_a_hold() {
    let world = World::new().await;
    let anna = world.user("anna").await;
    world.append(&anna, "INBOX", 3, &[INVOICE]).await;
    world.append(&anna, "INBOX", 1, &["Subject: other\r\n\r\n"; 60]).await;
    world.remove(&anna).await;
    let all = world.directory.kept_mailboxes();
    assert_eq!(
        all.iter().map(|(id, kept)| kept.shown(*id)).collect::<Vec<_>>(),
        ["anna@example.test"]
    );
    assert!(all[0].1.removed >= Some(world.now));

    let opened = Opened::new(&world.stores, MailboxId(anna.id.0));
    let inbox = opened.folders().await.unwrap().remove(0);
    assert_eq!((inbox.name.as_str(), inbox.messages), ("INBOX", 61));
    let inbox = FolderId(inbox.id);
    let (first, second) =
        (opened.lines(inbox, "", 0).await.unwrap(), opened.lines(inbox, "", 50).await.unwrap());
    let uids: Vec<u32> = first.items.iter().chain(&second.items).map(|line| line.uid).collect();
    assert_eq!((uids, first.total), ((1..=61).rev().collect(), 61));
    let found = opened.lines(inbox, "jürgen", 0).await.unwrap();
    assert_eq!((found.total, found.items[0].from.as_str()), (1, "Jürgen <j@far.test>"));
    let (line, bytes) = opened.message(inbox, 1).await.unwrap();
    assert_eq!(bytes, INVOICE.as_bytes());
    let letter = KeptLetter::read(line, &bytes);
    assert_eq!(
        (letter.text.trim(), letter.attachments),
        ("Please pay", vec!["seven.pdf".to_owned()])
    );
    assert!(matches!(opened.message(inbox, 62).await, Err(Error::Refused(Refusal::NotFound))));

    let erase = |id| kept::erase(&world.directory, &world.stores, actor(), id);
    let lift = world.hold(&anna, None).await;
    assert!(matches!(erase(anna.id).await, Err(Error::Held(_))));
    assert_eq!(kept::usage(&world.stores, anna.id).await.unwrap().items, 61);
    world.change(lift).await;
    erase(anna.id).await.unwrap();
    assert!(
        world.directory.kept_mailboxes().is_empty() && world.directory.store_of(anna.id).is_none()
    );
    assert!(matches!(opened.folders().await, Err(Error::Refused(Refusal::NoSuchMailbox(_)))));

    let ben = world.user("ben").await;
    world.append(&ben, "INBOX", 1, &[INVOICE]).await;
    assert!(erase(ben.id).await.is_err(), "his is not a kept one");
    assert_eq!(kept::usage(&world.stores, ben.id).await.unwrap().items, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hold_covers_every_kept_mailbox_that_had_its_address() {
    let world = World::new().await;
    let (first, ben) = (world.user("anna").await, world.user("ben").await);
    world.remove(&first).await;
    world.remove(&ben).await;
    // This user is removed as an older release would have done it.
    let found = world.user("anna").await;
    world.append(&found, "Sent", 1, &["From: Anna@example.test\r\n\r\n"]).await;
    world.change(Change::RemoveAccount(found.id)).await;
    kept::find(&world.directory, &world.stores).await.unwrap();
    let (account, address) =
        (Some(world.user("anna").await.id.0), Some("anna@example.test".into()));
    world.change(Hold::set(fresh_id(), Some(&Hold { account, address, ..Hold::default() }))).await;

    crate::catch_up(&world.directory).await.unwrap();
    let erase = |id| kept::erase(&world.directory, &world.stores, actor(), id);
    for user in [&first, &found] {
        assert!(matches!(erase(user.id).await, Err(Error::Held(_))));
    }
    erase(ben.id).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mailboxes_that_older_programs_left_are_found_once_and_no_others() {
    let world = World::new().await;
    let [anna, ben, empty, erased] =
        ["anna", "ben", "empty", "erased"].map(|name| world.user(name));
    let (anna, ben, empty, erased) = (anna.await, ben.await, empty.await, erased.await);
    for user in [&anna, &ben, &erased] {
        world.append(user, "INBOX", 1, &["To: list@far.test\r\n\r\n"]).await;
    }
    world.append(&anna, "Sent", 1, &["From: Anna@example.test\r\n\r\n"; 2]).await;
    world.append(&anna, "Sent", 1, &["From: sales@example.test\r\n\r\n"]).await;
    for user in [&anna, &empty, &erased] {
        world.change(Change::RemoveAccount(user.id)).await;
    }
    world.ask(Request::RemoveMailbox { mailbox: MailboxId(erased.id.0) }).await;

    for expected in [1, 0] {
        assert_eq!(kept::find(&world.directory, &world.stores).await.unwrap(), expected);
    }
    let all = world.directory.kept_mailboxes();
    assert_eq!(all.len(), 1);
    assert_eq!(
        (all[0].0, all[0].1.guess.as_str(), all[0].1.domain),
        (anna.id, "anna@example.test", None)
    );
    assert_eq!(world.directory.store_of(anna.id).map(|store| store.0), Some(1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn addresses_of_a_removed_user_say_so_until_somebody_has_them() {
    let world = World::new().await;
    let (anna, ben) = (world.user("anna").await, world.user("ben").await);
    let alias = |targets: &[&str]| {
        Kind::Alias(AliasInfo { targets: targets.iter().map(|one| one.to_string()).collect() })
    };
    world.account("sales", alias(&["anna", "ben"])).await;
    world.change(Share::set(ben.id, 7, anna.id, Some(Access::Read))).await;
    world.remove(&anna).await;
    let whose = |address: &str| {
        Former::new(&world.directory).dead_end(address).map(|end| end.kept.map(|(id, _)| id))
    };
    for address in ["anna@example.test", "ANNA@example.org"] {
        assert_eq!(whose(address), Some(Some(anna.id)), "{address}");
    }
    assert_eq!(whose("nobody@example.test"), Some(None));
    for address in ["ben@example.test", "sales@example.test", "anna@far.test", "no address"] {
        assert_eq!(whose(address), None, "{address}");
    }
    world.account("*", alias(&["ben"])).await;
    world.account("anna", alias(&["anna", "ben"])).await;
    assert_eq!(
        (whose("anna@example.test"), whose("nobody@example.test")),
        (Some(Some(anna.id)), None)
    );

    let again = Change::PutAccount(Box::new(anna.clone()));
    world
        .change(Change::All(
            [vec![again], kept::revival(&world.directory, anna.id, "anna")].concat(),
        ))
        .await;
    assert_eq!(whose("anna@example.test"), None);
    assert!(
        world.directory.shares_of(ben.id).is_empty(),
        "what Ben had shared with her stays closed"
    );
}
