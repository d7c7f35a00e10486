//! Changes from a phone that has not seen the latest version of an item.

use anyhow::{Context, Result};
use posthouse_tests::{
    activesync::{
        CALENDAR, CONTACTS, DRAFTS, Element, NOTES, Phone, TASKS, change,
        tags::{air_sync, calendar, contacts, email, notes, tasks},
    },
    cluster::{TIMEOUT, wait},
    dav::{DavClient, day, event},
    node::TestNode,
};

use super::{move_item, objects::only_object, phone_with, statuses};

const VERSIONS: [&str; 3] = ["14.0", "14.1", "16.1"];
/// The folder type of a calendar other than the default one.
const USER_CALENDAR: u8 = 13;

/// Returns all fields of an item, with one of them replaced.
fn with_field(item: &Element, field: Element) -> Vec<Element> {
    let tag = field.tag;
    item.children().iter().filter(|one| one.tag != tag).cloned().chain([field]).collect()
}

/// Uploads a change without downloading any, and returns the status of a failure.
fn upload(phone: &mut Phone, id: &str, item: &str, fields: Vec<Element>) -> Result<Option<u16>> {
    phone.folder_mut(id).parameters.push(air_sync::GetChanges.text(0));
    let response = phone.sync_once(id, &[change(item, fields)])?;
    phone.folder_mut(id).parameters.pop();
    Ok(statuses(&response).first().copied())
}

fn appointment() -> Vec<Element> {
    vec![calendar::StartTime.text("20900102T090000Z"), calendar::Subject.text("old")]
}

#[test]
fn whole_items_merge_by_field_and_own_changes_are_no_conflict() -> Result<()> {
    let node = TestNode::start()?;
    let mut other = Phone::set_up(&node, "anna", "other")?;
    for version in VERSIONS {
        let mut phone = phone_with(&node, version, "iPhone")?;
        for (kind, title, list, entry) in [
            (CALENDAR, calendar::Subject, calendar::Categories, calendar::Category),
            (CONTACTS, contacts::FirstName, contacts::Categories, contacts::Category),
            (TASKS, tasks::Subject, tasks::Categories, tasks::Category),
            (NOTES, notes::Subject, notes::Categories, notes::Category),
        ] {
            let id = phone.id(kind);
            let category = |name: &str| list.of([entry.text(name)]);
            let mut fields = if kind == CALENDAR { appointment() } else { vec![title.text("old")] };
            fields.push(category("Red"));
            let item = other.add(&id, fields)?;
            let copy = phone.sync(&id)?.items[&item].clone();
            assert_eq!(upload(&mut other, &id, &item, with_field(&copy, category("Blue")))?, None);
            for text in ["first", "second", "old"] {
                let status = upload(&mut phone, &id, &item, with_field(&copy, title.text(text)))?;
                assert_eq!(status, None, "{version} {kind} {text}");
                let stored = &other.sync(&id)?.items[&item];
                assert_eq!(stored.text_of(title), Some(text), "{version} {kind}");
                assert_eq!(stored.child(list), Some(&category("Blue")), "{version} {kind}");
            }
            let status = upload(&mut phone, &id, &item, with_field(&copy, category("Green")))?;
            assert_eq!(status, Some(7), "{version} {kind}");
            assert_eq!(phone.sync(&id)?.items[&item].child(list), Some(&category("Blue")));
        }
    }
    Ok(())
}

