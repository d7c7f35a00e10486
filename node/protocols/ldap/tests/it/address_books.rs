//! Tests the contacts in own, shared and public address books.

use ldap3::{Scope, SearchEntry};
use posthouse_directory::{
    AccountId, AccountKind, AccountState, Delegate, Share, ShareAccess, User,
};
use posthouse_groupware::Card;
use posthouse_store::{FolderUse, MailboxId, Message, ObjectPut, Precondition};

use crate::support::{TestServer, bind_as_anna};

/// Adds a contact to an account's default address book, and returns the id of that folder.
async fn add_contact(server: &TestServer, owner: AccountId, name: &str) -> u64 {
    add_card(server, owner, &format!("FN:Card {name}")).await
}

async fn add_card(server: &TestServer, owner: AccountId, lines: &str) -> u64 {
    server.create_mailbox(owner, None).await;
    let store = server.stores.mailbox(MailboxId(owner.0));
    let folders = store.object_folders_with_defaults(None).await.unwrap();
    let folder = folders.iter().find(|one| one.purpose == FolderUse::Contacts).unwrap().id;
    let text = format!("BEGIN:VCARD\r\nVERSION:3.0\r\nUID:1\r\n{lines}\r\nEND:VCARD\r\n");
    let facts = Card::parse(text.as_bytes()).unwrap().metadata().unwrap();
    let put = ObjectPut {
        folder,
        name: "1.vcf".into(),
        facts,
        object: Message(text.into()),
        keep_schedule_tag: false,
        by: None,
        precondition: Precondition::NotExists,
        mail: Vec::new(),
    };
    store.put_object(put).await.unwrap();
    folder.0
}

/// Returns the sorted names of the contacts below a base, each of which must be found by its DN.
async fn contacts(ldap: &mut ldap3::Ldap, base: &str) -> String {
    let found = ldap.search(base, Scope::Subtree, "(cn=Card*)", vec!["cn"]).await.unwrap();
    let mut names = Vec::new();
    for entry in found.0.into_iter().map(SearchEntry::construct) {
        let again = ldap.search(&entry.dn, Scope::Base, "(cn=*)", vec!["cn"]).await.unwrap();
        assert_eq!(again.0.len(), 1, "{}", entry.dn);
        names.push(entry.attrs["cn"][0].replace("Card ", ""));
    }
    names.sort();
    names.join(" ")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn search_finds_the_address_books_that_the_user_may_read() {
    let server = TestServer::start().await;
    let [anna, bob] = ["anna", "bob"].map(|name| AccountId(server.mailbox(name).0));
    let state = AccountState::PublicFolders;
    let public = server.add_account("public", AccountKind::User(User::default()), state).await;
    add_contact(&server, anna, "own").await;
    let bobs_book = add_contact(&server, bob, "shared").await;
    let public_book = add_contact(&server, public, "public").await;
    let mut ldap = bind_as_anna(&server).await;

    let everybody = Share::domain(server.domain);
    let read = Some(ShareAccess::Read);
    for (change, expected) in [
        (Share::set(bob, bobs_book, anna, Some(ShareAccess::Busy)), "own"),
        (Share::set(bob, bobs_book + 1_000, anna, read), "own"),
        (Share::set(bob, bobs_book, anna, read), "own shared"),
        (Share::set(bob, bobs_book, anna, None), "own"),
        (Share::set(bob, Share::ALL, anna, read), "own shared"),
        (Share::subscribe(anna, bob, bobs_book, Some(false)), "own"),
        (Share::subscribe(anna, bob, bobs_book, None), "own shared"),
        (Share::set(public, public_book, everybody, read), "own public shared"),
    ] {
        let case = format!("{change:?}");
        server.change(change).await;
        assert_eq!(contacts(&mut ldap, "").await, expected, "{case}");
    }

    for (base, expected) in [
        ("fn=ContactRoot", "own public shared"),
        ("fn=personal,fn=ContactRoot", "own"),
        ("fn=shared,fn=ContactRoot", "public shared"),
        ("fn=public,fn=ContactRoot", "public"),
        ("fn=Contacts,fn=public,fn=ContactRoot", ""),
        ("cn=bob@example.test,fn=ContactRoot", "shared"),
        ("dc=example,dc=test", ""),
    ] {
        assert_eq!(contacts(&mut ldap, base).await, expected, "{base}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn private_contacts_of_others_need_their_permission() {
    let server = TestServer::start().await;
    let [anna, bob] = ["anna", "bob"].map(|name| AccountId(server.mailbox(name).0));
    add_card(&server, anna, "FN:Card own\r\nCLASS:PRIVATE").await;
    let book = add_card(&server, bob, "FN:Card shared\r\nCLASS:PRIVATE").await;
    server.change(Share::set(bob, book, anna, Some(ShareAccess::Own))).await;
    let mut ldap = bind_as_anna(&server).await;
    for (is_permitted, expected) in [(false, "own"), (true, "own shared"), (false, "own")] {
        server.change(Delegate { owner: bob, delegate: anna }.grant(is_permitted)).await;
        assert_eq!(contacts(&mut ldap, "").await, expected);
    }
}
