//! Tests SyncFolderItems.

use std::collections::BTreeMap;

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_directory::{Share, ShareAccess};
use posthouse_items::{Class, ObjectFolder, mail};
use posthouse_net::xml::Element;
use posthouse_store::{
    Flags, FolderUse, ObjectChange, ObjectSelector, Precondition, Request, UidSet,
};

use super::{damage, fragile_text, get_request, id_and, set_flags};
use crate::{
    support::{Descendants, TestServer, TestUser},
    writing::drafts,
};

const INVALID: [&str; 1] = ["ErrorInvalidSyncStateData"];

/// A client that keeps the `ChangeKey` of each item of one folder.
#[derive(Clone)]
struct Client {
    user: TestUser,
    folder: String,
    shape: String,
    state: String,
    items: BTreeMap<String, String>,
}

impl Client {
    /// `folder` is a distinguished name in Anna's mailbox.
    fn new(user: &TestUser, folder: &str) -> Self {
        let (user, folder, shape) = (user.clone(), folder.to_owned(), id_and(""));
        Self { user, folder, shape, state: String::new(), items: BTreeMap::new() }
    }

    async fn request(&self, limit: usize, ignore: &str) -> Element {
        let Self { user, folder, shape, state, .. } = self;
        user.call(&format!(
            "<SyncFolderItems><ItemShape>{shape}</ItemShape><SyncFolderId>\
             <t:DistinguishedFolderId Id='{folder}'><t:Mailbox><t:EmailAddress>anna@example.test\
             </t:EmailAddress></t:Mailbox></t:DistinguishedFolderId></SyncFolderId>\
             <SyncState>{state}</SyncState><Ignore>{ignore}</Ignore>\
             <MaxChangesReturned>{limit}</MaxChangesReturned>\
             <SyncScope>NormalAndAssociatedItems</SyncScope></SyncFolderItems>"
        ))
        .await
    }

    /// Applies one page, and returns its response.
    async fn page(&mut self, limit: usize) -> Element {
        let response = self.request(limit, "").await;
        assert!(kinds(&response).len() <= limit);
        for change in response.find("Changes").children() {
            let attribute = |name| change.find("ItemId").attribute(name).unwrap().to_owned();
            let id = attribute("Id");
            match change.name.parts().1 {
                "Delete" => self.items.remove(&id),
                kind => {
                    assert!(kind == "Create" || self.items.contains_key(&id), "unknown item");
                    self.items.insert(id, attribute("ChangeKey"))
                }
            };
        }
        self.state = response.get("SyncState");
        response
    }

    async fn catch_up(&mut self, limit: usize) {
        while !is_last(&self.page(limit).await) {}
    }

    /// Returns the modseq of each item, in ascending order.
    fn modseqs(&self) -> Vec<u64> {
        let decode = |key| postcard::from_bytes(&STANDARD.decode(key).unwrap()[1..]).unwrap();
        sorted(self.items.values().map(decode))
    }
}

fn sorted(modseqs: impl Iterator<Item = u64>) -> Vec<u64> {
    let mut all: Vec<_> = modseqs.collect();
    all.sort_unstable();
    all
}

fn kinds(response: &Element) -> Vec<&str> {
    response.find("Changes").children().map(|change| change.name.parts().1).collect()
}

fn is_last(response: &Element) -> bool {
    response.get("IncludesLastItemInRange") == "true"
}

async fn put_card(user: &TestUser, name: &str, note: &str) {
    let card =
        format!("BEGIN:VCARD\r\nVERSION:3.0\r\nUID:{name}\r\nFN:N\r\nNOTE:{note}\r\nEND:VCARD\r\n");
    user.put_object(Class::Contacts, name, &card).await;
}

/// Moves an object, or deletes it if there is no target. Does nothing if the object is missing.
async fn take_out(user: &TestUser, from: &ObjectFolder, name: &str, to: Option<&ObjectFolder>) {
    let ((mailbox, folder, _), name) = (from.state(), name.to_owned());
    let precondition = Precondition::None;
    let change = match to.map(|to| to.view.folder.id) {
        None => ObjectChange::Remove { folder, name, precondition, mail: Vec::new() },
        Some(to) => {
            let new_name = name.clone();
            ObjectChange::Move { folder, name, to, new_name, replace: true, precondition }
        }
    };
    user.session.service.stores.request(Request::ChangeObjects { mailbox, change }).await.unwrap();
}

/// Returns a generator of numbers below its argument.
fn generator(seed: u8) -> impl FnMut(usize) -> usize {
    let mut stream = blake3::Hasher::new().update(&[seed]).finalize_xof();
    move |bound| {
        let mut byte = [0];
        stream.fill(&mut byte);
        usize::from(byte[0]) % bound
    }
}

