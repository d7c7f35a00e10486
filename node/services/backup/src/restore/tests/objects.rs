//! Tests restoring calendars and address books.

use posthouse_store::{
    ObjectChange, ObjectKind, ObjectMetadata, ObjectSelector, Precondition, Property, SpoolId,
};

use super::*;

fn event(ident: &str, title: &str) -> Bytes {
    format!(
        "BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nUID:{ident}\r\nSUMMARY:{title}\r\nORGANIZER:mailto:anna@example.test\r\n\
         ATTENDEE:mailto:ben@example.net\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n"
    )
    .into()
}

async fn change(fixture: &RestoreFixture, change: ObjectChange) {
    let response = fixture.request(Request::ChangeObjects { mailbox: fixture.anna, change }).await;
    assert!(!matches!(response, Response::Refused(_)), "{response:?}");
}

pub(super) async fn put(
    fixture: &RestoreFixture,
    path: &str,
    name: &str,
    (ident, title): (&str, &str),
) {
    let kind = if path.starts_with("/card") { ObjectKind::Contact } else { ObjectKind::Event };
    let facts = ObjectMetadata {
        ident: ident.into(),
        kind,
        first: 0,
        last: 9,
        flags: ObjectMetadata::MEETING,
    };
    put_object(fixture, path, name, facts, event(ident, title)).await;
}

async fn put_object(
    fixture: &RestoreFixture,
    path: &str,
    name: &str,
    facts: ObjectMetadata,
    text: Bytes,
) {
    let (folder, object) = (fixture.folder(fixture.anna, path).await, Message(text));
    let (name, precondition, mail) = (name.into(), Precondition::None, Vec::new());
    change(
        fixture,
        ObjectChange::Put {
            folder,
            name,
            object,
            facts,
            keep_schedule_tag: false,
            by: None,
            precondition,
            mail,
        },
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restores_calendars_and_contacts_without_sending_invitations() {
    const CALENDAR: &str = "/cal/calendar";
    const BOOK: &str = "/card/contacts";
    let fixture = RestoreFixture::new().await;
    fixture.restores.stores.mailbox(fixture.anna).object_folders_with_defaults(None).await.unwrap();
    for ident in ["stays", "changes", "goes"] {
        put(&fixture, CALENDAR, &format!("{ident}.ics"), (ident, "then")).await;
    }
    put(&fixture, BOOK, "ben.vcf", ("ben", "Ben")).await;
    let (point, original) = (fixture.world.back_up().await, fixture.snapshot(fixture.anna).await);
    put(&fixture, CALENDAR, "changes.ics", ("changes", "now")).await;
    put(&fixture, CALENDAR, "goes.ics", ("has its name", "now")).await;
    change(
        &fixture,
        ObjectChange::DiscardFolder { folder: fixture.folder(fixture.anna, BOOK).await },
    )
    .await;

    assert_eq!(
        fixture.restore(fixture.restore_request(point, Some(BOOK), RestoreMode::Missing)).await,
        [1, 0, 0]
    );
    assert_eq!(
        fixture.restore(fixture.restore_request(point, Some(CALENDAR), RestoreMode::Replace)).await,
        [1, 1, 1]
    );
    assert_eq!(fixture.snapshot(fixture.anna).await, original);
    assert_eq!(
        fixture.recoverable_hashes().await,
        hashes([event("changes", "now"), event("has its name", "now")])
    );

    let under = Some("of May".to_owned());
    assert_eq!(
        fixture
            .restore(RestoreRequest {
                under,
                ..fixture.restore_request(point, Some(CALENDAR), RestoreMode::Beside)
            })
            .await,
        [3, 0, 0]
    );
    let all = fixture
        .restores
        .stores
        .mailbox(fixture.anna)
        .object_folders_with_defaults(None)
        .await
        .unwrap();
    let copy = all.iter().rfind(|one| one.purpose == FolderUse::Calendar).unwrap();
    assert_eq!((copy.property(Property::NAME), copy.exists), (Some("Calendar (of May)"), 3));
    assert!(format!("{:?}", copy.properties).contains("<transparent/>"), "it keeps nobody busy");
    let spool = fixture.request(Request::Spool { after: SpoolId(0), limit: 9, due: None }).await;
    assert_eq!(spool, Response::Spool(Vec::new()));
}

#[tokio::test(flavor = "multi_thread")]
async fn object_that_has_become_private_is_restored_as_private() {
    let card = Bytes::from("BEGIN:VCARD\r\nVERSION:3.0\r\nUID:a\r\nFN:then\r\nEND:VCARD\r\n");
    for (path, kind, saved) in [
        ("/cal/calendar", ObjectKind::Event, event("a", "then")),
        ("/card/contacts", ObjectKind::Contact, card),
    ] {
        for mode in [RestoreMode::Beside, RestoreMode::Replace] {
            let fixture = RestoreFixture::new().await;
            let mailbox = fixture.restores.stores.mailbox(fixture.anna);
            mailbox.object_folders_with_defaults(None).await.unwrap();
            let facts =
                |flags| ObjectMetadata { ident: "a".into(), kind, first: 0, last: 9, flags };
            put_object(&fixture, path, "a", facts(0), saved.clone()).await;
            let point = fixture.world.back_up().await;
            put_object(&fixture, path, "a", facts(ObjectMetadata::PRIVATE), "now".into()).await;
            fixture.restore(fixture.restore_request(point, Some(path), mode)).await;

            let mut restored = Vec::new();
            for folder in mailbox.object_folders(None).await.unwrap() {
                restored
                    .extend(mailbox.objects(folder.id, ObjectSelector::All, true).await.unwrap());
            }
            assert!(restored.iter().all(|one| one.row.facts.flags == ObjectMetadata::PRIVATE));
            let texts =
                restored.iter().map(|one| str::from_utf8(one.content.as_ref().unwrap()).unwrap());
            let marks: Vec<_> = texts
                .filter(|text| text.contains(":then"))
                .map(|text| text.contains("CLASS:PRIVATE"))
                .collect();
            assert_eq!(marks, [true], "{path} {mode:?}");
        }
    }
}
