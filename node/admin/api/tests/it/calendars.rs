//! Tests sharing, import and export of calendars and address books.

use posthouse_cluster::GroupId;
use posthouse_directory::{Change, Rights};
use posthouse_store::SpoolId;
use serde_json::{Value, json};

use crate::support::{Client, TestNode, TestResponse};

pub(crate) async fn send(
    client: &mut Client,
    method: &str,
    path: &str,
    body: Value,
    status: u16,
) -> Value {
    let body = (!body.is_null()).then_some(body);
    let response = client.send(method, &format!("/api/v1/{path}"), body).await;
    assert_eq!(response.status.as_u16(), status, "{method} {path}: {}", response.text());
    if response.body.is_empty() { Value::Null } else { response.json() }
}

async fn get(client: &mut Client, path: &str) -> TestResponse {
    client.send("GET", &format!("/api/v1/{path}"), None).await
}

/// Returns the API path of the caller's folder of the given kind.
pub(crate) async fn own(client: &mut Client, kind: &str) -> String {
    let all = send(client, "GET", "session/calendars", Value::Null, 200).await;
    let one = all["items"].as_array().unwrap().iter().find(|one| one["kind"] == kind).unwrap();
    format!("session/calendars/{}", one["id"].as_str().unwrap())
}

pub(crate) async fn import(client: &mut Client, path: &str, file: &str) -> Value {
    let response =
        client.send_file("POST", &format!("/api/v1/{path}/import"), file.as_bytes()).await;
    assert_eq!(response.status.as_u16(), 200, "{}", response.text());
    response.json()
}

fn counts(found: &Value) -> [u64; 5] {
    ["new", "changed", "same", "refused", "left"].map(|key| found[key].as_u64().unwrap())
}

