//! Tests the content of events that iCalendar has no plain property for, and its way to others.

use posthouse_exchange::message::{BodyFormat, Message};

use super::{
    meetings::{ALL, attendees, sent},
    *,
};

const INVITE: &str = "SendMeetingInvitations='SendToAllAndSaveCopy'";
const WEEKLY: &str = "<t:Recurrence><t:WeeklyRecurrence><t:Interval>1</t:Interval><t:DaysOfWeek>\
    Monday</t:DaysOfWeek></t:WeeklyRecurrence><t:NoEndRecurrence><t:StartDate>2097-03-25\
    </t:StartDate></t:NoEndRecurrence></t:Recurrence>";

#[tokio::test]
async fn formatted_body_is_kept_until_the_text_changes() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let id = put(anna, &format!("{SERIES}DESCRIPTION:Plan\n")).await;
    let body = |tag| format!("<t:Body BodyType='HTML'>&lt;{tag}>Plan&lt;/{tag}></t:Body>");
    anna.ok(&update("", &nth(&id, 2), &[&body("i")])).await;
    anna.ok(&update("", &id, &[&body("b")])).await;
    for (index, html) in [(1, "<b>Plan</b>"), (2, "<i>Plan</i>")] {
        assert_eq!(anna.get_item(&nth(&id, index), "").await.get("Body"), html);
    }
    assert_contains(&stored(anna).await, &["X-ALT-DESC;FMTTYPE=text/html:<b>Plan</b>"]);
    let id = put(anna, &format!("{SERIES}DESCRIPTION:New\nX-ALT-DESC:<b>Plan</b>\n")).await;
    assert_eq!(anna.get_item(&id, "").await.get("Body"), "New");
}

#[tokio::test]
async fn all_day_item_returns_in_its_own_zone_with_a_reminder_on_its_day() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let minutes =
        |minutes| format!("<t:ReminderMinutesBeforeStart>{minutes}</t:ReminderMinutesBeforeStart>");
    let fields = format!(
        "{}<t:Start>2097-02-10T05:00:00Z</t:Start><t:End>2097-02-11T05:00:00Z</t:End>\
         <t:IsAllDayEvent>true</t:IsAllDayEvent>\
         <t:MeetingTimeZone TimeZoneName='Eastern Standard Time'/>",
        minutes(-540)
    );
    let id = anna.ok(&create("", &fields)).await.id("ItemId");
    #[rustfmt::skip]
    assert_fields(&anna.get_item(&id, "").await, &[
        ("Start", "2097-02-10T05:00:00Z"), ("TimeZone", "Eastern Standard Time"),
        ("ReminderMinutesBeforeStart", "-540"), ("ReminderNextTime", "2097-02-10T14:00:00Z"),
    ]);
    assert_contains(&stored(anna).await, &["DTSTART;VALUE=DATE:20970210", "TRIGGER:PT9H"]);
    let in_tokyo = anna.post(in_zone("Tokyo Standard Time", &get(&id))).await.1;
    assert_eq!(in_tokyo.get("Start"), "2097-02-09T15:00:00Z");
    anna.ok(&update("", &id, &[&minutes(60)])).await;
    let content = stored(anna).await;
    assert!(content.contains("TRIGGER:-PT1H") && !content.contains("PT9H"), "{content}");
}

#[tokio::test]
async fn change_that_is_saved_first_reaches_the_attendees_with_the_next_update() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    let fields = format!("{HOUR}{}", attendees("RequiredAttendees", "rita"));
    let id = anna.ok(&create("", &fields)).await.id("ItemId");
    anna.ok(&update(ALL, &id, &[])).await;
    assert!(server.spool().await[0].1.contains("Subject: Invitation"));
    anna.ok(&update("", &id, &["<t:ReminderIsSet>true</t:ReminderIsSet>"])).await;
    anna.ok(&update(ALL, &id, &[])).await;
    assert_eq!(sent(&server).await.len(), 1);

    let added = attendees("OptionalAttendees", "otto");
    anna.ok(&update("", &id, &["<t:Start>2097-03-25T07:00:00Z</t:Start>", &added])).await;
    assert_eq!(sent(&server).await.len(), 1);
    for _ in 0..2 {
        anna.ok(&update(ALL, &id, &[])).await;
    }
    let [_, changed] = &sent(&server).await[..] else { panic!() };
    assert_contains(changed, &["To otto@example.org rita@example.org:", "20970325T070000"]);
}

