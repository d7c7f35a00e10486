//! Messages that an IMAP client has marked with `\Deleted`.

use posthouse_activesync::wbxml::{
    Element, Tag,
    tags::{air_sync, email, email2, estimate, ping, search},
};
use posthouse_items::mail::change_flags;
use posthouse_store::{FlagChange, Flags, Uid};

use crate::support::{INBOX, Phone, Server, find, texts};

const NONE: [(Tag, Uid); 0] = [];

async fn with_messages(count: usize) -> (Server, Phone) {
    let server = Server::start().await;
    server.node.fill(server.node.mailbox("anna"), "INBOX", count).await;
    let phone = server.phone("anna", "16.1").await;
    (server, phone)
}

async fn set(server: &Server, uids: &[Uid], change: FlagChange, system: u8) {
    let (session, inbox) = server.other_client("anna").await;
    let flags = Flags { system, keywords: Vec::new() };
    change_flags(&session, &inbox, uids, change, flags).await.unwrap();
}

/// Synchronises the Inbox, and returns the commands with the UIDs of their messages.
async fn commands(phone: &mut Phone) -> Vec<(Tag, Uid)> {
    let response = phone.sync(INBOX, []).await;
    let all = response.child(air_sync::Commands).map_or(&[][..], Element::children);
    let uid = |one: &Element| one.text_of(air_sync::ServerId)?.split_once(':')?.1.parse().ok();
    all.iter().map(|one| (one.tag, uid(one).unwrap())).collect()
}

async fn estimate(phone: &Phone) -> String {
    let collection = estimate::Collection.of([
        air_sync::SyncKey.text(&phone.sync_keys[&INBOX]),
        estimate::CollectionId.text(phone.folder(INBOX)),
    ]);
    let request = estimate::GetItemEstimate.of([estimate::Collections.of([collection])]);
    texts(&phone.call(request).await, estimate::Estimate).concat()
}

async fn is_reported_by_ping(phone: &Phone) -> bool {
    let folders = ping::Folders.of([ping::Folder.of([ping::Id.text(phone.folder(INBOX))])]);
    let response = phone.call(ping::Ping.of([ping::HeartbeatInterval.text(60), folders])).await;
    texts(&response, ping::Folder) == [phone.folder(INBOX)]
}

#[tokio::test]
async fn marked_message_is_removed_and_returns_also_after_a_lost_response() {
    let (server, mut phone) = with_messages(2).await;
    commands(&mut phone).await;
    for (change, command) in
        [(FlagChange::Add, air_sync::Delete), (FlagChange::Remove, air_sync::Add)]
    {
        set(&server, &[1], change, Flags::DELETED).await;
        assert!(is_reported_by_ping(&phone).await);
        assert_eq!(estimate(&phone).await, "1");
        let before = phone.sync_keys.clone();
        assert_eq!(commands(&mut phone).await, [(command, 1)]);
        phone.sync_keys = before;
        server.fail_over(&mut phone);
        assert_eq!(commands(&mut phone).await, [(command, 1)]);
    }
    set(&server, &[1], FlagChange::Add, Flags::SEEN).await;
    assert_eq!(commands(&mut phone).await, [(air_sync::Change, 1)]);
}

#[tokio::test]
async fn marked_messages_are_neither_added_nor_counted_until_the_flag_is_cleared() {
    let (server, mut phone) = with_messages(400).await;
    set(&server, &Vec::from_iter(2..400), FlagChange::Add, Flags::DELETED).await;
    assert_eq!(commands(&mut phone).await, [(air_sync::Add, 400), (air_sync::Add, 1)]);

    server.node.fill(server.node.mailbox("anna"), "INBOX", 1).await;
    set(&server, &[401], FlagChange::Add, Flags::DELETED).await;
    assert_eq!(estimate(&phone).await, "0");
    assert_eq!(commands(&mut phone).await, NONE);

    set(&server, &[7, 401], FlagChange::Remove, Flags::DELETED).await;
    assert_eq!(commands(&mut phone).await, [(air_sync::Add, 7), (air_sync::Add, 401)]);
    assert_eq!(commands(&mut phone).await, NONE);
}

#[tokio::test]
async fn marked_message_is_not_found() {
    let (server, mut phone) = with_messages(2).await;
    let id = find(&phone.sync(INBOX, []).await, email2::ConversationId).as_bytes().to_vec();
    set(&server, &[1], FlagChange::Add, Flags::DELETED).await;
    for criterion in [search::FreeText.text("hello"), search::ConversationId.opaque(id)] {
        let query = search::Query.of([search::And.of([criterion])]);
        let store = search::Store.of([search::Name.text("Mailbox"), query]);
        let found = phone.call(search::Search.of([store])).await;
        assert_eq!([texts(&found, email::Subject), texts(&found, search::Total)], [["x"], ["1"]]);
    }
}
