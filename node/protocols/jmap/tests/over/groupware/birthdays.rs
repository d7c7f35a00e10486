//! Tests the birthday calendar. The tests do the work of its job themselves.

use posthouse_directory::{Share, ShareAccess};
use posthouse_groupware::birthdays::EventTitles;
use serde_json::{Value, json};

use super::{TypedClient, event, put_object, text, typed_client};
use crate::support::TestServer;

fn birthday_calendar() -> Value {
    json!({ "name": "Birthdays", "managedKind": "birthdays" })
}

async fn put_card(server: &TestServer, book: &str, uid: &str, lines: &str) -> String {
    let card = format!("BEGIN:VCARD\n{lines}\nUID:{uid}\nEND:VCARD\n").replace('\n', "\r\n");
    put_object(server, (&server.anna, book), &format!("{uid}.vcf"), &card).await
}

async fn update(server: &TestServer) {
    let service = &server.context.calendar_service;
    let sources = service.birthday_sources(server.anna.id).await.unwrap().unwrap();
    let titles = EventTitles { birthday: "B {name}".into(), anniversary: "A {name}".into() };
    service.update_birthdays(&sources, &titles).await.unwrap();
}

/// Lists the occurrences of a year as their day and title.
async fn dates(events: &TypedClient, year: u16) -> Vec<String> {
    let all = events.occurrences(&format!("{year}-01-01"), &format!("{year}-12-31")).await;
    all.iter()
        .map(|one| format!("{} {}", &text(&one["start"])[5..10], text(&one["title"])))
        .collect()
}

#[tokio::test]
async fn birthdays_are_read_from_every_form_of_date() {
    let server = TestServer::new().await;
    let events = typed_client(&server.anna, &server.anna, "CalendarEvent");
    let book = events.for_type("AddressBook").first_id().await;
    events.for_type("Calendar").create(birthday_calendar()).await;
    let apple = "item1.X-ABDATE:2010-06-01\nitem1.X-ABLabel:_$!<Anniversary>!$_\n\
        item2.X-ABDATE:2011-07-01\nitem2.X-ABLabel:_$!<Other>!$_";
    let cases: [(&str, &str, &[&str]); 14] = [
        ("3.0", "BDAY:1980-05-09", &["05-09 B Ida (1980)"]),
        ("3.0", "BDAY:1931-05-09T23:00:00Z", &["05-09 B Ida (1931)"]),
        ("3.0", "BDAY;X-APPLE-OMIT-YEAR=1604:1604-05-10", &["05-10 B Ida"]),
        ("4.0", "BDAY:--0511", &["05-11 B Ida"]),
        ("4.0", "BDAY:--0229", &["02-28 B Ida"]),
        (
            "4.0",
            "BDAY:19800509\nANNIVERSARY:20100601",
            &["05-09 B Ida (1980)", "06-01 A Ida (2010)"],
        ),
        ("3.0", apple, &["06-01 A Ida (2010)"]),
        ("3.0", "X-ANNIVERSARY:2010-06-02\nX-MS-ANNIVERSARY:20100602", &["06-02 A Ida (2010)"]),
        ("4.0", "BDAY:1980", &[]),
        ("4.0", "BDAY:1980-05", &[]),
        ("4.0", "BDAY:--0431", &[]),
        ("4.0", "BDAY;VALUE=text:in spring", &[]),
        ("4.0", "NOTE:none", &[]),
        ("4.0", "BDAY:20000229", &["02-28 B Ida (2000)"]),
    ];
    for (version, lines, expected) in cases {
        put_card(&server, &book, "ida", &format!("VERSION:{version}\nFN:Ida\n{lines}")).await;
        update(&server).await;
        assert_eq!(dates(&events, 2091).await, expected, "{lines}");
    }
    assert_eq!(dates(&events, 2092).await, ["02-29 B Ida (2000)"]);
}

#[tokio::test]
async fn birthdays_follow_all_address_books_and_are_read_only_and_free() {
    let server = TestServer::new().await;
    let events = typed_client(&server.anna, &server.anna, "CalendarEvent");
    let books = events.for_type("AddressBook");
    let calendars = events.for_type("Calendar");
    let first = books.first_id().await;
    let second = books.create(json!({ "name": "Club" })).await;
    let ida = put_card(&server, &first, "ida", "VERSION:4.0\nN:Berg;Ida\nBDAY:--0301").await;
    put_card(&server, &second, "co", "VERSION:4.0\nORG:Paper\\, Inc.\nANNIVERSARY:--0302").await;
    let service = &server.context.calendar_service;
    assert!(service.birthday_sources(server.anna.id).await.unwrap().is_none());

    let calendar = calendars.create(birthday_calendar()).await;
    update(&server).await;
    assert_eq!(dates(&events, 2091).await, ["03-01 B Ida Berg", "03-02 A Paper, Inc."]);
    let state = events.state().await;
    update(&server).await;
    assert_eq!(events.state().await, state);
    let request = json!({
        "id": server.anna.account_id(), "utcStart": "2091-03-01T00:00:00Z", "utcEnd": "2091-03-03T00:00:00Z",
    });
    assert_eq!(server.ben.call("Principal/getAvailability", request).await["list"], json!([]));
    let create = |record| json!({ "create": { "a": record } });
    assert_eq!(events.set_errors(create(event(&calendar, json!({})))).await, "forbidden");
    assert_eq!(calendars.set_errors(create(birthday_calendar())).await, "forbidden");
    assert_eq!(books.set_errors(create(birthday_calendar())).await, "invalidProperties");

    events.for_type("ContactCard").destroy(&ida).await;
    update(&server).await;
    assert_eq!(dates(&events, 2091).await, ["03-02 A Paper, Inc."]);
}

#[tokio::test]
async fn birthdays_are_disclosed_only_by_their_own_share() {
    let server = TestServer::new().await;
    let anna = typed_client(&server.anna, &server.anna, "Calendar");
    let ben = typed_client(&server.ben, &server.anna, "CalendarEvent");
    let book = anna.for_type("AddressBook").first_id().await;
    put_card(&server, &book, "ida", "VERSION:3.0\nFN:Ida\nBDAY:--0301").await;
    put_card(&server, &book, "max", "VERSION:3.0\nFN:Max\nCLASS:PRIVATE\nBDAY:--0302").await;
    let calendar = anna.create(birthday_calendar()).await;
    update(&server).await;
    let share_all = async |access| {
        server.change(Share::set(server.anna.id, Share::ALL, server.ben.id, access)).await;
    };
    for access in [ShareAccess::Busy, ShareAccess::Read, ShareAccess::Write, ShareAccess::Own] {
        share_all(Some(access)).await;
        assert!(ben.for_type("Calendar").get(&calendar).await.is_null(), "{access:?}");
        assert!(dates(&ben, 2091).await.is_empty(), "{access:?}");
    }
    share_all(None).await;
    let share = json!({ "shareWith": { server.ben.account_id(): { "mayReadItems": true } } });
    anna.update(&calendar, share).await;
    assert_eq!(dates(&ben, 2091).await, ["03-01 B Ida", "03-02 Busy"]);
}
