//! Tests invitations, responses and cancellations.

use posthouse_directory::Delegate;
use posthouse_groupware::calendar_text;

use super::*;

pub(super) const ALL: &str = "SendMeetingInvitationsOrCancellations='SendToAllAndSaveCopy'";
const INVITED: &str = "ORGANIZER;CN=Olga:mailto:olga@example.org\nDTSTAMP:20200101T000000Z\n\
    ATTENDEE;RSVP=TRUE:mailto:anna@example.test\n";

pub(super) fn attendees(list: &str, name: &str) -> String {
    format!(
        "<t:{list}><t:Attendee><t:Mailbox><t:EmailAddress>{name}@example.org</t:EmailAddress>\
         </t:Mailbox></t:Attendee></t:{list}>"
    )
}

/// Returns the recipients and the unfolded iTIP message of each mail that has been sent.
pub(super) async fn sent(server: &TestServer) -> Vec<String> {
    let itip = |mail: &str| calendar_text(mail.as_bytes()).unwrap().replace("\r\n ", "");
    server
        .spool()
        .await
        .iter()
        .map(|(to, mail)| format!("To {}: {}", to.join(" "), itip(mail)))
        .collect()
}

/// Stores a message with an iTIP message in the inbox, and returns its id.
async fn receive(user: &TestUser, method: &str, lines: &str) -> String {
    let itip = object(lines).replace("VERSION", &format!("METHOD:{method}\r\nVERSION"));
    let mail = format!(
        "From: olga@example.org\r\nSubject: Team\r\n\
         Content-Type: text/calendar; method={method}\r\n\r\n{itip}"
    );
    user.message_id("INBOX", user.append("INBOX", &mail).await).await
}

#[tokio::test]
async fn organizer_sends_messages_only_on_request() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    let fields = format!("{HOUR}{}", attendees("RequiredAttendees", "rita"));
    let id = anna.ok(&create("SendMeetingInvitations='SendToNone'", &fields)).await.id("ItemId");
    anna.ok(&update("", &id, &[&attendees("OptionalAttendees", "otto")])).await;
    let item = anna.get_item(&id, "").await;
    #[rustfmt::skip]
    assert_fields(&item, &[
        ("DisplayTo", "rita@example.org"), ("DisplayCc", "otto@example.org"), ("AppointmentState", "1"),
        ("MeetingRequestWasSent", "false"), ("CancelCalendarItem", ""),
    ]);
    assert!(sent(&server).await.is_empty());

    // Evolution sends a saved meeting by an update that changes nothing.
    anna.ok(&update(ALL, &id, &[])).await;
    anna.ok(&update(ALL, &id, &[])).await;
    assert!(!stored(anna).await.contains("FORCE"));
    let draft = anna.call(&act("SaveOnly", "CancelCalendarItem", &id, "")).await;
    assert_eq!(draft.codes(), ["ErrorInvalidOperation"]);
    let cancelled = anna.ok(&act("SendAndSaveCopy", "CancelCalendarItem", &id, "")).await;
    assert_eq!(cancelled.all("ItemId").len(), 1);
    assert_eq!(stored(anna).await, "");
    // Evolution gives `SaveOnly` with each new meeting. With eM Client, the pair marks a draft mail.
    let both = "MessageDisposition='SaveOnly' SendMeetingInvitations='SendToAllAndSaveCopy'";
    anna.ok(&create(both, &format!("{HOUR}{}", attendees("Resources", "room")))).await;
    let [request, cancel, booking] = &sent(&server).await[..] else { panic!() };
    assert_contains(request, &["To otto@example.org rita@example.org:", "METHOD:REQUEST"]);
    assert_contains(cancel, &["To otto@example.org rita@example.org:", "METHOD:CANCEL"]);
    assert_contains(booking, &["To room@example.org:", "CUTYPE=RESOURCE"]);
}

