//! Tests series whose overridden occurrences are items of their own in the source.

use super::{
    objects::{calendar, event, objects},
    *,
};

fn series(summary: &str) -> String {
    calendar(&format!(
        "BEGIN:VEVENT\r\nUID:s\r\nDTSTART:20300101T100000Z\r\nRRULE:FREQ=DAILY;COUNT=9\r\n\
         SUMMARY:{summary}\r\nEND:VEVENT\r\n"
    ))
}

fn occurrence(day: u8, summary: &str) -> String {
    calendar(&format!(
        "BEGIN:VEVENT\r\nUID:s\r\nRECURRENCE-ID:2030010{day}T100000Z\r\n\
         DTSTART:2030010{day}T150000Z\r\nSUMMARY:{summary}\r\nEND:VEVENT\r\n"
    ))
}

/// Runs the migration, which must have nothing to report, and returns the series' summaries.
async fn copy(site: &TestNode, source: &MockSource) -> String {
    let (_, report) = site.copy(source).await;
    assert!(report.remarks.is_empty(), "{report:?}");
    let stored = objects(site).await.remove("Calendar: s").and_then(|(_, it)| it.content);
    let text = String::from_utf8(stored.unwrap_or_default().to_vec()).unwrap();
    let mut all: Vec<_> = text.lines().filter_map(|line| line.strip_prefix("SUMMARY:")).collect();
    all.sort_unstable();
    all.join(" ")
}

async fn started() -> (TestNode, MockSource) {
    let source = MockSource::default();
    source.folder("Calendar", FolderRole::Calendar);
    (TestNode::new().await, source)
}

#[tokio::test(flavor = "multi_thread")]
async fn parts_are_merged_in_any_order_and_across_batches() {
    for position in 0..3 {
        let (site, source) = started().await;
        let mut parts = vec![occurrence(2, "b"), occurrence(3, "c")];
        parts.insert(position, series("a"));
        for part in &parts {
            let key = source.put("Calendar", part);
            // An item of this size is a batch of its own.
            source.edit(&key, |(item, _)| item.size = 64 << 20);
        }
        assert_eq!(copy(&site, &source).await, "a b c");
        source.take_fetch_count();
        assert_eq!(copy(&site, &source).await, "a b c");
        assert_eq!(source.take_fetch_count(), 0);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn later_runs_follow_each_part() {
    let (site, source) = started().await;
    let rewrite = |key: &str, text: String| {
        source.edit(key, |it| (it.0.version, it.1) = (text.clone(), text.into()));
    };
    let second = source.put("Calendar", &occurrence(2, "b"));
    assert_eq!(copy(&site, &source).await, "b");
    let master = source.put("Calendar", &series("a"));
    assert_eq!(copy(&site, &source).await, "a b");
    let third = source.put("Calendar", &occurrence(3, "c"));
    assert_eq!(copy(&site, &source).await, "a b c");
    rewrite(&master, series("a2"));
    assert_eq!(copy(&site, &source).await, "a2 b c");
    rewrite(&second, occurrence(2, "b2"));
    assert_eq!(copy(&site, &source).await, "a2 b2 c");
    source.remove(&third);
    assert_eq!(copy(&site, &source).await, "a2 b2");
    source.remove(&second);
    source.remove(&master);
    assert_eq!(copy(&site, &source).await, "");
}

#[tokio::test(flavor = "multi_thread")]
async fn different_events_with_one_uid_are_reported() {
    for texts in [[series("a"), series("b")], [event("s", "a"), event("s", "b")]] {
        let (site, source) = started().await;
        for text in &texts {
            source.put("Calendar", text);
        }
        let (progress, report) = site.copy(&source).await;
        assert_eq!((progress.imported.objects, progress.problems), (1, 1), "{report:?}");
        assert_eq!(report.remarks[0].why, "another item has the same UID");
    }
}
