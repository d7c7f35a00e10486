//! Tests scheduling with the Outlook add-in CalDav Synchronizer beside another client.

use crate::support::{TestServer, event};

const ADD_IN: [(&str, &str); 1] = [("user-agent", "CalDavSynchronizer/4.6")];
const ADD_IN_PRODID: &str = "PRODID:-//ddaysoftware.com//NONSGML DDay.iCal 1.0//EN";
const ORGANIZED: &str = "ORGANIZER:mailto:anna@example.test\n\
    ATTENDEE;PARTSTAT=NEEDS-ACTION:mailto:guest@remote.test";
const ACCEPTED: &str = "ORGANIZER:mailto:host@remote.test\n\
    ATTENDEE;PARTSTAT=ACCEPTED:mailto:anna@example.test";
const ROOM: &str = "ATTENDEE;CUTYPE=RESOURCE;EMAIL=room@example.test:urn:uuid:1";
const MOVE: (&str, &str) = ("20900102T09", "20900102T11");
const DECLINE: (&str, &str) = ("ACCEPTED", "DECLINED");

/// Returns an event as the add-in writes it.
fn from_add_in(lines: &str) -> String {
    event("m", &lines.replace(":mailto:", ";SCHEDULE-AGENT=CLIENT:mailto:"))
        .replace("VERSION:2.0", &format!("VERSION:2.0\r\n{ADD_IN_PRODID}"))
}

async fn stored(server: &TestServer) -> String {
    server.anna.get(&server.anna.path("calendar/m.ics")).await.text.replace("\r\n ", "")
}

/// Stores Anna's event, or deletes it for `None`. Returns the methods of the resulting messages.
async fn write(server: &TestServer, headers: &[(&str, &str)], text: Option<String>) -> String {
    let earlier = server.spool().await.len();
    let method = if text.is_some() { "PUT" } else { "DELETE" };
    let path = server.anna.path("calendar/m.ics");
    let response = server.anna.send(method, &path, headers, &text.unwrap_or_default()).await;
    assert!(response.status < 300, "{response:?}");
    let sent = server.spooled_invitations().await;
    let lines = sent[earlier..].iter().flat_map(|(_, text)| text.lines());
    lines.filter_map(|line| line.strip_prefix("METHOD:")).collect::<Vec<_>>().join(" ")
}

#[tokio::test]
async fn server_sends_nothing_for_a_change_in_outlook() {
    let server = TestServer::new().await;
    let with_room = format!("{ORGANIZED}\n{ROOM}");
    for (before, after) in [
        (ORGANIZED, format!("{ORGANIZED}\nCATEGORIES:Red")),
        (ORGANIZED, ORGANIZED.replace("guest@", "other@")),
        (&with_room, format!("{with_room}\nDTSTART:20900102T110000Z")),
        (ACCEPTED, ACCEPTED.replace("ACCEPTED", "TENTATIVE")),
    ] {
        assert_ne!(write(&server, &[], Some(event("m", before))).await, "");
        assert_eq!(write(&server, &ADD_IN, Some(from_add_in(&after))).await, "", "{after}");
        assert!(!stored(&server).await.contains("SCHEDULE-AGENT"), "{after}");
        assert_eq!(write(&server, &ADD_IN, None).await, "", "{after}");
    }
}

#[tokio::test]
async fn later_change_in_another_client_is_sent() {
    let server = TestServer::new().await;
    // Without the add-in's header, the parameter is stored, as it was by earlier releases.
    for headers in [&ADD_IN[..], &[]] {
        for (lines, edit, on_edit, on_delete) in [
            (ORGANIZED, Some(MOVE), "REQUEST", "CANCEL"),
            (ORGANIZED, Some((ADD_IN_PRODID, "PRODID:Phone")), "", "CANCEL"),
            (ORGANIZED, None, "", "CANCEL"),
            (ACCEPTED, Some(DECLINE), "REPLY", ""),
            (ACCEPTED, None, "", "REPLY"),
        ] {
            let case = format!("{headers:?} {lines} {edit:?}");
            assert_eq!(write(&server, headers, Some(from_add_in(lines))).await, "", "{case}");
            let text = stored(&server).await;
            assert_eq!(text.contains("SCHEDULE-AGENT"), headers.is_empty(), "{case}");
            if let Some((from, to)) = edit {
                let edited = text.replace(from, to);
                assert_eq!(write(&server, &[], Some(edited)).await, on_edit, "{case}");
            }
            assert_eq!(write(&server, &[], None).await, on_delete, "{case}");
        }
    }
}

