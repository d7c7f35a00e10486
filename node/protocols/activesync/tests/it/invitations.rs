//! An invitation after MeetingResponse, and repetitions of that command.

use posthouse_activesync::wbxml::{
    Element,
    tags::{
        air_sync, base, compose, email, item_operations, meeting_response as response, move_items,
    },
};

use crate::support::{CALENDAR, DRAFTS, INBOX, Phone, Server, TRASH, all, change, meeting, texts};

/// Returns Ben's phone, and the id of the first item in one of its folders.
async fn invited(version: &'static str, kind: u8) -> (Server, Phone, String) {
    let server = Server::start().await;
    server.put_event("anna", &meeting(9, "SUMMARY:Budget\nRRULE:FREQ=DAILY;COUNT=3")).await;
    let mut phone = server.phone("ben", version).await;
    let id = phone.first_item(kind).await;
    (server, phone, id)
}

async fn respond(phone: &Phone, id: &str, answer: u8, more: Option<Element>) {
    let fields = [response::UserResponse.text(answer), response::RequestId.text(id)];
    let request = response::MeetingResponse.of([response::Request.of(fields).with_all(more)]);
    assert_eq!(texts(&phone.call(request).await, response::Status), ["1"]);
}

/// Returns the numbers of messages in Ben's Inbox, Trash and Drafts.
async fn counts(server: &Server) -> [usize; 3] {
    let count = async |name| server.node.folder("ben", name).await.len();
    [count("INBOX").await, count("Trash").await, count("Drafts").await]
}

#[tokio::test]
async fn answered_invitation_goes_to_trash_and_its_id_stays_usable() {
    for version in ["14.1", "16.1"] {
        let (server, mut phone, id) = invited(version, INBOX).await;
        respond(&phone, &id, 1, None).await;
        assert_eq!(counts(&server).await, [0, 1, 0]);
        server.fail_over(&mut phone);
        respond(&phone, &id, 1, None).await;

        let fetch = item_operations::Fetch.of([air_sync::ServerId.text(&id)]);
        let fetched = phone.call(item_operations::ItemOperations.of([fetch])).await;
        assert_eq!(texts(&fetched, item_operations::Status), ["1", "1"]);

        let reply = compose::SmartReply.of([
            compose::ClientId.text(1),
            compose::Source.of([compose::ItemId.text(&id)]),
            compose::Mime.opaque("To: anna@example.test\r\nSubject: Re\r\n\r\nGladly.\r\n"),
        ]);
        assert_eq!(phone.call(reply).await, compose::SmartReply.empty());

        let delete = air_sync::Delete.of([air_sync::ServerId.text(&id)]);
        let synced = phone.sync(INBOX, [change(&id, [email::Read.flag(true)]), delete]).await;
        assert!(!synced.has(air_sync::Responses), "{synced:?}");
        assert_eq!(texts(&phone.sync(TRASH, []).await, email::Read), ["1"]);
    }
}

#[tokio::test]
async fn answered_invitation_can_be_moved_by_its_old_id() {
    for (kind, expected) in [(TRASH, [0, 1, 0]), (DRAFTS, [0, 0, 1])] {
        let (server, mut phone, id) = invited("14.1", INBOX).await;
        respond(&phone, &id, 3, None).await;
        assert_eq!(counts(&server).await, [0, 1, 0]);
        let request = move_items::MoveItems.of([move_items::Move.of([
            move_items::SrcMsgId.text(&id),
            move_items::SrcFldId.text(phone.folder(INBOX)),
            move_items::DstFldId.text(phone.folder(kind)),
        ])]);
        let moved = phone.call(request.clone()).await;
        assert_eq!(phone.call(request).await, moved);
        assert_eq!(texts(&moved, move_items::DstMsgId), [phone.first_item(kind).await]);
        assert_eq!(counts(&server).await, expected);
    }
}

#[tokio::test]
async fn invitation_stays_after_a_response_to_one_occurrence() {
    let (server, mut phone, id) = invited("16.1", INBOX).await;
    respond(&phone, &id, 3, Some(response::InstanceId.text("2090-01-03T09:00:00.000Z"))).await;
    assert_eq!(counts(&server).await, [1, 0, 0]);
    assert!(all(&phone.sync(INBOX, []).await, air_sync::Delete).is_empty());
}

#[tokio::test]
async fn repeated_response_with_a_comment_is_sent_once() {
    for kind in [INBOX, CALENDAR] {
        let (server, mut phone, id) = invited("16.1", kind).await;
        for (answer, comment, replies) in
            [(1, "Late", 1), (1, "Late", 1), (1, "Early", 2), (2, "Early", 3), (2, "Early", 3)]
        {
            let body = base::Body.of([base::Type.text(1), base::Data.text(comment)]);
            respond(&phone, &id, answer, Some(response::SendResponse.of([body]))).await;
            assert_eq!(server.inbox("anna").await.len(), replies, "{answer} {comment}");
            server.fail_over(&mut phone);
        }
    }
}
