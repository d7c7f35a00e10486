use proptest::prelude::*;

use super::*;

const LINES: &str = "UID:1\r\nFN:Dr Anna Berg (Lab)\r\nN:Berg;Anna;Maria,Luise;Dr;\r\n\
    ORG:Acme;Research;North\r\nitem1.EMAIL;type=INTERNET:a@x.test\r\nitem1.X-ABLabel:club\r\n\
    EMAIL:b@x.test\r\nEMAIL:c@x.test\r\nEMAIL:d@x.test\r\nTEL;TYPE=work:1\r\nTEL;TYPE=work:2\r\n\
    TEL;TYPE=work:3\r\nTEL;VALUE=uri;TYPE=\"cell,voice\":tel:+4\r\nTEL:5\r\n\
    ADR;TYPE=work:Box 7;Floor 2;Main St 1;Ulm;;89073;DE\r\nADR;TYPE=work:;;Side St;Bonn;;;\r\n\
    NOTE:One\\ntwo \r\n three\r\nNOTE:Second\r\nURL:https://a.test\r\nURL:https://b.test\r\n\
    CATEGORIES:Z,A\r\nX-CUSTOM;A=b:kept\r\n";

fn cards() -> [String; 2] {
    [
        ("3.0", "BDAY;X-APPLE-OMIT-YEAR=1604:1604-05-17\r\nPHOTO;ENCODING=b;TYPE=JPEG:/9j/AAAA"),
        ("4.0", "BDAY:--0517\r\nPHOTO:data:image/jpeg;base64,/9j/AAAA"),
    ]
    .map(|(version, more)| {
        format!("BEGIN:VCARD\r\nVERSION:{version}\r\n{LINES}{more}\r\nEND:VCARD\r\n")
    })
}

fn read(card: &str) -> Contact {
    Contact::read(card.as_bytes()).unwrap()
}

fn apply(card: &str, patch: &ContactPatch) -> String {
    String::from_utf8(patch.apply(card.as_bytes(), 0).unwrap()).unwrap()
}

fn change(card: &str, field: Field, value: &str) -> String {
    let patch =
        ContactPatch { fields: [(field, value.to_owned())].into(), ..ContactPatch::default() };
    apply(card, &patch).replace("REV:19700101T000000Z\r\n", "")
}

fn editable_fields() -> Vec<Field> {
    let address = |(kind, _)| ADDRESS_PARTS.map(|(part, _)| Field::Address(kind, part));
    let others = [Field::Department, Field::Spouse, Field::FirstName];
    let entries = entry_fields().map(|(field, ..)| field);
    entries.chain(ADDRESSES.into_iter().flat_map(address)).chain(others).collect()
}

/// Returns the patch of a client that sends all of its fields.
fn returned(contact: &Contact) -> ContactPatch {
    let field = |field| (field, contact.get(field).replace('\n', "\r\n"));
    ContactPatch {
        fields: editable_fields().into_iter().map(field).collect(),
        birthday: Some(contact.birthday),
        anniversary: Some(contact.anniversary),
        categories: Some(contact.categories.clone()),
        picture: Some(contact.picture.clone()),
        display_name: Some(contact.get(Field::FileAs).to_owned()),
        sensitivity: Some(contact.sensitivity),
    }
}

#[test]
fn sensitivity_is_stored_as_the_class_of_each_version() {
    for (version, name) in [("3.0", "\nCLASS"), ("4.0", "\nX-CLASS")] {
        let mut card =
            format!("BEGIN:VCARD\r\nVERSION:{version}\r\nUID:1\r\nFN:Ida\r\nEND:VCARD\r\n");
        for (sensitivity, class) in [
            (Sensitivity::Private, "PRIVATE"),
            (Sensitivity::Confidential, "CONFIDENTIAL"),
            (Sensitivity::Normal, "PUBLIC"),
        ] {
            let patch = ContactPatch { sensitivity: Some(sensitivity), ..ContactPatch::default() };
            card = String::from_utf8(patch.apply(card.as_bytes(), 0).unwrap()).unwrap();
            assert!(card.contains(&format!("{name}:{class}")), "{card}");
            assert_eq!((card.matches("CLASS").count(), read(&card).sensitivity), (1, sensitivity));
        }
    }
}

#[test]
fn both_versions_are_read_alike_and_return_unchanged() {
    let [v3, v4] = cards();
    let contact = read(&v3);
    assert_eq!(contact, read(&v4));
    let phones = [PhoneKind::Business, PhoneKind::Business2, PhoneKind::Mobile, PhoneKind::Home];
    assert_eq!(phones.map(|kind| contact.get(Field::Phone(kind))), ["1", "2", "+4", "5"]);
    assert_eq!(contact.get(Field::Address(AddressKind::Other, AddressPart::City)), "Bonn");
    assert_eq!(contact.get(Field::Department), "Research, North");
    assert_eq!(contact.birthday, Some(AnnualDate { year: None, month: 5, day: 17 }));
    assert_eq!(contact.picture.as_deref(), Some(&b"\xff\xd8\xff\0\0\0"[..]));
    assert_eq!([apply(&v3, &returned(&contact)), apply(&v4, &returned(&contact))], [v3, v4]);
}

