//! Device management: the command line decides, and a phone observes it.

use anyhow::{Context, Result};
use posthouse_tests::{
    activesync::{
        CONTACTS, Connection, INBOX, Phone, add,
        tags::{air_sync, contacts, email, folders, item_operations, provision},
        wbxml,
    },
    node::TestNode,
};

use super::{append, imap, ping_result, waiting_ping};

/// Returns the status of FolderSync, or else the HTTP status.
fn status(phone: &Phone) -> Result<u16> {
    let request = wbxml::encode(&folders::FolderSync.of([folders::SyncKey.text(0)]));
    match phone.connection.post("FolderSync", &request)? {
        response if response.status != 200 => Ok(response.status),
        response => {
            response.document()?.and_then(|one| one.parse(folders::Status)).context("no status")
        }
    }
}

fn policy_request() -> wbxml::Element {
    let policy = provision::Policy.of([provision::PolicyType.text("MS-EAS-Provisioning-WBXML")]);
    provision::Provision.of([provision::Policies.of([policy])])
}

#[test]
fn policy_block_and_switches_reach_the_phone_and_appear_in_its_trace() -> Result<()> {
    let node = TestNode::start()?;
    let mut phone = Phone::new(Connection::new(&node, "anna", "Phone1")?);
    node.json(["device", "trace", "start", "anna"])?;
    assert_eq!(status(&phone)?, 1);
    node.json(["setting", "set", "activesync.policy.pin_required", "true"])?;
    assert_eq!(status(&phone)?, 142);
    // The server says that it needs the description of the device.
    assert_eq!(phone.send(&policy_request())?.parse(provision::Status), Some(165));
    assert_eq!(phone.provision()?.flag_of(provision::DevicePasswordEnabled), Some(true));
    let listed = &node.json(["device", "list"])?["items"][0];
    assert_eq!([&listed["model"], &listed["policy"]], ["Simulator", "applied"]);
    for (command, expected) in [
        (&["device", "block", "anna", "Phone1"][..], 129),
        (&["device", "allow", "anna", "Phone1"], 1),
        (&["device", "disable", "anna"], 126),
        (&["device", "enable", "anna"], 1),
        (&["setting", "set", "activesync.policy.pin_min_length", "6"], 144),
        (&["setting", "set", "activesync.enabled", "false"], 403),
    ] {
        node.json(command)?;
        assert_eq!(status(&phone)?, expected, "{command:?}");
    }
    let file = node.scratch().join("trace.txt");
    node.json(["device", "trace", "save", "anna", &file.display().to_string()])?;
    let trace = std::fs::read_to_string(file)?;
    assert!(trace.contains("FolderHierarchy:Status \"129\""), "{trace}");
    assert!(
        trace.contains("FolderHierarchy:DisplayName (") && !trace.contains("Drafts"),
        "{trace}"
    );
    Ok(())
}

#[test]
fn a_quarantined_phone_gets_no_items_until_it_is_allowed() -> Result<()> {
    let node = TestNode::start()?;
    node.json(["setting", "set", "activesync.new_devices", "quarantine"])?;
    append(&mut imap(&node, "anna")?, "INBOX", "Secret", 0, "Hello.")?;
    let mut phone = Phone::set_up(&node, "anna", "New")?;
    let (inbox, book) = (phone.id(INBOX), phone.id(CONTACTS));
    assert!(phone.sync(&inbox)?.items.is_empty());
    let fetch = item_operations::Fetch.of([air_sync::ServerId.text(format!("{inbox}:1"))]);
    assert_eq!(
        phone.send(&item_operations::ItemOperations.of([fetch]))?.parse(item_operations::Status),
        Some(130)
    );
    phone.sync(&book)?;
    let upload = phone.sync_request(&book, &[add("1", [contacts::FirstName.text("Carla")])]);
    assert_eq!(phone.send(&upload)?.parse(air_sync::Status), Some(130));

    let waiting = waiting_ping(&node, &phone, &[&inbox], 1)?;
    node.json(["device", "allow", "anna", "New"])?;
    assert_eq!(ping_result(waiting)?.0, 1);
    assert_eq!(phone.sync(&inbox)?.values(email::Subject), ["Secret"]);
    let waiting = waiting_ping(&node, &phone, &[&inbox], 1)?;
    node.json(["device", "block", "anna", "New"])?;
    assert_eq!(ping_result(waiting)?.0, 129);
    Ok(())
}

fn perform_account_wipe(phone: &Phone) -> Result<()> {
    let order = phone.send(&policy_request())?;
    assert!(
        order.has(provision::AccountOnlyRemoteWipe) && !order.has(provision::RemoteWipe),
        "{order:?}"
    );
    let report = provision::AccountOnlyRemoteWipe.of([provision::Status.text(1)]);
    assert_eq!(phone.send(&provision::Provision.of([report]))?.parse(provision::Status), Some(1));
    Ok(())
}

#[test]
fn phone_of_a_disabled_user_receives_its_wipe_and_nothing_else() -> Result<()> {
    let node = TestNode::start()?;
    let (lost, other) =
        (Phone::set_up(&node, "anna", "Lost")?, Phone::set_up(&node, "anna", "Other")?);
    let state =
        || anyhow::Ok(node.json(["device", "show", "anna", "Lost"])?["wipe"]["state"].clone());
    node.json(["user", "disable", "anna"])?;
    assert_eq!(status(&lost)?, 401);
    node.json(["device", "wipe", "anna", "Lost", "--yes"])?;
    assert_eq!([status(&lost)?, status(&other)?], [140, 401]);
    perform_account_wipe(&lost)?;
    assert_eq!(state()?, "unverified");

    node.json(["user", "enable", "anna"])?;
    assert_eq!([status(&lost)?, status(&other)?], [140, 1]);
    perform_account_wipe(&lost)?;
    assert_eq!(state()?, "acknowledged");
    assert_eq!(status(&lost)?, 129);
    node.json(["device", "remove", "anna", "Lost"])?;
    assert_eq!(status(&lost)?, 1);

    node.json(["device", "wipe", "anna", "Lost", "--yes"])?;
    node.json(["user", "remove", "anna"])?;
    assert_eq!(status(&lost)?, 140);
    perform_account_wipe(&lost)?;
    let kept = node.json(["device", "show", "anna@example.test", "Lost"])?;
    assert_eq!(kept["wipe"]["state"], "unverified");
    Ok(())
}
