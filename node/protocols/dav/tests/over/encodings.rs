//! Tests that clients always receive UTF-8, in whatever form an object was uploaded.

use posthouse_groupware::{Calendar, TimeZones, extract_metadata};
use posthouse_store::{
    FolderId, FolderUse, MailboxId, Message, ObjectChange, Precondition, Request,
};

use crate::support::{TestClient, TestServer, event, query};

/// Replaces the `#` in `template` with `value`.
fn with_bytes(template: &str, value: &[u8]) -> Vec<u8> {
    let (before, after) = template.split_once('#').unwrap();
    [before.as_bytes(), value, after.as_bytes()].concat()
}

fn card(uid: &str, line: &str) -> String {
    format!("BEGIN:VCARD\r\nVERSION:3.0\r\nUID:{uid}\r\n{line}\r\nEND:VCARD\r\n")
}

/// Asserts that GET and `sync-collection` both return `expected`.
async fn assert_served(client: &TestClient, collection: &str, name: &str, expected: &str) {
    assert_eq!(client.get(&format!("{collection}{name}")).await.text, expected);
    let (prefix, data) =
        if name.ends_with(".ics") { ("C", "calendar-data") } else { ("V", "address-data") };
    let synced = client.sync(collection, "", &format!("<{prefix}:{data}/>")).await;
    assert!(synced.element_texts(data).iter().any(|text| text == expected), "{synced:?}");
}

/// Uploads each value in an event and in a card, and expects the text with no ETag.
async fn assert_converted(cases: &[(&str, &[u8], &str)]) {
    let site = TestServer::new().await;
    let anna = &site.anna;
    for (collection, name, media_type, template) in [
        (anna.path("calendar/"), "a.ics", "text/calendar", event("a", "SUMMARY:#")),
        (anna.card_path("contacts/"), "a.vcf", "text/vcard", card("a", "FN:#")),
    ] {
        for (parameters, value, expected) in cases {
            let content_type = format!("{media_type}{parameters}");
            let (path, body) = (format!("{collection}{name}"), with_bytes(&template, value));
            let stored =
                anna.send_bytes("PUT", &path, &[("content-type", &content_type)], &body).await;
            assert!(stored.status < 300 && stored.header("etag").is_empty(), "{stored:?}");
            assert_served(anna, &collection, name, &template.replace('#', expected)).await;
        }
    }
}

#[tokio::test]
async fn legacy_charsets_are_converted() {
    assert_converted(&[
        ("; charset=iso-8859-1", b"M\xfcller", "Müller"),
        (";component=x;Charset=\"ISO-8859-15\"", b"5 \xa4", "5 €"),
        ("; charset=windows-1250", b"Wa\xb3\xeasa", "Wałęsa"),
        ("; charset=koi8-r", b"\xe9\xd7\xc1\xce", "Иван"),
        ("; charset=shift_jis", b"\x95\x5c", "表"),
        ("; charset=iso-2022-jp", b"\x1b$BI=\x1b(B", "表"),
        ("", b"J\xfcrgen M\xfcller", "Jürgen Müller"),
        ("; charset=unknown", b"M\xfcller", "Müller"),
    ])
    .await;
}

#[tokio::test]
async fn folds_inside_a_character_are_removed() {
    assert_converted(&[
        ("", b"K\xc3\r\n \xb6ln", "Köln"),
        ("; charset=utf-8", b"5 \xe2\x82\r\n\t\xac", "5 €"),
        ("", b"\xf0\r\n \x9f\x8e\r\n \x89 one\r\n  two", "🎉 one\r\n  two"),
    ])
    .await;
}

