//! Contacts, contact groups, tasks and notes.

mod contacts;
mod tasks;

use posthouse_directory::{Share, ShareAccess};
use posthouse_items::{Class, folders};
use posthouse_net::xml::Element;
use posthouse_store::FolderUse;

use crate::support::{Descendants, TestServer, TestUser, envelope};

const MIME: &str = "<t:FieldURI FieldURI='item:MimeContent'/>";

fn creation(item: &str) -> String {
    format!("<CreateItem><Items>{item}</Items></CreateItem>")
}

async fn create(user: &TestUser, item: &str) -> String {
    user.ok(&creation(item)).await.id("ItemId")
}

fn update(id: &str, updates: &str) -> String {
    format!(
        "<UpdateItem><ItemChanges><t:ItemChange>{id}<t:Updates>{updates}</t:Updates>\
         </t:ItemChange></ItemChanges></UpdateItem>"
    )
}

/// Returns a change of a property. The server ignores the prefix of the path and the item's element.
fn change(verb: &str, name: &str, element: &str) -> String {
    format!(
        "<t:{verb}ItemField><t:FieldURI FieldURI='item:{name}'/><t:Item>{element}</t:Item>\
         </t:{verb}ItemField>"
    )
}

fn set(name: &str, content: &str) -> String {
    change("Set", name, &format!("<t:{name}>{content}</t:{name}>"))
}

fn delete(name: &str) -> String {
    format!("<t:DeleteItemField><t:FieldURI FieldURI='item:{name}'/></t:DeleteItemField>")
}

/// Returns the request of a client that sets every property to what it has read.
fn returned(id: &str, item: &Element) -> String {
    let changes = item.children().map(|one| change("Set", one.name.parts().1, &one.to_xml()));
    update(id, &changes.collect::<String>())
}

/// Executes an operation with a `TimeZoneContext`, unless the zone is empty.
async fn in_zone(user: &TestUser, zone: &str, operation: &str) -> Element {
    let header =
        format!("<t:TimeZoneContext><t:TimeZoneDefinition Id='{zone}'/></t:TimeZoneContext>");
    let (_, response) =
        user.post(envelope(if zone.is_empty() { "" } else { &header }, operation)).await;
    assert_eq!(response.codes(), ["NoError"], "{}", response.to_xml());
    response
}

fn retrieval(id: &str, shape: &str) -> String {
    format!("<GetItem><ItemShape>{shape}</ItemShape><ItemIds>{id}</ItemIds></GetItem>")
}

async fn put(user: &TestUser, class: Class, uid: &str, lines: &str) -> String {
    let component = if class == Class::Tasks { "VTODO" } else { "VJOURNAL" };
    let text = match class {
        Class::Contacts => format!("BEGIN:VCARD\nVERSION:3.0\nUID:{uid}\n{lines}\nEND:VCARD\n"),
        _ => format!(
            "BEGIN:VCALENDAR\nVERSION:2.0\nPRODID:x\nBEGIN:{component}\nUID:{uid}\n\
             DTSTAMP:20200101T000000Z\n{lines}\nEND:{component}\nEND:VCALENDAR\n"
        ),
    };
    if class == Class::Notes {
        // A new mailbox has no notebook. Its second creation fails.
        let _ = folders::create_default(&user.session, FolderUse::Notes).await;
    }
    user.put_object(class, uid, &text.replace('\n', "\r\n")).await;
    user.object_id(class, uid).await
}

async fn stored(user: &TestUser, class: Class) -> String {
    user.objects(class).await.concat()
}

async fn share(server: &TestServer, class: Class, access: ShareAccess) {
    let folder = server.anna.object_folder(class).await.view.folder.id.0;
    server.change(Share::set(server.anna.id, folder, server.ben.id, Some(access))).await;
}

