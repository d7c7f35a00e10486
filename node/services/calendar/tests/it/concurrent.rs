//! Ben edits an outdated copy of Anna's event.

use std::future::ready;

use posthouse_calendar::{CalendarError, ClientCopy, NewContent, OnConflict};
use posthouse_directory::{Delegate, ShareAccess};

use crate::support::{Fixture, event};

/// Returns the merged event, or `None` for a conflict.
async fn merge(fixture: &Fixture, [base, edited, current]: [&str; 3]) -> Option<String> {
    let hers = fixture.annas_calendar().await;
    let view = fixture.share(ShareAccess::Write).await;
    let base = fixture.put(&hers, "a.ics", event("a", 9, base)).await.unwrap();
    let current = fixture.put(&hers, "a.ics", event("a", 9, current)).await.unwrap();
    let copy = ClientCopy::at(base.row.modseq);
    let edit = |_| ready(Ok::<_, CalendarError>(NewContent::new(event("a", 9, edited), false)));
    let merged = fixture.service.merge_edit(&view, &current, &copy, OnConflict::Refuse, edit).await;
    merged.unwrap().map(|content| String::from_utf8_lossy(&content.text).into_owned())
}

fn with_alarm(title: &str, minutes: u32) -> String {
    format!("SUMMARY:{title}\nBEGIN:VALARM\nACTION:AUDIO\nTRIGGER:-PT{minutes}M\nEND:VALARM")
}

#[tokio::test]
async fn reminders_conflict_only_if_the_editor_sees_and_changes_them() {
    let fixture = Fixture::start().await;
    let delegation = Delegate { owner: fixture.anna.id, delegate: fixture.ben.id };
    for (is_delegate, edited, is_merged) in [
        (false, "SUMMARY:New".to_owned(), true),
        (false, with_alarm("New", 10), true),
        (true, with_alarm("New", 5), true),
        (true, with_alarm("New", 10), false),
    ] {
        fixture.node.change(delegation.set(is_delegate)).await;
        let merged =
            merge(&fixture, [&with_alarm("Old", 5), &edited, &with_alarm("Old", 30)]).await;
        let expected = is_merged.then(|| event("a", 9, &with_alarm("New", 30)));
        assert_eq!(merged, expected, "{is_delegate} {edited}");
    }
}

#[tokio::test]
async fn version_that_was_private_is_no_base_for_another_user() {
    let fixture = Fixture::start().await;
    for (base, is_merged) in [("CLASS:PUBLIC", true), ("CLASS:PRIVATE", false)] {
        let merged = merge(&fixture, [base, "LOCATION:Hall", "SUMMARY:Tea"]).await;
        assert_eq!(merged.is_some(), is_merged, "{base}");
    }
}

#[tokio::test]
async fn possible_revert_is_a_conflict_if_the_base_is_unknown() {
    let fixture = Fixture::start().await;
    let view = fixture.annas_calendar().await;
    fixture.put(&view, "a.ics", event("a", 9, "SUMMARY:Old")).await.unwrap();
    let current = fixture.put(&view, "a.ics", event("a", 9, "SUMMARY:New")).await.unwrap();
    let copy = ClientCopy { may_be_older: true, ..ClientCopy::at(current.row.modseq) };
    for (title, is_merged) in [("New", true), ("Old", false), ("Third", false)] {
        let text = event("a", 9, &format!("SUMMARY:{title}\nLOCATION:Hall"));
        let edit = |_| ready(Ok::<_, CalendarError>(NewContent::new(text.clone(), false)));
        let merged =
            fixture.service.merge_edit(&view, &current, &copy, OnConflict::Refuse, edit).await;
        assert_eq!(merged.unwrap().is_some(), is_merged, "{title}");
    }
}