#[tokio::test]
async fn utf16_and_vcard_charset_parameters_are_converted() {
    let site = TestServer::new().await;
    let (anna, book) = (&site.anna, site.anna.card_path("contacts/"));
    let expected = card("a", "FN:Dvořák");
    for body in [
        format!("\u{feff}{expected}").encode_utf16().flat_map(u16::to_le_bytes).collect(),
        format!("\u{feff}{expected}").encode_utf16().flat_map(u16::to_be_bytes).collect(),
        with_bytes(&card("a", "FN;CHARSET=ISO-8859-2:#"), b"Dvo\xf8\xe1k"),
    ] {
        let stored = anna.send_bytes("PUT", &format!("{book}a.vcf"), &[], &body).await;
        assert!(stored.status < 300 && stored.header("etag").is_empty(), "{stored:?}");
        assert_served(anna, &book, "a.vcf", &expected).await;
    }
}

#[tokio::test]
async fn utf8_is_stored_unchanged_despite_a_wrong_label() {
    let site = TestServer::new().await;
    let (anna, text) = (&site.anna, event("a", "SUMMARY:Müller \u{fffd}"));
    let headers = [("content-type", "text/calendar; charset=ISO-8859-1")];
    let stored = anna.send("PUT", &anna.path("calendar/a.ics"), &headers, &text).await;
    assert_ne!(stored.header("etag"), "");
    assert_served(anna, &anna.path("calendar/"), "a.ics", &text).await;
}

#[tokio::test]
async fn text_that_cannot_be_decoded_is_rejected() {
    let site = TestServer::new().await;
    let anna = &site.anna;
    for (path, template, condition) in [
        (anna.path("calendar/a.ics"), event("a", "SUMMARY:#"), "valid-calendar-data"),
        (anna.card_path("contacts/a.vcf"), card("a", "FN:#"), "valid-address-data"),
    ] {
        for content_type in ["text/plain; charset=shift_jis", "text/plain; charset=utf-8"] {
            let (headers, body) =
                ([("content-type", content_type)], with_bytes(&template, b"\x95"));
            let refused = anna.send_bytes("PUT", &path, &headers, &body).await;
            assert!(refused.status == 403 && refused.has_element(condition), "{refused:?}");
            assert_eq!(anna.get(&path).await.status, 404);
        }
    }
}

#[tokio::test]
async fn stored_objects_that_are_not_utf8_are_served_as_utf8() {
    let site = TestServer::new().await;
    let (anna, calendar) = (&site.anna, site.anna.path("calendar/"));
    let folder = FolderId(site.folder_id(anna.id, FolderUse::Calendar).await);
    let (template, expected) = (event("a", "SUMMARY:#"), event("a", "SUMMARY:Köln"));
    let parsed = Calendar::parse(expected.as_bytes()).unwrap();
    for value in [&b"K\xc3\r\n \xb6ln"[..], b"K\xf6ln"] {
        let change = ObjectChange::Put {
            folder,
            name: "a.ics".into(),
            object: Message(with_bytes(&template, value).into()),
            facts: extract_metadata(&parsed, &TimeZones::default()).unwrap(),
            keep_schedule_tag: false,
            by: None,
            precondition: Precondition::None,
            mail: Vec::new(),
        };
        let request = Request::ChangeObjects { mailbox: MailboxId(anna.id.0), change };
        site.stores.request(request).await.unwrap();
        let filter =
            "<C:prop-filter name='SUMMARY'><C:text-match>Köln</C:text-match></C:prop-filter>";
        let found = anna.send("REPORT", &calendar, &[], &query("", filter)).await;
        assert_eq!(found.element_texts("calendar-data"), [expected.as_str()]);
        assert_served(anna, &calendar, "a.ics", &expected).await;
        assert!(anna.get(&calendar).await.text.contains("SUMMARY:Köln"));
    }
}

#[tokio::test]
async fn control_characters_do_not_break_a_report() {
    let site = TestServer::new().await;
    let anna = &site.anna;
    anna.put_event("a", "SUMMARY:Pasted\u{8}\u{1a} text\u{ffff}").await;
    let synced = anna.sync(&anna.path("calendar/"), "", "<C:calendar-data/>").await;
    assert_eq!(synced.element_texts("calendar-data"), [event("a", "SUMMARY:Pasted text")]);
}