#[tokio::test]
async fn returned_items_change_no_byte() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    let alarm = "BEGIN:VALARM\nACTION:DISPLAY\nDESCRIPTION:x\nTRIGGER:-PT15M\nEND:VALARM";
    let timed =
        format!("DTSTART;TZID=Asia/Tokyo:20270607T050000\nRRULE:FREQ=HOURLY\nPRIORITY:3\n{alarm}");
    let objects = [
        (Class::Contacts, contacts::CARD),
        (Class::Contacts, "FN:Pizza\nEMAIL:p@x.test\nBDAY:--0229"),
        (
            Class::Contacts,
            "FN:Team\nN:Team;;;;\nX-ADDRESSBOOKSERVER-KIND:group\n\
             X-ADDRESSBOOKSERVER-MEMBER:urn:uuid:0\nX-ADDRESSBOOKSERVER-MEMBER:urn:uuid:gone\n\
             X-ADDRESSBOOKSERVER-MEMBER:mailto:Bo@x.test\nX-ADDRESSBOOKSERVER-MEMBER:mailto:p@x.test",
        ),
        (Class::Tasks, &timed),
        (Class::Tasks, "DTSTART;VALUE=DATE:20270602\nRRULE:FREQ=MONTHLY;BYDAY=MO,WE;BYSETPOS=1"),
        (Class::Tasks, "DUE;VALUE=DATE:20270607\nRRULE:FREQ=DAILY;COUNT=3\nPERCENT-COMPLETE:40"),
        (Class::Tasks, "SUMMARY:a\nSTATUS:CANCELLED\nDESCRIPTION:a <  b\\nc\nCATEGORIES:Z,A"),
        (Class::Tasks, "STATUS:COMPLETED\nCLASS:CONFIDENTIAL"),
        (Class::Notes, "SUMMARY:a\nDESCRIPTION:a <  b\\nc\nX-COLOR:red"),
        (Class::Notes, "SUMMARY:ü\nDESCRIPTION:a\nX-ALT-DESC;FMTTYPE=text/html:<b>a</b>"),
    ];
    for (uid, (class, lines)) in objects.into_iter().enumerate() {
        let id = put(anna, class, &uid.to_string(), lines).await;
        let before = stored(anna, class).await;
        for (zone, shape) in [
            ("", "<t:BodyType>Text</t:BodyType>"),
            ("Tonga Standard Time", "<t:BodyType>HTML</t:BodyType>"),
            ("Hawaiian Standard Time", "<t:IncludeMimeContent>true</t:IncludeMimeContent>"),
        ] {
            let response = in_zone(anna, zone, &retrieval(&id, shape)).await;
            let item = response.find("Items").children().next().unwrap();
            in_zone(anna, zone, &returned(&id, item)).await;
            assert_eq!(stored(anna, class).await, before, "{shape}");
        }
    }
}

/// Outlook for Mac loops without a body, Apple Mail crashes on MIME content that is missing or has no
/// character set, and eM Client refuses empty lists.
#[tokio::test]
async fn empty_items_have_a_body_and_mime_content_and_no_empty_lists() {
    let server = TestServer::new().await;
    let note = "<t:Message><t:ItemClass>IPM.StickyNote</t:ItemClass></t:Message>";
    for item in ["<t:Contact/>", "<t:DistributionList/>", "<t:Task/>", note] {
        let read = server.anna.get_item(&create(&server.anna, item).await, MIME).await;
        assert!(item.starts_with(&format!("<t:{}", read.name.parts().1)));
        assert_eq!(read.find("MimeContent").attribute("CharacterSet"), Some("UTF-8"));
        let empty = read.children().filter(|one| one.nodes.is_empty() && one.attributes.is_empty());
        assert_eq!(empty.map(|one| one.name.parts().1).collect::<Vec<_>>(), ["Subject"]);
        assert_eq!(read.get("Body"), "");
    }
}

#[tokio::test]
async fn note_keeps_its_formatting_and_privacy() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    // Evolution sends `Personal` for a confidential note.
    let note = "<t:Message><t:ItemClass>IPM.StickyNote</t:ItemClass><t:Subject>List</t:Subject>\
        <t:Sensitivity>Personal</t:Sensitivity>\
        <t:Body BodyType='HTML'>&lt;b>Müsli&lt;/b></t:Body></t:Message>";
    let id = create(anna, note).await;
    let more = change("AppendTo", "Body", "<t:Body BodyType='Text'>\n&lt;Tea></t:Body>");
    anna.ok(&update(&id, &more)).await;
    let read = anna.get_item(&id, "<t:FieldURI FieldURI='item:TextBody'/>").await;
    let values = ["Sensitivity", "Body", "TextBody"].map(|name| read.get(name));
    assert_eq!(values, ["Personal", "<b>Müsli</b><br>&lt;Tea&gt;", "Müsli\n<Tea>"]);
    let shape = "<t:BodyType>Text</t:BodyType><t:MaximumBodySize>2</t:MaximumBodySize>";
    let short = anna.ok(&retrieval(&id, shape)).await;
    assert_eq!(
        (&*short.get("Body"), short.find("Body").attribute("IsTruncated")),
        ("M", Some("true"))
    );
}

