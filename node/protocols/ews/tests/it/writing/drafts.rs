//! Tests that a draft and its attachments keep their ids.

use posthouse_directory::{Share, ShareAccess};

use super::{
    SAVE, add, attachment_names, create_attachment, delete_attachment, file, folder, set, stored,
    update,
};
use crate::{
    notifications::id_of,
    support::{Descendants, TestServer, TestUser},
};

/// Stores a draft without a body, and returns its `ItemId`.
pub async fn new_draft(user: &TestUser) -> String {
    add(user, "Drafts", "Subject: First\r\n\r\n").await
}

/// Changes the subject, and returns the `Id` in the response.
pub async fn edit(user: &TestUser, id: &str, subject: &str) -> String {
    id_of(&user.ok(&update(SAVE, id, &set("Subject", subject))).await, "ItemId")
}

pub async fn delete(user: &TestUser, id: &str) {
    user.ok(&format!("<DeleteItem DeleteType='HardDelete'><ItemIds>{id}</ItemIds></DeleteItem>"))
        .await;
}

#[tokio::test]
async fn every_response_has_the_first_id_of_a_draft() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    let id = new_draft(anna).await;
    let first = id_of(&anna.get_item(&id, "").await, "ItemId");
    assert_eq!(edit(anna, &id, "Second").await, first);
    let attached = anna.ok(&create_attachment(&id, &file("a.pdf", "PDF", ""))).await;
    assert_eq!(attached.find("AttachmentId").attribute("RootItemId").unwrap(), first);
    let shape = "<ItemShape><t:BaseShape>IdOnly</t:BaseShape></ItemShape>";
    let drafts = folder("drafts");
    let find =
        format!("<FindItem Traversal='Shallow'>{shape}<ParentFolderIds>{drafts}</ParentFolderIds>");
    for request in [
        format!("<GetItem>{shape}<ItemIds>{id}</ItemIds></GetItem>"),
        format!("{find}</FindItem>"),
        format!("{find}<QueryString>subject:Second</QueryString></FindItem>"),
        format!("<MoveItem><ToFolderId>{drafts}</ToFolderId><ItemIds>{id}</ItemIds></MoveItem>"),
    ] {
        assert_eq!(id_of(&anna.ok(&request).await, "ItemId"), first, "{request}");
    }
    // For IMAP and JMAP, each version is a new message.
    assert_eq!(stored(anna, "Drafts").await[0].0.uid, 3);
    delete(anna, &id).await;
    assert_eq!(stored(anna, "Drafts").await, []);
}

#[tokio::test]
async fn identical_attachments_are_deleted_in_any_order_and_only_once() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    let id = new_draft(anna).await;
    for order in [[0, 1, 2], [1, 0, 2], [1, 2, 0], [2, 1, 0]] {
        let added = anna.ok(&create_attachment(&id, &file("a.pdf", "PDF", "").repeat(3))).await;
        for (index, remaining) in order.into_iter().zip([2, 1, 0]) {
            let request = delete_attachment(&added.all("AttachmentId")[index].to_xml());
            anna.ok(&request).await;
            assert_eq!(anna.call(&request).await.codes(), ["ErrorItemNotFound"], "{order:?}");
            assert_eq!(attachment_names(&stored(anna, "Drafts").await[0].1).len(), remaining);
        }
    }
}

#[tokio::test]
async fn draft_keeps_its_id() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let id = new_draft(anna).await;
    let first = id_of(&anna.get_item(&id, "").await, "ItemId");
    let second = edit(anna, &id, "Second").await;
    assert_eq!(second, first);
    let item = anna.get_item(&format!("<t:ItemId Id='{second}'/>"), "").await;
    assert_eq!(item.get("Subject"), "Second");
    assert_eq!(stored(anna, "Drafts").await.len(), 1);
}

#[tokio::test]
async fn first_id_gives_another_user_no_access_to_a_private_draft() {
    let server = TestServer::new().await;
    let TestServer { anna, ben, .. } = &server;
    let drafts = server.stores.mailbox(server.mailbox("anna")).folder("Drafts").await.unwrap();
    server.change(Share::set(anna.id, drafts.id.0, ben.id, Some(ShareAccess::Write))).await;
    for (header, code) in [("", "NoError"), ("Sensitivity: Private\r\n", "ErrorItemNotFound")] {
        let id = add(anna, "Drafts", &format!("{header}Subject: First\r\n\r\n")).await;
        edit(anna, &id, "Second").await;
        let get = format!("<GetItem><ItemIds>{id}</ItemIds></GetItem>");
        for request in [get, update(SAVE, &id, &set("Subject", "Third"))] {
            assert_eq!(ben.call(&request).await.codes(), [code], "{request}");
        }
    }
}
