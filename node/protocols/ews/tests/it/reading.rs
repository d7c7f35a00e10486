//! Tests GetItem for messages, and GetAttachment.

mod sync;

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_items::Class;
use posthouse_net::xml::Element;
use posthouse_store::{FlagChange, Flags, MailboxId, Uid, UidSet};

use crate::support::{Descendants, TestServer, TestUser};

const ATTACHED: &str = "From: carl@example.org\r\nSubject: Inner\r\n\
    Content-Type: multipart/mixed; boundary=i\r\n\r\n--i\r\n\r\ninner text\r\n\
    --i\r\nContent-Type: text/csv; name=inner.csv\r\n\r\n1,2\r\n--i--";
const INVITATION: &str = "From: carl@example.org\r\nSubject: Review\r\n\
    Content-Type: multipart/alternative; boundary=a\r\n\r\n--a\r\n\r\nCome\r\n\
    --a\r\nContent-Type: text/calendar\r\n\r\nBEGIN:VCALENDAR\r\nVERSION:2.0\r\n\
    METHOD:REQUEST\r\nBEGIN:VEVENT\r\nUID:review\r\nDTSTAMP:20270101T000000Z\r\n\
    DTSTART:20270104T090000Z\r\nDTEND:20270104T100000Z\r\nORGANIZER:mailto:carl@example.org\r\n\
    ATTENDEE:mailto:anna@example.test\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n--a--\r\n";

fn rich_message() -> String {
    format!(
        "From: =?utf-8?q?J=C3=BCrgen?= <j@example.org>\r\nSender: list@example.org\r\n\
         To: Anna <anna@example.test>, b@example.org\r\nCc: c@example.org\r\nBcc: d@example.org\r\n\
         Reply-To: r@example.org\r\nSubject: Re: <Plan> & more\r\nMessage-ID: <2@example.org>\r\n\
         Date: Mon, 4 Jan 2027 10:00:00 +0100\r\nIn-Reply-To: <1@example.org>\r\n\
         References: <0@example.org>\r\n <1@example.org>\r\nImportance: high\r\n\
         Sensitivity: Company-Confidential\r\nDisposition-Notification-To: j@example.org\r\n\
         Content-Type: multipart/mixed; boundary=m\r\n\r\n\
         --m\r\nContent-Type: multipart/related; boundary=r\r\n\r\n\
         --r\r\nContent-Type: text/html; charset=utf-8\r\n\r\n<p>Grüße</p>\r\n\
         --r\r\nContent-Type: image/png\r\nContent-ID: <logo>\r\nContent-Location: logo.png\r\n\
         \r\nimage\r\n--r--\r\n\
         --m\r\nContent-Type: application/pdf; name=a.pdf\r\nContent-Transfer-Encoding: base64\r\n\
         \r\nJVBERg==\r\n--m\r\nContent-Type: message/rfc822\r\n\r\n{ATTACHED}\r\n--m--\r\n"
    )
}

/// Returns the content of a shape with the id and the fields, which are separated by spaces.
fn id_and(fields: &str) -> String {
    let uri = |field| format!("<t:FieldURI FieldURI='{field}'/>");
    let uris: String = fields.split_whitespace().map(uri).collect();
    format!(
        "<t:BaseShape>IdOnly</t:BaseShape><t:AdditionalProperties>{uris}</t:AdditionalProperties>"
    )
}

fn get_request(ids: &str, shape: &str) -> String {
    format!("<GetItem><ItemShape>{shape}</ItemShape><ItemIds>{ids}</ItemIds></GetItem>")
}

async fn store(user: &TestUser, message: &str) -> String {
    user.message_id("INBOX", user.append("INBOX", message).await).await
}

async fn set_flags(user: &TestUser, uid: Uid, system: u8, keywords: &[&str]) {
    let all = user.session.own_mail_folders().await.unwrap();
    let folder = all.iter().find(|one| one.folder.name == "INBOX").unwrap().folder.id;
    let client = user.session.store_client(MailboxId(user.id.0));
    let uids = UidSet::from_uids([uid]);
    let flags = Flags { system, keywords: keywords.iter().map(|one| one.to_string()).collect() };
    client.set_flags(folder, uids, FlagChange::Replace, flags, None).await.unwrap();
}

async fn get_attachments(user: &TestUser, ids: &[&Element]) -> Element {
    let ids: String = ids.iter().map(|id| id.to_xml()).collect();
    user.call(&format!(
        "<GetAttachment><AttachmentShape><t:IncludeMimeContent>true</t:IncludeMimeContent>\
         </AttachmentShape><AttachmentIds>{ids}</AttachmentIds></GetAttachment>"
    ))
    .await
}

