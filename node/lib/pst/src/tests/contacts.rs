//! Contacts and contact groups.

use posthouse_exchange::{
    contact::{AnnualDate, Contact, Field, GroupMember, group_members},
    mapi::{ItemClass, PropertyType},
};

use super::*;

fn contact() -> TestItem {
    TestItem::new("IPM.Contact", "")
}

fn read(item: TestItem) -> Contact {
    Contact::read(&Imported::items(&[item]).contents[0]).unwrap()
}

#[test]
fn every_text_field_of_the_shared_table_arrives() {
    let fields = ItemClass::Contact.properties().filter_map(|(_, kind, field)| match field {
        F::Contact(field) if kind == PropertyType::String => Some(field),
        _ => None,
    });
    let value = |field: Field| format!("{field:?}@a.test").replace(['(', ')', ' ', ','], "");
    let fields: Vec<_> = fields.collect();
    let found = read(
        fields.iter().fold(contact(), |item, field| item.with(F::Contact(*field), &*value(*field))),
    );
    assert!(fields.len() > 50);
    for field in fields {
        assert_eq!(found.get(field), value(field));
    }
}

#[test]
fn contact_with_only_a_display_name_or_subject_is_named() {
    for item in
        [contact().with(tags::DISPLAY_NAME, "Lind, Eva"), contact().with(F::Subject, "Lind, Eva")]
    {
        assert_eq!(read(item).get(Field::FileAs), "Lind, Eva");
    }
}

#[test]
fn birthday_keeps_its_date_in_every_zone() {
    for (instant, local) in [
        ("1959-12-31T15:00", None),
        ("1959-12-31T23:00", None),
        ("1959-12-31T11:00", None),
        ("1960-01-01T00:00", None),
        ("1960-01-01T10:00", None),
        ("1960-01-01T11:59", None),
        ("1959-12-31T10:00", Some("1960-01-01T00:00")),
        ("1960-01-01T00:00", Some("1955-05-05T00:00")),
    ] {
        let item = contact().with(F::Birthday, time(instant)).with(F::Anniversary, time(instant));
        let tags = [tags::LOCAL_BIRTHDAY, tags::LOCAL_ANNIVERSARY];
        let found = read(
            tags.into_iter().fold(item, |item, tag| item.with(tag, local.map_or("".into(), time))),
        );
        let expected = Some(AnnualDate { year: Some(1960), month: 1, day: 1 });
        assert_eq!((found.birthday, found.anniversary), (expected, expected), "{instant}");
    }
}

#[test]
fn photo_arrives_and_what_a_card_cannot_hold_is_named() {
    let item = contact()
        .with(F::IsPrivate, true)
        .with(Tag(0x3A43), "Chess")
        .with_attachment(TestItem::file("cv.pdf", b"pdf"))
        .with_attachment(
            TestItem::file("ContactPicture.jpg", b"jpeg").with(tags::IS_CONTACT_PHOTO, true),
        );
    let imported = Imported::items(&[item]);
    assert_eq!(Contact::read(&imported.contents[0]).unwrap().picture.unwrap(), b"jpeg");
    assert!(String::from_utf8_lossy(&imported.contents[0]).contains("\nCLASS:PRIVATE"));
    imported.assert_notes(&["\"cv.pdf\" was left out", "\"Hobbies\""]);
}

#[test]
fn group_has_its_members_whether_they_are_in_a_list_or_a_stream() {
    let ids = [one_off("Eva", "SMTP", "Eva@example.test"), one_off("Board", "MAPIPDL", "Unknown")];
    let group = TestItem::new("IPM.DistList", "Team");
    for item in [
        group
            .clone()
            .with(tags::GROUP_ONE_OFF_MEMBERS, Value::List(ids.clone().map(Value::Binary).into())),
        group.with(tags::GROUP_STREAM, [vec![1; 28], ids.join(&[7; 5][..])].concat()),
    ] {
        let imported = Imported::items(&[item]);
        let found = Contact::read(&imported.contents[0]).unwrap();
        assert_eq!((found.is_group, found.get(Field::FileAs)), (true, "Team"));
        let eva = GroupMember::OneOff { name: "Eva".into(), address: "eva@example.test".into() };
        assert_eq!(group_members(&imported.contents[0]).unwrap(), [eva]);
        imported.assert_notes(&["\"Board\" was left out"]);
    }
}