#[tokio::test]
async fn meeting_from_outlook_counts_as_sent_and_keeps_its_replies() {
    let server = TestServer::new().await;
    let answered = ORGANIZED.replace("NEEDS-ACTION", "ACCEPTED");
    write(&server, &ADD_IN, Some(from_add_in(&answered))).await;
    let text = stored(&server).await;
    assert!(text.contains("PARTSTAT=ACCEPTED;SCHEDULE-STATUS=1.1:mailto:guest@"), "{text}");
}

#[tokio::test]
async fn other_uses_of_schedule_agent_keep_their_meaning() {
    let server = TestServer::new().await;
    let listed_only = ORGANIZED.replace("ATTENDEE;", "ATTENDEE;SCHEDULE-AGENT=NONE;");
    write(&server, &[], Some(event("m", &listed_only))).await;
    write(&server, &ADD_IN, Some(from_add_in(ORGANIZED))).await;
    assert_eq!(write(&server, &[], None).await, "");

    let from_other_client = from_add_in(ORGANIZED).replace(ADD_IN_PRODID, "PRODID:Other");
    write(&server, &[], Some(from_other_client)).await;
    assert_eq!(write(&server, &[], None).await, "");

    assert_eq!(write(&server, &ADD_IN, Some(event("m", ORGANIZED))).await, "REQUEST");
}

#[tokio::test]
async fn only_a_client_that_knows_attachments_removes_them() {
    let server = TestServer::new().await;
    let file = "ATTACH;ENCODING=BASE64;VALUE=BINARY:YQ==";
    write(&server, &[], Some(event("m", file))).await;
    for (client, is_kept) in [(ADD_IN[0].1, true), ("DAVx5/4.4", true), ("Thunderbird/140", false)]
    {
        let edited = event("m", &format!("SUMMARY:{client}"));
        write(&server, &[("user-agent", client)], Some(edited)).await;
        let text = stored(&server).await;
        assert!(text.contains(client) && text.contains(file) == is_kept, "{text}");
    }
}

/// Returns a UID as Outlook wraps it in a GlobalObjectId.
fn wrapped(uid: &str) -> String {
    let id = posthouse_groupware::global_object_id::from_uid(uid, [0; 4]);
    Vec::from_iter(id.iter().map(|byte| format!("{byte:02X}"))).concat()
}

/// Stores a new item as the add-in does, and returns the URL that the add-in remembers for it.
async fn create(server: &TestServer, uid: &str, lines: &str) -> String {
    let path = server.anna.path(&format!("calendar/{uid}.ics"));
    let text = from_add_in(lines).replace("UID:m", &format!("UID:{uid}"));
    let response =
        server.anna.send("PUT", &path, &[ADD_IN[0], ("if-none-match", "*")], &text).await;
    assert_eq!(response.status, 201, "{response:?}");
    response.headers.get("location").map_or(path, |_| response.header("location").to_owned())
}

async fn listed(server: &TestServer) -> Vec<String> {
    server.anna.sync(&server.anna.path("calendar/"), "", "<getetag/>").await.element_texts("href")
}

