//! Tests restoring calendars and address books.

use posthouse_store::{Facts, ObjectChange, ObjectKind, Only, Property, SpoolId};

use super::*;

fn event(ident: &str, title: &str) -> Bytes {
    format!(
        "BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nUID:{ident}\r\nSUMMARY:{title}\r\nORGANIZER:mailto:anna@example.test\r\n\
         ATTENDEE:mailto:ben@example.net\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n"
    )
    .into()
}

async fn change(lab: &Lab, change: ObjectChange) {
    let answer = lab.ask(Request::ChangeObjects { mailbox: lab.anna, change }).await;
    assert!(!matches!(answer, Response::Refused(_)), "{answer:?}");
}

async fn put(lab: &Lab, path: &str, name: &str, (ident, title): (&str, &str)) {
    let kind = if path.starts_with("/card") { ObjectKind::Contact } else { ObjectKind::Event };
    let facts = Facts { ident: ident.into(), kind, first: 0, last: 9, flags: Facts::MEETING };
    let (folder, object) = (lab.folder(lab.anna, path).await, Message(event(ident, title)));
    let (name, only, mail) = (name.into(), Only::Always, Vec::new());
    change(
        lab,
        ObjectChange::Put { folder, name, object, facts, quiet: false, by: None, only, mail },
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn calendars_and_address_books_come_back_and_nobody_is_invited() {
    const CALENDAR: &str = "/cal/calendar";
    const BOOK: &str = "/card/contacts";
    let lab = Lab::new().await;
    lab.restores.stores.object_folders(lab.anna, None).await.unwrap().unwrap();
    for ident in ["stays", "changes", "goes"] {
        put(&lab, CALENDAR, &format!("{ident}.ics"), (ident, "then")).await;
    }
    put(&lab, BOOK, "ben.vcf", ("ben", "Ben")).await;
    let (point, then) = (lab.world.back_up().await, lab.seen(lab.anna).await);
    put(&lab, CALENDAR, "changes.ics", ("changes", "now")).await;
    put(&lab, CALENDAR, "goes.ics", ("has its name", "now")).await;
    change(&lab, ObjectChange::Discard { folder: lab.folder(lab.anna, BOOK).await }).await;

    assert_eq!(lab.restore(lab.order(point, Some(BOOK), Way::Missing)).await, [1, 0, 0]);
    assert_eq!(lab.restore(lab.order(point, Some(CALENDAR), Way::Replace)).await, [1, 1, 1]);
    assert_eq!(lab.seen(lab.anna).await, then);
    assert_eq!(lab.binned().await, hashes([event("changes", "now"), event("has its name", "now")]));

    let under = Some("of May".to_owned());
    assert_eq!(
        lab.restore(Order { under, ..lab.order(point, Some(CALENDAR), Way::Beside) }).await,
        [3, 0, 0]
    );
    let all = lab.restores.stores.object_folders(lab.anna, None).await.unwrap().unwrap();
    let copy = all.iter().rfind(|one| one.purpose == FolderUse::Calendar).unwrap();
    assert_eq!((copy.property(Property::NAME), copy.exists), (Some("Calendar (of May)"), 3));
    assert!(format!("{:?}", copy.properties).contains("<transparent/>"), "it keeps nobody busy");
    let spool = lab.ask(Request::Spool { after: SpoolId(0), limit: 9, due: None }).await;
    assert_eq!(spool, Response::Spool(Vec::new()));
}