fn decoded(element: &Element, name: &str) -> Vec<String> {
    let decode = |text| String::from_utf8(STANDARD.decode(text).unwrap()).unwrap();
    element.texts(name).into_iter().map(decode).collect()
}

/// Returns a text that is too large to be stored inline, and that [`damage`] destroys.
fn fragile_text() -> String {
    "~".repeat(20_000)
}

fn damage(server: &TestServer) {
    for entry in std::fs::read_dir(server.data_dir().join("store/bodies")).unwrap() {
        let path = entry.unwrap().path();
        if path.extension().is_some_and(|extension| extension == "bodies") {
            let mut bytes = std::fs::read(&path).unwrap();
            // The only record has a header of 72 bytes.
            bytes[72..].fill(b'!');
            std::fs::write(path, bytes).unwrap();
        }
    }
}

#[tokio::test]
async fn message_has_all_its_properties() {
    let server = TestServer::new().await;
    let (anna, message) = (&server.anna, rich_message());
    let uid = anna.append("INBOX", &message).await;
    set_flags(anna, uid, Flags::SEEN | Flags::FLAGGED | Flags::ANSWERED, &["To_do"]).await;
    let fields = "item:MimeContent item:TextBody item:UniqueBody item:NormalizedBody item:Preview";
    let shape = id_and(fields).replace("IdOnly", "AllProperties");
    let item = anna.ok(&get_request(&anna.message_id("INBOX", uid).await, &shape)).await;
    for (name, value) in [
        ("ItemClass", "IPM.Note"),
        ("Subject", "Re: <Plan> & more"),
        ("ConversationTopic", "<Plan> & more"),
        ("Sensitivity", "Confidential"),
        ("Importance", "High"),
        ("Body", "<p>Grüße</p>"),
        ("UniqueBody", "<p>Grüße</p>"),
        ("NormalizedBody", "<p>Grüße</p>"),
        ("TextBody", "Grüße"),
        ("Preview", "Grüße"),
        ("DateTimeSent", "2027-01-04T09:00:00Z"),
        ("DateTimeReceived", "2027-01-15T08:00:00Z"),
        ("InternetMessageId", "<2@example.org>"),
        ("InReplyTo", "<1@example.org>"),
        ("References", "<0@example.org> <1@example.org>"),
        ("DisplayTo", "Anna; b@example.org"),
        ("String", "To do"),
        ("FlagStatus", "Flagged"),
        ("IconIndex", "MailReplied"),
        ("IsRead", "true"),
        ("IsFromMe", "false"),
        ("HasAttachments", "true"),
        ("IsReadReceiptRequested", "true"),
        ("IsDeliveryReceiptRequested", "false"),
    ] {
        assert_eq!(item.texts(name), [value], "{name}");
    }
    for (name, address) in [
        ("From", "j@example.org"),
        ("Sender", "list@example.org"),
        ("ToRecipients", "anna@example.test"),
        ("CcRecipients", "c@example.org"),
        ("BccRecipients", "d@example.org"),
        ("ReplyTo", "r@example.org"),
        ("ReceivedBy", "anna@example.test"),
    ] {
        assert_eq!(item.find(name).get("EmailAddress"), address);
    }
    assert_eq!(item.find("From").get("Name"), "Jürgen");
    assert_eq!(item.find("ResponseObjects").children().count(), 3);
    assert_eq!(decoded(&item, "MimeContent"), [message]);

    let first =
        "From: anna@example.test\r\nSubject: <Plan> & more\r\nMessage-ID: <0@example.org>\r\n\r\n";
    let first = anna.get_item(&store(anna, first).await, "").await;
    assert_eq!(first.id("ConversationId"), item.id("ConversationId"));
    assert_eq!(first.get("ConversationIndex"), item.get("ConversationIndex"));
    assert_eq!(first.get("IsFromMe"), "true");
}

#[tokio::test]
async fn body_has_the_requested_format_and_size() {
    let server = TestServer::new().await;
    let id = store(&server.anna, &rich_message()).await;
    for (size, text, is_truncated) in [(3, "Gr", "true"), (7, "Grüße", "false")] {
        let shape = format!(
            "{}<t:BodyType>Text</t:BodyType><t:MaximumBodySize>{size}</t:MaximumBodySize>",
            id_and("item:Body")
        );
        let response = server.anna.ok(&get_request(&id, &shape)).await;
        let body = response.find("Body");
        assert_eq!(response.find("Message").children().count(), 2);
        assert_eq!((&*body.text(), body.attribute("BodyType")), (text, Some("Text")));
        assert_eq!(body.attribute("IsTruncated"), Some(is_truncated));
    }
}

