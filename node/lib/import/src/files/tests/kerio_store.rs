use super::*;

#[test]
fn permissions_are_read_only_if_every_entry_is_understood() {
    for (file, expected) in [
        ("T2\r\nG64590354\r\nS7514\r\n", Some(&[][..])),
        (
            "T2\nAben@x.test lrswicda\nAauthuser lr \n",
            Some(&["ben@x.test lrswicda", "authuser lr"]),
        ),
        ("Aben@x.test lr\nA-chen@x.test\n", None),
        ("Aben@x.test 0f\n", None),
    ] {
        let line = |entry: &AclEntry| format!("{} {}", entry.identifier, entry.rights);
        let found =
            kerio::parse_acl(file.as_bytes()).map(|all| Vec::from_iter(all.iter().map(line)));
        assert_eq!(found, expected.map(|all| all.iter().map(|it| (*it).to_owned()).collect()));
    }
}

#[tokio::test]
async fn permissions_of_the_root_do_not_apply_to_the_inbox() {
    let status = "Aben@x.test lr\n";
    let disk = Disk::with_files(&[
        ("anna/#msgs/", ""),
        ("anna/status.fld", status),
        ("anna/Work/#msgs/", ""),
        ("anna/Work/status.fld", status),
    ]);
    let mut source = disk.source_for("anna");
    let [root, work] = &source.folders().await.unwrap().items[..] else { panic!() };
    assert_eq!(source.acl(root).await, Ok(None));
    assert_eq!(source.acl(work).await, Ok(Some(vec![AclEntry::new("ben@x.test", "lr")])));
}

#[tokio::test]
async fn an_address_book_with_a_private_contact_keeps_its_permissions() {
    let card = "Subject: Ida\n\nBEGIN:VCARD\nVERSION:3.0\nFN:Ida\nCLASS:PRIVATE\nEND:VCARD\n";
    let disk = Disk::with_files(&[
        ("anna/Contacts/#msgs/00000001.eml", card),
        ("anna/Contacts/status.fld", "Aben@x.test lr\n"),
    ]);
    let mut source = disk.source_for("anna");
    let [folder] = &source.folders().await.unwrap().items[..] else { panic!() };
    assert_eq!(source.acl(folder).await, Ok(Some(vec![AclEntry::new("ben@x.test", "lr")])));
}

#[tokio::test]
async fn attachments_of_an_event_are_embedded_or_named() {
    let message = "Subject: Review\nContent-Type: multipart/mixed; boundary=b\n\n\
        --b\nContent-Type: text/plain\n\nDescription\n\
        --b\nContent-Type: text/calendar; name=item.ics\n\nBEGIN:VCALENDAR\nVERSION:2.0\n\
        BEGIN:VEVENT\nUID:a\nDTSTART:20300101T100000Z\nATTACH:cid:1\nEND:VEVENT\nEND:VCALENDAR\n\
        --b\nContent-Type: application/pdf; name=a.pdf\nContent-ID: <1>\n\nhello\n\
        --b\nContent-Type: text/plain; name=b.txt\n\nother\n--b--\n";
    let disk = Disk::with_files(&[("anna/Calendar/#msgs/00000001.eml", message)]);
    let mut source = disk.source_for("anna");
    let [folder] = &source.folders().await.unwrap().items[..] else { panic!() };
    let items = source.list(folder).await.unwrap().items;
    let fetched = source.fetch(folder, &items, &[]).await.unwrap();
    let [FetchResult::Bytes(event)] = &fetched[..] else { panic!() };
    let event = String::from_utf8_lossy(event).replace("\r\n ", "").replace("\n ", "");
    assert!(event.contains("a.pdf") && event.contains(":aGVsbG8="), "{event}");
    let [note] = &source.take_conversion_notes(&items[0].key)[..] else { panic!() };
    assert_eq!(note.subject, "Review");
    assert!(note.reason.starts_with("the attachment \"b.txt\" was left out"), "{note:?}");
}

#[tokio::test]
async fn notes_become_notes_unless_they_were_imported_as_mail() {
    let disk = Disk::with_files(&[
        ("anna/Notes/#msgs/00000001.eml", "Subject: Shopping\n\nMilk\nTea\n"),
        ("anna/Notes/#msgs/00000002.eml", "Content-Type: text/html\n\n<b>Call</b> Ben\n"),
        ("anna/Notes/#msgs/00000003.eml", "Content-Type: image/png\n\nx\n"),
    ]);
    let (all, _, problems) = read_all(disk.source_for("anna")).await;
    let [(folder, notes)] = &all[..] else { panic!("{all:?}") };
    assert_eq!((folder.as_str(), notes.len()), ("Notes Notes", 2));
    for (index, part) in [
        (0, "BEGIN:VJOURNAL"),
        (0, "SUMMARY:Shopping\n"),
        (0, "DESCRIPTION:Milk\\nTea\n"),
        (1, "DESCRIPTION:Call Ben"),
    ] {
        assert!(notes[index].contains(part), "{part}: {}", notes[index]);
    }
    assert!(problems.contains("00000003.eml: the note has an attachment"), "{problems}");
    assert_eq!(read_all(disk.source_for("anna")).await.0, all);

    let mut source = disk.source_for("anna");
    let is_imported = Arc::new(|folder: &SourceFolder| folder.role.is_mail());
    source.set_target(ImportTarget { is_imported, ..ImportTarget::default() });
    assert_eq!(read_all(source).await.0[0].0, "Notes Mail");
}
