//! The choice between the reader of MAPI properties and readpst.

use posthouse_pst::testing::{Encryption, Format, ItemField, TestFile, TestItem};

use super::*;

/// A stand-in for readpst, which finds one message in any file.
const READPST: &str = r#"#!/bin/sh
[ "$1" = -V ] && exit
cd "$7" && mkdir -p Top/Old && echo 'Subject: unpacked' >Top/Old/1.eml
"#;

fn file_with_folder(format: Format, name: &str) -> Vec<u8> {
    let mut file = TestFile::new(format, Encryption::Permute);
    let folder = if name.is_empty() { TestFile::TOP } else { file.folder(TestFile::TOP, name) };
    file.add(folder, &TestItem::new("IPM.Note", "Hello").with(ItemField::Body, "Text"));
    file.into_bytes()
}

/// Returns the names of the folders and the notes. `imported` is the key of a folder in the ledger.
async fn open(content: &[u8], imported: &str) -> (Vec<String>, Vec<ImportProblem>) {
    let disk = Disk::with_files(&[("../readpst", READPST)]);
    disk.put("anna.pst", content);
    let readpst = disk.0.path().join("readpst");
    fs::set_permissions(&readpst, fs::Permissions::from_mode(0o700)).unwrap();
    let mut files = disk.source_for("anna").with_readpst(readpst);
    let imported = imported.to_owned();
    let is_imported = Arc::new(move |folder: &SourceFolder| folder.key == imported);
    files.set_target(ImportTarget { is_imported, ..ImportTarget::default() });
    let Listing { items, problems } = files.folders().await.unwrap();
    assert_eq!(problems, []);
    (items.iter().map(|folder| folder.path.join("/")).collect(), files.notes())
}

#[track_caller]
fn assert_unpacked((folders, notes): (Vec<String>, Vec<ImportProblem>), reason: &str) {
    assert_eq!(folders, ["Old"]);
    assert!(matches!(&notes[..], [note] if note.reason.contains(reason)), "{notes:?}");
}

#[tokio::test]
async fn file_that_cannot_be_opened_is_unpacked_with_readpst() {
    let intact = file_with_folder(Format::Unicode, "Work");
    assert_eq!(open(&intact, "").await, (vec!["Work".to_owned()], Vec::new()));
    let mut newer = intact.clone();
    newer[10] = 99;
    for (content, reason) in [
        (&b"text"[..], "not a PST or OST file"),
        (&newer, "unknown format version 99"),
        (&intact[..2048], "is damaged"),
    ] {
        assert_unpacked(open(content, "").await, reason);
    }
}

#[tokio::test]
async fn readpst_is_kept_for_a_file_of_which_it_has_imported_a_folder() {
    for (format, name, key) in [
        (Format::Unicode, "Work", "pst:anna.pst:Work:eml"),
        (Format::Unicode, "Work", "pst:anna.pst:Work:ics"),
        (Format::Unicode, "A/B: C", "pst:anna.pst:A_B_ C:eml"),
        (Format::Unicode, "", "pst:anna.pst:Personal Folders:eml"),
        (Format::Ansi, "Entwürfe", "pst:anna.pst:Entw\u{fffd}rfe:eml"),
    ] {
        assert_unpacked(open(&file_with_folder(format, name), key).await, "began to import it");
    }
    let file = file_with_folder(Format::Unicode, "Work");
    for key in ["pst:archive.pst:Work:eml", "mapi:anna.pst:Work:mail"] {
        assert_eq!(open(&file, key).await.0, ["Work"], "{key}");
    }
}
