//! PST files that are not imported, and the temporary copies.

use posthouse_pst::testing::{Encryption, Format, ItemField, TestFile, TestItem};

use super::*;

fn file_with_folder(format: Format, name: &str) -> Vec<u8> {
    let mut file = TestFile::new(format, Encryption::Permute);
    let folder = if name.is_empty() { TestFile::TOP } else { file.folder(TestFile::TOP, name) };
    file.add(folder, &TestItem::new("IPM.Note", "Hello").with(ItemField::Body, "Text"));
    file.into_bytes()
}

/// Returns the folders and the problems. `imported` is the key of a folder in the ledger. No copy
/// may remain afterwards, not even that of a process which has crashed.
async fn open(content: &[u8], imported: &str) -> (Vec<String>, String) {
    let disk = Disk::with_files(&[("../scratch/pst-of-a-crash/file.pst", "")]);
    disk.put("anna.pst", content);
    let mut files = disk.source_for("anna");
    let imported = imported.to_owned();
    let is_imported = Arc::new(move |folder: &SourceFolder| folder.key == imported);
    files.set_target(ImportTarget { is_imported, ..ImportTarget::default() });
    let (folders, _, problems) = read_all(files).await;
    assert_eq!(fs::read_dir(disk.0.path().join("scratch")).unwrap().count(), 0);
    (folders.into_iter().map(|(name, _)| name).collect(), problems)
}

#[track_caller]
fn assert_refused((folders, problems): (Vec<String>, String), reason: &str) {
    assert!(folders.is_empty(), "{folders:?}");
    assert!(problems.contains("anna.pst") && problems.contains(reason), "{problems}");
}

#[tokio::test]
async fn file_that_cannot_be_opened_is_reported() {
    let intact = file_with_folder(Format::Unicode, "Work");
    let mut newer = intact.clone();
    newer[10] = 99;
    for (content, reason) in [
        (&b"text"[..], "not a PST or OST file"),
        (&newer, "unknown format version 99"),
        (&intact[..2048], "is damaged"),
    ] {
        assert_refused(open(content, "").await, reason);
    }
}

#[tokio::test]
async fn file_of_which_readpst_has_imported_a_folder_is_stopped() {
    for (format, name, key) in [
        (Format::Unicode, "Work", "pst:anna.pst:Work:eml"),
        (Format::Unicode, "Work", "pst:anna.pst:Work:ics"),
        (Format::Unicode, "A/B: C", "pst:anna.pst:A_B_ C:eml"),
        (Format::Unicode, "", "pst:anna.pst:Personal Folders:eml"),
        (Format::Ansi, "Entwürfe", "pst:anna.pst:Entw\u{fffd}rfe:eml"),
    ] {
        assert_refused(open(&file_with_folder(format, name), key).await, "with readpst");
    }
    let file = file_with_folder(Format::Unicode, "Work");
    for key in ["", "pst:archive.pst:Work:eml", "mapi:anna.pst:Work:mail"] {
        assert_eq!(open(&file, key).await, (vec!["Work Mail".to_owned()], String::new()), "{key}");
    }
}
