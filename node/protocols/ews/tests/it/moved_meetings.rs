//! Requests about a meeting that another client has just moved. The tests call the item service,
//! because a request cannot be paused between its lookup and its write.

use std::{net::Ipv4Addr, sync::Arc};

use posthouse_auth::Service;
use posthouse_calendar::{CollectionView, FolderActor, NewFolder, PutRequest};
use posthouse_directory::ShareAccess;
use posthouse_groupware::itip::ParticipationStatus;
use posthouse_items::{
    ItemError, ItemSession, ObjectFolder,
    meetings::{self, Answer, Target},
    objects,
};
use posthouse_store::{FolderUse, Object};
use posthouse_testkit::{TestNode, allow_all_recipients};
use uuid::Uuid;

const MEETING: &str = "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nBEGIN:VEVENT\r\nUID:review\r\n\
    DTSTAMP:20260101T000000Z\r\nDTSTART:20900102T090000Z\r\nDURATION:PT1H\r\n\
    ORGANIZER:mailto:ben@far.test\r\nATTENDEE:mailto:anna@example.test\r\n\
    END:VEVENT\r\nEND:VCALENDAR\r\n";

struct MovedMeeting {
    session: ItemSession,
    from: ObjectFolder,
    to: ObjectFolder,
    /// The meeting as it was in `from`.
    object: Object,
}

async fn add_calendar(session: &ItemSession) -> ObjectFolder {
    let owner = session.account().id;
    let actor = FolderActor::user(session.account());
    let new = NewFolder::new(FolderUse::Calendar, Vec::new());
    let folder = session.service.calendar.add_folder(&actor, owner, new).await.unwrap();
    ObjectFolder { view: CollectionView::for_owner(owner, &folder, &[]) }
}

async fn move_meeting(node: &TestNode) -> MovedMeeting {
    let calendar = node.calendar_service(allow_all_recipients());
    let session = ItemSession {
        service: node.item_service(calendar.clone(), Arc::new(node.new_mta())),
        identity: node.sign_in("anna", Service::Ews).await,
        client: Ipv4Addr::LOCALHOST.into(),
        salt: Uuid::nil(),
    };
    let from = add_calendar(&session).await;
    let to = add_calendar(&session).await;
    let put = PutRequest {
        name: "review.ics".into(),
        existing: None,
        text: MEETING.into(),
        send_messages: false,
    };
    let id = calendar.put_object(session.account(), &from.view, put).await.unwrap().id;
    let object = from.object(&session, id).await.unwrap();
    objects::move_to(&session, &from, id, &to).await.unwrap();
    MovedMeeting { session, from, to, object }
}

#[tokio::test]
async fn response_does_not_duplicate_a_meeting_that_was_just_moved() {
    let node = TestNode::builder().users(&["anna"]).start().await;
    let MovedMeeting { session, from, object, .. } = move_meeting(&node).await;
    let invitation = Some(MEETING.replace("VERSION:2.0", "VERSION:2.0\r\nMETHOD:REQUEST"));
    let target = Target { calendar: from.clone(), stored: Some(object), invitation };
    let answer = Answer {
        response: ParticipationStatus::Accepted,
        occurrence: None,
        sends_reply: false,
        comment: None,
    };
    let error = meetings::respond_to(&session, target, &answer).await.err();
    assert!(matches!(error, Some(ItemError::Unavailable(_))), "{error:?}");
    let left = session.service.calendar.object_named(&from.view, "review.ics").await.unwrap();
    assert!(left.is_none());
}

#[tokio::test]
async fn repeated_move_succeeds_only_with_write_access() {
    let node = TestNode::builder().users(&["anna"]).start().await;
    let MovedMeeting { session, from, to, object } = move_meeting(&node).await;
    let id = object.row.id;
    assert_eq!(objects::move_to(&session, &from, id, &to).await, Ok(()));
    let to =
        ObjectFolder { view: session.service.calendar.shared_view(to.view, ShareAccess::Read) };
    assert_eq!(objects::move_to(&session, &from, id, &to).await, Err(ItemError::Denied));
}
