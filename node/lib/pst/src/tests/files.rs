//! Formats, folders and code pages.

use posthouse_exchange::message::Message;
use rand::{Rng, SeedableRng, rngs::StdRng};

use super::*;

#[test]
fn every_format_and_cipher_yields_the_same_items() {
    // The sizes need a second level in the trees of data blocks, subnodes and pages.
    let mut large = vec![0; 600_000];
    StdRng::seed_from_u64(1).fill_bytes(&mut large[..300_000]);
    let mut item =
        TestItem::new("IPM.Note", "Grüße").with_attachment(TestItem::file("large", &large));
    for number in 0..700 {
        item = item.with_recipient(recipient(1, "", &format!("user{number}@example.test")));
    }
    for number in 0..70 {
        item = item.with_attachment(TestItem::file(&format!("{number}.txt"), b"small"));
    }
    let read = |format, encryption| {
        let mut file = TestFile::new(format, encryption);
        file.add(TestFile::TOP, &item);
        (0..200).for_each(|number| {
            file.add(TestFile::TOP, &TestItem::new("IPM.Note", &number.to_string()))
        });
        let imported = Imported::file(file);
        assert!(
            imported.problems.is_empty() && imported.notes.is_empty(),
            "{format:?} {encryption:?}"
        );
        imported.contents
    };
    let expected = read(Format::Unicode, Encryption::None);
    let first = Message::parse(&expected[0]);
    assert_eq!((expected.len(), &*first.subject, first.to.len()), (201, "Grüße", 700));
    assert_eq!(first.attachments().len(), 71);
    assert!(*first.content_of(&first.attachments()[0]) == large);
    for format in Format::ALL {
        for encryption in Encryption::ALL {
            assert!(read(format, encryption) == expected, "{format:?} {encryption:?}");
        }
    }
}

#[test]
fn version_37_is_opened_with_either_page_size() {
    for format in [Format::Unicode, Format::Unicode4k] {
        let mut bytes = TestFile::new(format, Encryption::None).into_bytes();
        bytes[10] = 37;
        assert!(PstFile::open(bytes).is_ok(), "{format:?}");
    }
}

#[test]
fn file_that_cannot_be_opened_is_refused_with_the_cause() {
    for (offset, value, cause) in [
        (0, b'x', "not a PST or OST file"),
        (10, 38, "format version 38"),
        (513, 16, "Windows Information Protection"),
        (513, 17, "encryption method 17"),
        (216, 1, "the index of the file is damaged"),
    ] {
        let mut bytes = TestFile::default().into_bytes();
        bytes[offset] = value;
        assert_contains(&PstFile::open(bytes).err().unwrap().to_string(), &[cause]);
    }
}

#[test]
fn items_are_sorted_into_folders_of_their_kind() {
    let mut file = TestFile::default();
    let work = file.folder(TestFile::TOP, "Work");
    let child = file.folder(work, "2026");
    file.add(child, &TestItem::new("IPM.Note.Custom", ""));
    file.add_associated(work, &TestItem::new("IPM.Microsoft.FolderDesign.NamedView", ""));
    for class in [
        "IPM.Post",
        "IPM.TaskRequest",
        "ipm.task",
        "IPM.Contact.Form",
        "IPM.DistList",
        "IPM.Activity",
        "",
    ] {
        file.add(work, &TestItem::new(class, class));
    }
    let own_data = file.folder(TestFile::ROOT, "Freebusy Data");
    file.add(own_data, &TestItem::new("IPM.Microsoft.ScheduleData.FreeBusy", ""));
    let imported = Imported::file(file);
    let expected =
        ["Work Mail 3", "Work Contact 2", "Work Task 1", "Work Note 1", "Work/2026 Mail 1"];
    assert_eq!(imported.folders, expected);
    assert_eq!((imported.problems.len(), imported.notes.len()), (0, 0));
}

