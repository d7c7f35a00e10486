//! Tests extended properties, the ids of replaced drafts, and user configuration objects.

use posthouse_directory::{DocumentSpace, Share, ShareAccess};
use posthouse_ews::remove_orphaned_properties;
use posthouse_items::Class;
use posthouse_net::xml::Element;
use posthouse_store::UidSet;
use posthouse_store::{FolderUse, MailboxId};

use crate::{
    find::{ANNAS_CALENDAR, compare, path, restriction, share_calendar, subjects},
    support::{Descendants, TestServer, TestUser},
};

const INBOX: &str = "<t:DistinguishedFolderId Id='inbox'/>";

fn named(attributes: &str, kind: &str) -> String {
    format!("<t:ExtendedFieldURI {attributes} PropertyType='{kind}'/>")
}

/// Returns the update that sets a property to the values, or deletes it if there are none.
fn set(path: &str, values: &[&str]) -> String {
    let mut list: String = values.iter().map(|one| format!("<t:Value>{one}</t:Value>")).collect();
    if list.is_empty() {
        return format!("<t:DeleteItemField>{path}</t:DeleteItemField>");
    } else if path.contains("Array") {
        list = format!("<t:Values>{list}</t:Values>");
    }
    let property = format!("<t:ExtendedProperty>{path}{list}</t:ExtendedProperty>");
    format!("<t:SetItemField>{path}<t:Item>{property}</t:Item></t:SetItemField>")
}

/// Returns the response code.
async fn update(user: &TestUser, id: &str, updates: &str) -> String {
    let request = format!(
        "<UpdateItem ConflictResolution='AlwaysOverwrite' MessageDisposition='SaveOnly' \
         SendMeetingInvitationsOrCancellations='SendToNone'><ItemChanges><t:ItemChange>{id}\
         <t:Updates>{updates}</t:Updates></t:ItemChange></ItemChanges></UpdateItem>"
    );
    user.call(&request).await.get("ResponseCode")
}

async fn values(user: &TestUser, id: &str, paths: &str) -> Vec<String> {
    user.get_item(id, paths).await.texts("Value")
}

async fn message(user: &TestUser, folder: &str, subject: &str) -> String {
    let text =
        format!("From: Zoe <zoe@x.test>\r\nSubject: {subject}\r\nImportance: high\r\n\r\nText");
    user.message_id(folder, user.append(folder, &text).await).await
}

async fn documents(server: &TestServer) -> Vec<String> {
    server.document_texts(server.anna.id, DocumentSpace::ClientData).await
}

#[tokio::test]
async fn common_properties_are_derived_and_their_tags_are_hexadecimal() {
    let server = TestServer::new().await;
    let id = message(&server.anna, "INBOX", "Hello").await;
    let tags = [
        "55 String",
        "0x0017 Integer",
        "0X0C1F String",
        "3591 Integer",
        "0x1090 Integer",
        "0x7D String",
    ];
    let request = format!(
        "<GetItem><ItemShape><t:BaseShape>IdOnly</t:BaseShape><t:AdditionalProperties>{}\
         </t:AdditionalProperties></ItemShape><ItemIds>{id}</ItemIds></GetItem>",
        tags.map(path).concat()
    );
    let item = server.anna.ok(&request).await;
    let header = "From: Zoe <zoe@x.test>\r\nSubject: Hello\r\nImportance: high\r\n";
    assert_eq!(item.texts("Value"), ["Hello", "2", "zoe@x.test", "0", header]);
    // Apple Mail ignores a tag in decimal.
    let tags =
        item.all("ExtendedFieldURI").into_iter().filter_map(|uri| uri.attribute("PropertyTag"));
    assert_eq!(Vec::from_iter(tags), ["0x37", "0x17", "0xc1f", "0xe07", "0x7d"]);
    assert!(item.all("Subject").is_empty());
    assert_eq!(update(&server.anna, &id, &set(&path("0x1090 Integer"), &["2"])).await, "NoError");
    assert!(documents(&server).await.is_empty());
}

