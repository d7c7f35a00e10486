//! Tests that each report compares the whole source with this server, whichever run copied an item.

use super::{
    company::remarks,
    objects::{calendar, event, part},
    *,
};

pub(super) fn counts(report: &MigrationReport) -> String {
    let line = |it: &crate::MigrationCount| format!("{:?} {}/{}", it.kind, it.arrived, it.found);
    report.counts.iter().map(line).collect::<Vec<_>>().join(", ")
}

#[tokio::test(flavor = "multi_thread")]
async fn counts_compare_the_source_with_what_has_arrived() {
    let (site, source) = (TestNode::new().await, MockSource::default());
    source.folder("Calendar", FolderRole::Calendar);
    source.folder("Contacts", FolderRole::Contacts);
    let [moved, deleted, _] = source.add("INBOX", ["a", "b", "c"]);
    let too_large = source.put("INBOX", &(message("large") + &"x\r\n".repeat(40_000)));
    let mixed = [("VEVENT", "1"), ("VEVENT", "2"), ("VTODO", "3"), ("VJOURNAL", "4")];
    source.put("Calendar", &calendar(&mixed.map(|(kind, uid)| part(kind, uid, "x")).concat()));
    let broken = source.put("Calendar", "no calendar");
    source.put("Contacts", "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:c\r\nFN:Ida\r\nEND:VCARD\r\n");
    let run = async |job| {
        let (progress, report) = site.execute(site.run(job, true), &source).await;
        assert_eq!(progress.counts, report.counts);
        counts(&report)
    };

    let copied = "Messages 3/4, Events 2/3, Contacts 1/1, Tasks 1/1, Notes 1/1";
    for (job, expected) in [
        (MigrationJob::Survey, "Messages 0/4, Events 0/2, Contacts 0/1"),
        (MigrationJob::DryRun, "Messages 0/4, Events 0/3, Contacts 0/1, Tasks 0/1, Notes 0/1"),
        (MigrationJob::Copy, copied),
        (MigrationJob::Copy, copied),
        (MigrationJob::DryRun, copied),
    ] {
        assert_eq!(run(job).await, expected, "{job:?}");
    }

    source.move_to(&moved, "Work");
    source.remove(&deleted);
    source.remove(&too_large);
    source.edit(&broken, |it| it.1 = event("5", "Repaired").into());
    let complete = "Messages 2/2, Events 3/3, Contacts 1/1, Tasks 1/1, Notes 1/1";
    assert_eq!(run(MigrationJob::Copy).await, complete);
}

#[tokio::test(flavor = "multi_thread")]
async fn later_reports_still_name_the_items_that_were_changed() {
    let (site, source) = (TestNode::new().await, MockSource::default());
    let [undated, labelled, _] = source.add("INBOX", ["undated", "labelled", "plain"]);
    source.edit(&undated, |it| it.0.received = None);
    source.flag(&labelled, 0, &[&"k".repeat(1000)]);
    source.put("INBOX", "Subject: nul\r\n\r\na\0b\r\n");

    let first = remarks(&site.copy(&source).await.1);
    assert_eq!(first.len(), 3, "{first:#?}");
    for (remark, cause) in first.iter().zip(["has no date", "keywords were omitted", "NUL bytes"]) {
        assert!(remark.contains(cause), "{remark}");
    }
    assert_eq!(remarks(&site.copy(&source).await.1), first);

    source.remove(&undated);
    assert_eq!(remarks(&site.copy(&source).await.1), first[1..]);
}