#[test]
fn items_that_outlook_does_not_show_are_counted() {
    let mut file = TestFile::default();
    let outside = file.folder(TestFile::ROOT, "Favorites");
    file.add(outside, &TestItem::new("IPM.Post", ""));
    let cache =
        TestItem::default().with(tags::DISPLAY_NAME, "Recipient Cache").with(tags::IS_HIDDEN, true);
    let cache = file.folder_with(TestFile::TOP, cache);
    file.add(cache, &TestItem::new("IPM.Contact", "Ben"));
    let imported = Imported::file(file);
    assert_eq!(imported.folders, [""; 0]);
    imported.assert_notes(&[
        "1 items in \"Favorites\": they are outside",
        "1 items in \"Recipient Cache\"",
    ]);
}

#[test]
fn deleted_items_of_every_kind_become_mail_in_the_trash() {
    let mut file = TestFile::default();
    let old = file.folder(TestFile::TRASH, "Old contacts");
    file.add(old, &TestItem::new("IPM.Contact", "Ben"));
    file.add(
        TestFile::TRASH,
        &TestItem::new("IPM.Appointment", "Lunch").with(F::Start, time("2026-03-02T11:00")),
    );
    let imported = Imported::file(file);
    assert_eq!(imported.folders, ["Deleted Items Mail 1", "Deleted Items/Old contacts Mail 1"]);
    for (content, expected) in imported.contents.iter().zip(["SUMMARY:Lunch", "FN:Ben"]) {
        let message = Message::parse(content);
        let attached = message.content_of(&message.attachments()[0]).to_vec();
        assert_contains(&String::from_utf8(attached).unwrap(), &[expected]);
    }
    imported.assert_notes(&[
        "event \"Lunch\" of 2026-03-02: the item is in Deleted Items",
        "contact \"Ben\"",
    ]);
}

#[test]
fn code_page_of_an_ansi_file_is_stated_or_guessed() {
    use encoding_rs::{SHIFT_JIS, WINDOWS_1250, WINDOWS_1251, WINDOWS_1252};
    for (encoding, hint, text) in [
        (SHIFT_JIS, Some((tags::INTERNET_CODE_PAGE, 50220)), "連絡先"),
        (WINDOWS_1250, Some((tags::MESSAGE_CODE_PAGE, 1250)), "Dvořák"),
        (WINDOWS_1251, Some((tags::INTERNET_CODE_PAGE, 20866)), "Иван"),
        (WINDOWS_1251, None, "Контакты отдела продаж"),
        (WINDOWS_1252, Some((tags::INTERNET_CODE_PAGE, 65001)), "Geschäftskontakte"),
    ] {
        let mut file = TestFile::new(Format::Ansi, Encryption::Permute);
        file.encoding = encoding;
        let folder = file.folder(TestFile::TOP, text);
        let contact = TestItem::new("IPM.Contact", text);
        file.add(folder, &hint.into_iter().fold(contact, |item, (tag, page)| item.with(tag, page)));
        let imported = Imported::file(file);
        assert_eq!(imported.folders, [format!("{text} Contact 1")]);
        assert_contains(&imported.text(0), &[&format!("FN:{text}\r\n")]);
    }
}

#[test]
fn keys_survive_another_export_and_tell_copies_apart() {
    let message = TestItem::new("IPM.Note", "Offer").with(F::Sent, time("2026-03-02T11:00"));
    let contact = TestItem::new("IPM.Contact", "Ben").with(tags::SEARCH_KEY, vec![1; 16]);
    let keys = |items: &[TestItem]| {
        Vec::from_iter(Imported::items(items).entries.into_iter().map(|it| it.key))
    };
    let first = keys(&[message.clone(), contact.clone()]);
    let read = message.clone().with(F::MessageFlags, 1).with(F::Modified, time("2026-04-01T00:00"));
    let renamed = contact.clone().with(F::Subject, "Benjamin");
    let second = keys(&[renamed, read, message, contact]);
    let copy = |key: &str| format!("{key}-2");
    assert_eq!(second, [first[0].clone(), copy(&first[0]), first[1].clone(), copy(&first[1])]);
}
