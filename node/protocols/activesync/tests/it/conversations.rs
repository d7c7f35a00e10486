//! Moves of a conversation, including its future messages.

use posthouse_activesync::wbxml::tags::{email2, item_operations as tags};

use crate::support::{INBOX, Phone, Server, TRASH, find, texts};

/// Moves the conversation of the newest message in the Inbox to Trash, and returns the status.
async fn ignore_conversation(phone: &mut Phone) -> String {
    let id = find(&phone.sync(INBOX, []).await, email2::ConversationId).as_bytes().to_vec();
    let operation = tags::Move.of([
        tags::ConversationId.opaque(id),
        tags::DstFldId.text(phone.folder(TRASH)),
        tags::Options.of([tags::MoveAlways.empty()]),
    ]);
    let response = phone.call(tags::ItemOperations.of([operation])).await;
    texts(find(&response, tags::Move), tags::Status).concat()
}

#[tokio::test]
async fn future_messages_follow_their_conversation() {
    let server = Server::start().await;
    let first = b"Subject: Re: Lunch\r\nMessage-ID: <2@x>\r\nReferences: <1@x>\r\n\r\nYes\r\n";
    server.node.deliver(server.node.mailbox("anna"), first).await;
    assert_eq!(ignore_conversation(&mut server.phone("anna", "14.1").await).await, "1");
    let ben = server.phone("ben", "14.1").await;
    for (id, references) in [("1", "<1@x> <2@x>"), ("2", "<11@x>")] {
        let message = format!("To: anna@example.test\r\nReferences: {references}\r\n\r\nNo\r\n");
        ben.send_mail(id, &message).await;
    }
    let [other] = &server.inbox("anna").await[..] else { panic!("not one message") };
    assert!(other.contains("<11@x>"), "{other}");
    assert_eq!(server.node.folder("anna", "Trash").await.len(), 2);
}

#[tokio::test]
async fn nothing_is_moved_if_no_rule_can_be_made() {
    let server = Server::start().await;
    server.node.deliver(server.node.mailbox("anna"), b"Subject: No id\r\n\r\nHi\r\n").await;
    assert_eq!(ignore_conversation(&mut server.phone("anna", "14.1").await).await, "156");
    assert_eq!(server.inbox("anna").await.len(), 1);
}
