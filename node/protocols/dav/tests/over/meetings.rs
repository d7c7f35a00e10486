//! Tests invitations and replies, including those sent by delegates.

use posthouse_directory::{Access, Deputy, Kind, ResourceInfo, State};
use posthouse_store::FolderUse;

use crate::support::{Site, event, meeting};

#[tokio::test]
async fn only_a_deputy_writes_in_the_owners_name_and_is_named() {
    let site = Site::new().await;
    let Site { anna, ben, .. } = &site;
    anna.keep("asked", &meeting("chen", "anna", "NEEDS-ACTION")).await;
    let path = site.share(Some(Access::Own)).await;
    let changes = [
        (format!("{path}new.ics"), event("new", &meeting("anna", "chen", "NEEDS-ACTION"))),
        (format!("{path}asked.ics"), event("asked", &meeting("chen", "anna", "ACCEPTED"))),
    ];
    for (path, text) in &changes {
        assert!(ben.put(path, text).await.has("schedule-send"));
    }
    assert_eq!(site.sent().await, []);
    site.change(Deputy { owner: anna.id, who: ben.id }.set(true)).await;
    for (path, text) in &changes {
        assert!(ben.put(path, text).await.status < 300);
    }
    assert_eq!(ben.send("DELETE", &changes[0].0, &[], "").await.status, 204);
    anna.keep("own", &meeting("anna", "chen", "NEEDS-ACTION")).await;
    let sent = site.sent().await;
    assert_eq!(sent.len(), 4);
    for ((head, text), name) in sent.iter().zip(["ORGANIZER", "ATTENDEE", "ORGANIZER"]) {
        assert!(head.contains("From: <anna@example.test>\r\nSender: <ben@example.test>"), "{head}");
        let named: Vec<_> = text.lines().filter(|line| line.contains("SENT-BY")).collect();
        let by = "SENT-BY=\"mailto:ben@example.test\":mailto:anna@example.test";
        assert!(named.len() == 1 && named[0].starts_with(name) && named[0].ends_with(by), "{text}");
    }
    assert!(!sent[3].0.contains("\nSender") && !sent[3].1.contains("SENT-BY"));

    // A meeting cannot disappear without a CANCEL, and the CANCEL keeps its CLASS.
    anna.keep("plain", "SUMMARY:Tea").await;
    let (plain, own) = (anna.path("calendar/plain.ics"), anna.path("calendar/own.ics"));
    for method in ["MOVE", "COPY"] {
        let answer = anna.send(method, &plain, &[("destination", &own)], "").await;
        assert!(answer.has("no-uid-conflict"), "{answer:?}");
    }
    assert!(anna.get(&own).await.text.contains("UID:own"));
    anna.keep("own", &format!("CLASS:PRIVATE\n{}", meeting("anna", "chen", "NEEDS-ACTION"))).await;
    assert_eq!(anna.send("DELETE", &own, &[], "").await.status, 204);
    let (_, text) = site.sent().await.pop().unwrap();
    assert!(text.contains("METHOD:CANCEL") && text.contains("CLASS:PRIVATE"), "{text}");
}

#[tokio::test]
async fn a_first_answer_keeps_the_schedule_tag_and_no_other_device_takes_it_back() {
    let site = Site::new().await;
    let (ben, path) = (&site.ben, site.ben.path("calendar/m.ics"));
    let saying = |answer| event("m", &meeting("anna", "ben", answer));
    let invited = ben.put(&path, &saying("NEEDS-ACTION")).await;
    let tag = [("if-schedule-tag-match", invited.header("schedule-tag"))];
    let answered = ben.send("PUT", &path, &tag, &saying("ACCEPTED")).await;
    assert_eq!(answered.header("schedule-tag"), tag[0].1);
    let stale = saying("NEEDS-ACTION").replace("END:VEVENT", "CATEGORIES:Red\r\nEND:VEVENT");
    let saved = ben.send("PUT", &path, &tag, &stale).await;
    assert_eq!((saved.status, saved.header("etag")), (204, ""));
    let text = ben.get(&path).await.text;
    assert!(text.contains("PARTSTAT=ACCEPTED") && text.contains("Red"), "{text}");
    assert_eq!(ben.send("PUT", &path, &tag, &saying("DECLINED")).await.status, 412);
    assert_eq!(site.sent().await.len(), 1);
}

