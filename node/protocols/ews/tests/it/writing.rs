//! Tests saving, changing and sending messages, and their attachments.

mod content;
pub mod drafts;
mod recipients;
mod transfer;

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_directory::{Share, ShareAccess};
use posthouse_exchange::message::{BodyFormat, Message};
use posthouse_items::{Class, mail};
use posthouse_store::{Flags, Item, MailboxId, UndoStatus};

use crate::support::{Descendants, TestServer, TestUser};

const MESSAGE: &str = "From: Cleo <cleo@remote.test>\r\nTo: Anna <anna@example.test>\r\n\
    Cc: Dora <dora@remote.test>\r\nSubject: Plan\r\nMessage-ID: <1@remote.test>\r\n\
    Date: Mon, 5 Jan 2026 10:00:00 +0000\r\nContent-Type: multipart/mixed; boundary=b\r\n\r\n\
    --b\r\n\r\nOriginal text\r\n--b\r\nContent-Type: application/pdf; name=plan.pdf\r\n\r\nPDF\r\n--b--\r\n";
const CARD: &str = "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:first\r\n -card\r\nFN:Cleo\r\nEND:VCARD\r\n";
const SAVE: &str = "MessageDisposition='SaveOnly'";
const SEND: &str = "MessageDisposition='SendAndSaveCopy'";

/// Returns the messages of a folder with their text.
async fn stored(user: &TestUser, name: &str) -> Vec<(Item, String)> {
    let (session, mut all) = (&user.session, Vec::new());
    let folders = session.own_mail_folders().await.unwrap();
    let folder = folders.iter().find(|one| one.folder.name == name).unwrap();
    for uid in mail::all_uids(session, folder).await.unwrap() {
        let item = folder.item(session, uid).await.unwrap();
        let bytes = mail::read(session, folder, &item).await.unwrap();
        all.push((item, String::from_utf8(bytes.to_vec()).unwrap()));
    }
    all
}

async fn add(user: &TestUser, folder: &str, message: &str) -> String {
    user.message_id(folder, user.append(folder, message).await).await
}

async fn share_with_ben(server: &TestServer, access: ShareAccess) {
    server.change(Share::set(server.anna.id, Share::ALL, server.ben.id, Some(access))).await;
}

fn folder(name: &str) -> String {
    format!("<t:DistinguishedFolderId Id='{name}'/>")
}

fn annas_folder(name: &str) -> String {
    let mailbox = mailbox("anna@example.test");
    format!("<t:DistinguishedFolderId Id='{name}'>{mailbox}</t:DistinguishedFolderId>")
}

fn mailbox(address: &str) -> String {
    format!("<t:Mailbox><t:EmailAddress>{address}</t:EmailAddress></t:Mailbox>")
}

fn recipient(list: &str, address: &str) -> String {
    format!("<t:{list}Recipients>{}</t:{list}Recipients>", mailbox(address))
}

fn mime(text: &str) -> String {
    format!("<t:MimeContent>{}</t:MimeContent>", STANDARD.encode(text))
}

fn tag_uri(tag: &str, kind: &str) -> String {
    format!("<t:ExtendedFieldURI PropertyTag='{tag}' PropertyType='{kind}'/>")
}

fn tagged(tag: &str, kind: &str, value: &str) -> String {
    let uri = tag_uri(tag, kind);
    format!("<t:ExtendedProperty>{uri}<t:Value>{value}</t:Value></t:ExtendedProperty>")
}

fn file(name: &str, content: &str, more: &str) -> String {
    let content = STANDARD.encode(content);
    format!(
        "<t:FileAttachment><t:Name>{name}</t:Name>{more}<t:Content>{content}</t:Content></t:FileAttachment>"
    )
}

fn create(attributes: &str, folder: &str, kind: &str, fields: &str) -> String {
    format!(
        "<CreateItem {attributes}><SavedItemFolderId>{folder}</SavedItemFolderId>\
         <Items><t:{kind}>{fields}</t:{kind}></Items></CreateItem>"
    )
}

