use rand::{
    SeedableRng as _,
    rngs::StdRng,
    seq::{IndexedRandom as _, SliceRandom as _},
};

use super::*;

/// Returns the members, or the first problem.
fn read(text: &str) -> Result<String, String> {
    let show = |row: MemberRow| match row.member {
        Ok(one) => Ok(format!("{} {} {:?}", one.address, one.name, one.status)),
        Err(error) => Err(format!("line {}: {error}", row.line)),
    };
    let rows = MemberTable::parse(text)?.rows.into_iter().map(show);
    Ok(rows.collect::<Result<Vec<_>, _>>()?.join("|"))
}

#[test]
fn tables_are_read_in_any_column_order_and_bad_rows_are_named() {
    let exported = csv::line(["a@x.test", "=1+1", "suspended"]);
    for (text, expected) in [
        ("", Ok("")),
        ("A@x.test\r\n", Ok("a@x.test  Subscribed")),
        ("Name,Mail\n\"Berg, Anna\",a@x.test", Ok("a@x.test Berg, Anna Subscribed")),
        (&exported, Ok("a@x.test =1+1 Suspended")),
        ("Address;Status\na@x.test;Unsubscribed", Ok("a@x.test  Unsubscribed")),
        ("suspended,Anna,a@x.test", Ok("a@x.test Anna Suspended")),
        ("a@x.test,A\u{1b}", Err("line 1: the name contains a control character")),
        ("a@x.test\nnobody", Err("line 2: there is no valid address")),
        ("a b@x.test", Err("line 1: there is no valid address")),
    ] {
        assert_eq!(read(text).as_deref().map_err(String::as_str), expected, "{text}");
    }
}

#[test]
fn exports_of_other_programs_are_read() {
    for text in [
        "Group Email,Member Email,Member Name\nold@x.test,a@x.test,Anna Berg",
        "#TYPE Recipient\nName,EmailAddresses,PrimarySmtpAddress\nAnna Berg,b@x.test,a@x.test",
        "Members of old@x.test\n\nVorname;Name;Adresse;E-Mail\nAnna;Berg;Weg 1;a@x.test",
        "Contact,Name\na@x.test,Anna Berg",
        "Anna Berg <a@x.test>",
    ] {
        assert_eq!(read(text).as_deref(), Ok("a@x.test Anna Berg Subscribed"), "{text}");
    }
    for text in ["a@x.test; Ben <b@x.test>;", "a@x.test, Ben <b@x.test>", "a@x.test\nb@x.test,Ben"]
    {
        assert_eq!(read(text).as_deref(), Ok("a@x.test  Subscribed|b@x.test Ben Subscribed"));
    }
    let full = format!("Address\n{}", "a@x.test\n".repeat(List::MAX_MEMBERS));
    assert_eq!(MemberTable::parse(&full).unwrap().rows.len(), List::MAX_MEMBERS);
}

#[test]
fn ambiguous_input_is_reported() {
    for (text, expected) in [
        ("a.x.test,subscribed\nb@x.test", "line 1: there is no valid address"),
        ("Address,Status\na@x.test,maybe", "line 2: the status \"maybe\" is unknown"),
        ("a@x.test,Anna,gone", "line 1: the meaning of \"gone\""),
        ("a@x.test,no", "line 1: the meaning of \"no\""),
        ("old@x.test,a@x.test\nold@x.test,b@x.test", "line 1: there are several addresses"),
        ("Address,Name\na@x.test,Anna,gone", "line 2: the line has more fields"),
        ("a@x.test\nAddress\nb@x.test", "line 1: the address is above"),
        ("Group Email,Email\ng@x.test,a@x.test\nh@x.test,b@x.test", "several groups"),
    ] {
        let error = read(text).unwrap_err();
        assert!(error.contains(expected), "{text}: {error}");
    }
}

#[test]
fn status_is_read_in_every_layout() {
    let mut random = StdRng::seed_from_u64(2);
    for (title, value, status) in [
        ("Status", "cleaned", "Suspended"),
        ("Status", "bounced", "Suspended"),
        ("Status", "Inactive", "Unsubscribed"),
        ("Status", "unsubscribe", "Unsubscribed"),
        ("Bemerkung", "abgemeldet", "Unsubscribed"),
        ("Opt-in", "", "Unsubscribed"),
        ("Opt-in", "TRUE", "Subscribed"),
        ("Unsubscribed", "2026-01-05", "Unsubscribed"),
        ("Unsubscribed", "no", "Subscribed"),
        ("Unsubscribed", "NULL", "Subscribed"),
        ("Opt-in", "on", "Subscribed"),
        ("nomail", "off", "Subscribed"),
        ("nomail", "on", "Unsubscribed"),
        ("nomail", "[U]", "Unsubscribed"),
        ("nomail", "[B]", "Suspended"),
        ("CLEAN_TIME", "2020-03-23", "Suspended"),
        ("Bounced", "yes", "Suspended"),
        ("Bounced", "never", "Subscribed"),
    ] {
        for _ in 0..50 {
            let mut columns =
                [("E-Mail", "a@x.test"), ("Name", "Anna"), ("Id", "7"), (title, value)];
            columns.shuffle(&mut random);
            let separator = csv::SEPARATORS.choose(&mut random).unwrap().to_string();
            let heading = ["", "Newsletter\n", "#TYPE x\r\n\r\n"].choose(&mut random).unwrap();
            let titles = columns.map(|(title, _)| title).join(&separator);
            let values = columns.map(|(_, value)| value).join(&separator);
            let text = format!("{heading}{titles}\n{values}");
            assert_eq!(read(&text), Ok(format!("a@x.test Anna {status}")), "{text}");
        }
    }
}

#[test]
fn invalid_row_keeps_its_address() {
    for text in ["Address,Status\na@x.test,maybe", "a@x.test,Anna,gone", "a@x.test,A\u{1b}"] {
        let error = MemberTable::parse(text).unwrap().rows.remove(0).member.err();
        assert_eq!(error.as_ref().and_then(RowError::address), Some("a@x.test"), "{text}");
    }
}