#[tokio::test]
async fn client_of_a_changing_mail_folder_ends_equal_to_the_server() {
    let server = TestServer::new().await;
    let (anna, session, mut below) = (&server.anna, &server.anna.session, generator(1));
    let all = session.own_mail_folders().await.unwrap();
    let inbox = all.iter().find(|one| one.folder.name == "INBOX").unwrap();
    for _ in 0..6 {
        let mut client = Client::new(anna, "inbox");
        for _ in 0..50 {
            let uids = mail::all_uids(session, inbox).await.unwrap();
            match (below(7), uids.get(below(uids.len().max(1)))) {
                (0 | 1, _) => _ = client.page(1 + below(3)).await,
                (2 | 3, Some(uid)) => set_flags(anna, *uid, below(8) as u8, &[]).await,
                (4, Some(uid)) => mail::delete(session, inbox, &[*uid], false).await.unwrap(),
                _ => _ = anna.append("INBOX", "Subject: s\r\n\r\n").await,
            }
        }
        client.catch_up(1 + below(9)).await;
        let uids = UidSet::from_ranges([(1, 1000)]);
        let items = inbox.items(session, uids).await.unwrap();
        assert_eq!(client.modseqs(), sorted(items.iter().map(|item| item.modseq)));
    }
}

#[tokio::test]
async fn client_of_a_changing_object_folder_ends_equal_to_the_server() {
    let server = TestServer::new().await;
    let (anna, session, mut below) = (&server.anna, &server.anna.session, generator(2));
    let book = anna.object_folder(Class::Contacts).await;
    let (mailbox, purpose) = (book.view.mailbox(), FolderUse::Contacts);
    session.store_client(mailbox).create_object_folder(purpose, "other", vec![]).await.unwrap();
    let all = session.own_object_folders().await.unwrap();
    let other = all.iter().find(|one| one.view.slug == "other").unwrap();
    for _ in 0..6 {
        let mut client = Client::new(anna, "contacts");
        for step in 0..60 {
            let name = below(12).to_string();
            match below(9) {
                0..3 => _ = client.page(1 + below(5)).await,
                3 => take_out(anna, &book, &name, None).await,
                4 => take_out(anna, &book, &name, Some(other)).await,
                5 => take_out(anna, other, &name, Some(&book)).await,
                _ => put_card(anna, &name, &step.to_string()).await,
            }
        }
        client.catch_up(1 + below(9)).await;
        let objects = book.objects(session, ObjectSelector::All, false).await.unwrap();
        assert_eq!(client.modseqs(), sorted(objects.iter().map(|one| one.row.modseq)));
    }
}

#[tokio::test]
async fn objects_are_created_once_and_earlier_deletions_are_left_out() {
    let server = TestServer::new().await;
    let (anna, book) = (&server.anna, server.anna.object_folder(Class::Contacts).await);
    for name in 0..520 {
        put_card(anna, &name.to_string(), "").await;
    }
    put_card(anna, "0", "changed before the first request").await;
    take_out(anna, &book, "1", None).await;
    let mut client = Client::new(anna, "contacts");
    for (count, ends) in [(512, false), (7, true), (0, true)] {
        let page = client.page(1000).await;
        assert_eq!((kinds(&page), is_last(&page)), (vec!["Create"; count], ends));
    }
    put_card(anna, "2", "changed").await;
    take_out(anna, &book, "3", None).await;
    assert_eq!(kinds(&client.page(9).await), ["Update", "Delete"]);
}

#[tokio::test]
async fn flags_arrive_as_an_update_unless_the_client_has_that_version() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    let mut client = Client::new(anna, "inbox");
    client.shape = id_and("message:IsRead item:Categories item:Subject");
    client.catch_up(9).await;
    let uid = anna.append("INBOX", "Subject: s\r\n\r\n").await;
    let created = client.request(9, "").await;
    assert_eq!(client.request(9, "").await.to_xml(), created.to_xml());
    assert!(kinds(&client.request(9, &created.id("ItemId")).await).is_empty());
    client.catch_up(9).await;
    set_flags(anna, uid, Flags::SEEN, &["Red"]).await;
    let changed = client.request(9, &created.id("ItemId")).await;
    let texts = ["IsRead", "String", "Subject"].map(|name| changed.find("Update").get(name));
    assert_eq!(texts, ["true", "Red", "s"]);
    assert!(kinds(&client.request(9, &anna.message_id("INBOX", uid).await).await).is_empty());
    assert_eq!(client.request(0, "").await.codes(), ["ErrorInvalidRequest"]);
}