#[tokio::test]
async fn attendee_responds_to_an_invitation_and_to_one_occurrence() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    let invitation = receive(anna, "REQUEST", &format!("{SERIES}{INVITED}")).await;
    let id = anna.ok(&act("SaveOnly", "TentativelyAcceptItem", &invitation, "")).await.id("ItemId");
    let item = anna.get_item(&id, "").await;
    assert_fields(
        &item,
        &[("MyResponseType", "Tentative"), ("AppointmentState", "3"), ("AcceptItem", "")],
    );
    assert!(sent(&server).await.is_empty());

    let note = |text| format!("<t:Body BodyType='Text'>{text}</t:Body>");
    anna.ok(&act("SendAndSaveCopy", "AcceptItem", &invitation, &note("With \"cake\""))).await;
    let last = item.find("LastOccurrence").id("ItemId");
    let response = anna.ok(&act("SendOnly", "DeclineItem", &last, &note("Away"))).await;
    assert_eq!(response.all("ItemId").len(), 1);
    let [accepted, declined] = &sent(&server).await[..] else { panic!() };
    assert_contains(
        accepted,
        &["To olga@example.org:", "PARTSTAT=ACCEPTED", "COMMENT:With \"cake\""],
    );
    assert_contains(declined, &["PARTSTAT=DECLINED", "20970415T090000", "COMMENT:Away"]);
    assert!(!declined.contains("ACCEPTED") && !stored(anna).await.contains("COMMENT"));

    for request in [
        update(ALL, &id, &["<t:Start>2097-03-25T07:00:00Z</t:Start>"]),
        update(ALL, &id, &[&attendees("OptionalAttendees", "otto")]),
        act("SendOnly", "CancelCalendarItem", &id, ""),
    ] {
        assert_eq!(anna.call(&request).await.codes(), ["ErrorCalendarIsNotOrganizer"]);
    }
}

/// Lets Ben edit Anna's calendar.
async fn share_calendar(server: &TestServer) {
    let folder = server.anna.object_folder(Class::Calendar).await.view.folder.id.0;
    server
        .change(Share::set(server.anna.id, folder, server.ben.id, Some(ShareAccess::Write)))
        .await;
}

#[tokio::test]
async fn delegates_copy_is_answered_and_removed_for_the_owner() {
    let server = TestServer::new().await;
    let TestServer { anna, ben, .. } = &server;
    server.change(Delegate { owner: anna.id, delegate: ben.id }.set(true)).await;
    let copy = receive(ben, "REQUEST", &format!("{SERIES}{INVITED}")).await;
    let item = ben.get_item(&copy, "").await;
    assert_eq!(item.get("IsDelegated"), "true");
    assert_eq!(item.find("ReceivedBy").get("EmailAddress"), "ben@example.test");
    assert_eq!(item.find("ReceivedRepresenting").get("EmailAddress"), "anna@example.test");
    let accept = act("SendAndSaveCopy", "AcceptItem", &copy, "");
    assert_eq!(ben.call(&accept).await.codes(), ["ErrorAccessDenied"]);

    share_calendar(&server).await;
    let id = ben.ok(&accept).await.id("ItemId");
    assert_eq!(ben.get_item(&copy, "").await.get("MyResponseType"), "Accept");
    let [reply] = &sent(&server).await[..] else { panic!() };
    assert_contains(reply, &["PARTSTAT=ACCEPTED", "SENT-BY=\"mailto:ben@", ":mailto:anna@"]);
    assert_eq!(stored(ben).await, "");
    let reminder = "<t:ReminderMinutesBeforeStart>40</t:ReminderMinutesBeforeStart>";
    ben.ok(&update("", &id, &["<t:ReminderIsSet>true</t:ReminderIsSet>", reminder])).await;
    assert_contains(&stored(anna).await, &["PARTSTAT=ACCEPTED", "-PT40M"]);

    let cancellation = receive(ben, "CANCEL", &format!("{SERIES}{INVITED}SEQUENCE:1\n")).await;
    ben.ok(&act("SaveOnly", "RemoveItem", &cancellation, "")).await;
    assert_eq!(stored(anna).await, "");
}

#[tokio::test]
async fn editor_creates_a_private_event_with_an_extended_property() {
    let server = TestServer::new().await;
    share_calendar(&server).await;
    let uri = "<t:ExtendedFieldURI DistinguishedPropertySetId='PublicStrings' PropertyName='p' \
               PropertyType='String'/>";
    let fields = format!(
        "<t:Sensitivity>Private</t:Sensitivity><t:ExtendedProperty>{uri}<t:Value>kept</t:Value>\
         </t:ExtendedProperty>{HOUR}"
    );
    let folder = "<SavedItemFolderId><t:DistinguishedFolderId Id='calendar'><t:Mailbox>\
                  <t:EmailAddress>anna@example.test</t:EmailAddress></t:Mailbox>\
                  </t:DistinguishedFolderId></SavedItemFolderId><Items>";
    let id = server.ben.ok(&create("", &fields).replace("<Items>", folder)).await.id("ItemId");
    assert_eq!(server.anna.get_item(&id, uri).await.find("ExtendedProperty").get("Value"), "kept");
    assert!(server.ben.get_item(&id, uri).await.all("ExtendedProperty").is_empty());
}