fn update(attributes: &str, id: &str, updates: &str) -> String {
    format!(
        "<UpdateItem ConflictResolution='AlwaysOverwrite' {attributes}><ItemChanges><t:ItemChange>\
         {id}<t:Updates>{updates}</t:Updates></t:ItemChange></ItemChanges></UpdateItem>"
    )
}

fn change(verb: &str, name: &str, value: &str) -> String {
    format!(
        "<t:{verb}ItemField><t:FieldURI FieldURI='item:{name}'/><t:Message>{value}</t:Message></t:{verb}ItemField>"
    )
}

fn set(name: &str, value: &str) -> String {
    change("Set", name, &format!("<t:{name}>{value}</t:{name}>"))
}

fn set_tag(tag: &str, kind: &str, value: &str) -> String {
    let (uri, property) = (tag_uri(tag, kind), tagged(tag, kind, value));
    format!("<t:SetItemField>{uri}<t:Message>{property}</t:Message></t:SetItemField>")
}

fn send_item(id: &str) -> String {
    format!("<SendItem SaveItemToFolder='true'><ItemIds>{id}</ItemIds></SendItem>")
}

fn create_attachment(id: &str, attachments: &str) -> String {
    let id = id.replace("ItemId", "ParentItemId");
    format!("<CreateAttachment>{id}<Attachments>{attachments}</Attachments></CreateAttachment>")
}

fn delete_attachment(ids: &str) -> String {
    format!("<DeleteAttachment><AttachmentIds>{ids}</AttachmentIds></DeleteAttachment>")
}

fn attachment_names(text: &str) -> Vec<String> {
    Message::parse(text.as_bytes()).attachments().iter().map(|one| one.name()).collect()
}

#[tokio::test]
async fn uploaded_message_keeps_its_bytes_state_and_time() {
    let server = TestServer::new().await;
    // Thunderbird writes the tag in decimal and always sets its read bit. Evolution adds Importance.
    let fields = [
        mime(MESSAGE),
        "<t:Importance>High</t:Importance><t:IsRead>false</t:IsRead>".into(),
        tagged("3591", "Integer", "3"),
        tagged("0x1080", "Integer", "261"),
        tagged("0x0E06", "SystemTime", "2026-01-05T10:00:00Z"),
    ];
    let response =
        server.anna.ok(&create(SAVE, &folder("inbox"), "Message", &fields.concat())).await;
    let (item, text) = stored(&server.anna, "INBOX").await.remove(0);
    assert_eq!((&*text, item.flags.system), (MESSAGE, Flags::ANSWERED));
    assert_eq!(item.received.seconds(), 1_767_607_200);
    let id = response.find("ItemId").attribute("Id").unwrap();
    assert!(server.anna.message_id("INBOX", item.uid).await.contains(id));

    // eM Client saves drafts with both attributes.
    let both = format!("{SAVE} SendMeetingInvitations='SendToAllAndSaveCopy'");
    server.anna.ok(&create(&both, "", "Message", &mime(MESSAGE))).await;
    let (item, text) = stored(&server.anna, "Drafts").await.remove(0);
    assert_eq!((&*text, item.flags.system), (MESSAGE, Flags::DRAFT | Flags::SEEN));
    assert_eq!(server.spool().await, []);
}

#[tokio::test]
async fn post_is_stored_as_a_message_and_read_as_a_post() {
    let server = TestServer::new().await;
    let request = create(SAVE, &folder("inbox"), "PostItem", "<t:Subject>Party</t:Subject>");
    let created = server.anna.ok(&request).await;
    let post = server.anna.get_item(&created.find("PostItem").id("ItemId"), "").await;
    assert_eq!((post.name.parts().1, &*post.get("ItemClass")), ("PostItem", "IPM.Post"));
    assert_eq!(post.get("PostedTime"), post.get("DateTimeCreated"));
    assert_eq!(post.find("From").get("EmailAddress"), "anna@example.test");
    let (item, text) = stored(&server.anna, "INBOX").await.remove(0);
    assert_eq!(item.flags.system, Flags::SEEN);
    assert!(text.contains("Subject: Party") && text.contains("<anna@example.test>"), "{text}");
}