#[test]
fn change_after_the_phones_own_move_is_stored_unless_it_is_ambiguous() -> Result<()> {
    let node = TestNode::start()?;
    let dav = DavClient::new(&node, Vec::new(), "anna")?;
    let path = format!("/dav/cal/{}/sport/", dav.id);
    assert_eq!(dav.send("MKCALENDAR", &path, &[], "")?.status, 201);
    let mut other = Phone::set_up(&node, "anna", "other")?;
    let from = other.id(CALENDAR);
    let to = other.id(USER_CALENDAR);
    for version in VERSIONS {
        let mut phone = phone_with(&node, version, "iPhone")?;
        phone.sync(&to)?;
        for is_stale in [false, true] {
            let item = other.add(&from, appointment())?;
            let copy = phone.sync(&from)?.items[&item].clone();
            if is_stale {
                upload(&mut other, &from, &item, vec![calendar::Sensitivity.text(2)])?;
            }
            let moved = move_item(&phone, &item, &from, &to)?;
            let command = change(&moved, with_field(&copy, calendar::Subject.text("new")));
            phone.send(&phone.sync_request(&to, &[command]))?;
            let stored = &other.sync(&to)?.items[&moved];
            // A stale upload cannot be distinguished from one that resets the sensitivity.
            let subject = if is_stale { "old" } else { "new" };
            assert_eq!(stored.text_of(calendar::Subject), Some(subject), "{version}");
            assert_eq!(stored.text_of(calendar::Sensitivity) == Some("2"), is_stale, "{version}");
        }
    }
    Ok(())
}

#[test]
fn attendees_reply_is_no_conflict() -> Result<()> {
    let node = TestNode::start()?;
    let anna = DavClient::new(&node, Vec::new(), "anna")?;
    let bob = DavClient::new(&node, Vec::new(), "bob")?;
    let meeting_of = |dav: &DavClient| only_object(dav, &format!("/dav/cal/{}/calendar/", dav.id));
    let wait_for = |dav: &DavClient, part: &str| {
        wait(TIMEOUT, || {
            Some(meeting_of(dav)?).filter(|(_, text)| text.contains(part)).context("not delivered")
        })
    };
    let lines = format!(
        "DTSTART:{}T090000Z\r\nDURATION:PT1H\r\nSUMMARY:old\r\nORGANIZER:mailto:anna@example.test\r\n\
         ATTENDEE;PARTSTAT=NEEDS-ACTION:mailto:bob@example.test",
        day(3)
    );
    anna.put("meeting", &event("meeting", &lines))?;
    let mut phone = phone_with(&node, "16.1", "iPhone")?;
    let id = phone.id(CALENDAR);
    let item = phone.sync(&id)?.find(calendar::Subject, "old")?;
    let copy = phone.folders[&id].items[&item].clone();
    let (path, invitation) = wait_for(&bob, "NEEDS-ACTION")?;
    let accepted = invitation.replace("NEEDS-ACTION", "ACCEPTED");
    assert_eq!(bob.send("PUT", &path, &["Content-Type: text/calendar"], &accepted)?.status, 204);
    wait_for(&anna, "PARTSTAT=ACCEPTED")?;

    let fields = with_field(&copy, calendar::Subject.text("new"));
    assert_eq!(upload(&mut phone, &id, &item, fields)?, None);
    assert!(meeting_of(&anna)?.1.contains("PARTSTAT=ACCEPTED"));
    wait_for(&bob, "SUMMARY:new").map(drop)
}

#[test]
fn stale_edit_of_a_draft_is_a_conflict() -> Result<()> {
    let node = TestNode::start()?;
    let mut phone = Phone::set_up(&node, "anna", "one")?;
    let mut other = Phone::set_up(&node, "anna", "two")?;
    let drafts = phone.id(DRAFTS);
    let subject = |text: &str| vec![email::Subject.text(text)];
    phone.sync(&drafts)?;
    let id = phone.add(&drafts, subject("first"))?;
    other.sync(&drafts)?;
    for text in ["second", "third"] {
        assert_eq!(upload(&mut phone, &drafts, &id, subject(text))?, None);
    }
    assert_eq!(upload(&mut other, &drafts, &id, subject("stale"))?, Some(7));
    assert_eq!(other.sync(&drafts)?.find(email::Subject, "third")?, id);
    assert_eq!(upload(&mut other, &drafts, &id, subject("fourth"))?, None);
    Ok(())
}
