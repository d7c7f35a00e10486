//! Tests invitations and replies, including those sent by delegates.

use posthouse_directory::{
    AccountKind, AccountState, AliasInfo, Delegate, ResourceInfo, ShareAccess,
};
use posthouse_store::FolderUse;

use crate::support::{TestServer, event, meeting};

#[tokio::test]
async fn only_delegates_send_on_behalf_and_appear_in_sent_by() {
    let site = TestServer::new().await;
    let TestServer { anna, ben, .. } = &site;
    anna.put_event("asked", &meeting("chen", "anna", "NEEDS-ACTION")).await;
    let path = site.share(Some(ShareAccess::Own)).await;
    let changes = [
        (format!("{path}new.ics"), event("new", &meeting("anna", "chen", "NEEDS-ACTION"))),
        (format!("{path}asked.ics"), event("asked", &meeting("chen", "anna", "ACCEPTED"))),
    ];
    for (path, text) in &changes {
        assert!(ben.put(path, text).await.has_element("schedule-send"));
    }
    assert_eq!(site.spooled_invitations().await, []);
    site.change(Delegate { owner: anna.id, delegate: ben.id }.set(true)).await;
    for (path, text) in &changes {
        assert!(ben.put(path, text).await.status < 300);
    }
    assert_eq!(ben.send("DELETE", &changes[0].0, &[], "").await.status, 204);
    anna.put_event("own", &meeting("anna", "chen", "NEEDS-ACTION")).await;
    let sent = site.spooled_invitations().await;
    assert_eq!(sent.len(), 4);
    for ((head, text), name) in sent.iter().zip(["ORGANIZER", "ATTENDEE", "ORGANIZER"]) {
        assert!(head.contains("From: <anna@example.test>\r\nSender: <ben@example.test>"), "{head}");
        let named: Vec<_> = text.lines().filter(|line| line.contains("SENT-BY")).collect();
        let by = "SENT-BY=\"mailto:ben@example.test\":mailto:anna@example.test";
        assert!(named.len() == 1 && named[0].starts_with(name) && named[0].ends_with(by), "{text}");
    }
    assert!(!sent[3].0.contains("\nSender") && !sent[3].1.contains("SENT-BY"));

    // A meeting cannot disappear without a CANCEL, and the CANCEL keeps its CLASS.
    anna.put_event("plain", "SUMMARY:Tea").await;
    let (plain, own) = (anna.path("calendar/plain.ics"), anna.path("calendar/own.ics"));
    for method in ["MOVE", "COPY"] {
        let response = anna.send(method, &plain, &[("destination", &own)], "").await;
        assert!(response.has_element("no-uid-conflict"), "{response:?}");
    }
    assert!(anna.get(&own).await.text.contains("UID:own"));
    anna.put_event("own", &format!("CLASS:PRIVATE\n{}", meeting("anna", "chen", "NEEDS-ACTION")))
        .await;
    assert_eq!(anna.send("DELETE", &own, &[], "").await.status, 204);
    let (_, text) = site.spooled_invitations().await.pop().unwrap();
    assert!(text.contains("METHOD:CANCEL") && text.contains("CLASS:PRIVATE"), "{text}");
}

#[tokio::test]
async fn first_reply_keeps_schedule_tag_and_survives_a_stale_put() {
    let site = TestServer::new().await;
    let (ben, path) = (&site.ben, site.ben.path("calendar/m.ics"));
    let with_status = |partstat| event("m", &meeting("anna", "ben", partstat));
    let invited = ben.put(&path, &with_status("NEEDS-ACTION")).await;
    let tag = [("if-schedule-tag-match", invited.header("schedule-tag"))];
    let answered = ben.send("PUT", &path, &tag, &with_status("ACCEPTED")).await;
    assert_eq!(answered.header("schedule-tag"), tag[0].1);
    let stale = with_status("NEEDS-ACTION").replace("END:VEVENT", "CATEGORIES:Red\r\nEND:VEVENT");
    let saved = ben.send("PUT", &path, &tag, &stale).await;
    assert_eq!((saved.status, saved.header("etag")), (204, ""));
    let text = ben.get(&path).await.text;
    assert!(text.contains("PARTSTAT=ACCEPTED") && text.contains("Red"), "{text}");
    assert_eq!(ben.send("PUT", &path, &tag, &with_status("DECLINED")).await.status, 412);
    assert_eq!(site.spooled_invitations().await.len(), 1);
}

