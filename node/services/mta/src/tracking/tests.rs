use super::*;

const DAY: u64 = 24 * 3600 * 1000;

fn event(id: &str, at: u64, what: EventKind, from: &str, to: &str) -> TrackingEvent {
    let (id, from, to) = (id.to_owned(), from.to_owned(), vec![to.to_owned()]);
    TrackingEvent { id, at, what, from, to, size: 10, ..TrackingEvent::default() }
}

fn ids(table: &TrackingDb, search: TrackingQuery) -> Vec<String> {
    let found = table.find(&TrackingQuery { limit: 10, ..search }).unwrap();
    let mut ids: Vec<String> = found.into_iter().map(|event| event.id).collect();
    ids.dedup();
    ids
}

#[test]
fn search_by_address_domain_or_id_returns_all_events() {
    let folder = tempfile::tempdir().unwrap();
    let mut table = TrackingDb::open(&folder.path().join("x")).unwrap();
    let junk = TrackingEvent {
        junk: true,
        ..event("c", 40 * DAY, EventKind::Accepted, "s@spam.test", "anna@us.test")
    };
    table
        .write(&[
            event("a", 40 * DAY, EventKind::Accepted, "Anna@us.test", "bob@out.test"),
            event("b", 40 * DAY, EventKind::Refused, "s@spam.test", "anna@us.test"),
            event("a", 40 * DAY + 5, EventKind::Sent, "anna@us.test", "bob@out.test"),
            junk,
        ])
        .unwrap();
    let text = |text: &str| TrackingQuery { text: text.into(), ..TrackingQuery::default() };
    for (search, want) in [
        (TrackingQuery::default(), vec!["c", "a", "b"]),
        (text("BOB@out.test"), vec!["a"]),
        (text("anna@us.test"), vec!["c", "a", "b"]),
        (text("@spam.test"), vec!["c", "b"]),
        (text("b"), vec!["b"]),
        (text("x' or 1=1 --"), vec![]),
        (TrackingQuery { what: Some(EventKind::Sent), ..TrackingQuery::default() }, vec!["a"]),
        (TrackingQuery { junk: true, ..text("anna@us.test") }, vec!["c"]),
        (TrackingQuery { since: 41 * DAY, ..TrackingQuery::default() }, vec![]),
    ] {
        assert_eq!(ids(&table, search.clone()), want, "{search:?}");
    }
    let whole = table.find(&TrackingQuery { limit: 1, ..text("bob@out.test") }).unwrap();
    assert_eq!(
        whole.iter().map(|event| event.what).collect::<Vec<_>>(),
        [EventKind::Accepted, EventKind::Sent]
    );
    let counts: Vec<(String, u64)> =
        table.counts(0).unwrap().into_iter().map(|count| (count.what, count.messages)).collect();
    let want = [("accepted", 2), ("junk", 1), ("refused", 1), ("sent", 1)];
    assert_eq!(counts, want.map(|(what, count)| (what.to_owned(), count)));
}

#[test]
fn reports_are_deduplicated_and_aggregated() {
    let folder = tempfile::tempdir().unwrap();
    let mut table = TrackingDb::open(&folder.path().join("x")).unwrap();
    let row = ReportRow {
        domain: "us.test".into(),
        source: "192.0.2.1".into(),
        passed: 2,
        failed: 1,
        ..ReportRow::default()
    };
    let report = |id: &str| ReceivedReport {
        reporter: "big.test".into(),
        id: id.into(),
        until: 50,
        rows: vec![row.clone()],
    };
    table.write_reports(&[report("1"), report("1"), report("2")]).unwrap();
    let found = table.reports(0).unwrap();
    assert_eq!((found.len(), found[0].passed, found[0].failed), (1, 4, 2));
    assert_eq!(table.reports(51).unwrap(), []);
}

#[test]
fn events_expire_after_30_days() {
    let folder = tempfile::tempdir().unwrap();
    let mut table = TrackingDb::open(&folder.path().join("x")).unwrap();
    table.write(&[event("old", DAY, EventKind::Accepted, "a@x.test", "b@x.test")]).unwrap();
    table.write(&[event("new", 40 * DAY, EventKind::Accepted, "a@x.test", "b@x.test")]).unwrap();
    assert_eq!(ids(&table, TrackingQuery::default()), ["new"]);
    assert_eq!(table.counts(0).unwrap().len(), 2, "days stay for a year");
}
