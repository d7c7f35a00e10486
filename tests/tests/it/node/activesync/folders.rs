//! The folder hierarchy, with shared folders.

use anyhow::Result;
use posthouse_tests::{
    activesync::{
        CALENDAR, DRAFTS, Element, INBOX, NOTES, Phone, change, delete,
        tags::{air_sync, calendar, email, folders, item_operations, resolve},
        wbxml::Tag,
    },
    dav::{DavClient, day, event},
    node::TestNode,
};

use super::{append, commands, imap, move_item, phone_with, statuses};

/// Sends a folder command twice, as after a lost response, and returns its status and new id.
fn edit(phone: &mut Phone, command: Tag, fields: &[Element]) -> Result<(u16, String)> {
    let request =
        command.of([folders::SyncKey.text(&phone.hierarchy_key)]).with_all(fields.to_vec());
    let (first, second) = (phone.send(&request)?, phone.send(&request)?);
    assert_eq!(first, second);
    if let Some(key) = second.text_of(folders::SyncKey) {
        phone.hierarchy_key = key.into();
    }
    Ok((
        second.parse(folders::Status).unwrap(),
        second.text_of(folders::ServerId).unwrap_or_default().into(),
    ))
}

fn named(parent: &str, name: &str, last: Element) -> [Element; 3] {
    [folders::ParentId.text(parent), folders::DisplayName.text(name), last]
}

#[test]
fn default_folders_are_listed_once_and_own_folders_can_be_edited() -> Result<()> {
    let node = TestNode::start()?;
    let mut imap = imap(&node, "anna")?;
    imap.ok("DELETE Drafts")?;
    imap.ok("RENAME Sent Mail/Sent")?;
    let (mut phone, mut other) =
        (Phone::set_up(&node, "anna", "one")?, Phone::set_up(&node, "anna", "two")?);
    for kind in 2..=10 {
        assert_eq!(phone.folders.values().filter(|one| one.kind == kind).count(), 1, "type {kind}");
    }
    let (inbox, drafts) = (phone.id(INBOX), phone.id(DRAFTS));
    let (status, projects) = edit(
        &mut phone,
        folders::FolderCreate,
        &named(&inbox, "Projects", folders::Type.text(12)),
    )?;
    let (_, child) =
        edit(&mut phone, folders::FolderCreate, &named(&projects, "Büro", folders::Type.text(12)))?;
    let (_, book) =
        edit(&mut phone, folders::FolderCreate, &named("0", "Suppliers", folders::Type.text(14)))?;
    assert_eq!((status, phone.folder_sync()?, other.folder_sync()?), (1, 0, 3));
    for (command, fields, expected) in [
        (folders::FolderCreate, named(&inbox, "Projects", folders::Type.text(12)), 2),
        (folders::FolderCreate, named("999999", "Lost", folders::Type.text(12)), 5),
        (folders::FolderCreate, named("0", "a/b", folders::Type.text(12)), 10),
        (folders::FolderUpdate, named("0", "Other", folders::ServerId.text(&drafts)), 3),
        (
            folders::FolderDelete,
            named("0", "", folders::ServerId.text(phone.id_by_name("Mail")?)),
            3,
        ),
        (folders::FolderUpdate, named(&child, "Loop", folders::ServerId.text(&projects)), 5),
        (folders::FolderUpdate, named("0", "Work", folders::ServerId.text(&projects)), 1),
        (folders::FolderUpdate, named("0", "Vendors", folders::ServerId.text(&book)), 1),
    ] {
        assert_eq!(edit(&mut phone, command, &fields)?.0, expected, "{fields:?}");
    }
    assert_eq!((phone.folder_sync()?, other.folder_sync()?), (0, 2));
    assert_eq!(
        (other.id_by_name("Work")?, &other.folders[&child].parent),
        (projects.clone(), &projects)
    );
    assert_eq!(other.id_by_name("Vendors")?, book);
    imap.ok("SELECT Work/B&APw-ro")?;
    imap.ok("UNSELECT")?;
    assert_eq!(edit(&mut phone, folders::FolderDelete, &[folders::ServerId.text(&projects)])?.0, 1);
    assert_eq!(other.folder_sync()?, 2);
    assert!(!other.folders.contains_key(&projects) && !other.folders.contains_key(&child));

    let outlook = phone_with(&node, "14.0", "WindowsOutlook15")?;
    assert!(outlook.folders.values().all(|one| ![NOTES, 14].contains(&one.kind)));
    Ok(())
}

