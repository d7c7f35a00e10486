use super::{database::TrackingDb, *};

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
        (text("c"), vec!["c"]),
        (text("spam.test"), vec!["c", "b"]),
        (text("ANN"), vec!["c", "a", "b"]),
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
    let want = [("accepted", 2), ("junk", 1), ("received", 2), ("refused", 1), ("sent", 1)];
    assert_eq!(counts, want.map(|(what, count)| (what.to_owned(), count)));
}

#[test]
fn search_matches_any_part_of_a_subject_and_ignores_case() {
    let folder = tempfile::tempdir().unwrap();
    let mut table = TrackingDb::open(&folder.path().join("x")).unwrap();
    let accepted = |id: &str, at: u64, subject: &str| TrackingEvent {
        subject: subject.into(),
        host: "192.0.2.1".into(),
        ..event(id, at, EventKind::Accepted, "Jörg@x.test", "b@y.test")
    };
    table
        .write(&[
            accepted("m1", DAY, "Grüße aus Köln"),
            accepted("m2", 2 * DAY, "100% of a_b"),
            accepted("m3", 3 * DAY, r#"ΟΔΟΣ "what":"failed" "junk":true"#),
            event("m1", 3 * DAY, EventKind::Failed, "Jörg@x.test", "b@y.test"),
        ])
        .unwrap();
    let text = |text: &str| TrackingQuery { text: text.into(), ..TrackingQuery::default() };
    let failed = Some(EventKind::Failed);
    for (search, want) in [
        (text("KÖLN"), vec!["m1"]),
        (text("GRÜSSE AUS"), vec!["m1"]),
        (text("οδος"), vec!["m3"]),
        (text("%"), vec!["m2"]),
        (text("_"), vec!["m2"]),
        (text("gr%ln"), vec![]),
        (text("192.0.2.1"), vec!["m3", "m2", "m1"]),
        (TrackingQuery { since: 2 * DAY, before: 3 * DAY, ..text("JÖR") }, vec!["m2"]),
        (TrackingQuery { what: failed, ..text("köln") }, vec!["m1"]),
        (TrackingQuery { what: failed, ..text("") }, vec!["m1"]),
        (TrackingQuery { junk: true, ..text("") }, vec![]),
    ] {
        assert_eq!(ids(&table, search.clone()), want, "{search:?}");
    }
}

#[test]
fn events_of_an_earlier_release_are_found_by_substring() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("x");
    let old = event("old", DAY, EventKind::Accepted, "anna@x.test", "b@x.test");
    TrackingDb::open(&path).unwrap().write(&[old]).unwrap();
    rusqlite::Connection::open(&path).unwrap().execute_batch("drop table search_text").unwrap();
    let search = TrackingQuery { text: "nna".into(), ..TrackingQuery::default() };
    assert_eq!(ids(&TrackingDb::open(&path).unwrap(), search), ["old"]);
}

#[test]
fn subjects_of_an_earlier_release_are_neither_shown_nor_searched() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("x");
    let [old, new] = ["old", "new"].map(|id| TrackingEvent {
        subject: r#"Dentist "subject_checked":true"#.into(),
        ..event(id, DAY, EventKind::Accepted, "anna@x.test", "b@x.test")
    });
    let (data, subject) = (serde_json::to_string(&old).unwrap(), new.subject.clone());
    let mut table = TrackingDb::open(&path).unwrap();
    table.write(&[old, new]).unwrap();
    let raw = rusqlite::Connection::open(&path).unwrap();
    raw.execute("update event set data = ? where id = 'old'", [data]).unwrap();
    let search = |text: &str| TrackingQuery { text: text.into(), limit: 9, ..Default::default() };
    assert_eq!(ids(&table, search("dentist")), ["new"]);
    let found = table.find(&search("anna")).unwrap();
    let subjects: Vec<_> = found.iter().map(|event| event.subject.as_str()).collect();
    assert_eq!(subjects, [subject.as_str(), "(subject withheld)"]);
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
    assert_eq!(ids(&table, TrackingQuery::default()), ["new", "old"], "a date erases nothing");
    table.expire_events(Timestamp(40 * DAY)).unwrap();
    table.expire_statistics(Timestamp(40 * DAY)).unwrap();
    assert_eq!(ids(&table, TrackingQuery::default()), ["new"]);
    assert_eq!(table.counts(0).unwrap().len(), 4, "days stay for a year");
}
