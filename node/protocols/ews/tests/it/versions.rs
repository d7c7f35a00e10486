//! Tests that responses follow the requested schema version, and keep an item's type in every shape.

use posthouse_items::Class;
use posthouse_net::xml::Element;

use crate::support::{Descendants, TestServer, TestUser, envelope};

const VERSIONS: [&str; 6] = ["2007_SP1", "2010", "2010_SP1", "2010_SP2", "2013", "2016"];
const EVENT: &str = "BEGIN:VEVENT\r\nUID:1\r\nDTSTAMP:20270101T000000Z\r\nSUMMARY:Review\r\n\
    DTSTART:20270327T090000Z\r\nDURATION:PT1H\r\nORGANIZER:mailto:cleo@remote.test\r\n\
    ATTENDEE;PARTSTAT=ACCEPTED:mailto:anna@example.test\r\nEND:VEVENT\r\n";
const WITH_FILE: &str = "From: cleo@remote.test\r\nSubject: File\r\n\
    Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n\r\nText\r\n--b\r\n\
    Content-Type: application/pdf\r\nContent-Disposition: attachment; filename=a.pdf\r\n\r\nA\r\n--b--\r\n";

fn calendar(method: &str) -> String {
    format!("BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:test\r\n{method}{EVENT}END:VCALENDAR\r\n")
}

/// Stores a message with a calendar part, and returns its id.
async fn meeting_message(user: &TestUser, method: &str) -> String {
    let message = format!(
        "From: cleo@remote.test\r\nSubject: Review\r\n\
         Content-Type: multipart/alternative; boundary=b\r\n\r\n--b\r\n\r\nText\r\n--b\r\n\
         Content-Type: text/calendar\r\n\r\n{}--b--\r\n",
        calendar(&format!("METHOD:{method}\r\n"))
    );
    user.message_id("INBOX", user.append("INBOX", &message).await).await
}

fn shape(base: &str, more: &str) -> String {
    format!("<ItemShape><t:BaseShape>{base}</t:BaseShape>{more}</ItemShape>")
}

fn named(field: &str) -> String {
    format!("<t:AdditionalProperties><t:FieldURI FieldURI='{field}'/></t:AdditionalProperties>")
}

fn get_item(shape: &str, id: &str) -> String {
    format!("<GetItem>{shape}<ItemIds>{id}</ItemIds></GetItem>")
}

async fn call_as(user: &TestUser, version: &str, request: &str) -> Element {
    let header = format!("<t:RequestServerVersion Version='Exchange{version}'/>");
    let (_, response) = user.post(envelope(&header, request)).await;
    assert_eq!(response.codes(), ["NoError"], "{request}");
    response
}

#[tokio::test]
async fn element_appears_from_the_version_that_added_it() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let all = |id: String| get_item(&shape("AllProperties", ""), &id);
    let message = all(anna.message_id("INBOX", anna.append("INBOX", WITH_FILE).await).await);
    let invitation = all(meeting_message(anna, "REQUEST").await);
    let cancellation = all(meeting_message(anna, "CANCEL").await);
    anna.put_object(Class::Calendar, "1.ics", &calendar("")).await;
    let event = all(anna.object_id(Class::Calendar, "1.ics").await);
    let weekly = calendar("").replace("UID:1", "UID:2\r\nRRULE:FREQ=WEEKLY");
    anna.put_object(Class::Calendar, "2.ics", &weekly).await;
    let series = all(anna.object_id(Class::Calendar, "2.ics").await);
    let folder = "<GetFolder><FolderShape><t:BaseShape>Default</t:BaseShape></FolderShape>\
        <FolderIds><t:DistinguishedFolderId Id='inbox'/></FolderIds></GetFolder>";
    let person = "<ResolveNames ReturnFullContactData='true'>\
        <UnresolvedEntry>ben@example.test</UnresolvedEntry></ResolveNames>";
    for (request, parent, name, first) in [
        (folder, "Folder", "UnreadCount", "2007_SP1"),
        (folder, "EffectiveRights", "ViewPrivateItems", "2010_SP1"),
        (folder, "Folder", "DistinguishedFolderId", "2013"),
        (&series, "WeeklyRecurrence", "FirstDayOfWeek", "2010_SP1"),
        (&message, "Message", "Size", "2007_SP1"),
        (&message, "Message", "ConversationId", "2010"),
        (&message, "Message", "IsAssociated", "2010"),
        (&message, "FileAttachment", "Size", "2010"),
        (&message, "Message", "Flag", "2013"),
        (&invitation, "MeetingRequest", "Start", "2007_SP1"),
        (&invitation, "MeetingRequest", "IntendedFreeBusyStatus", "2007_SP1"),
        (&cancellation, "MeetingCancellation", "Start", "2013"),
        (&event, "CalendarItem", "StartTimeZone", "2010"),
        (&event, "CalendarItem", "IsOrganizer", "2013"),
        (person, "Contact", "Alias", "2010_SP2"),
    ] {
        for version in VERSIONS {
            let response = call_as(anna, version, request).await;
            let is_present = response.find(parent).child_named(name).is_some();
            assert_eq!(is_present, version >= first, "{parent}/{name} in {version}");
        }
    }
    for version in VERSIONS {
        let zones = call_as(anna, version, &event).await.all("MeetingTimeZone").len();
        assert_eq!(zones, usize::from(version == "2007_SP1"), "{version}");
    }
    let asked = message.replace("</t:BaseShape>", &format!("</t:BaseShape>{}", named("item:Flag")));
    assert_eq!(call_as(anna, "2007_SP1", &asked).await.get("FlagStatus"), "NotFlagged");
}