#[tokio::test]
async fn cancellation_carries_only_its_own_reason() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    let fields = format!("{HOUR}{}{WEEKLY}", attendees("RequiredAttendees", "rita"));
    let created = anna.ok(&create(INVITE, &fields)).await;
    let id = format!("<t:ItemId Id='{}'/>", created.find("ItemId").attribute("Id").unwrap());
    let second = anna.get_item(&nth(&id, 2), "").await.id("ItemId");
    for (target, reason, scope) in [(&second, "Holiday", "RECURRENCE-ID"), (&id, "Done", "RRULE")] {
        assert!(!stored(anna).await.contains("COMMENT"));
        let body = format!("<t:NewBodyContent BodyType='Text'>{reason}</t:NewBodyContent>");
        anna.ok(&act("SendAndSaveCopy", "CancelCalendarItem", target, &body)).await;
        let itip = sent(&server).await.pop().unwrap();
        assert_contains(&itip, &["METHOD:CANCEL", scope, &format!("COMMENT:{reason}")]);
        let (_, mail) = server.spool().await.pop().unwrap();
        let text = Message::parse(mail.as_bytes()).body(BodyFormat::Text);
        assert_contains(&text, &[&format!("Comment: {reason}")]);
    }
    assert_eq!(sent(&server).await.len(), 3);
}

#[tokio::test]
async fn event_is_answered_and_forwarded_as_a_message() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    let people = "ORGANIZER:mailto:olga@example.org\nATTENDEE:mailto:anna@example.test\n\
        ATTENDEE:mailto:rita@example.org\nCLASS:PRIVATE\n";
    let id = put(anna, &format!("{SERIES}{people}")).await;
    let body = "<t:NewBodyContent BodyType='Text'>Note</t:NewBodyContent>";
    let to = "<t:ToRecipients><t:Mailbox><t:EmailAddress>eve@example.org</t:EmailAddress>\
        </t:Mailbox></t:ToRecipients>";
    anna.ok(&act("SendOnly", "ReplyAllToItem", &id, body)).await;
    anna.ok(&act("SendOnly", "ForwardItem", &id, &format!("{to}{body}"))).await;
    let [(all, reply), (to, forward)] = &server.spool().await[..] else { panic!() };
    assert_eq!(all, &["olga@example.org", "rita@example.org"]);
    assert_eq!(to, &["eve@example.org"]);
    assert_contains(
        reply,
        &["Subject: RE: Team", "When: 2097-03-25 08:00", "Sensitivity: Private"],
    );
    assert_contains(forward, &["Subject: FW: Team", "event.ics", "Sensitivity: Private"]);
    assert!(!reply.contains("event.ics"));
}

#[tokio::test]
async fn mime_content_replaces_an_event_but_no_occurrence() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let id = put(anna, SERIES).await;
    let new = object(&SERIES.replace("Team", "Board"));
    let content = format!("<t:MimeContent>{}</t:MimeContent>", STANDARD.encode(&new));
    let refused = anna.call(&update("", &nth(&id, 2), &[&content])).await;
    assert_eq!(refused.codes(), ["ErrorInvalidPropertySet"]);
    anna.ok(&update("", &id, &[&content])).await;
    assert_eq!(stored(anna).await, new);
}

#[tokio::test]
async fn uid_can_be_repeated_but_not_changed() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let id = put(anna, SERIES).await;
    for (uid, code) in [("e2", "ErrorInvalidPropertySet"), ("e1", "NoError")] {
        let changes = [&format!("<t:UID>{uid}</t:UID>"), "<t:Location>Hall</t:Location>"];
        assert_eq!(anna.call(&update("", &id, &changes)).await.codes(), [code]);
        assert_eq!(stored(anna).await.contains("Hall"), code == "NoError");
    }
}

