//! Tests moving, copying, deleting and marking items, and the rights that all writes need.

use posthouse_directory::{AccountState, Change};
use posthouse_filter::rules::SenderList;
use posthouse_items::folders;
use posthouse_store::{FolderUse, SharedMailboxAuditEntry};

use super::*;

fn transfer(verb: &str, to: &str, ids: &str, more: &str) -> String {
    format!("<{verb}Item><ToFolderId>{to}</ToFolderId><ItemIds>{ids}</ItemIds>{more}</{verb}Item>")
}

fn delete(how: &str, ids: &str) -> String {
    format!("<DeleteItem DeleteType='{how}'><ItemIds>{ids}</ItemIds></DeleteItem>")
}

fn junk(is_junk: bool, moves: bool, ids: &str) -> String {
    format!(
        "<MarkAsJunk IsJunk='{is_junk}' MoveItem='{moves}'><ItemIds>{ids}</ItemIds></MarkAsJunk>"
    )
}

fn mark_all(is_read: bool, folder: &str) -> String {
    format!(
        "<MarkAllItemsAsRead><ReadFlag>{is_read}</ReadFlag><FolderIds>{folder}</FolderIds></MarkAllItemsAsRead>"
    )
}

async fn counts<const N: usize>(user: &TestUser, names: [&str; N]) -> [usize; N] {
    let all = user.session.own_mail_folders().await.unwrap();
    names.map(|name| all.iter().find(|one| one.folder.name == name).unwrap().folder.exists as usize)
}

/// Apple Mail crashes unless each id has exactly one response message, and each copy a new id.
#[tokio::test]
async fn each_id_gets_one_response_with_its_new_id() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    let (a, b) =
        (add(anna, "INBOX", "Subject: a\r\n\r\n").await, add(anna, "INBOX", MESSAGE).await);
    let ids = [&*b, &*anna.message_id("INBOX", 9).await, &*a, &*b].concat();
    for (verb, name, to) in [("Copy", "Archive", "archive"), ("Move", "Trash", "deleteditems")] {
        let response = anna.call(&transfer(verb, &folder(to), &ids, "")).await;
        assert_eq!(response.codes(), ["NoError", "ErrorItemNotFound", "NoError", "NoError"]);
        assert_eq!(response.all("ItemId").len(), 3);
        for (id, uid) in response.all("ItemId").into_iter().zip([2, 1, 2]) {
            assert!(anna.message_id(name, uid).await.contains(id.attribute("Id").unwrap()));
        }
        let [(first, _), (second, text)] = &stored(anna, name).await[..] else { panic!() };
        assert_eq!((first.modseq, &**text), (second.modseq, MESSAGE));
    }
    let response = anna.call(&transfer("Move", &folder("voicemail"), &ids, "")).await;
    assert_eq!(response.codes(), ["ErrorFolderNotFound"; 4]);

    let without_ids = "<ReturnNewItemIds>false</ReturnNewItemIds>";
    let request =
        transfer("Move", &folder("inbox"), &anna.message_id("Trash", 1).await, without_ids);
    assert!(anna.ok(&request).await.all("ItemId").is_empty());
    anna.ok(&delete("HardDelete", &anna.message_id("Archive", 1).await)).await;
    anna.ok(&delete("MoveToDeletedItems", &anna.message_id("Archive", 2).await)).await;
    assert_eq!(counts(anna, ["INBOX", "Archive", "Trash"]).await, [1, 0, 2]);
}

#[tokio::test]
async fn messages_leave_a_shared_mailbox_with_an_entry_in_its_activity_log() {
    let server = TestServer::new().await;
    let (anna, ben) = (&server.anna, &server.ben);
    let id = add(anna, "INBOX", MESSAGE).await;
    let mut shared = (**anna.session.account()).clone();
    shared.state = AccountState::SharedMailbox;
    server.change(Change::PutAccount(Box::new(shared))).await;
    share_with_ben(&server, ShareAccess::Write).await;
    for verb in ["Copy", "Move"] {
        ben.ok(&transfer(verb, &folder("inbox"), &id, "")).await.find("ItemId");
    }
    assert_eq!((counts(anna, ["INBOX"]).await, counts(ben, ["INBOX"]).await), ([0], [2]));
    let log = stored(anna, SharedMailboxAuditEntry::FOLDER).await;
    assert!(log.len() == 1 && log[0].1.contains("Moved to another mailbox"), "{log:?}");
}