#[tokio::test]
async fn sparse_draft_has_nothing_that_clients_refuse() {
    let server = TestServer::new().await;
    let message = "From: <>\r\nSubject: a\x01b\r\nX-Empty:\r\nX-Control: \x02\r\n\r\n";
    let uid = server.anna.append("INBOX", message).await;
    set_flags(&server.anna, uid, Flags::DRAFT, &[]).await;
    let draft = server.anna.get_item(&server.anna.message_id("INBOX", uid).await, "").await;
    // eM Client refuses empty lists and characters that XML lacks, and hides a draft without a time.
    for name in ["From", "Sender", "Attachments", "ToRecipients", "Categories"] {
        assert!(draft.all(name).is_empty(), "{name}");
    }
    assert_eq!([draft.get("Subject"), draft.get("IsDraft")], ["ab", "true"]);
    assert_eq!(draft.get("DateTimeReceived"), "2027-01-15T08:00:00Z");
    // Apple Mail crashes on an empty header field.
    assert_eq!(draft.texts("InternetMessageHeader"), ["<>", "ab"]);
    // Outlook for Mac repeats its request until it gets a body.
    assert_eq!(draft.texts("Body"), [""]);
}

/// Thunderbird joins the header fields with the properties.
#[tokio::test]
async fn recipients_are_not_repeated_as_header_fields() {
    let server = TestServer::new().await;
    let message = "TO: b@example.org\r\nCc: c@example.org\r\nSubject: a\r\n\r\n";
    let id = server.anna.message_id("INBOX", server.anna.append("INBOX", message).await).await;
    let whole_header = "<t:ExtendedFieldURI PropertyTag='0x7D' PropertyType='String'/>";
    let item = server.anna.get_item(&id, whole_header).await;
    assert_eq!(item.texts("InternetMessageHeader"), ["a"]);
    assert!(item.get("Value").starts_with("TO: b@example.org"));
}

/// Apple Mail crashes unless each id has one answer, whose `MimeContent` has a `CharacterSet`.
#[tokio::test]
async fn each_id_has_one_answer_and_a_damaged_message_a_substitute() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    let damaged = store(anna, &format!("Subject: lost\r\n\r\n{}", fragile_text())).await;
    let intact = store(anna, "Subject: intact\r\n\r\n").await;
    damage(&server);
    let ids = [damaged, anna.message_id("INBOX", 99).await, intact.clone(), intact].concat();
    let response = anna.call(&get_request(&ids, &id_and("item:MimeContent item:Subject"))).await;
    assert_eq!(response.codes(), ["NoError", "ErrorItemNotFound", "NoError", "NoError"]);
    assert_eq!(response.texts("Subject"), ["Damaged message", "intact", "intact"]);
    assert!(decoded(&response, "MimeContent")[0].starts_with("Subject: Damaged message\r\n"));
    assert_eq!(response.find("MimeContent").attribute("CharacterSet"), Some("UTF-8"));
}

#[tokio::test]
async fn batch_returns_each_message_as_a_single_request_does() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    let mut ids = Vec::new();
    for number in 0..40 {
        let lines = if number % 9 == 0 { 30_000 } else { 1 };
        let plain = format!("Subject: {number}\r\n\r\n{}", "some text\r\n".repeat(lines));
        let message = if number % 7 == 3 { INVITATION } else { &plain };
        let folder = if number % 13 < 10 { "INBOX" } else { "Trash" };
        ids.push(anna.message_id(folder, anna.append(folder, message).await).await);
    }
    let items =
        |response: Element| Vec::from_iter(response.all("Items").iter().map(|it| it.to_xml()));
    for shape in ["", "item:Subject item:MimeContent"].map(id_and) {
        let batch = items(anna.ok(&get_request(&ids.concat(), &shape)).await);
        assert_eq!(batch.len(), ids.len());
        assert!(batch[3].contains("MeetingRequest"));
        for (id, item) in ids.iter().zip(batch) {
            assert!(items(anna.ok(&get_request(id, &shape)).await) == [item], "{id} {shape}");
        }
    }
}