#[test]
fn shared_folders_follow_rights_and_subscriptions() -> Result<()> {
    let node = TestNode::start()?;
    let mut owner = imap(&node, "bob")?;
    owner.ok("CREATE Team/Plans")?;
    append(&mut owner, "Team/Plans", "Budget", 0, "Hello.")?;
    owner.ok("SETACL Team/Plans anna lr")?;
    let mut phone = Phone::set_up(&node, "anna", "phone")?;
    let plans = phone.id_by_name("Team/Plans")?;
    assert!(phone.folders[&phone.folders[&plans].parent].name.contains("Bob"));
    let item = phone.sync(&plans)?.find(email::Subject, "Budget")?;

    // A change without the right is refused, and undone on the phone.
    let response = phone.sync_once(&plans, &[change(&item, [email::Read.flag(true)])])?;
    assert_eq!(
        (statuses(&response), phone.folders[&plans].values(email::Read)),
        (vec![6], vec!["0"])
    );
    let response = phone.sync_once(&plans, &[delete(&item)])?;
    assert_eq!((statuses(&response), commands(&response)), (vec![6], vec![air_sync::Add]));
    assert_eq!(edit(&mut phone, folders::FolderDelete, &[folders::ServerId.text(&plans)])?.0, 3);
    owner.ok("SETACL Team/Plans anna lrswite")?;
    assert_eq!(
        statuses(&phone.sync_once(&plans, &[change(&item, [email::Read.flag(true)])])?),
        [0; 0]
    );

    let mut viewer = imap(&node, "anna")?;
    let listed = viewer.ok("LIST \"\" *Plans")?.concat();
    let name = listed
        .split_once("\"/\" ")
        .unwrap()
        .1
        .split_inclusive("Plans")
        .next()
        .unwrap()
        .trim_start_matches('"');
    for (command, is_listed) in [("UNSUBSCRIBE", false), ("SUBSCRIBE", true)] {
        viewer.ok(&format!("{command} \"{name}\""))?;
        assert_eq!((phone.folder_sync()?, phone.folders.contains_key(&plans)), (2, is_listed));
    }
    phone.sync(&plans)?;
    owner.ok("DELETEACL Team/Plans anna")?;
    let response = phone.send(&phone.sync_request(&plans, &[]))?;
    assert_eq!(
        response
            .at(&[air_sync::Collections, air_sync::Collection, air_sync::Status])
            .unwrap()
            .as_text(),
        "12"
    );
    assert_eq!(phone.folder_sync()?, 2);
    Ok(())
}

#[test]
fn shared_calendars_show_only_what_the_right_allows() -> Result<()> {
    let node = TestNode::start()?;
    let (bob, date) = (DavClient::new(&node, Vec::new(), "bob")?, day(3));
    for (name, lines) in
        [("Budget", "T090000Z\r\nCLASS:PUBLIC"), ("Dentist", "T100000Z\r\nCLASS:PRIVATE")]
    {
        bob.put(
            name,
            &event(name, &format!("SUMMARY:{name}\r\nDURATION:PT30M\r\nDTSTART:{date}{lines}")),
        )?;
    }
    let share =
        |access| node.json(["folder", "share", "bob", "Calendar", "anna", "--access", access]);
    share("busy")?;
    let mut phone = Phone::set_up(&node, "anna", "phone")?;
    let id = phone
        .folders
        .iter()
        .find(|(_, one)| one.name.starts_with("Calendar (Bob"))
        .unwrap()
        .0
        .clone();
    let text = format!("{:?}", phone.sync(&id)?.items);
    assert!(
        phone.folders[&id].items.len() == 2
            && !text.contains("Budget")
            && !text.contains("Dentist"),
        "{text}"
    );
    share("write")?;
    assert_eq!(phone.sync(&id)?.values(calendar::Subject), ["Budget", "Busy"]);
    let private = phone.folders[&id].find(calendar::Subject, "Busy")?;
    for command in [change(&private, [calendar::Subject.text("Party")]), delete(&private)] {
        assert_eq!(statuses(&phone.sync_once(&id, &[command])?), [6]);
        assert_eq!(phone.sync(&id)?.values(calendar::Subject), ["Budget", "Busy"]);
    }

    let (from, to) = (format!("{date}T083000Z"), format!("{date}T110000Z"));
    let span = resolve::Availability.of([resolve::StartTime.text(from), resolve::EndTime.text(to)]);
    let response = phone.send(
        &resolve::ResolveRecipients
            .of([resolve::To.text("bob@example.test"), resolve::Options.of([span])]),
    )?;
    let digits = response.at(&[
        resolve::Response,
        resolve::Recipient,
        resolve::Availability,
        resolve::MergedFreeBusy,
    ]);
    assert_eq!(digits.map(Element::as_text), Some("02020"), "{response:?}");
    Ok(())
}