#[tokio::test]
async fn folders_have_derived_and_stored_properties() {
    let server = TestServer::new().await;
    message(&server.anna, "INBOX", "Hello").await;
    let paths = ["0x3613 String", "0x3603 Integer", "0xe08 Long", "0x10f4 Boolean"].map(path);
    let get = format!(
        "<GetFolder><FolderShape><t:BaseShape>IdOnly</t:BaseShape><t:AdditionalProperties>{}\
         </t:AdditionalProperties></FolderShape><FolderIds>{INBOX}</FolderIds></GetFolder>",
        paths.concat()
    );
    assert_eq!(server.anna.ok(&get).await.texts("Value"), ["IPF.Note", "1", "64", "false"]);
    let hide = set(&paths[3], &["1"]).replace("Item", "Folder");
    let change = format!("<t:FolderChange>{INBOX}<t:Updates>{hide}</t:Updates></t:FolderChange>");
    server
        .anna
        .ok(&format!("<UpdateFolder><FolderChanges>{change}</FolderChanges></UpdateFolder>"))
        .await;
    assert_eq!(server.anna.ok(&get).await.texts("Value")[3], "true");
}

#[tokio::test]
async fn other_properties_are_validated_stored_and_searchable() {
    let server = TestServer::new().await;
    let (anna, id) = (&server.anna, message(&server.anna, "INBOX", "Hello").await);
    let by_guid =
        named("PropertySetId='00062008-0000-0000-C000-000000000046' PropertyId='34096'", "String");
    let by_name = named("DistinguishedPropertySetId='Common' PropertyId='0x8530'", "String");
    let list =
        named("PropertySetId='11111111-2222-3333-4444-555555555555' PropertyName='n'", "LongArray");
    let (colour, time) = (path("0x1095 Integer"), path("0x1091 SystemTime"));
    let updates = [
        set(&by_guid, &[" a &lt;b> "]),
        set(&list, &["+1", "2"]),
        set(&colour, &["6"]),
        set(&time, &["2027-01-01T01:00:00+01:00"]),
    ];
    assert_eq!(update(anna, &id, &updates.concat()).await, "NoError");
    let item = anna.get_item(&id, &format!("{by_name}{list}{time}")).await;
    assert_eq!(item.texts("Value"), [" a <b> ", "1", "2", "2027-01-01T00:00:00Z"]);
    // Evolution recognises a set only by the name that it has used.
    assert_eq!(
        item.find("ExtendedFieldURI").attribute("DistinguishedPropertySetId"),
        Some("Common")
    );
    let below_ten = restriction(&compare("IsLessThan", "0x1095 Integer", "10"));
    assert_eq!(subjects(anna, INBOX, &below_ten).await, ["Hello"]);

    let (before, large) = (documents(&server).await, "a".repeat(20_000));
    for (updates, code) in [
        (set(&colour, &["6"]), "NoError"),
        (
            set(&path("0x1090 Integer"), &["2"]) + &set(&colour, &["red"]),
            "ErrorInvalidExtendedPropertyValue",
        ),
        (set(&path("0x1095 Object"), &["6"]), "ErrorInvalidExtendedProperty"),
        (set(&path("0x6001 StringArray"), &[&large, &large]), "ErrorDataSizeLimitExceeded"),
    ] {
        assert_eq!(update(anna, &id, &updates).await, code);
        assert_eq!(documents(&server).await, before);
    }
    assert!(values(anna, &id, &path("0x1090 Integer")).await.is_empty());
    update(anna, &id, &[by_name, list, colour, time].map(|path| set(&path, &[])).concat()).await;
    assert!(documents(&server).await.is_empty());
}

#[tokio::test]
async fn properties_are_not_evicted_and_end_with_their_item() {
    let server = TestServer::new().await;
    let (property, mut ids) = (path("0x6001 String"), Vec::new());
    for number in 0..40 {
        let id = message(&server.anna, "INBOX", &number.to_string()).await;
        assert_eq!(
            update(&server.anna, &id, &set(&property, &[&"a".repeat(30_000)])).await,
            "NoError"
        );
        ids.push(id);
    }
    let clean_up = || remove_orphaned_properties(&server.directory, &server.stores, server.anna.id);
    clean_up().await.unwrap();
    for id in &ids {
        assert_eq!(values(&server.anna, id, &property).await.len(), 1);
    }

    let event = format!(
        "<CreateItem SendMeetingInvitations='SendToNone'><Items><t:CalendarItem>\
         <t:ExtendedProperty>{property}<t:Value>event</t:Value></t:ExtendedProperty>\
         <t:Start>2027-03-01T09:00:00Z</t:Start><t:End>2027-03-01T10:00:00Z</t:End>\
         </t:CalendarItem></Items></CreateItem>"
    );
    server.anna.ok(&event).await;
    clean_up().await.unwrap();
    assert_eq!(documents(&server).await.len(), 41);
    let mailbox = server.stores.mailbox(server.mailbox("anna"));
    let inbox = mailbox.folder("INBOX").await.unwrap().id;
    mailbox.remove_items(inbox, UidSet::from_uids(1..=10)).await.unwrap();
    for folder in mailbox.object_folders(None).await.unwrap() {
        mailbox.remove_object_folder(folder.id).await.unwrap();
    }
    clean_up().await.unwrap();
    assert_eq!(documents(&server).await.len(), 30);
    assert_eq!(values(&server.anna, &ids[10], &property).await.len(), 1);
}

