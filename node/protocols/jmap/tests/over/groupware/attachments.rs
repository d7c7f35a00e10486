//! Tests of the attachments of events.

use serde_json::{Value, json};

use super::{TypedClient, event, stored_content, text, typed_client, upload};
use crate::support::TestServer;

/// Returns the link with this title.
fn link(record: &Value, title: &str) -> Value {
    let mut links = record["links"].as_object().into_iter().flat_map(|all| all.values());
    links.find(|link| link["title"] == title).cloned().unwrap_or_default()
}

/// Returns the content of a link, or `None` if the download is refused.
async fn download(client: &TypedClient, link: &Value) -> Option<String> {
    let path = format!("/jmap/download/{}/{}/file", client.account, text(&link["blobId"]));
    let response = client.user.get(&path).await;
    (response.status != 404).then_some(response.text)
}

#[tokio::test]
async fn attachments_are_stored_inline_and_served_as_blobs() {
    let server = TestServer::new().await;
    let anna = typed_client(&server.anna, &server.anna, "CalendarEvent");
    let calendar = anna.for_type("Calendar").first_id().await;
    let file = async |content: &'static str, title: &str| json!({ "blobId": upload(&server.anna, content).await, "title": title, "contentType": "text/plain" });
    let more = json!({
        "links": { "a": file("agenda", "a.txt").await, "b": { "href": "https://a.test/" } },
        "participants": { "f": { "calendarAddress": "mailto:fred@far.test" } },
        "recurrenceRule": { "frequency": "daily", "count": 3 },
    });
    let id = anna.create(event(&calendar, more)).await;
    let record = anna.get(&id).await;
    let agenda = link(&record, "a.txt");
    assert!(agenda["size"] == 6 && !record.to_string().contains("YWdlbmRh"), "{record}");

    // The invitation carries the file, which can be read and copied from the parsed message.
    let invitation = server.spooled_message(server.spool().await[0].id).await;
    assert!(invitation.contains("a.txt") && invitation.contains("\r\nYWdlbmRh"), "{invitation}");
    let ben = typed_client(&server.ben, &server.ben, "CalendarEvent");
    // The calendar follows the text and the HTML.
    let blob = format!("{}-3", upload(&server.ben, invitation).await);
    let parsed = ben.call("parse", json!({ "blobIds": [blob] })).await;
    let links = json!({ "links": parsed["parsed"][&blob][0]["links"] });
    let copy = ben.create(event(&ben.for_type("Calendar").first_id().await, links)).await;
    let copied = link(&ben.get(&copy).await, "a.txt");
    assert_eq!(download(&ben, &copied).await.as_deref(), Some("agenda"));

    // An occurrence has its own attachments, which edits of the series keep.
    let second = format!("{id}_20900314T090000");
    anna.update(&second, json!({ "links/m": file("minutes", "m.txt").await })).await;
    let mut record = anna.get(&id).await;
    record["title"] = json!("Review");
    anna.update(&id, record).await;
    let occurrence = anna.get(&second).await;
    assert_eq!(link(&occurrence, "a.txt"), agenda);
    assert_eq!(download(&anna, &link(&occurrence, "m.txt")).await.as_deref(), Some("minutes"));
    anna.update(&id, json!({ "links": {} })).await;
    let content = stored_content(&server, (&server.anna, &calendar), &id).await;
    assert_eq!((content.matches("\nATTACH").count(), download(&anna, &agenda).await), (1, None));
    let restore = json!({ "update": { &id: { "links/a": agenda } } });
    assert_eq!(anna.set_errors(restore).await, "invalidProperties");
}

#[tokio::test]
async fn attachments_follow_calendar_rights_and_the_size_limit() {
    let server = TestServer::new().await;
    let anna = typed_client(&server.anna, &server.anna, "CalendarEvent");
    let ben = typed_client(&server.ben, &server.anna, "CalendarEvent");
    let calendars = anna.for_type("Calendar");
    let calendar = calendars.first_id().await;
    let file = json!({ "blobId": upload(&server.anna, "secret").await, "title": "s" });
    let id = anna.create(event(&calendar, json!({ "links": { "a": file } }))).await;
    let secret = link(&anna.get(&id).await, "s");
    assert_eq!(download(&ben, &secret).await, None);
    for (right, privacy, expected) in [
        ("mayReadFreeBusy", "public", None),
        ("mayReadItems", "public", Some("secret")),
        ("mayReadItems", "private", None),
    ] {
        let share = json!({ "shareWith": { server.ben.account_id(): { right: true } } });
        calendars.update(&calendar, share).await;
        anna.update(&id, json!({ "privacy": privacy })).await;
        assert_eq!(download(&ben, &secret).await.as_deref(), expected, "{right} {privacy}");
        assert_eq!(download(&anna, &secret).await.as_deref(), Some("secret"));
    }
    let large = json!({ "blobId": upload(&server.anna, vec![0_u8; 15 << 20]).await });
    assert_eq!(
        anna.set_errors(json!({ "update": { id: { "links/b": large } } })).await,
        "tooLarge"
    );
}