#[tokio::test]
async fn calendar_part_of_another_method_stays_an_attachment() {
    let server = TestServer::new().await;
    let id = store(&server.anna, &INVITATION.replace("REQUEST", "PUBLISH")).await;
    let item = server.anna.get_item(&id, "").await;
    assert_eq!(item.name.parts().1, "Message");
    assert_eq!(item.find("FileAttachment").get("Name"), "invite.ics");
}

#[tokio::test]
async fn invitation_is_a_meeting_request_without_its_calendar_part() {
    let server = TestServer::new().await;
    let id = store(&server.anna, INVITATION).await;
    for field in ["item:MimeContent", "item:Attachments", "item:ResponseObjects", "calendar:Start"]
    {
        let response = server.anna.ok(&get_request(&id, &id_and(field))).await;
        assert!(response.find("MeetingRequest").all("Attachments").is_empty());
    }
}

#[tokio::test]
async fn files_and_attached_messages_are_returned_to_their_owner() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    let item = anna.get_item(&store(anna, &rich_message()).await, "").await;
    assert_eq!(item.texts("IsInline"), ["true", "false", "false"]);
    assert_eq!(item.texts("ContentId"), ["logo"]);
    assert!(item.all("Content").is_empty());
    let ids = item.all("AttachmentId");
    let response = get_attachments(anna, &ids).await;
    assert_eq!(decoded(&response, "Content"), ["image", "%PDF"]);
    let attached = response.find("ItemAttachment").find("Message");
    assert_eq!([attached.get("Subject"), attached.get("Body")], ["Inner", "inner text"]);
    assert_eq!(decoded(attached, "MimeContent"), [ATTACHED]);
    let nested = get_attachments(anna, &attached.all("AttachmentId")).await;
    assert_eq!(decoded(&nested, "Content"), ["1,2"]);

    let mixed = get_attachments(anna, &[ids[1], item.find("ItemId"), ids[0]]).await;
    assert_eq!(mixed.codes(), ["NoError", "ErrorInvalidIdMalformed", "NoError"]);
    assert_eq!(get_attachments(&server.ben, &ids).await.codes(), ["ErrorItemNotFound"; 3]);
}

/// Returns the id of an attachment, given that of its item.
fn attachment_id(item: &str, key: &[u8]) -> Element {
    let item = STANDARD.decode(item.split('\'').nth(1).unwrap()).unwrap();
    let id = STANDARD.encode([&[4], &item[1..], key].concat());
    Element::parse(format!("<AttachmentId Id='{id}'/>").as_bytes()).unwrap()
}

#[tokio::test]
async fn attachment_keeps_its_key_when_others_are_removed() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    let with_parts = async |parts: &[&str]| {
        let part = |text| format!("--m\r\nContent-Type: application/pdf\r\n\r\n{text}\r\n");
        let parts: String = parts.iter().map(part).collect();
        store(anna, &format!("Content-Type: multipart/mixed; boundary=m\r\n\r\n{parts}--m--")).await
    };
    let (before, after) = (with_parts(&["a", "b", "b"]).await, with_parts(&["b", "b"]).await);
    let prefix = STANDARD.decode(before.split('\'').nth(1).unwrap()).unwrap().len();
    let in_new_version = |id: &&Element| {
        attachment_id(&after, &STANDARD.decode(id.attribute("Id").unwrap()).unwrap()[prefix..])
    };
    let before = anna.get_item(&before, "").await;
    let ids: Vec<_> = before.all("AttachmentId").iter().map(in_new_version).collect();
    assert_ne!(ids[1].to_xml(), ids[2].to_xml());
    let response = get_attachments(anna, &ids.iter().collect::<Vec<_>>()).await;
    assert_eq!(response.codes(), ["ErrorItemNotFound", "NoError", "NoError"]);
    assert_eq!(decoded(&response, "Content"), ["b", "b"]);
}

#[tokio::test]
async fn photo_is_the_attachment_of_a_contact() {
    let server = TestServer::new().await;
    let card = "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:p\r\nFN:P\r\n\
                PHOTO;ENCODING=b;TYPE=JPEG:/9j/4AAQ\r\nEND:VCARD\r\n";
    server.anna.put_object(Class::Contacts, "p.vcf", card).await;
    let contact = server.anna.object_id(Class::Contacts, "p.vcf").await;
    let ids = [&attachment_id(&contact, &[0]), &attachment_id(&contact, &[1])];
    let response = get_attachments(&server.anna, &ids).await;
    assert_eq!(response.codes(), ["NoError", "ErrorItemNotFound"]);
    assert_eq!([response.get("Content"), response.get("IsContactPhoto")], ["/9j/4AAQ", "true"]);
}