#[tokio::test]
async fn fields_beside_mime_are_merged_and_a_retry_sends_nothing() {
    let server = TestServer::new().await;
    let own = MESSAGE.replace("Cleo <cleo@remote.test>", "Anna <anna@example.test>");
    // Thunderbird names Bcc only in a field. Evolution repeats the other recipients without names.
    let fields = recipient("Cc", "dora@remote.test") + &recipient("Bcc", "eve@remote.test");
    let request = |text: &str| create(SEND, "", "Message", &(mime(text) + &fields));
    for _ in 0..2 {
        assert!(server.anna.ok(&request(&own)).await.all("ItemId").is_empty());
    }
    let [(to, text)] = &server.spool().await[..] else { panic!() };
    assert_eq!(to, &["anna@example.test", "dora@remote.test", "eve@remote.test"]);
    assert!(text.contains("Cc: Dora <") && text.contains("5 Jan 2026 10:00"), "{text}");
    assert_eq!(stored(&server.anna, "Sent").await.len(), 1);
    server.anna.ok(&request(&own.replace("<1@", "<2@"))).await;
    assert_eq!(server.spool().await.len(), 2);
}

#[tokio::test]
async fn message_from_fields_is_sent_as_often_as_it_was_answered() {
    let server = TestServer::new().await;
    let fields = format!(
        "<t:Subject>Hi&#13;&#10;Bcc: eve@remote.test</t:Subject><t:Body BodyType='HTML'>&lt;b>Hi&lt;/b></t:Body>\
         <t:Attachments>{}</t:Attachments>{}<t:IsReadReceiptRequested>true</t:IsReadReceiptRequested>",
        file("a.png", "PNG", "<t:ContentId>a</t:ContentId><t:IsInline>true</t:IsInline>"),
        recipient("To", "ben@example.test"),
    );
    for _ in 0..2 {
        server.anna.ok(&create("MessageDisposition='SendOnly'", "", "Message", &fields)).await;
    }
    let [(to, text), _] = &server.spool().await[..] else { panic!() };
    assert_eq!(to, &["ben@example.test"]);
    for part in ["<b>Hi</b>", "related", "image/png", "Notification-To: <anna@example.test>"] {
        assert!(text.contains(part), "{part} {text}");
    }
    assert_eq!(stored(&server.anna, "Sent").await, []);
    for (request, code) in [
        (create(SEND, "", "Message", ""), "ErrorInvalidRecipients"),
        (
            create(SAVE, "", "Message", "<t:MimeContent>?</t:MimeContent>"),
            "ErrorMimeContentInvalid",
        ),
        (create(SAVE, &folder("tasks"), "Message", ""), "ErrorInvalidFolderTypeForOperation"),
        (create(SAVE, "", "Person", ""), "ErrorInvalidItemForOperationCreateItem"),
    ] {
        assert_eq!(server.anna.call(&request).await.codes(), [code]);
    }
}

