use rand::{RngExt as _, SeedableRng as _, rngs::StdRng, seq::IndexedRandom as _};

use super::*;
use crate::csv;

/// Returns one line per contact, and the subjects of the warnings.
fn read(text: &str) -> (Vec<String>, Vec<String>) {
    let table = parse(text).unwrap().unwrap();
    let property = |it: &ContactProperty| {
        format!("{}:{}", [&[it.name][..], &it.types].concat().join(";"), it.values.join(";"))
    };
    let contact =
        |all: &Vec<ContactProperty>| all.iter().map(property).collect::<Vec<_>>().join("|");
    let subjects = table.warnings.into_iter().map(|warning| warning.subject);
    (table.contacts.iter().map(contact).collect(), subjects.collect())
}

#[test]
fn exports_of_each_application_are_read() {
    let expected = "FN:Ida Holm|N:Holm;Ida;;;|ORG:Holm Ltd|EMAIL:ida@y.test|TEL;CELL:+49 1|\
                    ADR;HOME:;;Weg 1;Ulm;;01234;|BDAY:1980-05-19";
    for text in [
        "\"First Name\",\"Last Name\",\"Company\",\"Home Street\",\"Home City\",\
         \"Home Postal Code\",\"Mobile Phone\",\"Anniversary\",\"Birthday\",\"E-mail Address\",\
         \"E-mail Type\",\"E-mail Display Name\",\"Gender\",\"Priority\",\"Private\"\r\n\
         Ida,Holm,Holm Ltd,Weg 1,Ulm,01234,+49 1,0/0/00,5/19/1980,/o=Holm/cn=ida,EX,\
         Ida Holm (ida@y.test),Unspecified,Normal,False\r\n",
        "sep=;\nKontakte\n\nVorname;Nachname;Firma;Straße privat;Ort privat;Postleitzahl privat;\
         Mobiltelefon;E-Mail-Adresse;Geburtstag;Jahrestag;Geschlecht\n\
         Ida;Holm;Holm Ltd;Weg 1;Ulm;01234;'+49 1;ida@y.test;19.5.1980;0.0.00;Keine Angabe\n",
        "First Name\tLast Name\tDisplay Name\tPrimary Email\tMobile Number\tHome Address\t\
         Home City\tHome ZipCode\tOrganization\tBirth Year\tBirth Month\tBirth Day\t\n\
         Ida\tHolm\tIda Holm\tida@y.test\t+49 1\tWeg 1\tUlm\t01234\tHolm Ltd\t1980\t05\t19\t\n",
        "\u{feff}Vorname,Nachname,Primäre E-Mail-Adresse,Mobil-Tel.-Nr.,Privat: Adresse,\
         Privat: Ort,Privat: PLZ,Organisation,Geburtsjahr,Geburtsmonat,Geburtstag\n\
         Ida,Holm,ida@y.test,+49 1,Weg 1,Ulm,01234,Holm Ltd,1980,5,19\n",
    ] {
        assert_eq!(read(text), (vec![expected.to_owned()], vec![]), "{text}");
        assert!(is_address_book(text));
    }
}

#[test]
fn private_contacts_stay_private() {
    for (titles, cells, is_private) in [
        ("Private,Sensitivity", "False,Normal", false),
        ("Private,Sensitivity", "True,Normal", true),
        ("Privat,Vertraulichkeit", "Aus,Vertraulich", true),
    ] {
        let (contacts, _) = read(&format!("Name,{titles}\nIda,{cells}\n"));
        assert_eq!(contacts[0].ends_with("|CLASS:PRIVATE"), is_private, "{contacts:?}");
    }
}