#[tokio::test]
async fn a_draft_keeps_its_properties_and_its_first_id() {
    let server = TestServer::new().await;
    let (id, property) = (message(&server.anna, "Drafts", "First").await, path("0x6001 String"));
    update(&server.anna, &id, &set(&property, &["kept"])).await;
    for subject in ["Second", "Third"] {
        let message = format!("<t:Message><t:Subject>{subject}</t:Subject></t:Message>");
        let change = format!("<t:SetItemField>{}{message}</t:SetItemField>", path("item:Subject"));
        assert_eq!(update(&server.anna, &id, &change).await, "NoError");
    }
    let item = server.anna.get_item(&id, &property).await;
    assert_eq!([item.get("Subject"), item.get("Value")], ["Third", "kept"]);
    assert_eq!(documents(&server).await.concat().matches("kept").count(), 1);
}

#[tokio::test]
async fn properties_in_a_shared_calendar_follow_its_rights() {
    let server = TestServer::new().await;
    share_calendar(&server, ShareAccess::Read).await;
    let property = path("0x6001 String");
    for (name, visible) in [("daily.ics", 1), ("private.ics", 0)] {
        let id = server.anna.object_id(Class::Calendar, name).await;
        assert_eq!(update(&server.anna, &id, &set(&property, &["note"])).await, "NoError");
        assert_eq!(
            update(&server.ben, &id, &set(&property, &["other"])).await,
            "ErrorAccessDenied"
        );
        assert_eq!(values(&server.anna, &id, &property).await, ["note"]);
        assert_eq!(values(&server.ben, &id, &property).await.len(), visible);
    }
    let noted = restriction(&compare("IsEqualTo", "0x6001 String", "note"));
    assert_eq!(subjects(&server.ben, ANNAS_CALENDAR, &noted).await, ["Daily"]);

    // An occurrence inherits from its series, but does not change it.
    let series = server.anna.object_id(Class::Calendar, "daily.ics").await;
    let second =
        series.replace("ItemId Id=", "OccurrenceItemId InstanceIndex='2' RecurringMasterId=");
    let ids = ["3", "35"].map(|id| {
        named(&format!("DistinguishedPropertySetId='Meeting' PropertyId='{id}'"), "Binary")
    });
    let found = values(&server.anna, &second, &(ids.concat() + &property)).await;
    assert_eq!(values(&server.anna, &series, &ids[0]).await, [found[1].clone()]);
    assert!(found[0] != found[1] && found[2] == "note", "{found:?}");
    assert_eq!(update(&server.anna, &second, &set(&property, &[])).await, "NoError");
    assert!(values(&server.anna, &second, &property).await.is_empty());
    assert_eq!(values(&server.anna, &series, &property).await, ["note"]);
}

/// Executes the operation `Get`, `Create`, `Update` or `Delete` for a configuration object.
async fn configure(
    user: &TestUser,
    verb: &str,
    (folder, name): (&str, &str),
    rest: &str,
) -> Element {
    let mut content =
        format!("<UserConfigurationName Name='{name}'>{folder}</UserConfigurationName>{rest}");
    if matches!(verb, "Create" | "Update") {
        content = format!("<UserConfiguration>{content}</UserConfiguration>");
    }
    user.call(&format!("<{verb}UserConfiguration>{content}</{verb}UserConfiguration>")).await
}

async fn code(user: &TestUser, verb: &str, target: (&str, &str), rest: &str) -> String {
    configure(user, verb, target, rest).await.get("ResponseCode")
}