#[tokio::test]
async fn messages_of_one_second_have_increasing_dtstamps() {
    let site = Site::with_fixed_clock().await;
    let Site { anna, ben, .. } = &site;
    let (hers, his) = (anna.path("calendar/m.ics"), ben.path("calendar/m.ics"));
    let titled = |title| format!("SUMMARY:{title}\n{}", meeting("anna", "ben", "NEEDS-ACTION"));
    let text = event("m", &titled("One"));
    assert_ne!(anna.put(&hers, &text).await.header("etag"), "");
    assert_eq!(anna.get(&hers).await.text, text);
    for title in ["Two", "Three"] {
        anna.keep("m", &titled(title)).await;
    }
    assert_eq!(anna.send("DELETE", &hers, &[], "").await.status, 204);
    for status in ["ACCEPTED", "DECLINED", "TENTATIVE"] {
        ben.keep("m", &meeting("anna", "ben", status)).await;
    }
    assert_eq!(ben.send("DELETE", &his, &[], "").await.status, 204);
    ben.keep("m", &meeting("anna", "ben", "ACCEPTED")).await;

    let sent = site.sent().await;
    let lines = sent.iter().flat_map(|(_, text)| text.lines());
    let stamps: Vec<_> = lines.filter(|line| line.starts_with("DTSTAMP")).collect();
    assert_eq!(stamps.len(), 9);
    let (organizer, attendee) = stamps.split_at(4);
    assert!([organizer, attendee].iter().all(|all| all.is_sorted_by(|a, b| a < b)), "{stamps:?}");
}

#[tokio::test]
async fn who_looks_after_a_room_decides_in_its_calendar_and_cannot_give_it_twice() {
    let site = Site::new().await;
    let ben = &site.ben;
    let room = ResourceInfo { managers: vec![ben.id], ..ResourceInfo::default() };
    let room = site.add("room", Kind::Resource(room), State::Enabled).await;
    assert_eq!(ben.calendars().await[2..], ["Calendar (ROOM)"]);
    let path = ben.path(&format!("shared-{}/", site.folder(room, FolderUse::Calendar).await));
    let says = async |uid: &str, answer| {
        ben.put(&format!("{path}{uid}.ics"), &event(uid, &meeting("anna", "room", answer))).await
    };
    says("a", "TENTATIVE").await;
    assert_eq!(says("a", "ACCEPTED").await.status, 204);
    let (head, text) = site.sent().await.pop().unwrap();
    assert!(head.contains("From: <room@example.test>") && head.contains("To: <anna@"), "{head}");
    assert!(text.contains("METHOD:REPLY") && text.contains("PARTSTAT=ACCEPTED"), "{text}");

    let refused = says("b", "ACCEPTED").await;
    assert!(refused.status == 403 && refused.header("x-reason").contains("2 January 2090"));
    ben.keep("c", "SUMMARY:c").await;
    let to = format!("{path}c.ics");
    let moved = ben.send("MOVE", &ben.path("calendar/c.ics"), &[("destination", &to)], "").await;
    assert_eq!(moved.status, 403);
    says("a", "DECLINED").await;
    let (one, other) = tokio::join!(says("b", "ACCEPTED"), says("d", "ACCEPTED"));
    assert_eq!(one.status + other.status, 201 + 403, "{one:?} {other:?}");
}

#[tokio::test]
async fn busy_times_are_those_of_this_moment_whatever_was_asked_before() {
    let site = Site::new().await;
    let Site { anna, ben, .. } = &site;
    let times = async |from: &str, to: &str| {
        let asked = format!(
            "BEGIN:VCALENDAR\r\nMETHOD:REQUEST\r\nBEGIN:VFREEBUSY\r\nDTSTART:209001{from}00Z\r\nDTEND:209001{to}00Z\r\n\
             ATTENDEE:mailto:x@far.test\r\nATTENDEE:mailto:anna@example.test\r\nEND:VFREEBUSY\r\nEND:VCALENDAR\r\n"
        );
        let kind = [("content-type", "text/calendar")];
        let answer = ben.send("POST", &ben.path("outbox/"), &kind, &asked).await;
        assert_eq!(answer.all("request-status"), ["3.7;Invalid calendar user", "2.0;Success"]);
        let lines = answer.all("calendar-data").concat();
        let lines = lines.lines().filter_map(|line| line.strip_prefix("FREEBUSY:"));
        lines.map(|line| line.replace("209001", "").replace("00Z", "")).collect::<Vec<_>>()
    };
    anna.keep("a", "RRULE:FREQ=DAILY").await;
    assert_eq!(times("02T0000", "03T0000").await, ["02T0900/02T1000"]);
    assert_eq!(times("02T0930", "02T1200").await, ["02T0930/02T1000"]);
    assert_eq!(times("02T1200", "03T0930").await, ["03T0900/03T0930"]);
    anna.keep("a", "DTSTART:20900102T110000Z").await;
    assert_eq!(times("02T0000", "03T0000").await, ["02T1100/02T1200"]);
}