#[tokio::test]
async fn objects_are_copied_moved_and_deleted() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    anna.put_object(Class::Contacts, "c.vcf", CARD).await;
    let id = anna.object_id(Class::Contacts, "c.vcf").await;
    let copy = anna.ok(&transfer("Copy", &folder("contacts"), &id, "")).await.id("ItemId");
    let cards = anna.objects(Class::Contacts).await;
    assert_eq!(cards.iter().filter(|card| card.contains("FN:Cleo")).count(), 2);
    assert_eq!(cards.iter().filter(|card| card.contains("-card")).count(), 1);
    for to in ["inbox", "tasks"] {
        let response = anna.call(&transfer("Move", &folder(to), &id, "")).await;
        assert_eq!(response.codes(), ["ErrorMoveCopyFailed"]);
    }
    anna.ok(&transfer("Move", &folder("deleteditems"), &copy, "")).await;

    let view = posthouse_mailbox::MailboxView::for_owner(anna.session.account().clone());
    let other = folders::create_objects(&anna.session, &view, FolderUse::Contacts, "Other").await;
    let other = postcard::to_vec(&(1_u8, anna.id, 1_u8, other.unwrap())).unwrap();
    let other = format!("<t:FolderId Id='{}'/>", STANDARD.encode(other));
    let moved = anna.ok(&transfer("Move", &other, &id, "")).await.id("ItemId");
    anna.ok(&delete("MoveToDeletedItems", &moved)).await;
    let response = anna.call(&delete("HardDelete", &[id, copy, moved].concat())).await;
    assert_eq!(response.codes(), ["ErrorItemNotFound"; 3]);
}

#[tokio::test]
async fn junk_is_moved_and_its_external_author_is_blocked() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    let blocked = async || {
        server
            .documents(anna.id)
            .get::<SenderList>(anna.id.0)
            .await
            .unwrap()
            .unwrap_or_default()
            .block
    };
    let mut ids = String::new();
    for author in ["Cleo@remote.test", "ben@example.test", "*@remote.test"] {
        ids += &add(anna, "INBOX", &format!("From: {author}\r\n\r\n")).await;
    }
    assert!(anna.ok(&junk(true, false, &ids)).await.all("MovedItemId").is_empty());
    assert_eq!(stored(anna, "INBOX").await[0].0.flags.keywords, ["$Junk"]);
    let moved = anna.ok(&junk(true, true, &ids)).await.id("MovedItemId");
    assert_eq!(blocked().await, ["cleo@remote.test"]);
    anna.ok(&junk(false, true, &moved.replace("MovedItemId", "ItemId"))).await;
    assert_eq!((counts(anna, ["INBOX", "Junk"]).await, blocked().await.len()), ([1, 2], 0));
    assert!(!stored(anna, "INBOX").await[0].0.flags.keywords.contains(&"$Junk".into()));

    for (is_read, system) in [(true, Flags::SEEN), (false, 0)] {
        anna.ok(&mark_all(is_read, &folder("junkemail"))).await;
        assert!(stored(anna, "Junk").await.iter().all(|(item, _)| item.flags.system == system));
    }
}

#[tokio::test]
async fn read_only_share_refuses_every_write() {
    let server = TestServer::new().await;
    let (anna, ben) = (&server.anna, &server.ben);
    let (draft, own) = (add(anna, "Drafts", MESSAGE).await, add(ben, "INBOX", MESSAGE).await);
    let response = anna.ok(&create_attachment(&draft, &file("a", "data", ""))).await;
    anna.put_object(Class::Contacts, "c.vcf", CARD).await;
    let contact = anna.object_id(Class::Contacts, "c.vcf").await;
    share_with_ben(&server, ShareAccess::Read).await;
    let (before, drafts) = (stored(anna, "Drafts").await, annas_folder("drafts"));
    for request in [
        create(SAVE, &drafts, "Message", ""),
        create(SEND, &drafts, "Message", &recipient("To", "cleo@remote.test")),
        create(SAVE, "", "SuppressReadReceipt", &draft.replace("ItemId", "ReferenceItemId")),
        update(SAVE, &draft, &set_tag("0x7001", "String", "value")),
        send_item(&draft),
        create_attachment(&draft, &file("b", "data", "")),
        create_attachment(&contact, &file("ContactPicture.jpg", "JPEG", "")),
        delete_attachment(&response.id("AttachmentId")),
        delete("HardDelete", &draft),
        delete("HardDelete", &contact),
        transfer("Move", &folder("inbox"), &draft, ""),
        transfer("Move", &folder("deleteditems"), &contact, ""),
        transfer("Move", &drafts, &own, ""),
        transfer("Copy", &drafts, &own, ""),
        transfer("Copy", &annas_folder("contacts"), &contact, ""),
        junk(true, false, &draft),
        mark_all(true, &drafts),
    ] {
        assert_eq!(ben.call(&request).await.codes(), ["ErrorAccessDenied"], "{request}");
    }
    assert_eq!((stored(anna, "Drafts").await, server.spool().await), (before, Vec::new()));
    ben.ok(&transfer("Copy", &folder("contacts"), &contact, "")).await;
}