#[test]
fn change_rewrites_only_its_own_line() {
    for card in cards() {
        let street = Field::Address(AddressKind::Business, AddressPart::Street);
        for (field, value, old, new) in [
            (Field::Phone(PhoneKind::Business2), "9", "work:2", "work:9"),
            (Field::Email(1), "\"B\" <e@x.test>", "b@x.test", "e@x.test"),
            (street, "High St", "Main St 1", "High St"),
            (Field::Company, "Apex", "Acme", "Apex"),
            (Field::Spouse, "Ole", "END:", "X-MS-SPOUSE:Ole\r\nEND:"),
            (Field::FileAs, "Berg, Anna", "", ""),
        ] {
            let changed = change(&card, field, value);
            assert_eq!(changed.to_lowercase(), card.replace(old, new).to_lowercase());
            assert!(changed.lines().filter(|line| !card.contains(line)).count() <= 1, "{changed}");
        }
        assert!(change(&card, Field::Email(0), "e@x.test").contains("item1.EMAIL"));
    }
}

#[test]
fn emptied_slot_stays_empty_until_another_client_edits_the_card() {
    let [card, _] = cards();
    let card = change(&card, Field::Email(0), "");
    let emails = |card: &str| [0, 1, 2].map(|at| read(card).get(Field::Email(at)).to_owned());
    assert_eq!(emails(&card), ["", "b@x.test", "c@x.test"]);
    assert_eq!(emails(&card.replace("EMAIL:b@x.test\r\n", "")), ["c@x.test", "d@x.test", ""]);
}

#[test]
fn placeholder_for_no_date_is_not_stored() {
    for year in [1, 1601, 4501] {
        let birthday = Some(Some(AnnualDate { year: Some(year), month: 1, day: 1 }));
        let card = apply(&cards()[0], &ContactPatch { birthday, ..ContactPatch::default() });
        assert!(!card.contains("BDAY"), "{card}");
    }
}

#[test]
fn birthday_without_a_year_is_written_in_the_form_of_the_version() {
    let birthday = Some(AnnualDate { year: None, month: 2, day: 29 });
    let patch = ContactPatch { birthday: Some(birthday), ..ContactPatch::default() };
    for (card, expected) in cards().iter().zip([":1604-02-29\r\n", "BDAY:--0229\r\n"]) {
        let card = apply(card, &patch);
        assert!(card.contains(expected) && read(&card).birthday == birthday, "{card}");
    }
}

#[test]
fn display_name_follows_the_name_and_substitutes_for_it() {
    let card = "BEGIN:VCARD\r\nVERSION:4.0\r\nUID:1\r\nFN:Anna\r\nEND:VCARD\r\n";
    assert_eq!(read(card).get(Field::FirstName), "Anna");
    assert_eq!(apply(card, &returned(&read(card))), card);
    let renamed = change(card, Field::LastName, "Berg");
    assert!(renamed.contains("FN:Anna Berg\r\nN:Berg;Anna;;;\r\n"), "{renamed}");
}

#[test]
fn chosen_filing_name_is_kept_and_a_generated_one_follows_the_name() {
    let card =
        "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:1\r\nFN:Eva Berg\r\nN:Berg;Eva;;;\r\nEND:VCARD\r\n";
    for (sent, after_rename) in
        [("Plumber; (Eva)", "Plumber; (Eva)"), ("Berg, Eva", "Koch, Eva"), ("Eva Berg", "Eva Koch")]
    {
        let filed = change(card, Field::FilingName, sent);
        assert_eq!([read(&filed).file_as(), read(&filed).get(Field::FileAs)], [sent, "Eva Berg"]);
        assert_eq!(
            read(&filed.replace("Eva Berg\r", "Eva Koch\r").replace("N:Berg", "N:Koch")).file_as(),
            after_rename
        );
        assert_eq!(change(&filed, Field::FilingName, ""), card);
    }
}

#[test]
fn entry_that_moves_to_another_slot_keeps_its_line() {
    let work = [PhoneKind::Business, PhoneKind::Business2].map(Field::Phone);
    for (fields, first, second, value) in [
        (
            [0, 1].map(Field::Email),
            "EMAIL;TYPE=WORK:w@x.test",
            "EMAIL;TYPE=HOME:h@x.test",
            "h@x.test",
        ),
        (
            [0, 1].map(Field::InstantMessaging),
            "IMPP;TYPE=WORK:sip:w",
            "IMPP;TYPE=HOME:sip:h",
            "sip:h",
        ),
        (work, "TEL;TYPE=WORK;X-A=desk:1", "TEL;TYPE=WORK;X-A=lab:2", "2"),
    ] {
        let card = format!(
            "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:1\r\nFN:A\r\n{first}\r\n{second}\r\nEND:VCARD\r\n"
        );
        let fields = fields.into_iter().zip([value.to_owned(), String::new()]).collect();
        let changed = apply(&card, &ContactPatch { fields, ..ContactPatch::default() });
        assert!(changed.contains(second) && !changed.contains(first), "{changed}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..Default::default() })]

    /// The client is never sent its own changes, so the server must agree with it after each one.
    #[test]
    fn slots_agree_with_the_client_after_any_edits(
        version in 0..2_usize,
        rounds in prop::collection::vec(
            prop::collection::vec((prop::sample::select(editable_fields()), "([a-cü;,:\\\\]{1,3})?"), 1..12),
            1..5,
        ),
    ) {
        let mut card = cards()[version].clone();
        let mut client = read(&card);
        for edits in rounds {
            edits.iter().for_each(|(field, value)| client.set(*field, value));
            card = apply(&card, &returned(&client));
            let stored = read(&card);
            client.set(Field::FileAs, stored.get(Field::FileAs));
            prop_assert_eq!(&stored, &client, "{}", card);
            prop_assert_eq!(&apply(&card, &returned(&client)), &card);
        }
        for hidden in ["EMAIL:d@x.test", "TEL;TYPE=work:3", "NOTE:Second", "X-CUSTOM;A=b:kept"] {
            prop_assert!(card.contains(hidden), "{}", card);
        }
    }
}
