//! Tests that every protocol finds a telephone number by its digits.

use anyhow::{Result, ensure};
use posthouse_tests::{
    cluster::{TIMEOUT, wait},
    node::TestNode,
};
use serde_json::json;

use super::clients::Clients;

/// Each stored number, with the searches that find it if the country is Germany.
const NUMBERS: &[(&str, &[&str])] = &[
    ("+49 30 4444-1", &["+493044441", "03044441"]),
    ("+49 (1234) 12345678", &["+49123412345678"]),
    ("(425) 555-0100", &["4255550100"]),
    ("030/123456-12", &["03012345612", "+49 30 12345612"]),
    ("01.23.45.67.89", &["0123456789"]),
    ("+49 (0)171 5550123", &["+491715550123", "00491715550123", "0171 5550123"]),
];

/// Checks that a search finds the company's and the personal contact in `row`, and no other.
fn expect_row(clients: &Clients<'_>, searched: &str, row: Option<usize>) -> Result<()> {
    let desk_phone =
        format!("(|(telephoneNumber={searched})(mobile={searched})(homePhone={searched}))");
    let find_people = format!("<FindPeople><QueryString>{searched}</QueryString></FindPeople>");
    for (protocol, response) in [
        ("LDAP", clients.ldap(&desk_phone, &["cn"])?),
        ("LDAP substring", clients.ldap(&format!("(telephoneNumber=*{searched}*)"), &["cn"])?),
        (
            "CardDAV",
            clients.carddav("company", searched)? + &clients.carddav("contacts", searched)?,
        ),
        ("JMAP", clients.jmap(&json!({ "phone": searched }))?.to_string()),
        ("webmail", clients.jmap(&json!({ "text": searched }))?.to_string()),
        ("ActiveSync", clients.activesync(true, searched)? + &clients.activesync(false, searched)?),
        ("EWS", clients.ews(&find_people)?),
    ] {
        for (book, other) in ["Company", "Personal"]
            .iter()
            .flat_map(|book| (0..NUMBERS.len()).map(move |at| (book, at)))
        {
            let name = format!("{book}Row{other}");
            let is_found = response.contains(&name);
            ensure!(is_found == (row == Some(other)), "{protocol}, {searched}, {name}: {response}");
        }
    }
    Ok(())
}

#[test]
fn every_protocol_finds_a_number_by_its_digits() -> Result<()> {
    let node = TestNode::start()?;
    let clients = Clients::new(&node)?;
    for (row, (stored, _)) in NUMBERS.iter().enumerate() {
        let (name, address) = (format!("row{row}"), format!("row{row}@far.test"));
        node.json(["contact", "add", &name, &address])?;
        let fields = [format!("display_name=CompanyRow{row}"), format!("person.phone={stored}")];
        node.json(["contact", "set", &name, &fields[0], &fields[1]])?;
        // The number is the third of its kind, for which Exchange has no field.
        let card = format!(
            "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:{name}\r\nFN:PersonalRow{row}\r\n\
             TEL;TYPE=WORK:1\r\nTEL;TYPE=WORK:2\r\nTEL;TYPE=WORK:{stored}\r\nEND:VCARD\r\n"
        );
        let path = format!("/dav/card/{}/contacts/{name}.vcf", clients.http.id);
        let response = clients.http.send("PUT", &path, &["Content-Type: text/vcard"], &card)?;
        ensure!(response.status == 201, "{response:?}");
    }
    // LDAP loads personal contacts in the background.
    let all = "telephoneNumber: 1\ntelephoneNumber: 2\ntelephoneNumber: +49 (0)171 5550123\n";
    wait(TIMEOUT, || {
        let entry = clients.ldap("(cn=PersonalRow5)", &["telephoneNumber"])?;
        ensure!(entry.contains(all), "{entry}");
        Ok(())
    })?;

    // Contacts say nothing about the company's country, but users do.
    expect_row(&clients, "03044441", None)?;
    node.json(["user", "set", "bob", "person.phone=+49 40 9876543"])?;
    for (row, (_, searches)) in NUMBERS.iter().enumerate() {
        searches.iter().try_for_each(|searched| expect_row(&clients, searched, Some(row)))?;
    }
    expect_row(&clients, "+33123456789", None)?;
    node.json(["setting", "set", "address_book.country_code", "33"])?;
    expect_row(&clients, "+33123456789", Some(4))
}