#[tokio::test]
async fn replies_and_forwards_include_and_flag_the_original() {
    let server = TestServer::new().await;
    let original = add(&server.anna, "INBOX", MESSAGE).await.replace("ItemId", "ReferenceItemId");
    let new = format!("{original}<t:NewBodyContent BodyType='Text'>Yes</t:NewBodyContent>");
    // Outlook for Mac nests a whole message, whose body has its own quotation.
    let nested = format!("{original}<t:Message><t:Body BodyType='Text'>Whole</t:Body></t:Message>");
    for (kind, fields) in
        [("ReplyToItem", &new), ("ReplyToItem", &nested), ("ForwardItem", &nested)]
    {
        server.anna.ok(&create(SAVE, "", kind, fields)).await;
    }
    let [(_, reply), (_, whole), (_, forward)] = &stored(&server.anna, "Drafts").await[..] else {
        panic!()
    };
    assert!(reply.contains("Original text") && reply.contains("Subject: RE: Plan"), "{reply}");
    assert_eq!(Message::parse(reply.as_bytes()).recipients(), ["cleo@remote.test"]);
    assert!(whole.contains("Whole") && whole.contains("In-Reply-To: <1@remote.test>"), "{whole}");
    assert!(!whole.contains("Original text") && attachment_names(whole).is_empty());
    assert_eq!(attachment_names(forward), ["plan.pdf"]);
    assert_eq!(stored(&server.anna, "INBOX").await[0].0.flags, Flags::default());

    server.anna.ok(&create(SEND, "", "ReplyAllToItem", &new)).await;
    server.anna.ok(&create(SEND, "", "ForwardItem", &(new + &recipient("To", "e@x.test")))).await;
    server.anna.ok(&create(SAVE, "", "SuppressReadReceipt", &original)).await;
    let [(reply_to, _), (forward_to, forward)] = &server.spool().await[..] else { panic!() };
    assert_eq!(reply_to, &["cleo@remote.test", "dora@remote.test"]);
    assert!(forward_to == &["e@x.test"] && attachment_names(forward) == ["plan.pdf"]);
    let flags = stored(&server.anna, "INBOX").await.remove(0).0.flags;
    assert_eq!(
        (flags.system, flags.keywords.join(" ")),
        (Flags::ANSWERED, "$Forwarded $MDNSent".into())
    );
}

#[tokio::test]
async fn state_changes_by_field_and_by_tag() {
    let server = TestServer::new().await;
    let id = add(&server.anna, "INBOX", MESSAGE).await;
    let uri = "<t:ExtendedFieldURI DistinguishedPropertySetId='PublicStrings' \
               PropertyName='Keywords' PropertyType='StringArray'/>";
    let keywords = format!(
        "<t:SetItemField>{uri}<t:Message><t:ExtendedProperty>{uri}<t:Values><t:Value>Blue</t:Value>\
         </t:Values></t:ExtendedProperty></t:Message></t:SetItemField>"
    );
    let routine = set("Importance", "High") + &set("ReminderIsSet", "true");
    for (updates, system, keywords) in [
        (set("IsRead", "true") + &routine, Flags::SEEN, ""),
        // Thunderbird puts FlagStatus into the namespace of messages.
        (set("Flag", "<FlagStatus>Flagged</FlagStatus>"), Flags::SEEN | Flags::FLAGGED, ""),
        (
            set_tag("0x1090", "Integer", "1") + &set_tag("0x0E69", "Boolean", "false"),
            0,
            "$Completed",
        ),
        (set_tag("0x1090", "Integer", "0"), 0, ""),
        (set_tag("0x1081", "Integer", "103"), Flags::ANSWERED, ""),
        (set_tag("0x1080", "Integer", "262"), Flags::ANSWERED, "$Forwarded"),
        (
            set_tag("0x1080", "Integer", "257") + &set("Categories", "<t:String>Red</t:String>"),
            0,
            "Red",
        ),
        (keywords + &set_tag("0x0E07", "Integer", "9"), Flags::SEEN, "Blue"),
        (change("Delete", "Categories", ""), Flags::SEEN, ""),
    ] {
        let response = server.anna.ok(&update(SAVE, &id, &updates)).await;
        // Outlook for Mac takes any other property in the response for the item's new value.
        assert_eq!(response.find("Message").children().count(), 1);
        let (item, text) = stored(&server.anna, "INBOX").await.remove(0);
        let actual = (item.flags.system, &*item.flags.keywords.join(" "), &*text);
        assert_eq!(actual, (system, keywords, MESSAGE), "{updates}");
    }
    let response = server.anna.call(&update(SAVE, &id, &set("Subject", "New"))).await;
    assert_eq!(response.codes(), ["ErrorInvalidPropertySet"]);
    let response = server.anna.call(&send_item(&id)).await;
    assert_eq!(response.codes(), ["ErrorInvalidItemForOperationSendItem"]);
}