#[tokio::test]
async fn attendee_who_is_removed_first_gets_the_cancellation_with_the_next_messages() {
    let (rita, otto) =
        (attendees("RequiredAttendees", "rita"), attendees("OptionalAttendees", "otto"));
    let removed = ["OptionalAttendees"];
    for (saved, is_deleted, expected) in [
        (&[&removed[..]][..], false, "REQUEST rita, CANCEL otto"),
        (&[&removed, &["<t:Subject>New</t:Subject>"]], true, "CANCEL rita, CANCEL otto"),
        (&[&removed, &[&otto]], false, "REQUEST otto rita"),
        (&[&["OptionalAttendees", "RequiredAttendees"]], false, "CANCEL otto rita"),
    ] {
        let server = TestServer::new().await;
        let anna = &server.anna;
        let id = anna.ok(&create(INVITE, &format!("{HOUR}{rita}{otto}"))).await.id("ItemId");
        for changes in saved {
            anna.ok(&update("", &id, changes)).await;
        }
        assert_eq!(sent(&server).await.len(), 1);
        if is_deleted {
            let delete =
                "DeleteItem DeleteType='HardDelete' SendMeetingCancellations='SendOnlyToAll'";
            anna.ok(&format!("<{delete}><ItemIds>{id}</ItemIds></DeleteItem>")).await;
        } else {
            anna.ok(&update(ALL, &id, &[])).await;
            anna.ok(&update(ALL, &id, &[])).await;
        }
        let summary = |itip: &String| {
            let method = if itip.contains("METHOD:CANCEL") { "CANCEL" } else { "REQUEST" };
            let to = itip.split_once(':').unwrap().0;
            to.replace("To", method).replace("@example.org", "")
        };
        let summaries: Vec<_> = sent(&server).await[1..].iter().map(summary).collect();
        assert_eq!(summaries.join(", "), expected);
        assert!(!stored(anna).await.contains("WITHDRAWN"));
    }
}

#[tokio::test]
async fn meeting_messages_have_a_copy_in_sent_items_on_request() {
    for saves in [true, false] {
        let server = TestServer::new().await;
        let anna = &server.anna;
        let (mode, disposition) = match saves {
            true => ("SendToAllAndSaveCopy", "SendAndSaveCopy"),
            false => ("SendOnlyToAll", "SendOnly"),
        };
        let fields = format!("{HOUR}{}{WEEKLY}", attendees("RequiredAttendees", "rita"));
        let invite = create(&format!("SendMeetingInvitations='{mode}'"), &fields);
        let created = anna.ok(&invite).await;
        let id = format!("<t:ItemId Id='{}'/>", created.find("ItemId").attribute("Id").unwrap());
        let attribute = format!("SendMeetingInvitationsOrCancellations='{mode}'");
        let change = update(&attribute, &id, &["<t:Location>Hall</t:Location>"]);
        let delete = format!(
            "<DeleteItem DeleteType='HardDelete' SendMeetingCancellations='{mode}'><ItemIds>{}\
             </ItemIds></DeleteItem>",
            nth(&id, 2)
        );
        let people = "ORGANIZER:mailto:olga@example.org\nATTENDEE:mailto:anna@example.test\n";
        let invitation = put(anna, &format!("{SERIES}{people}")).await;
        let cancel = act(disposition, "CancelCalendarItem", &id, "");
        let accept = act(disposition, "AcceptItem", &invitation, "");
        for request in [&change, &change, &delete, &cancel, &accept] {
            anna.ok(request).await;
        }
        let find = "<FindItem Traversal='Shallow'><ItemShape><t:BaseShape>AllProperties</t:BaseShape>\
            </ItemShape><ParentFolderIds><t:DistinguishedFolderId Id='sentitems'/></ParentFolderIds>\
            </FindItem>";
        let found = anna.ok(find).await;
        let mut copies = found.texts("ItemClass");
        copies.sort();
        let expected = ["Canceled", "Canceled", "Request", "Request", "Resp.Pos"];
        let expected =
            expected.iter().filter(|_| saves).map(|end| format!("IPM.Schedule.Meeting.{end}"));
        assert_eq!(copies, expected.collect::<Vec<_>>());
        assert!(found.texts("IsRead").iter().all(|one| one == "true"));
        assert_eq!(sent(&server).await.len(), 5);
    }
}

#[tokio::test]
async fn all_day_item_returns_in_the_zone_of_the_header_that_created_it() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let fields = "<t:Start>2097-02-10T05:00:00Z</t:Start><t:End>2097-02-11T05:00:00Z</t:End>\
                  <t:IsAllDayEvent>true</t:IsAllDayEvent>";
    let (_, created) = anna.post(in_zone("Eastern Standard Time", &create("", fields))).await;
    let item = anna.get_item(&created.id("ItemId"), "").await;
    assert_eq!(item.get("Start"), "2097-02-10T05:00:00Z");
}