#[tokio::test]
async fn messages_of_one_second_have_increasing_dtstamps() {
    let site = TestServer::with_fixed_clock().await;
    let TestServer { anna, ben, .. } = &site;
    let (hers, his) = (anna.path("calendar/m.ics"), ben.path("calendar/m.ics"));
    let titled = |title| format!("SUMMARY:{title}\n{}", meeting("anna", "ben", "NEEDS-ACTION"));
    let text = event("m", &titled("One"));
    // The server adds the delivery status, so the client gets no ETag and fetches the event.
    assert_eq!(anna.put(&hers, &text).await.header("etag"), "");
    let stored = anna.get(&hers).await.text.replace("\r\n ", "");
    assert_eq!(stored, text.replace(":mailto:ben", ";SCHEDULE-STATUS=1.1:mailto:ben"));
    for title in ["Two", "Three"] {
        anna.put_event("m", &titled(title)).await;
    }
    assert_eq!(anna.send("DELETE", &hers, &[], "").await.status, 204);
    for status in ["ACCEPTED", "DECLINED", "TENTATIVE"] {
        ben.put_event("m", &meeting("anna", "ben", status)).await;
    }
    assert_eq!(ben.send("DELETE", &his, &[], "").await.status, 204);
    ben.put_event("m", &meeting("anna", "ben", "ACCEPTED")).await;

    let sent = site.spooled_invitations().await;
    let lines = sent.iter().flat_map(|(_, text)| text.lines());
    let stamps: Vec<_> = lines.filter(|line| line.starts_with("DTSTAMP")).collect();
    assert_eq!(stamps.len(), 9);
    let (organizer, attendee) = stamps.split_at(4);
    assert!([organizer, attendee].iter().all(|all| all.is_sorted_by(|a, b| a < b)), "{stamps:?}");
}

#[tokio::test]
async fn deleting_a_calendar_cancels_and_declines_its_meetings() {
    let site = TestServer::new().await;
    let (anna, project) = (&site.anna, site.anna.path("project/"));
    anna.put_event("other", "SUMMARY:Tea").await;
    assert_eq!(anna.send("MKCALENDAR", &project, &[], "").await.status, 201);
    for (uid, lines) in [
        ("hers", meeting("anna", "ben", "NEEDS-ACTION")),
        ("his", meeting("ben", "anna", "ACCEPTED")),
        ("moved", meeting("anna", "ben", "NEEDS-ACTION")),
        ("plain", "SUMMARY:Tea".to_owned()),
    ] {
        assert_eq!(anna.put(&format!("{project}{uid}.ics"), &event(uid, &lines)).await.status, 201);
    }
    anna.put_event("moved", &meeting("anna", "ben", "NEEDS-ACTION")).await;
    assert_eq!(anna.send("DELETE", &project, &[], "").await.status, 204);
    let [_, _, _, (_, cancel), (_, reply)] = &site.spooled_invitations().await[..] else {
        panic!("expected five messages")
    };
    assert!(cancel.contains("METHOD:CANCEL") && cancel.contains("UID:hers"), "{cancel}");
    assert!(reply.contains("PARTSTAT=DECLINED") && reply.contains("UID:his"), "{reply}");
}

#[tokio::test]
async fn meeting_that_is_deleted_and_stored_again_outranks_its_cancellation() {
    let site = TestServer::new().await;
    let (anna, path) = (&site.anna, site.anna.path("calendar/m.ics"));
    anna.put_event("m", &meeting("anna", "ben", "NEEDS-ACTION")).await;
    assert_eq!(anna.send("DELETE", &path, &[], "").await.status, 204);
    anna.put_event("m", &meeting("anna", "ben", "ACCEPTED")).await;
    let sent = site.spooled_invitations().await;
    assert!(sent[1].1.contains("SEQUENCE:1"), "{sent:?}");
    for text in [&sent[2].1, &anna.get(&path).await.text] {
        assert!(text.contains("SEQUENCE:2") && text.contains("NEEDS-ACTION"), "{text}");
    }
}

#[tokio::test]
async fn recipients_have_a_schedule_status() {
    let site = TestServer::new().await;
    let anna = &site.anna;
    for (uid, lines, expected) in [
        ("a", meeting("anna", "ben", "NEEDS-ACTION"), "SCHEDULE-STATUS=1.1:mailto:ben@"),
        ("b", meeting("anna", "nobody", "NEEDS-ACTION"), "SCHEDULE-STATUS=3.7:mailto:nobody@"),
        ("c", meeting("ben", "anna", "ACCEPTED"), "ORGANIZER;SCHEDULE-STATUS=1.1:"),
    ] {
        anna.put_event(uid, &lines).await;
        let text = anna.get(&anna.path(&format!("calendar/{uid}.ics"))).await.text;
        assert!(text.replace("\r\n ", "").contains(expected), "{text}");
    }
}