#[tokio::test]
async fn configuration_objects_are_created_merged_and_deleted() {
    let server = TestServer::new().await;
    let (anna, target) =
        (&server.anna, ("<t:DistinguishedFolderId Id='root'/>", "OWA.UserOptions"));
    let key = |name| {
        format!(
            "<t:DictionaryKey><t:Type>String</t:Type><t:Value>{name}</t:Value></t:DictionaryKey>"
        )
    };
    let content = format!(
        "<t:Dictionary><t:DictionaryEntry>{}<t:DictionaryValue><t:Type>StringArray</t:Type>\
         <t:Value>x</t:Value><t:Value>y</t:Value></t:DictionaryValue></t:DictionaryEntry>\
         <t:DictionaryEntry>{}<t:DictionaryValue/></t:DictionaryEntry></t:Dictionary>\
         <t:XmlData>PGEv\nPg==</t:XmlData><t:BinaryData>AQI=</t:BinaryData>",
        key("list"),
        key("nil"),
    );
    assert_eq!(code(anna, "Update", target, &content).await, "ErrorItemNotFound");
    assert_eq!(code(anna, "Create", target, &content).await, "NoError");
    assert_eq!(code(anna, "Create", target, "").await, "ErrorItemSave");
    let only = |what| format!("<UserConfigurationProperties>{what}</UserConfigurationProperties>");
    let old = configure(anna, "Get", target, &only("All")).await;
    assert_eq!([old.get("XmlData"), old.get("BinaryData")], ["PGEvPg==", "AQI="]);
    assert_eq!(code(anna, "Update", target, "<t:BinaryData/>").await, "NoError");
    let new = configure(anna, "Get", target, &only("Id Dictionary BinaryData")).await;
    assert_eq!(new.texts("Value"), ["list", "x", "y", "nil"]);
    assert!(new.all("BinaryData").is_empty() && new.id("ItemId") != old.id("ItemId"));
    // Evolution takes the first property of the response for the one that it has requested.
    let xml = configure(anna, "Get", target, &only("XmlData")).await;
    assert_eq!(xml.find("UserConfiguration").children().count(), 2);
    assert_eq!(code(anna, "Get", (INBOX, target.1), "").await, "ErrorItemNotFound");
    assert_eq!(code(anna, "Delete", target, "").await, "NoError");
    assert_eq!(code(anna, "Get", target, "").await, "ErrorItemNotFound");
}

#[tokio::test]
async fn configuration_objects_follow_the_rights_of_their_folder() {
    let server = TestServer::new().await;
    let root = ANNAS_CALENDAR.replace("calendar", "root");
    let (calendar, root) = ((ANNAS_CALENDAR, "CategoryList"), (root.as_str(), "Options"));
    for target in [calendar, root] {
        assert_eq!(code(&server.anna, "Create", target, "").await, "NoError");
    }
    assert_eq!(code(&server.ben, "Get", calendar, "").await, "ErrorFolderNotFound");
    share_calendar(&server, ShareAccess::Read).await;
    assert_eq!(code(&server.ben, "Get", calendar, "").await, "NoError");
    for (verb, target) in
        [("Create", calendar), ("Update", calendar), ("Delete", calendar), ("Get", root)]
    {
        assert_eq!(code(&server.ben, verb, target, "").await, "ErrorAccessDenied", "{verb}");
    }
    server
        .change(Share::set(server.anna.id, Share::ALL, server.ben.id, Some(ShareAccess::Own)))
        .await;
    for target in [calendar, root] {
        assert_eq!(code(&server.ben, "Delete", target, "").await, "NoError");
    }
}

#[tokio::test]
async fn configuration_objects_are_limited_and_those_of_deleted_folders_make_room() {
    use base64::{Engine, engine::general_purpose::STANDARD};
    let server = TestServer::new().await;
    let (anna, mailbox) = (&server.anna, MailboxId(server.anna.id.0));
    let client = anna.session.store_client(mailbox);
    let old = client.create_folder("Old", FolderUse::None).await.unwrap();
    let id = STANDARD.encode(postcard::to_vec(&(1_u8, anna.id, 0_u8, old.id)).unwrap());
    let old = format!("<t:FolderId Id='{id}'/>");
    let data = |size| format!("<t:BinaryData>{}</t:BinaryData>", "A".repeat(size));
    assert_eq!(
        code(anna, "Create", (INBOX, "a"), &data(270_000)).await,
        "ErrorDataSizeLimitExceeded"
    );
    for name in ["a", "b", "c", "d"] {
        assert_eq!(code(anna, "Create", (&old, name), &data(250_000)).await, "NoError");
    }
    assert_eq!(code(anna, "Create", (INBOX, "a"), &data(250_000)).await, "ErrorQuotaExceeded");
    client.remove_folder("Old").await.unwrap();
    assert_eq!(code(anna, "Create", (INBOX, "a"), &data(250_000)).await, "NoError");
    assert_eq!(documents(&server).await.len(), 1);
}