#[tokio::test]
async fn draft_is_edited_and_sent() {
    let server = TestServer::new().await;
    let (anna, to) = (&server.anna, recipient("To", "nobody@example.test"));
    let fields = format!("<t:Subject>Old</t:Subject><t:Body BodyType='Text'>One</t:Body>{to}");
    let id = anna.ok(&create(SAVE, "", "Message", &fields)).await.id("ItemId");
    let updates = change("AppendTo", "Body", "<t:Body BodyType='Text'> two</t:Body>")
        + &change("AppendTo", "ToRecipients", &recipient("To", "cleo@remote.test"))
        + &change("Delete", "Subject", "");
    let id = anna.ok(&update(SAVE, &id, &updates)).await.id("ItemId");
    assert_eq!(anna.call(&send_item(&id)).await.codes(), ["ErrorInvalidRecipients"]);
    let [(_, text)] = &stored(anna, "Drafts").await[..] else { panic!() };
    let draft = Message::parse(text.as_bytes());
    assert_eq!((draft.body(BodyFormat::Text).trim(), &*draft.subject), ("One two", ""));
    assert_eq!(draft.recipients(), ["cleo@remote.test", "nobody@example.test"]);

    // Outlook for Mac sends drafts with UpdateItem.
    let send = update(SEND, &id, &set("ToRecipients", &mailbox("ben@example.test")));
    anna.ok(&send).await;
    assert_eq!(anna.call(&send).await.codes(), ["ErrorItemNotFound"]);
    assert_eq!(server.spool().await[0].0, ["ben@example.test"]);
    assert_eq!((stored(anna, "Drafts").await.len(), stored(anna, "Sent").await.len()), (0, 1));
    // Another draft with the same text is another message.
    for count in [2, 3] {
        anna.ok(&send_item(&add(anna, "Drafts", "To: ben@example.test\r\n\r\nHi").await)).await;
        assert_eq!(server.spool().await.len(), count);
    }
}

#[tokio::test]
async fn deferred_message_is_held_also_after_its_draft_has_been_replaced() {
    let server = TestServer::new().await;
    let (anna, now) = (&server.anna, server.anna.session.now());
    let deferred = |time| {
        let time = jiff::Timestamp::from_second(time).unwrap().to_string();
        recipient("To", "ben@example.test") + &tagged("0x3FEF", "SystemTime", &time)
    };
    let tomorrow = now + 86_400;
    anna.ok(&create(SEND, "", "Message", &deferred(tomorrow))).await;
    let id = anna.ok(&create(SAVE, "", "Message", &deferred(tomorrow))).await.id("ItemId");
    let content = change("Set", "MimeContent", &mime("To: ben@example.test\r\n\r\nNew"));
    anna.ok(&send_item(&anna.ok(&update(SAVE, &id, &content)).await.id("ItemId"))).await;
    let held = server.stores.submissions(MailboxId(anna.id.0), None, false).await.unwrap().all;
    let held: Vec<_> = held.iter().map(|(_, one)| (one.status, one.send_at.seconds())).collect();
    assert_eq!(held, [(UndoStatus::Pending, tomorrow as u64); 2]);
    let too_late = create(SEND, "", "Message", &deferred(now + 400 * 86_400));
    assert_eq!(anna.call(&too_late).await.codes(), ["ErrorInvalidOperation"]);
    assert_eq!(server.spool().await, []);
}

#[tokio::test]
async fn attachments_are_added_to_drafts_and_removed() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    let attachments = [
        file("a.txt", "same", ""),
        file("b.txt", "same", "<t:IsInline>true</t:IsInline>"),
        format!(
            "<t:ItemAttachment><t:Name>c</t:Name><t:Message>{}</t:Message></t:ItemAttachment>",
            mime(MESSAGE)
        ),
    ];
    let request = |id: String| create_attachment(&id, &attachments.concat());
    let refused = anna.call(&request(add(anna, "INBOX", MESSAGE).await)).await;
    assert_eq!(refused.codes(), ["ErrorInvalidOperation"; 3]);
    let response = anna.ok(&request(add(anna, "Drafts", MESSAGE).await)).await;
    let [(_, text)] = &stored(anna, "Drafts").await[..] else { panic!() };
    assert_eq!(attachment_names(text), ["b.txt", "plan.pdf", "a.txt", "c"]);
    let ids = response.all("AttachmentId");
    let attached = format!("<t:ItemId Id='{}'/>", ids[2].attribute("Id").unwrap());
    assert_eq!(anna.call(&request(attached)).await.codes(), ["ErrorInvalidOperation"; 3]);
    assert!(anna.message_id("Drafts", 1).await.contains(ids[0].attribute("RootItemId").unwrap()));

    let unwanted = ids[0].to_xml() + &ids[2].to_xml() + "<t:AttachmentId Id='AA=='/>";
    let response = anna.call(&delete_attachment(&unwanted)).await;
    assert_eq!(response.codes(), ["NoError", "NoError", "ErrorInvalidIdMalformed"]);
    assert!(response.find("RootItemId").attribute("RootItemChangeKey").is_some());
    assert_eq!(attachment_names(&stored(anna, "Drafts").await[0].1), ["b.txt", "plan.pdf"]);
}