#[tokio::test]
async fn only_the_current_cancellation_of_the_organizer_removes_a_meeting() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    put(anna, &format!("{SERIES}{INVITED}SEQUENCE:2\n")).await;
    let current = format!("{INVITED}SEQUENCE:3\n");
    for (method, lines, code, remains) in [
        ("REQUEST", format!("{SERIES}{current}"), "ErrorInvalidReferenceItem", true),
        ("CANCEL", INVITED.to_owned(), "ErrorCalendarMeetingRequestIsOutOfDate", true),
        ("CANCEL", current.replace("olga", "other"), "NoError", true),
        ("CANCEL", current.clone(), "NoError", false),
    ] {
        let id = receive(anna, method, &lines).await;
        assert_eq!(anna.call(&act("SendOnly", "RemoveItem", &id, "")).await.codes(), [code]);
        assert_eq!(!stored(anna).await.is_empty(), remains, "{lines}");
    }
    assert!(sent(&server).await.is_empty());
}

#[tokio::test]
async fn meeting_messages_are_linked_to_their_calendar_item() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let request = receive(anna, "REQUEST", &format!("{SERIES}{INVITED}")).await;
    let item = anna.get_item(&request, "").await;
    // Without the type, the buttons of Outlook for Mac do nothing.
    #[rustfmt::skip]
    assert_fields(&item, &[
        ("MeetingRequestType", "NewMeetingRequest"), ("ItemClass", "IPM.Schedule.Meeting.Request"),
        ("Start", "2097-03-25T08:00:00Z"), ("NumberOfOccurrences", "4"), ("AcceptItem", ""),
    ]);
    assert!(
        item.name.parts().1 == "MeetingRequest" && item.all("AssociatedCalendarItemId").is_empty()
    );
    put(anna, &format!("{SERIES}{INVITED}SEQUENCE:1\n")).await;
    assert_eq!(anna.get_item(&request, "").await.get("MeetingRequestType"), "Outdated");

    let lines =
        format!("{INVITED}SEQUENCE:2\nRECURRENCE-ID:20970401T070000Z\nDTSTART:20970401T070000Z\n");
    let item = anna.get_item(&receive(anna, "CANCEL", &lines).await, "").await;
    assert_fields(&item, &[("ItemClass", "IPM.Schedule.Meeting.Canceled"), ("RemoveItem", "")]);
    let linked = item.id("AssociatedCalendarItemId").replace("AssociatedCalendar", "");
    assert_eq!(anna.get_item(&linked, "").await.get("OriginalStart"), "2097-04-01T07:00:00Z");
    let reply = receive(anna, "REPLY", &INVITED.replace("RSVP=TRUE", "PARTSTAT=DECLINED")).await;
    let item = anna.get_item(&reply, "").await;
    assert_fields(
        &item,
        &[("ItemClass", "IPM.Schedule.Meeting.Resp.Neg"), ("ResponseType", "Decline")],
    );
}

#[tokio::test]
async fn request_for_responses_applies_to_present_and_later_attendees() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let request = |value: bool| format!("<t:IsResponseRequested>{value}</t:IsResponseRequested>");
    let fields = format!("{HOUR}{}{}", request(false), attendees("RequiredAttendees", "rita"));
    let id = anna.ok(&create("SendMeetingInvitations='SendToNone'", &fields)).await.id("ItemId");
    assert_eq!(anna.get_item(&id, "").await.get("IsResponseRequested"), "false");
    for (field, expected, parameter) in [
        (attendees("OptionalAttendees", "otto"), "false", "RSVP=FALSE"),
        (request(true), "true", "RSVP=TRUE"),
        (request(false), "false", "RSVP=FALSE"),
    ] {
        anna.ok(&update("", &id, &[&field])).await;
        assert_eq!(anna.get_item(&id, "").await.get("IsResponseRequested"), expected, "{field}");
        let content = stored(anna).await.replace("\r\n ", "");
        assert_eq!(content.matches(parameter).count(), 2, "{content}");
    }
}
