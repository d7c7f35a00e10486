//! The folder hierarchy, with shared folders.

use anyhow::Result;
use posthouse_tests::{
    activesync::{
        DRAFTS, Element, INBOX, NOTES, Phone, change, delete,
        tags::{air_sync, email, folders},
        wbxml::Tag,
    },
    node::TestNode,
};

use super::{append, commands, imap, phone_with, statuses};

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