#[tokio::test]
async fn outlooks_copy_of_an_invitation_takes_the_place_of_the_stored_one() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    let long = "u".repeat(74);
    assert_eq!(wrapped(&long).len(), 254);
    let invited =
        format!("{}\nURL:https://example.test/", ACCEPTED.replace("ACCEPTED", "NEEDS-ACTION"));
    for (uid, in_outlook) in
        [("a", "a".into()), ("b", wrapped("b")), ("c", "random".into()), (&*long, wrapped(&long))]
    {
        anna.put_event(uid, &invited).await;
        let filed = anna.path(&format!("calendar/{uid}.ics"));
        let path = create(&server, &in_outlook, ACCEPTED).await;
        // The add-in may have downloaded the invitation too, and deletes that duplicate.
        assert_eq!(anna.send("DELETE", &filed, &ADD_IN, "").await.status, 404, "{uid}");
        assert_eq!(listed(&server).await, [path.as_str()]);
        let text = anna.get(&path).await.text.replace("\r\n ", "");
        for expected in [&*format!("UID:{uid}\r"), "PARTSTAT=ACCEPTED", "URL:https"] {
            assert!(text.contains(expected), "{expected} in {text}");
        }
        assert_eq!(anna.send("DELETE", &path, &ADD_IN, "").await.status, 204);
    }
    assert!(server.spool().await.is_empty());
}

#[tokio::test]
async fn other_meetings_stay_apart() {
    let server = TestServer::new().await;
    server.anna.put_event("a", ACCEPTED).await;
    for (count, uid, lines, stored_uid) in [
        (2, wrapped("b"), ACCEPTED.to_owned(), "b"),
        (3, "subject".into(), format!("{ACCEPTED}\nSUMMARY:Other"), "subject"),
        (4, "time".into(), format!("{ACCEPTED}\nDTSTART:20900102T093000Z"), "time"),
        (5, "host".into(), ACCEPTED.replace("host@", "other@"), "host"),
    ] {
        let path = create(&server, &uid, &lines).await;
        assert_eq!(listed(&server).await.len(), count, "{uid}");
        assert!(
            server.anna.get(&path).await.text.contains(&format!("UID:{stored_uid}\r")),
            "{uid}"
        );
    }
}