#[tokio::test]
async fn shares_grant_only_their_access_and_hide_private_items() {
    let server = TestServer::new().await;
    let (anna, ben) = (&server.anna, &server.ben);
    let kinds = [
        (Class::Contacts, "contacts", "<t:DistributionList/>"),
        (Class::Tasks, "tasks", "<t:Task/>"),
        (Class::Notes, "notes", "<t:Message/>"),
    ];
    for (class, name, item) in kinds {
        let id =
            put(anna, class, name, "FN:a\nSUMMARY:secret\nDESCRIPTION:secret\nCLASS:PRIVATE").await;
        let folder = format!(
            "<SavedItemFolderId><t:DistinguishedFolderId Id='{name}'><t:Mailbox><t:EmailAddress>\
             anna@example.test</t:EmailAddress></t:Mailbox></t:DistinguishedFolderId>\
             </SavedItemFolderId><Items>"
        );
        let writes = [creation(item).replace("<Items>", &folder), update(&id, &set("Body", "b"))];
        let (allowed, denied) = ("NoError", "ErrorAccessDenied");
        let hidden = if class == Class::Contacts { "ErrorItemNotFound" } else { denied };
        for (access, expected) in
            [(ShareAccess::Read, [denied, hidden]), (ShareAccess::Write, [allowed, hidden])]
        {
            share(&server, class, access).await;
            for (write, code) in writes.iter().zip(expected) {
                assert_eq!(ben.call(write).await.codes(), [code], "{write}");
            }
            if class != Class::Contacts {
                let read = ben.get_item(&id, "").await.to_xml();
                assert!(!read.contains("secret"), "{read}");
            }
        }
    }
}

#[tokio::test]
async fn what_cannot_be_stored_is_refused() {
    let server = TestServer::new().await;
    let file =
        "<t:Attachments><t:FileAttachment><t:Name>a</t:Name></t:FileAttachment></t:Attachments>";
    let member = |mailbox: &str| {
        format!("<t:Members><t:Member><t:Mailbox>{mailbox}</t:Mailbox></t:Member></t:Members>")
    };
    let (nameless, invalid) =
        (member("<t:Name>a</t:Name>"), member("<t:EmailAddress>a b</t:EmailAddress>"));
    let many = format!("<t:Members>{}</t:Members>", "<t:Member/>".repeat(1001));
    let unsupported = "ErrorInvalidPropertySet";
    for (kind, content, code) in [
        ("Contact", file, unsupported),
        ("Contact", "<t:PhoneNumbers><t:Entry Key='Msn'>1</t:Entry></t:PhoneNumbers>", unsupported),
        ("Contact", "<t:Birthday>soon</t:Birthday>", "ErrorInvalidRequest"),
        ("Contact", "<t:MimeContent>AAAA</t:MimeContent>", "ErrorCorruptData"),
        ("DistributionList", &nameless, "ErrorInvalidContactEmailAddress"),
        ("DistributionList", &invalid, "ErrorCorruptData"),
        ("DistributionList", &many, "ErrorInvalidRequest"),
        ("Task", file, unsupported),
        ("Task", "<t:ReminderIsSet>true</t:ReminderIsSet>", unsupported),
        ("Task", "<t:PercentComplete>101</t:PercentComplete>", "ErrorInvalidRequest"),
    ] {
        let response =
            server.anna.call(&creation(&format!("<t:{kind}>{content}</t:{kind}>"))).await;
        assert_eq!(response.codes(), [code], "{content}");
    }
    assert_eq!(
        stored(&server.anna, Class::Contacts).await + &stored(&server.anna, Class::Tasks).await,
        ""
    );
}

#[tokio::test]
async fn formatted_notes_are_kept_until_their_text_changes() {
    let server = TestServer::new().await;
    for (user, element, class) in [
        (&server.anna, "Contact", Class::Contacts),
        (&server.anna, "Task", Class::Tasks),
        (&server.ben, "DistributionList", Class::Contacts),
    ] {
        let body = |kind, text| format!("<t:Body BodyType='{kind}'>{text}</t:Body>");
        let bold = body("HTML", "&lt;b>Call; now&lt;/b>");
        let id = create(user, &format!("<t:{element}>{bold}</t:{element}>")).await;
        for (verb, new, expected) in [
            ("Set", body("Text", "Call; now"), "<b>Call; now</b>"),
            ("AppendTo", body("Text", "!"), "<b>Call; now</b>!"),
            ("Set", body("Text", "Later"), "Later"),
        ] {
            user.ok(&update(&id, &change(verb, "Body", &new))).await;
            assert_eq!(user.get_item(&id, "").await.get("Body"), expected, "{element}");
        }
        assert!(!user.objects(class).await.concat().contains("Call"), "{element}");
    }
}
