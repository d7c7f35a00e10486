//! The endpoint, and requests that are not valid.

use anyhow::Result;
use posthouse_tests::{
    activesync::{
        Connection, HttpResponse, INBOX, Phone,
        tags::{air_sync, folders, settings},
        wbxml,
    },
    node::TestNode,
};

#[test]
fn invalid_requests_get_the_status_of_the_protocol() -> Result<()> {
    let node = TestNode::start()?;
    let mut phone = Phone::set_up(&node, "anna", "phone")?;
    let connection = phone.connection.clone();
    let options = HttpResponse::read(connection.start("OPTIONS", "", &[])?)?;
    assert!(options.head.contains("ms-asprotocolversions: 14.0,14.1,16.0,16.1\n"), "{options:?}");
    assert!(options.head.contains(",find\n") && !options.head.contains("x-ms-location"));

    let status = |command: &str, body: &[u8]| -> Result<String> {
        let response = connection.post(command, body)?.document()?.unwrap();
        Ok(response.children()[0].as_text().to_owned())
    };
    let valid = wbxml::encode(&folders::FolderSync.of([folders::SyncKey.text("nonsense")]));
    let deep = [&valid[..6], &[0x56; 10_000]].concat();
    let large = wbxml::encode(&folders::FolderSync.text("x".repeat(1 << 20)));
    let partial = wbxml::encode(&air_sync::Sync.of([air_sync::Partial.empty()]));
    let outbox =
        air_sync::Collection.of([air_sync::SyncKey.text(0), air_sync::CollectionId.text("outbox")]);
    let twice =
        wbxml::encode(&air_sync::Sync.of([air_sync::Collections.of([outbox.clone(), outbox])]));
    for (command, body, expected) in [
        ("FolderSync", &valid[..], "9"),
        ("FolderSync", &valid[..9], "102"),
        ("FolderSync", b"<FolderSync/>", "102"),
        ("FolderSync", &deep, "103"),
        ("FolderSync", &large, "101"),
        ("Sync", &valid, "103"),
        ("Sync", &twice, "4"),
        ("Sync", b"", "13"),
        ("Sync", &partial, "13"),
        ("Ping", b"", "3"),
        ("GetHierarchy", b"", "137"),
    ] {
        assert_eq!(status(command, body)?, expected, "{command} with {} bytes", body.len());
    }
    assert_eq!(
        Connection { version: "12.1", ..connection.clone() }.post("FolderSync", &valid)?.status,
        400
    );
    assert_eq!(
        Connection { password: "wrong".into(), ..connection.clone() }.post("Ping", b"")?.status,
        401
    );

    // Neither another folder's key nor another user's folder id gives access to anything.
    let inbox = phone.id(INBOX);
    let (mut bob, key) = (Phone::set_up(&node, "bob", "phone")?, phone.sync(&inbox)?.key.clone());
    let bobs_inbox = bob.id(INBOX);
    bob.folder_mut(&bobs_inbox).key = key;
    bob.folders.insert(inbox.clone(), Default::default());
    let unknown = "owner-0123456789ab".to_owned();
    bob.folders.insert(unknown.clone(), Default::default());
    for (id, expected) in [(&bobs_inbox, 3), (&inbox, 12), (&unknown, 12)] {
        let response = bob.send(&bob.sync_request(id, &[]))?;
        let status = response.at(&[air_sync::Collections, air_sync::Collection, air_sync::Status]);
        assert_eq!(status, Some(&air_sync::Status.text(expected)));
    }
    Ok(())
}

#[test]
fn user_information_lists_aliases() -> Result<()> {
    let node = TestNode::start()?;
    node.json(["alias", "add", "returns", "anna"])?;
    let request = settings::Settings.of([settings::UserInformation.of([settings::Get.empty()])]);
    let response = Phone::set_up(&node, "anna", "phone")?.send(&request)?;
    let get = response.at(&[settings::UserInformation, settings::Get]).unwrap();
    let list = get.at(&[settings::Accounts, settings::Account, settings::EmailAddresses]).unwrap();
    assert!(list.all(settings::SMTPAddress).any(|one| one.as_text() == "returns@example.test"));
    assert_eq!(list.text_of(settings::PrimarySmtpAddress), Some("anna@example.test"));
    Ok(())
}