#[tokio::test]
async fn state_is_bound_to_its_folder_and_to_the_access() {
    let server = TestServer::new().await;
    let (anna, ben) = (&server.anna, &server.ben);
    let mut outbox = Client::new(anna, "outbox");
    for _ in 0..2 {
        let page = outbox.page(9).await;
        assert!(kinds(&page).is_empty() && is_last(&page));
    }
    let mut inbox = Client::new(anna, "inbox");
    inbox.catch_up(9).await;
    for state in [&inbox.state, &outbox.state, "AAAA", "?"] {
        let client = Client { state: state.to_owned(), ..Client::new(anna, "drafts") };
        assert_eq!(client.request(9, "").await.codes(), INVALID);
    }
    let foreign = Client { user: ben.clone(), ..inbox };
    assert_eq!(foreign.request(9, "").await.codes(), ["ErrorFolderNotFound"]);

    put_card(anna, "a", "").await;
    let book = anna.object_folder(Class::Contacts).await.view.folder.id.0;
    server.change(Share::set(anna.id, book, ben.id, Some(ShareAccess::Read))).await;
    let mut shared = Client::new(ben, "contacts");
    assert_eq!(kinds(&shared.page(9).await), ["Create"]);
    server.change(Share::set(anna.id, book, ben.id, Some(ShareAccess::Write))).await;
    assert_eq!(shared.request(9, "").await.codes(), INVALID);
}

/// Clients store states, so this test encodes them independently of the server.
#[tokio::test]
async fn stored_state_is_accepted_unless_the_folder_was_restored() {
    let server = TestServer::new().await;
    put_card(&server.anna, "a", "").await;
    let book = server.anna.object_folder(Class::Contacts).await.view.folder;
    for (validity, at, code) in [
        (book.validity, book.modseq, "NoError"),
        (book.validity + 1, book.modseq, INVALID[0]),
        (book.validity, book.modseq + 1, INVALID[0]),
    ] {
        let position = (1_u8, (true, true), at, at, at, None::<()>);
        let state = (5_u8, (server.anna.id, 1_u8, book.id), validity, position);
        let state = STANDARD.encode(postcard::to_vec(&state).unwrap());
        let client = Client { state, ..Client::new(&server.anna, "contacts") };
        assert_eq!(client.request(9, "").await.codes(), [code]);
    }
}

#[tokio::test]
async fn damaged_object_does_not_block_its_folder() {
    let server = TestServer::new().await;
    put_card(&server.anna, "a", &fragile_text()).await;
    put_card(&server.anna, "b", "").await;
    damage(&server);
    let mut client = Client::new(&server.anna, "contacts");
    client.shape = id_and("contacts:DisplayName");
    let page = client.page(9).await;
    assert_eq!((kinds(&page), is_last(&page)), (vec!["Create"; 2], true));
    assert_eq!(page.find("Contact").children().count(), 1);
    let response = server.anna.call(&get_request(&page.id("ItemId"), &client.shape)).await;
    assert_eq!(response.codes(), ["ErrorCorruptData"]);
}

#[tokio::test]
async fn page_ends_at_its_size_limit() {
    let server = TestServer::new().await;
    let message = format!("Subject: s\r\n\r\n{}", "x".repeat(6 << 20));
    for _ in 0..3 {
        server.anna.append("INBOX", &message).await;
    }
    let mut client = Client::new(&server.anna, "inbox");
    client.shape = id_and("item:MimeContent");
    let page = client.page(9).await;
    assert_eq!((kinds(&page).len(), is_last(&page)), (2, false));
    client.shape = id_and("");
    assert_eq!(kinds(&client.page(9).await), ["Create"]);
    assert_eq!(client.items.len(), 3);
}

#[tokio::test]
async fn an_edited_draft_is_updated_and_deleted_under_its_first_id() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    let mut absent = Client::new(anna, "drafts");
    absent.catch_up(1).await;
    let id = drafts::new_draft(anna).await;
    let mut present = absent.clone();
    present.catch_up(1).await;
    let stale = present.clone();
    for subject in ["Second", "Third"] {
        drafts::edit(anna, &id, subject).await;
        assert_eq!(kinds(&present.page(10).await), ["Update"]);
    }
    let mut new = Client::new(anna, "drafts");
    for client in [&mut absent, &mut new] {
        assert_eq!(kinds(&client.page(10).await), ["Create"]);
        assert_eq!(client.items, present.items);
    }
    drafts::delete(anna, &id).await;
    for mut client in [present, absent, new, stale] {
        assert_eq!(kinds(&client.page(10).await), ["Delete"]);
        assert!(client.items.is_empty());
    }
}
