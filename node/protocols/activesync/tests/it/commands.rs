//! Searches, settings and the details of the wire format.

use posthouse_activesync::wbxml::{
    Element, Tag,
    tags::{air_sync, calendar, contacts, email, find, notes, resolve, search, settings, tasks},
};

use crate::support::{
    CALENDAR, CONTACTS, INBOX, NOTES, Phone, Server, TASKS, add, all, change, texts,
};

pub async fn search(phone: &Phone, class: &str, text: &str, range: &str) -> Element {
    let criteria = search::And.of([air_sync::Class.text(class), search::FreeText.text(text)]);
    let options = search::Options.of([search::Range.text(range)]);
    let store =
        search::Store.of([search::Name.text("Mailbox"), search::Query.of([criteria]), options]);
    phone.call(search::Search.of([store])).await
}

#[tokio::test]
async fn every_class_is_searched_and_no_match_is_one_empty_result() {
    let server = Server::start().await;
    let mut phone = server.phone("anna", "16.1").await;
    for (kind, class, field) in [
        (CALENDAR, "Calendar", calendar::Subject),
        (CONTACTS, "Contacts", contacts::CompanyName),
        (TASKS, "Tasks", tasks::Subject),
        (NOTES, "Notes", notes::Subject),
    ] {
        for text in ["Köln fair", "Bonn fair", "Fair in KÖLN"] {
            phone.sync(kind, [add([field.text(text)])]).await;
        }
        let found = search(&phone, class, "fair köln", "1-5").await;
        assert_eq!(texts(&found, field), ["Köln fair"], "{class}");
        assert_eq!([texts(&found, search::Range), texts(&found, search::Total)], [["1-1"], ["2"]]);
    }
    for class in ["Email", "Calendar"] {
        let found = search(&phone, class, "absent", "0-9").await;
        assert_eq!(all(&found, search::Result), [&search::Result.empty()], "{class}");
    }
}

#[tokio::test]
async fn settings_and_options_have_the_form_of_exchange() {
    let server = Server::start().await;
    let phone = server.phone("anna", "16.1").await;
    let rights = settings::RightsManagementInformation.of([settings::Get.empty()]);
    let reply = settings::Oof.of([settings::Get.of([settings::BodyType.text("TEXT")])]);
    let response = phone.call(settings::Settings.of([rights, reply])).await;
    assert!(response.at(&[settings::RightsManagementInformation, settings::Get]).is_some());
    assert_eq!(texts(&response, settings::BodyType), ["TEXT"; 3]);
    assert!(phone.http("OPTIONS", "", Vec::new()).await.headers().contains_key("x-aspnet-version"));
}

/// The numbers are those of MS-ASWBXML §2.1.2.1.11 and §2.1.2.1.26.
#[test]
fn photo_size_limits_have_the_tokens_of_the_specification() {
    assert_eq!(
        [resolve::MaxSize, find::MaxSize],
        [Tag { page: 10, token: 0x1b }, Tag { page: 25, token: 0x21 }]
    );
}

#[tokio::test]
async fn category_that_cannot_be_stored_is_refused() {
    let server = Server::start().await;
    server.node.deliver(server.node.mailbox("anna"), b"Subject: a\r\n\r\nb\r\n").await;
    let mut phone = server.phone("anna", "16.1").await;
    let names = ["Red".to_owned(), "x".repeat(200)].map(|name| email::Category.text(name));
    let command = change(&phone.first_item(INBOX).await, [email::Categories.of(names)]);
    let response = phone.sync(INBOX, [command]).await;
    assert_eq!(texts(&response, air_sync::Status), ["1", "6"]);
    assert_eq!(texts(&response, email::Category).first(), Some(&"Red"));
}

#[tokio::test]
async fn event_that_cannot_be_converted_is_a_placeholder_that_cannot_be_edited() {
    use posthouse_activesync::wbxml::tags::{air_sync, calendar};

    use crate::support::{CALENDAR, change, texts};

    let server = Server::start().await;
    let text = "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nBEGIN:VEVENT\r\nUID:u\r\nSUMMARY:Undated\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n";
    let store = server.node.stores.mailbox(server.node.mailbox("anna"));
    let folders = store.object_folders_with_defaults(None).await.unwrap();
    let (ident, kind) = ("u".to_owned(), posthouse_store::ObjectKind::Event);
    let put = posthouse_store::ObjectPut {
        folder: folders.iter().find(|folder| folder.is_ordinary_calendar()).unwrap().id,
        name: "u.ics".into(),
        object: posthouse_store::Message(text.into()),
        facts: posthouse_store::ObjectMetadata {
            ident,
            kind,
            first: i64::MIN,
            last: i64::MAX,
            flags: 0,
        },
        keep_schedule_tag: false,
        by: None,
        precondition: posthouse_store::Precondition::None,
        mail: Vec::new(),
    };
    store.put_object(put).await.unwrap();
    let mut phone = server.phone("anna", "16.1").await;
    let download = phone.sync(CALENDAR, []).await;
    let (id, subject) =
        (texts(&download, air_sync::ServerId)[0], texts(&download, calendar::Subject)[0]);
    assert!(subject.contains("cannot be shown"), "{download:?}");
    for subject in [subject, "Renamed"] {
        let response = phone.sync(CALENDAR, [change(id, [calendar::Subject.text(subject)])]).await;
        assert!(texts(&response, air_sync::Status).contains(&"6"), "{response:?}");
    }
    assert_eq!(server.event("anna").await, text);
}
