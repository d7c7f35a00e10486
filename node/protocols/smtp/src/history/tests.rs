use super::*;

const DAY: u64 = 24 * 3600 * 1000;

fn event(id: &str, at: u64, what: What, from: &str, to: &str) -> Event {
    let (id, from, to) = (id.to_owned(), from.to_owned(), vec![to.to_owned()]);
    Event { id, at, what, from, to, size: 10, ..Event::default() }
}

fn ids(table: &Table, search: Search) -> Vec<String> {
    let found = table.find(&Search { limit: 10, ..search }).unwrap();
    let mut ids: Vec<String> = found.into_iter().map(|event| event.id).collect();
    ids.dedup();
    ids
}

#[test]
fn messages_are_found_by_address_domain_and_id_with_all_that_happened() {
    let folder = tempfile::tempdir().unwrap();
    let mut table = Table::open(&folder.path().join("x")).unwrap();
    let junk =
        Event { junk: true, ..event("c", 40 * DAY, What::Accepted, "s@spam.test", "anna@us.test") };
    table
        .write(&[
            event("a", 40 * DAY, What::Accepted, "Anna@us.test", "bob@out.test"),
            event("b", 40 * DAY, What::Refused, "s@spam.test", "anna@us.test"),
            event("a", 40 * DAY + 5, What::Sent, "anna@us.test", "bob@out.test"),
            junk,
        ])
        .unwrap();
    let text = |text: &str| Search { text: text.into(), ..Search::default() };
    for (search, want) in [
        (Search::default(), vec!["c", "a", "b"]),
        (text("BOB@out.test"), vec!["a"]),
        (text("anna@us.test"), vec!["c", "a", "b"]),
        (text("@spam.test"), vec!["c", "b"]),
        (text("b"), vec!["b"]),
        (text("x' or 1=1 --"), vec![]),
        (Search { what: Some(What::Sent), ..Search::default() }, vec!["a"]),
        (Search { junk: true, ..text("anna@us.test") }, vec!["c"]),
        (Search { since: 41 * DAY, ..Search::default() }, vec![]),
    ] {
        assert_eq!(ids(&table, search.clone()), want, "{search:?}");
    }
    let whole = table.find(&Search { limit: 1, ..text("bob@out.test") }).unwrap();
    assert_eq!(
        whole.iter().map(|event| event.what).collect::<Vec<_>>(),
        [What::Accepted, What::Sent]
    );
    let counts: Vec<(String, u64)> =
        table.counts(0).unwrap().into_iter().map(|count| (count.what, count.messages)).collect();
    let want = [("accepted", 2), ("junk", 1), ("refused", 1), ("sent", 1)];
    assert_eq!(counts, want.map(|(what, count)| (what.to_owned(), count)));
}

#[test]
fn a_report_counts_once_and_several_are_added_up() {
    let folder = tempfile::tempdir().unwrap();
    let mut table = Table::open(&folder.path().join("x")).unwrap();
    let row = Row {
        domain: "us.test".into(),
        source: "192.0.2.1".into(),
        right: 2,
        wrong: 1,
        ..Row::default()
    };
    let report = |id: &str| Received {
        by: "big.test".into(),
        id: id.into(),
        until: 50,
        rows: vec![row.clone()],
    };
    table.write_reports(&[report("1"), report("1"), report("2")]).unwrap();
    let found = table.reports(0).unwrap();
    assert_eq!((found.len(), found[0].right, found[0].wrong), (1, 4, 2));
    assert_eq!(table.reports(51).unwrap(), []);
}

#[test]
fn what_is_older_than_a_month_goes() {
    let folder = tempfile::tempdir().unwrap();
    let mut table = Table::open(&folder.path().join("x")).unwrap();
    table.write(&[event("old", DAY, What::Accepted, "a@x.test", "b@x.test")]).unwrap();
    table.write(&[event("new", 40 * DAY, What::Accepted, "a@x.test", "b@x.test")]).unwrap();
    assert_eq!(ids(&table, Search::default()), ["new"]);
    assert_eq!(table.counts(0).unwrap().len(), 2, "days stay for a year");
}