#[tokio::test]
async fn new_item_returns_its_attachment_ids_in_the_order_of_the_request() {
    let server = TestServer::new().await;
    let files = file("a.txt", "a", "") + &file("b.txt", "b", "<t:IsInline>true</t:IsInline>");
    let item = "<t:Name>c</t:Name><t:Message><t:Subject>c</t:Subject></t:Message>";
    let fields = format!(
        "<t:Attachments><t:ItemAttachment>{item}</t:ItemAttachment>{files}</t:Attachments>"
    );
    let created = server.anna.ok(&create(SAVE, "", "Message", &fields)).await;
    let ids: String = created.all("AttachmentId").iter().map(|id| id.to_xml()).collect();
    let request = format!("<GetAttachment><AttachmentIds>{ids}</AttachmentIds></GetAttachment>");
    assert_eq!(server.anna.ok(&request).await.texts("Name"), ["c", "a.txt", "b.txt"]);
}

/// The EWS Managed API keeps the first id of a draft, and updates only its change key.
#[tokio::test]
async fn draft_is_sent_by_its_first_id() {
    let server = TestServer::new().await;
    let id = add(&server.anna, "Drafts", "To: ben@example.test\r\n\r\nHi").await;
    for name in ["a", "b"] {
        server.anna.ok(&create_attachment(&id, &file(name, "data", ""))).await;
    }
    server.anna.ok(&send_item(&id)).await;
    assert_eq!(attachment_names(&server.spool().await[0].1), ["a", "b"]);
}

#[tokio::test]
async fn photo_is_the_only_attachment_of_a_contact() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    anna.put_object(Class::Contacts, "c.vcf", CARD).await;
    let id = anna.object_id(Class::Contacts, "c.vcf").await;
    let other = anna.call(&create_attachment(&id, &file("a.txt", "data", ""))).await;
    assert_eq!(other.codes(), ["ErrorInvalidOperation"]);
    let photo = file("me.jpg", "JPEG", "<t:IsContactPhoto>true</t:IsContactPhoto>");
    let photo = anna.ok(&create_attachment(&id, &photo)).await.id("AttachmentId");
    assert!(anna.objects(Class::Contacts).await[0].contains(&STANDARD.encode("JPEG")));
    anna.ok(&delete_attachment(&photo)).await;
    assert!(!anna.objects(Class::Contacts).await[0].contains("PHOTO"));
}

#[tokio::test]
async fn stale_change_key_is_a_conflict() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let id = anna.get_item(&add(anna, "INBOX", MESSAGE).await, "").await.id("ItemId");
    let request = update(SAVE, &id, &set("IsRead", "true")).replace("Always", "Never");
    anna.ok(&request).await;
    assert_eq!(anna.call(&request).await.codes(), ["ErrorIrresolvableConflict"]);
}

/// Outlook for Mac crashes on an error whose text is not escaped.
#[tokio::test]
async fn text_of_an_error_is_escaped() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let request = create(SEND, "", "Message", &recipient("To", "nobody@a&amp;b.test"));
    assert_eq!(anna.call(&request).await.get("MessageText"), "nobody@a&b.test: unknown");
}