#[tokio::test]
async fn client_can_apply_a_new_time_only_from_an_external_organizer() {
    let site = TestServer::new().await;
    for (uid, organizer, sequence, status) in [
        ("a", "ole@far.test", 1, 204),
        ("b", "ole@far.test", 0, 403),
        ("c", "ben@example.test", 1, 403),
    ] {
        let people = format!("ORGANIZER:mailto:{organizer}\nATTENDEE:mailto:anna@example.test");
        site.anna.put_event(uid, &people).await;
        let moved = event(uid, &format!("DTSTART:20900102T140000Z\nSEQUENCE:{sequence}\n{people}"));
        let path = site.anna.path(&format!("calendar/{uid}.ics"));
        assert_eq!(site.anna.put(&path, &moved).await.status, status, "{uid}");
    }
}

#[tokio::test]
async fn room_manager_can_reply_but_cannot_double_book() {
    let site = TestServer::new().await;
    let ben = &site.ben;
    let room = ResourceInfo { managers: vec![ben.id], ..ResourceInfo::default() };
    let room = site.add_account("room", AccountKind::Resource(room), AccountState::Enabled).await;
    assert_eq!(ben.calendar_names().await[2..], ["Calendar (ROOM)"]);
    let path = ben.path(&format!("shared-{}/", site.folder_id(room, FolderUse::Calendar).await));
    let reply = async |uid: &str, partstat| {
        ben.put(&format!("{path}{uid}.ics"), &event(uid, &meeting("anna", "room", partstat))).await
    };
    reply("a", "TENTATIVE").await;
    assert_eq!(reply("a", "ACCEPTED").await.status, 204);
    let (head, text) = site.spooled_invitations().await.pop().unwrap();
    assert!(head.contains("From: <room@example.test>") && head.contains("To: <anna@"), "{head}");
    assert!(text.contains("METHOD:REPLY") && text.contains("PARTSTAT=ACCEPTED"), "{text}");

    let refused = reply("b", "ACCEPTED").await;
    assert!(refused.status == 403 && refused.header("x-reason").contains("2 January 2090"));
    ben.put_event("c", "SUMMARY:c").await;
    let to = format!("{path}c.ics");
    let moved = ben.send("MOVE", &ben.path("calendar/c.ics"), &[("destination", &to)], "").await;
    assert_eq!(moved.status, 403);
    reply("a", "DECLINED").await;
    let (one, other) = tokio::join!(reply("b", "ACCEPTED"), reply("d", "ACCEPTED"));
    assert_eq!(one.status + other.status, 201 + 403, "{one:?} {other:?}");
}

#[tokio::test]
async fn free_busy_cache_never_returns_stale_periods() {
    let site = TestServer::new().await;
    let TestServer { anna, ben, .. } = &site;
    let times = async |from: &str, to: &str| {
        let request = format!(
            "BEGIN:VCALENDAR\r\nMETHOD:REQUEST\r\nBEGIN:VFREEBUSY\r\nDTSTART:209001{from}00Z\r\nDTEND:209001{to}00Z\r\n\
             ATTENDEE:mailto:x@far.test\r\nATTENDEE:mailto:anna@example.test\r\nEND:VFREEBUSY\r\nEND:VCALENDAR\r\n"
        );
        let kind = [("content-type", "text/calendar")];
        let response = ben.send("POST", &ben.path("outbox/"), &kind, &request).await;
        assert_eq!(
            response.element_texts("request-status"),
            ["3.7;Invalid calendar user", "2.0;Success"]
        );
        let lines = response.element_texts("calendar-data").concat();
        let lines = lines.lines().filter_map(|line| line.strip_prefix("FREEBUSY:"));
        lines.map(|line| line.replace("209001", "").replace("00Z", "")).collect::<Vec<_>>()
    };
    anna.put_event("a", "RRULE:FREQ=DAILY").await;
    assert_eq!(times("02T0000", "03T0000").await, ["02T0900/02T1000"]);
    assert_eq!(times("02T0930", "02T1200").await, ["02T0930/02T1000"]);
    assert_eq!(times("02T1200", "03T0930").await, ["03T0900/03T0930"]);
    anna.put_event("a", "DTSTART:20900102T110000Z").await;
    assert_eq!(times("02T0000", "03T0000").await, ["02T1100/02T1200"]);

    anna.put_event("b", "RRULE:FREQ=DAILY\nATTENDEE;PARTSTAT=DECLINED:mailto:sales@example.test")
        .await;
    assert_eq!(times("03T0000", "04T0000").await, ["03T0900/03T1000"]);
    let alias = AccountKind::Alias(AliasInfo { targets: vec!["anna".into()] });
    site.add_account("sales", alias, AccountState::Enabled).await;
    assert!(times("03T0000", "04T0000").await.is_empty());
}
