//! The properties from which a message list draws its marks.

use serde_json::json;

use crate::support::TestServer;

#[tokio::test]
async fn importance_is_the_same_from_the_store_and_from_the_message() {
    let server = TestServer::new().await;
    for (fields, expected) in [
        ("Subject: Importance: high", "normal"),
        ("Importance: High", "high"),
        ("importance:\r\n low", "low"),
        ("X-Priority: 1 (Highest)", "high"),
        ("X-Priority: 2", "high"),
        ("X-Priority: 3 (Normal)", "normal"),
        ("X-Priority: 5(Lowest)", "low"),
        ("X-Priority: 10", "normal"),
        ("X-MSMail-Priority: High", "high"),
        ("X-MSMail-Priority: Low", "low"),
        ("Priority: urgent", "high"),
        ("Priority: non-urgent", "low"),
        ("X-Priority: 1\r\nImportance: normal", "normal"),
        ("Priority: urgent\r\nX-Priority: 5", "low"),
        ("Importance: unknown\r\nX-Priority: 1", "high"),
    ] {
        let id = server.deliver_to_anna(&format!("{fields}\r\n\r\nImportance: high\r\n")).await;
        for properties in [&["importance"][..], &["importance", "headers"]] {
            let email = server.anna.get_email(&id, properties).await;
            assert_eq!(email["importance"], expected, "{fields} {properties:?}");
        }
    }
}

#[tokio::test]
async fn scheduling_method_comes_from_the_type_of_a_calendar_part() {
    let server = TestServer::new().await;
    for (part, expected) in [
        ("text/calendar; method=REQUEST", Some("REQUEST")),
        ("Text/Calendar; charset=utf-8; METHOD=\"cancel\"", Some("CANCEL")),
        ("text/calendar; method=REPLY", Some("REPLY")),
        ("application/ics; method=COUNTER", Some("COUNTER")),
        ("text/calendar; method=PUBLISH", None),
        ("text/calendar", None),
        ("text/plain; method=REQUEST", None),
        ("message/rfc822\r\n\r\nContent-Type: text/calendar; method=REQUEST", None),
    ] {
        let message = format!(
            "Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n\r\nText\r\n--b\r\n\
             Content-Type: {part}\r\n\r\nBEGIN:VCALENDAR\r\nEND:VCALENDAR\r\n--b--\r\n"
        );
        let id = server.deliver_to_anna(&message).await;
        let email = server.anna.get_email(&id, &["schedulingMethod"]).await;
        assert_eq!(email, json!({ "id": id, "schedulingMethod": expected }), "{part}");
    }
}
