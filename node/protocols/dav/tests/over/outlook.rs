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
