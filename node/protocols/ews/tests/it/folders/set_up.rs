//! Tests the folders that clients expect, and the places of folders for other items than mail.

use posthouse_items::Class;
use posthouse_store::FolderUse;

use super::{
    ID_ONLY, MESSAGE, changes, create, find, get, named, new_folder, raw_id, remove, sync, transfer,
};
use crate::support::{Descendants, TestServer};

const WITH_HIDDEN: &str = "<FolderShape><t:BaseShape>AllProperties</t:BaseShape>\
    <t:AdditionalProperties><t:ExtendedFieldURI PropertyTag='0x10F4' PropertyType='Boolean'/>\
    </t:AdditionalProperties></FolderShape>";

#[tokio::test]
async fn placeholders_are_empty_and_listed_only_to_clients_that_hide_them() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let top = &named("msgfolderroot");
    let plain = sync(anna, ID_ONLY, top, &mut String::new()).await.to_xml();
    let state = &mut String::new();
    let listed = sync(anna, WITH_HIDDEN, top, state).await;
    for (name, element, class, parent) in [
        ("journal", "Folder", "IPF.Journal", "msgfolderroot"),
        ("conversationhistory", "Folder", "IPF.Note", "msgfolderroot"),
        ("recipientcache", "ContactsFolder", "IPF.Contact.RecipientCache", "contacts"),
        ("quickcontacts", "ContactsFolder", "IPF.Contact.MOC.QuickContacts", "contacts"),
    ] {
        let folder = anna.ok(&get(&named(name))).await;
        assert_eq!(folder.find(element).get("FolderClass"), class);
        let parent = anna.ok(&get(&named(parent))).await;
        assert_eq!(raw_id(&folder, "ParentFolderId"), raw_id(&parent, "FolderId"));
        let raw = raw_id(&folder, "FolderId");
        let entry = listed.all("Create").into_iter().find(|one| raw_id(one, "FolderId") == raw);
        assert_eq!(entry.unwrap().get("Value"), "true");
        assert!(!plain.contains(&raw));
        let id = folder.id("FolderId");
        let items = format!("<SyncFolderItems><SyncFolderId>{id}</SyncFolderId></SyncFolderItems>");
        assert_eq!(anna.ok(&items).await.get("IncludesLastItemInRange"), "true");
        let deleted = anna.call(&remove("Delete", &id, "HardDelete")).await;
        assert_eq!(deleted.codes(), ["ErrorDeleteDistinguishedFolder"]);
    }
    assert!(changes(&sync(anna, WITH_HIDDEN, top, state).await).is_empty());
    assert_eq!(anna.call(&get(&named("voicemail"))).await.all("Folders").len(), 1);
}

#[tokio::test]
async fn deleted_junk_and_archive_folders_return_when_they_are_needed() {
    let TestServer { anna, .. } = &TestServer::new().await;
    anna.ok(&remove("Delete", &(named("junkemail") + &named("archive")), "HardDelete")).await;
    let id = anna.message_id("INBOX", anna.append("INBOX", MESSAGE).await).await;
    let junk =
        format!("<MarkAsJunk IsJunk='true' MoveItem='true'><ItemIds>{id}</ItemIds></MarkAsJunk>");
    anna.ok(&junk).await;
    anna.ok(&get(&named("archive"))).await;
    let all = anna.session.own_mail_folders().await.unwrap();
    let count =
        |purpose| all.iter().find(|one| one.folder.purpose == purpose).unwrap().folder.exists;
    assert_eq!([FolderUse::Junk, FolderUse::Archive].map(count), [1, 0]);
}

#[tokio::test]
async fn object_folder_stays_where_the_client_has_put_it() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let top = &named("msgfolderroot");
    let has_child = async |parent: &str| {
        anna.ok(&find("Shallow", parent, "")).await.texts("DisplayName").contains(&"More".into())
    };
    for (name, element) in
        [("calendar", "CalendarFolder"), ("contacts", "ContactsFolder"), ("tasks", "TasksFolder")]
    {
        let default = &named(name);
        for (first, second) in [(default, top), (top, default)] {
            let id = anna.ok(&create(first, element, "More", "")).await.id("FolderId");
            assert_eq!([has_child(first).await, has_child(second).await], [true, false], "{name}");
            anna.ok(&transfer("Move", &id, second)).await;
            assert_eq!([has_child(first).await, has_child(second).await], [false, true], "{name}");
            anna.ok(&transfer("Move", &id, &named("deleteditems"))).await;
            assert_eq!(anna.call(&get(&id)).await.codes(), ["ErrorFolderNotFound"]);
        }
    }
}

/// Earlier releases listed all these folders at the top level.
#[tokio::test]
async fn folder_that_moves_below_the_default_one_is_updated_in_an_existing_state() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let top = &named("msgfolderroot");
    let id = anna.ok(&create(top, "CalendarFolder", "Trips", "")).await;
    let state = &mut String::new();
    sync(anna, ID_ONLY, top, state).await;
    anna.ok(&transfer("Move", &id.id("FolderId"), &named("calendar"))).await;
    let response = sync(anna, ID_ONLY, top, state).await;
    assert_eq!(changes(&response), ["Update", "Update"]);
    assert_eq!(raw_id(response.all("Update")[1], "FolderId"), raw_id(&id, "FolderId"));
}

#[tokio::test]
async fn contact_that_is_moved_to_deleted_items_has_an_id_in_the_response() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let card = "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:a\r\nFN:A\r\nEND:VCARD\r\n";
    anna.put_object(Class::Contacts, "a.vcf", card).await;
    let id = anna.object_id(Class::Contacts, "a.vcf").await;
    let request = transfer("Move", &id, &named("deleteditems"))
        .replace("MoveFolder", "MoveItem")
        .replace("FolderIds", "ItemIds");
    assert_eq!(anna.ok(&request).await.find("Contact").all("ItemId").len(), 1);
    assert!(anna.objects(Class::Contacts).await.is_empty());
}

#[tokio::test]
async fn retention_tags_are_refused_before_a_folder_is_written() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let inbox = &named("inbox");
    for tag in ["<t:PolicyTag>1</t:PolicyTag>", "<t:ArchiveTag>1</t:ArchiveTag>"] {
        let response = anna.call(&create(inbox, "Folder", "Old", tag)).await;
        assert_eq!(response.codes(), ["ErrorInvalidPropertySet"]);
    }
    new_folder(anna, inbox, "Old").await;
}