#[test]
fn items_move_to_public_folders_and_other_calendars_once() -> Result<()> {
    let node = TestNode::start()?;
    node.json(["public-folder", "add", "News"])?;
    node.json(["folder", "share", "public-folders", "News", "anna", "--access", "write"])?;
    append(&mut imap(&node, "anna")?, "INBOX", "Party", 0, "Hello.")?;
    let (mut phone, mut bob) =
        (Phone::set_up(&node, "anna", "phone")?, Phone::set_up(&node, "bob", "phone")?);
    let (inbox, news) = (phone.id(INBOX), phone.id_by_name("News")?);
    assert_eq!(phone.folders[&phone.folders[&news].parent].name, "Public Folders");
    let item = phone.sync(&inbox)?.find(email::Subject, "Party")?;
    assert_eq!(move_item(&phone, &item, &inbox, &news)?, move_item(&phone, &item, &inbox, &news)?);
    assert_eq!(
        (phone.sync(&inbox)?.items.len(), bob.sync(&news)?.values(email::Subject)),
        (0, vec!["Party"])
    );
    let empty = item_operations::ItemOperations
        .of([item_operations::EmptyFolderContents.of([air_sync::CollectionId.text(&news)])]);
    for (user, status, remaining) in [(&bob, "16", 1), (&phone, "1", 0)] {
        let response = user.send(&empty)?;
        let found = response.at(&[
            item_operations::Response,
            item_operations::EmptyFolderContents,
            item_operations::Status,
        ]);
        assert_eq!(
            (found.map(Element::as_text), user.clone().sync(&news)?.items.len()),
            (Some(status), remaining)
        );
    }

    // The event is older than the other calendar's key, and must still arrive there as an addition.
    let own = phone.id(CALENDAR);
    let item = phone.add(&own, [calendar::StartTime.text(format!("{}T090000Z", day(1)))])?;
    let (_, other) =
        edit(&mut phone, folders::FolderCreate, &named("0", "Private", folders::Type.text(13)))?;
    phone.folders.insert(other.clone(), Default::default());
    phone.sync(&other)?;
    let moved = move_item(&phone, &item, &own, &other)?;
    assert_eq!(move_item(&phone, &item, &own, &other)?, moved);
    assert_eq!(
        (phone.sync(&own)?.items.len(), phone.sync(&other)?.items.contains_key(&moved)),
        (0, true)
    );
    Ok(())
}

#[test]
fn private_messages_follow_the_owners_permission() -> Result<()> {
    let node = TestNode::start()?;
    let mut owner = imap(&node, "bob")?;
    owner.ok("CREATE Plans")?;
    append(&mut owner, "Plans", "Budget", 0, "Hello.")?;
    append(&mut owner, "Plans", "Doctor\r\nSensitivity: Private", 0, "Hello.")?;
    owner.ok("SETACL Plans anna lr")?;
    let permit = |value| node.json(["delegate", "add", "bob", "anna", "--private-items", value]);
    permit("true")?;
    let mut phone = Phone::set_up(&node, "anna", "phone")?;
    let plans = phone.id_by_name("Plans")?;
    let private = phone.sync(&plans)?.find(email::Subject, "Doctor")?;
    let fetch = item_operations::ItemOperations.of([item_operations::Fetch.of([
        item_operations::Store.text("Mailbox"),
        air_sync::CollectionId.text(&plans),
        air_sync::ServerId.text(&private),
    ])]);
    assert!(format!("{:?}", phone.send(&fetch)?).contains("Doctor"));

    permit("false")?;
    assert!(!format!("{:?}", phone.send(&fetch)?).contains("Doctor"));
    let response = phone.send(&phone.sync_request(&plans, &[]))?;
    let status = response.at(&[air_sync::Collections, air_sync::Collection, air_sync::Status]);
    assert_eq!(status.map(Element::as_text), Some("3"));
    let mut tablet = Phone::set_up(&node, "anna", "tablet")?;
    assert_eq!(tablet.sync(&plans)?.values(email::Subject), ["Budget"]);
    Ok(())
}