#[test]
fn google_cells_with_several_values_become_several_properties() {
    for label in ["Type", "Label"] {
        let text = format!(
            "Given Name,Birthday,Labels,E-mail 1 - {label},E-mail 1 - Value,Phone 1 - {label},\
             Phone 1 - Value,Phone 2 - {label},Phone 2 - Value,Address 1 - {label},\
             Address 1 - Formatted,Address 1 - Street,Address 1 - City\n\
             Ida,--05-09,* myContacts ::: Golf,* Work,a@y.test ::: b@y.test,Mobile,1,Home Fax,2,\
             Home,A 1 Ulm ::: B 2 Hof,A 1 ::: B 2,Ulm ::: Hof\n"
        );
        let expected = "FN:Ida|N:;Ida;;;|BDAY:1604-05-09|CATEGORIES:Golf|\
            ADR;HOME:;;A 1;Ulm;;;|ADR;HOME:;;B 2;Hof;;;|EMAIL;WORK;PREF:a@y.test|\
            EMAIL;WORK:b@y.test|TEL;CELL:1|TEL;HOME;FAX:2";
        assert_eq!(read(&text), (vec![expected.to_owned()], vec![]));
    }
}

#[test]
fn order_of_day_and_month_is_detected_or_reported() {
    for (other, expected, warnings) in [
        ("19/5/1980", "1980-09-05", &[][..]),
        ("5/19/1980", "1980-05-09", &[]),
        ("1980-01-02", "1980-05-09", &["5/9/1980"]),
    ] {
        let (contacts, found) = read(&format!("Name,Birthday\nIda,5/9/1980\nOle,{other}\n"));
        assert_eq!(contacts[0], format!("N:;;;;|FN:Ida|BDAY:{expected}"));
        assert_eq!(found, warnings);
    }
}

#[test]
fn skipped_columns_rows_and_values_are_named() {
    let (contacts, warnings) = read(
        "Name,Email,Birthday,Hobby,Spouse,Email\nIda,none,,Golf,,b@y.test\nOle,,in May\n\
         ,,,Chess\nPia,,,,,,more\n",
    );
    assert_eq!(contacts.len(), 3);
    assert_eq!(warnings, ["Hobby", "Email", "line 2", "line 3", "line 4", "line 5"]);
}

#[test]
fn other_text_is_not_a_contact_table() {
    for text in ["", "Subject,Start Date\nTea,1/1/2027", "BEGIN:VCALENDAR\nEND:VCALENDAR"] {
        assert!(parse(text).unwrap().is_none(), "{text}");
    }
    assert_eq!(read("Email\nida@y.test").0, ["FN:ida@y.test|N:;;;;|EMAIL:ida@y.test"]);
    assert!(!is_address_book("Name,Email\nIda,ida@y.test"));
    let error = parse("Name,Email\n\"Ida,ida@y.test").unwrap_err();
    assert_eq!(error, "line 2: a quotation mark is not closed");
}

#[test]
fn every_random_row_is_imported_or_named() {
    let titles = ["Name", "Last Name", "Birthday", "Birth Month", "Phone 1 - Value", "Labels", "?"];
    let pieces = ["a", "ü", "@", ":::", "* ", "5", "/", ".", "--", "1980", ";", ",", "\"", "\n"];
    let mut random = StdRng::seed_from_u64(12);
    for _ in 0..500 {
        let mut header = vec!["Email"];
        header.extend(titles.sample(&mut random, 4));
        let rows = random.random_range(1..5);
        let mut text = csv::line(header);
        for _ in 0..rows {
            let mut cell =
                || (0..4).map(|_| *pieces.choose(&mut random).unwrap()).collect::<String>();
            text += &csv::line([&*format!("x{}", cell()), &cell(), &cell(), &cell(), &cell()]);
        }
        let table = parse(&text).unwrap().unwrap();
        let skipped = table.warnings.iter().filter(|it| it.reason.starts_with("the row")).count();
        assert_eq!(table.contacts.len() + skipped, rows, "{text}");
        let _ = parse(&text[..text.floor_char_boundary(random.random_range(0..text.len()))]);
    }
}