#[tokio::test]
async fn message_has_one_type_in_every_shape_and_operation() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let inbox = "<t:DistinguishedFolderId Id='inbox'/>";
    for (method, expected) in [
        ("REQUEST", "MeetingRequest"),
        ("REPLY", "MeetingResponse"),
        ("CANCEL", "MeetingCancellation"),
        ("PUBLISH", "Message"),
    ] {
        let id = meeting_message(anna, method).await;
        let mut requests = Vec::new();
        for shape in [
            shape("IdOnly", ""),
            shape("IdOnly", &named("message:IsRead")),
            shape("IdOnly", "<t:IncludeMimeContent>true</t:IncludeMimeContent>"),
            shape("Default", ""),
        ] {
            requests.extend([
                get_item(&shape, &id),
                format!("<FindItem>{shape}<ParentFolderIds>{inbox}</ParentFolderIds></FindItem>"),
                format!(
                    "<SyncFolderItems>{shape}<SyncFolderId>{inbox}</SyncFolderId></SyncFolderItems>"
                ),
            ]);
        }
        requests.push(format!(
            "<UpdateItem><ItemChanges><t:ItemChange>{id}<t:Updates><t:SetItemField>\
             <t:FieldURI FieldURI='message:IsRead'/><t:Message><t:IsRead>true</t:IsRead></t:Message>\
             </t:SetItemField></t:Updates></t:ItemChange></ItemChanges></UpdateItem>"
        ));
        requests.push(format!(
            "<MoveItem><ToFolderId><t:DistinguishedFolderId Id='archive'/></ToFolderId>\
             <ItemIds>{id}</ItemIds></MoveItem>"
        ));
        for request in requests {
            assert_eq!(anna.ok(&request).await.all(expected).len(), 1, "{method}: {request}");
        }
    }
}

#[tokio::test]
async fn body_type_alone_selects_the_body_of_an_item_and_of_synchronised_notes() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let create = "<CreateItem><Items><t:Message><t:ItemClass>IPM.StickyNote</t:ItemClass>\
        <t:Body BodyType='Text'>Milk</t:Body></t:Message></Items></CreateItem>";
    let note = anna.ok(create).await.id("ItemId");
    let message = anna.message_id("INBOX", anna.append("INBOX", WITH_FILE).await).await;
    let shape = shape("IdOnly", "<t:BodyType>Text</t:BodyType>");
    let sync = |name| {
        format!(
            "<SyncFolderItems>{shape}<SyncFolderId><t:DistinguishedFolderId Id='{name}'/>\
             </SyncFolderId></SyncFolderItems>"
        )
    };
    for (request, expected) in [
        (get_item(&shape, &note), "Milk"),
        (get_item(&shape, &message), "Text"),
        (sync("notes"), "Milk"),
        (sync("inbox"), ""),
    ] {
        assert_eq!(anna.ok(&request).await.texts("Body").concat().trim(), expected, "{request}");
    }
}