#[tokio::test]
async fn save_keeps_what_the_add_in_cannot_map() {
    const FIRST: &str = "BEGIN:VALARM\nACTION:DISPLAY\nTRIGGER:-PT5M\nEND:VALARM";
    const SECOND: &str = "BEGIN:VALARM\nACTION:DISPLAY\nTRIGGER:-PT1H\nEND:VALARM";
    const EMAIL: &str = "BEGIN:VALARM\nACTION:EMAIL\nTRIGGER:-P1D\nEND:VALARM";
    let server = TestServer::new().await;
    let alarms = format!("{FIRST}\n{SECOND}\n{EMAIL}");
    let guest =
        |parameters: &str| ORGANIZED.replace("ATTENDEE;", &format!("ATTENDEE;{parameters};"));
    let chair = format!("{ORGANIZED}\nATTENDEE;ROLE=CHAIR:mailto:anna@example.test");
    let room = format!("{ORGANIZED}\nATTENDEE;CUTYPE=ROOM:mailto:room@example.test");
    let booked = format!("{ORGANIZED}\n{}", ROOM.replace("RESOURCE", "RESOURCE;PARTSTAT=ACCEPTED"));
    let cancelled = format!("{ACCEPTED}\nSTATUS:CANCELLED");
    let declined = ACCEPTED.replace("ACCEPTED", "DECLINED");
    for (before, sent, text, is_present) in [
        ("URL:https://example.test/", "SUMMARY:x", "URL:", true),
        ("CONFERENCE;VALUE=URI:tel:1", "SUMMARY:x", "CONFERENCE;VALUE=URI:tel:1", true),
        ("X-OTHER:1\nSTATUS:TENTATIVE", "SUMMARY:x", "X-OTHER:1\r\nSTATUS:TENTATIVE", true),
        ("RDATE:20900105T090000Z", "SUMMARY:x", "RDATE:", true),
        ("COLOR:red", "COLOR:blue", "red", false),
        ("LOCATION:a\nDESCRIPTION:a\nCATEGORIES:a", "SUMMARY:x", ":a\r", false),
        ("RRULE:FREQ=DAILY", "SUMMARY:x", "RRULE", false),
        ("LOCATION:a\nGEO:1;2", "LOCATION:a", "GEO", true),
        ("LOCATION:a\nGEO:1;2", "LOCATION:b", "GEO", false),
        ("DESCRIPTION:a\nX-ALT-DESC:<b>a</b>", "DESCRIPTION:a\\n", "X-ALT-DESC", true),
        ("DESCRIPTION:a\nX-ALT-DESC:<b>a</b>", "DESCRIPTION:b", "X-ALT-DESC", false),
        (&*alarms, &*FIRST.replace("5M", "9M"), "-PT5M", false),
        (&*alarms, FIRST, "-PT1H", true),
        (&*alarms, "SUMMARY:x", "DISPLAY", false),
        (&*alarms, "SUMMARY:x", "EMAIL", true),
        (&*guest("CUTYPE=GROUP"), ORGANIZED, "CUTYPE=GROUP", true),
        (&*guest("ROLE=NON-PARTICIPANT"), &*guest("ROLE=OPT-PARTICIPANT"), "ROLE=NON", true),
        (ORGANIZED, &*guest("ROLE=OPT-PARTICIPANT"), "ROLE=OPT", false),
        (&*guest("ROLE=REQ-PARTICIPANT"), &*guest("ROLE=OPT-PARTICIPANT"), "ROLE=OPT", true),
        (&*chair, ORGANIZED, "ROLE=CHAIR", true),
        (&*room, &*booked, "CUTYPE=ROOM", true),
        (&*room, &*booked, "ACCEPTED", false),
        (ORGANIZED, &*booked, "ACCEPTED", false),
        (&*room, ORGANIZED, "room@", false),
        (ORGANIZED, "CATEGORIES:Red", "guest@", true),
        (&*cancelled, &*declined, "CANCELLED", true),
        (&*cancelled, ACCEPTED, "CANCELLED", false),
    ] {
        write(&server, &[], Some(event("m", before))).await;
        assert_eq!(write(&server, &ADD_IN, Some(from_add_in(sent))).await, "", "{before}");
        let after = stored(&server).await;
        assert_eq!(after.contains(text), is_present, "{text} after {before}: {after}");
        write(&server, &ADD_IN, None).await;
    }
}

#[tokio::test]
async fn save_keeps_the_unmapped_data_of_occurrences_and_tasks() {
    let server = TestServer::new().await;
    let series = "RRULE:FREQ=DAILY";
    let exception = |day: u8| {
        format!(
            "\nEND:VEVENT\nBEGIN:VEVENT\nUID:m\nRECURRENCE-ID:2090010{day}T090000Z\n\
             DTSTART:2090010{day}T120000Z"
        )
    };
    let start = "DTSTART:20900102T090000Z";
    let before = format!("{start}\n{series}\nURL:series{}\nURL:third", exception(3));
    write(&server, &[], Some(event("m", &before))).await;
    let sent = format!("{start}\n{series}{}{}", exception(4), exception(3));
    write(&server, &ADD_IN, Some(from_add_in(&sent))).await;
    let text = stored(&server).await;
    let urls = Vec::from_iter(text.lines().filter_map(|line| line.strip_prefix("URL:")));
    assert_eq!(urls, ["series", "series", "third"]);

    let path = server.anna.path("tasks/t.ics");
    let task = |lines| event("t", lines).replace("VEVENT", "VTODO");
    server.anna.put(&path, &task("LOCATION:Shop\nRELATED-TO:parent\nPRIORITY:1")).await;
    server.anna.send("PUT", &path, &ADD_IN, &task("SUMMARY:x")).await;
    let text = server.anna.get(&path).await.text;
    assert!(text.contains("SUMMARY:x\r\nLOCATION:Shop\r\nRELATED-TO:parent\r\nEND"), "{text}");
}