async fn started() -> (TestNode, Client, Client) {
    let node = TestNode::start().await;
    for name in ["anna", "berta"] {
        node.user(name, Rights::None, node.domain).await;
    }
    let (anna, berta) = (node.login("anna").await, node.login("berta").await);
    (node, anna, berta)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calendar_is_created_renamed_shared_and_removed() {
    let (node, mut anna, mut berta) = started().await;
    let all = send(&mut anna, "GET", "session/calendars", Value::Null, 200).await;
    let kinds: Vec<&str> =
        all["items"].as_array().unwrap().iter().map(|one| one["kind"].as_str().unwrap()).collect();
    for usual in ["calendar", "tasks", "contacts"] {
        assert!(kinds.contains(&usual), "{kinds:?}");
    }
    let wanted = json!({"name": "Work", "kind": "calendar"});
    let created = send(&mut anna, "POST", "session/calendars", wanted, 201).await;
    assert!(created["address"].as_str().unwrap().starts_with("https://mail.example.test/dav/cal/"));
    let path = format!("session/calendars/{}", created["id"].as_str().unwrap());
    send(&mut anna, "PUT", &path, json!({"name": " "}), 422).await;
    let named = send(&mut anna, "PUT", &path, json!({"name": "Trips"}), 200).await;
    assert_eq!((&named["name"], &named["address"]), (&json!("Trips"), &created["address"]));

    let shares = format!("{path}/shares").replace("/calendars/", "/folders/");
    for (who, reason) in
        [("anna@example.test", "own"), ("anna", "own"), ("nobody@example.test", "no entry named")]
    {
        let body = json!({"who": who, "access": "read"});
        let refused = send(&mut anna, "POST", &shares, body, 422).await;
        assert!(refused["message"].as_str().unwrap().contains(reason), "{who}: {refused}");
    }
    for (who, access) in [("berta@example.test", "read"), ("berta Example", "write")] {
        let body = json!({"who": who, "access": access});
        let shared = send(&mut anna, "POST", &shares, body, 200).await;
        assert_eq!(shared[0]["access"], access);
        assert_eq!(shared.as_array().unwrap().len(), 1, "{shared}");
    }
    let seen = send(&mut berta, "GET", "session/calendars", Value::Null, 200).await;
    let other = &seen["others"][0];
    assert_eq!(
        (&other["name"], &other["access"], &other["owner"]["mail"]),
        (&json!("Trips"), &json!("write"), &json!("anna@example.test"))
    );
    let end = format!("/shared-{}/", created["id"].as_str().unwrap());
    assert!(other["address"].as_str().unwrap().ends_with(&end), "{other}");
    // The folder is only shared with Berta, so she cannot rename it or share it on through these
    // operations.
    send(&mut berta, "PUT", &path, json!({"name": "Mine"}), 404).await;

    let who = send(&mut anna, "GET", "session/calendars", Value::Null, 200).await;
    let items = who["items"].as_array().unwrap();
    let one = items.iter().find(|one| one["id"] == created["id"]).unwrap();
    let share = format!("{shares}/{}", one["shares"][0]["who"]["id"].as_str().unwrap());
    send(&mut anna, "DELETE", &share, Value::Null, 204).await;
    send(&mut anna, "DELETE", &share, Value::Null, 404).await;
    send(&mut anna, "POST", &shares, json!({"who": "berta", "access": "own"}), 200).await;
    send(&mut anna, "DELETE", &path, Value::Null, 204).await;
    let seen = send(&mut berta, "GET", "session/calendars", Value::Null, 200).await;
    assert_eq!(seen["others"], json!([]));
    let owner = node.context.directory.user_by_login("anna").unwrap().id;
    assert_eq!(node.context.directory.shares_of(owner), []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sharing_does_not_reveal_hidden_users() {
    let (node, mut anna, _) = started().await;
    let hidden = node.user("carla", Rights::None, node.domain).await;
    let mut account = node.context.directory.account(hidden).unwrap().as_ref().clone();
    account.published = false;
    node.change(Change::PutAccount(Box::new(account))).await;
    let shares =
        format!("{}/shares", own(&mut anna, "contacts").await).replace("/calendars/", "/folders/");
    let ask = |who: &str| json!({"who": who, "access": "read"});
    let hidden = send(&mut anna, "POST", &shares, ask("carla@example.test"), 422).await;
    let missing = send(&mut anna, "POST", &shares, ask("clara@example.test"), 422).await;
    assert_eq!(hidden.to_string().replace("carla", "clara"), missing.to_string());
}

fn event(uid: &str, changed: u32, subject: &str) -> String {
    format!(
        "BEGIN:VEVENT\r\nUID:{uid}\r\nDTSTAMP:20260101T000000Z\r\nLAST-MODIFIED:202601{changed:02}T000000Z\r\n\
         DTSTART:20260601T100000Z\r\nSUMMARY:{subject}\r\nORGANIZER:mailto:anna@example.test\r\n\
         ATTENDEE:mailto:guest@far.test\r\nEND:VEVENT\r\n"
    )
}

fn calendar(parts: &[String]) -> String {
    format!("BEGIN:VCALENDAR\r\nVERSION:2.0\r\n{}END:VCALENDAR\r\n", parts.concat())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calendar_import_is_idempotent_and_sends_no_invitations() {
    let (node, mut anna, _) = started().await;
    let path = own(&mut anna, "calendar").await;
    let task = "BEGIN:VTODO\r\nUID:t\r\nSUMMARY:Buy milk\r\nEND:VTODO\r\n".to_owned();
    let file = calendar(&[event("1", 2, "One"), event("2", 2, "Two"), task]);
    let found = import(&mut anna, &path, &file).await;
    assert_eq!(counts(&found), [2, 0, 0, 1, 0], "{found}");
    assert_eq!(found["reasons"][0]["what"], "Buy milk");
    assert!(found["reasons"][0]["why"].as_str().unwrap().contains("task list"), "{found}");
    assert_eq!(counts(&import(&mut anna, &path, &file).await), [0, 0, 2, 1, 0]);
    let file = calendar(&[event("1", 1, "Older"), event("2", 3, "Newer"), event("3", 1, "Three")]);
    assert_eq!(counts(&import(&mut anna, &path, &file).await), [1, 1, 1, 0, 0]);
    let waiting = node.command_line().send("GET", "/api/v1/queue", None).await;
    assert!(!waiting.text().contains("far.test"), "{}", waiting.text());

    let file = get(&mut anna, &format!("{path}/export")).await;
    assert!(file.header("content-type").starts_with("text/calendar"));
    let text = file.text();
    for (subject, is_present) in
        [("One", true), ("Older", false), ("Two", false), ("Newer", true), ("Three", true)]
    {
        assert_eq!(
            text.contains(&format!("SUMMARY:{subject}\r\n")),
            is_present,
            "{subject}: {text}"
        );
    }
    assert_eq!(counts(&import(&mut anna, &path, &text).await), [0, 0, 3, 0, 0]);

    let contacts = own(&mut anna, "contacts").await;
    for (path, file) in [(&path, "BEGIN:VCARD\nFN:A\nEND:VCARD\n"), (&contacts, text.as_str())] {
        let path = format!("/api/v1/{path}/import");
        let response = anna.send_file("POST", &path, file.as_bytes()).await;
        assert_eq!(response.status.as_u16(), 422, "{}", response.text());
        assert!(response.text().contains(".vcf"), "{}", response.text());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn import_result_is_independent_of_the_charset() {
    let (_node, mut anna, _) = started().await;
    let card = "BEGIN:VCARD\r\nVERSION:3.0\r\nFN:Jörg Müller\r\nEND:VCARD\r\n".to_owned();
    for (kind, file) in
        [("calendar", calendar(&[event("1", 2, "Jörg Müller")])), ("contacts", card)]
    {
        let path = own(&mut anna, kind).await;
        let windows: Vec<u8> = file.chars().map(|letter| u8::try_from(letter).unwrap()).collect();
        let wide = format!("\u{feff}{file}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        let mac = windows.iter().map(|byte| match byte {
            0xf6 => 0x9a,
            0xfc => 0x9f,
            ascii => *ascii,
        });
        let mac: Vec<u8> = mac.collect();
        let guess = json!({"charset": "windows-1252", "names": ["Jörg Müller"]});
        for (bytes, query, wanted, guess) in [
            (windows, "", [1, 0, 0, 0, 0], guess),
            (wide, "", [0, 0, 1, 0, 0], json!(null)),
            (mac, "?charset=macintosh", [0, 0, 1, 0, 0], json!(null)),
        ] {
            let url = format!("/api/v1/{path}/import{query}");
            let response = anna.send_file("POST", &url, &bytes).await;
            assert_eq!(response.json()["guess"], guess);
            assert_eq!(counts(&response.json()), wanted, "{}", response.text());
        }
        assert!(
            get(&mut anna, &format!("{path}/export")).await.text().contains(":Jörg Müller\r\n")
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contacts_without_a_uid_are_not_duplicated() {
    let (_node, mut anna, _) = started().await;
    let path = own(&mut anna, "contacts").await;
    let cards: String = (0..1500)
        .map(|n| format!("BEGIN:VCARD\r\nVERSION:3.0\r\nFN:Person {n}\r\nEND:VCARD\r\n"))
        .collect();
    assert_eq!(counts(&import(&mut anna, &path, &cards).await), [1500, 0, 0, 0, 0]);
    assert_eq!(counts(&import(&mut anna, &path, &cards).await), [0, 0, 1500, 0, 0]);
    let file = get(&mut anna, &format!("{path}/export")).await;
    assert_eq!(file.text().matches("BEGIN:VCARD\r\n").count(), 1500);
    let many = "BEGIN:VCARD\nEND:VCARD\n".repeat(20_001);
    let response = anna.send_file("POST", &format!("/api/v1/{path}/import"), many.as_bytes()).await;
    assert_eq!(response.status.as_u16(), 422, "{}", response.text());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn outlook_csv_is_imported_once_and_unread_columns_are_named() {
    let (_node, mut anna, _) = started().await;
    let path = own(&mut anna, "contacts").await;
    let file = "First Name,Last Name,E-mail Address,Hobby\r\nIda,Holm,ida@y.test,Golf\r\n";
    let preview = format!("/api/v1/{path}/import?dry_run=true");
    let preview = anna.send_file("POST", &preview, file.as_bytes()).await.json();
    let found = import(&mut anna, &path, file).await;
    assert_eq!(counts(&found), [1, 0, 0, 0, 0], "{found}");
    assert_eq!(found["warnings"][0]["what"], "Hobby");
    assert_eq!(preview, found);
    assert_eq!(counts(&import(&mut anna, &path, file).await), [0, 0, 1, 0, 0]);
    let text = get(&mut anna, &format!("{path}/export")).await.text();
    assert!(text.contains("FN:Ida Holm\r\n") && text.contains("EMAIL:ida@y.test\r\n"), "{text}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn outlook_export_of_a_date_range_is_imported_with_a_warning() {
    let (_node, mut anna, _) = started().await;
    let path = own(&mut anna, "calendar").await;
    let file = calendar(&["X-CLIPSTART:20260618T220000Z\r\n".to_owned(), event("1", 1, "Tea")]);
    let found = import(&mut anna, &path, &file).await;
    assert_eq!(counts(&found), [1, 0, 0, 0, 0], "{found}");
    assert!(found["warnings"].to_string().contains("only the events from 2026-06-18"), "{found}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn later_download_of_a_feed_changes_neither_events_nor_calendar_properties() {
    let (_node, mut anna, _) = started().await;
    let path = own(&mut anna, "calendar").await;
    let feed = |day: u32, colour: &str| {
        let head = format!("X-APPLE-CALENDAR-COLOR:{colour}\r\nX-WR-CALDESC:Term 1\r\n");
        let events = [("none", "Maths"), ("none", "French"), ("1", "Trip")];
        calendar(&[head, events.map(|(uid, subject)| event(uid, day, subject)).concat()])
    };
    assert_eq!(counts(&import(&mut anna, &path, &feed(1, "#00FF00")).await), [3, 0, 0, 0, 0]);
    assert_eq!(counts(&import(&mut anna, &path, &feed(2, "#0000FF")).await), [0, 0, 3, 0, 0]);
    let text = get(&mut anna, &format!("{path}/export")).await.text();
    assert!(text.contains("X-APPLE-CALENDAR-COLOR:#00ff00\r\nX-WR-CALDESC:Term 1\r\n"), "{text}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn administrator_access_to_calendars_is_audited() {
    let (node, mut anna, _) = started().await;
    let other = node.domain("other.test").await;
    node.user("there", Rights::OwnDomain, other).await;
    let mut other_admin = node.login("there@other.test").await;
    let mut admin = node.command_line();
    let me = send(&mut anna, "GET", "session", Value::Null, 200).await;
    let home = format!("users/{}/calendars", me["id"].as_str().unwrap());
    let created = json!({"name": "Plans", "kind": "notes"});
    let created = send(&mut admin, "POST", &home, created, 201).await;
    let path = format!("{home}/{}", created["id"].as_str().unwrap());
    let file = get(&mut admin, &format!("{path}/export")).await;
    assert_eq!(file.status.as_u16(), 200, "{}", file.text());
    let log = get(&mut admin, "audit").await.text();
    for line in ["created the notebook Plans", "exported Plans"] {
        assert!(log.contains(&format!("folders of anna@example.test: {line}")), "{line}: {log}");
    }
    for path in [home.clone(), format!("{path}/export")] {
        assert_eq!(get(&mut other_admin, &path).await.status.as_u16(), 404);
        assert_eq!(get(&mut anna, &path).await.status.as_u16(), 403);
    }
    assert_eq!(get(&mut admin, "session/calendars").await.status.as_u16(), 403);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removing_a_calendar_cancels_its_meetings() {
    let (node, anna, _) = started().await;
    let meeting = "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nBEGIN:VEVENT\r\nUID:1\r\n\
        DTSTAMP:20260101T000000Z\r\nDTSTART:20900102T090000Z\r\nDURATION:PT1H\r\n\
        ORGANIZER:mailto:anna@example.test\r\nATTENDEE:mailto:berta@example.test\r\n\
        END:VEVENT\r\nEND:VCALENDAR\r\n";
    let owner = node.context.directory.user_by_login("anna").unwrap().id;
    let store = node.context.stores.in_store(GroupId(1));
    for (mut client, home) in [
        (anna, "session/calendars".to_owned()),
        (node.command_line(), format!("users/{}/calendars", owner.0)),
    ] {
        let wanted = json!({"name": "Work", "kind": "calendar"});
        let created = send(&mut client, "POST", &home, wanted, 201).await;
        let path = format!("{home}/{}", created["id"].as_str().unwrap());
        assert_eq!(import(&mut client, &path, meeting).await["new"], 1);
        send(&mut client, "DELETE", &path, Value::Null, 204).await;

        let spool = store.spool(SpoolId(0), 10, None).await.unwrap();
        assert_eq!(spool.len(), 1, "{home}");
        let message = store.spool_body(spool[0].id).await.unwrap();
        assert!(posthouse_mime::calendar_part(&message).unwrap().contains("METHOD:CANCEL"));
        store.remove_spooled(spool[0].id).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_calendar_does_not_displace_the_default_one() {
    let (_node, mut anna, _) = started().await;
    let wanted = json!({"name": "Holidays", "kind": "calendar"});
    send(&mut anna, "POST", "session/calendars", wanted, 201).await;
    let all = send(&mut anna, "GET", "session/calendars", Value::Null, 200).await;
    assert_eq!(all["items"][0]["name"], "Calendar", "{all}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calendar_that_is_shared_again_is_subscribed() {
    let (node, mut anna, mut berta) = started().await;
    let owner = node.context.directory.user_by_login("anna").unwrap().id;
    let path = own(&mut anna, "calendar").await;
    let shares = format!("{path}/shares").replace("/calendars/", "/folders/");
    let subscription = path.replace("/calendars/", &format!("/subscriptions/{}/", owner.0));
    let grant = json!({"who": "berta", "access": "read"});
    let shared = send(&mut anna, "POST", &shares, grant.clone(), 200).await;
    send(&mut berta, "PUT", &subscription, json!({"subscribed": false}), 204).await;
    let share = format!("{shares}/{}", shared[0]["who"]["id"].as_str().unwrap());
    send(&mut anna, "DELETE", &share, Value::Null, 204).await;
    send(&mut anna, "POST", &shares, grant, 200).await;
    let seen = send(&mut berta, "GET", "session/calendars", Value::Null, 200).await;
    assert_eq!(seen["others"][0]["subscribed"], true, "{seen}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refusals_name_the_limit_or_the_setting() {
    let (_node, mut anna, _) = started().await;
    let path = format!("/api/v1/{}/import", own(&mut anna, "calendar").await);
    let file = vec![0; (50 << 20) + 1];
    let refused = anna.send_file("POST", &path, &file).await;
    assert_eq!(refused.status.as_u16(), 413);
    assert!(refused.text().contains("The limit is 50 MiB."), "{}", refused.text());

    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("https://{}/team.ics", listener.local_addr().unwrap());
    let feed = json!({"url": url, "name": "Team"});
    let refused = send(&mut anna, "POST", "session/internet-calendars", feed, 422).await;
    assert_eq!(refused["remedy"], "The setting is calendar.internet_calendar_networks.");
}
