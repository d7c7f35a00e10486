//! Damaged and malformed files.

use rand::{RngExt, SeedableRng, rngs::StdRng};

use super::*;

fn position(bytes: &[u8], part: &[u8]) -> usize {
    memchr::memmem::find(bytes, part).unwrap()
}

/// Returns an unencrypted file with 60 messages, of which the first has two attachments.
fn sixty_messages() -> Vec<u8> {
    let mut file = TestFile::new(Format::Unicode, Encryption::None);
    let folder = TestItem::default().with(tags::DISPLAY_NAME, "Work").with(tags::CONTENT_COUNT, 60);
    let folder = file.folder_with(TestFile::TOP, folder);
    let files = [TestItem::file("lost.txt", &[b'L'; 4000]), TestItem::file("kept.txt", b"kept")];
    file.add(
        folder,
        &files.into_iter().fold(TestItem::new("IPM.Note", "first"), TestItem::with_attachment),
    );
    (1..60).for_each(|number| file.add(folder, &TestItem::new("IPM.Note", &format!("<{number}>"))));
    file.into_bytes()
}

fn read_with_zeros(find: impl Fn(&[u8]) -> usize, length: usize) -> Imported {
    let mut bytes = sixty_messages();
    let start = find(&bytes);
    bytes[start..start + length].fill(0);
    Imported::read(bytes, &anna()).unwrap()
}

#[test]
fn damage_costs_only_what_it_touches_and_is_reported() {
    let attachment = read_with_zeros(|bytes| position(bytes, &[b'L'; 4000]), 4032);
    assert_eq!(attachment.folders, ["Work Mail 60"]);
    assert_contains(&attachment.text(0), &["Subject: first", "kept.txt"]);
    assert_contains(
        &attachment.problems.concat(),
        &["message \"first\": a part of the item is damaged"],
    );
    attachment.assert_notes(&["the attachment \"lost.txt\""]);

    let one_byte = read_with_zeros(|bytes| position(bytes, &[b'L'; 4000]), 1);
    assert_contains(
        &one_byte.problems.concat(),
        &["message \"first\": a part of the item is damaged"],
    );

    let item = read_with_zeros(|bytes| position(bytes, &wide("<30>")) / 64 * 64, 8);
    assert_eq!(item.folders, ["Work Mail 59"]);
    assert_contains(&item.problems.concat(), &["1 items in \"Work\"", "scanpst"]);

    let folder = read_with_zeros(|bytes| position(bytes, &wide("Work")) / 64 * 64, 8);
    assert_eq!(folder.folders, ["Recovered items Mail 60"]);
    assert_contains(&folder.problems.concat(), &["the name of a folder"]);

    // The root is the last page, and the leaves with 15 nodes each precede it.
    let index = read_with_zeros(|bytes| bytes.len() - 4 * 512, 512);
    assert_eq!(index.folders, ["Work Mail 45"]);
    assert_contains(
        &index.problems.concat(),
        &["the index of the file is damaged", "15 items in \"Work\""],
    );
}

#[test]
fn cycles_end() {
    let mut bytes = sixty_messages();
    let root = bytes[216..232].to_vec();
    let page = bytes.len() - 512;
    bytes[page + 2 * 24 + 8..][..16].copy_from_slice(&root);
    assert_eq!(Imported::read(bytes, &anna()).unwrap().folders, ["Work Mail 45"]);

    let mut file = TestFile::default();
    let probe = file.folder(TestFile::TOP, "Probe");
    let own_parent = file.folder(probe + 32, "Loop");
    file.add(own_parent, &TestItem::new("IPM.Note", ""));
    assert!(Imported::file(file).folders[0].starts_with("Recovered items/Loop/Loop"));
}

#[test]
fn nesting_is_limited() {
    let wrap =
        |inner, _| TestItem::new("IPM.Note", "level").with_attachment(TestItem::embedding(inner));
    let imported = Imported::items(&[(0..30).fold(TestItem::new("IPM.Note", "core"), wrap)]);
    assert_eq!(imported.text(0).matches("Subject: level").count(), 21);
    imported.assert_notes(&["nested too deeply"]);
}

#[test]
fn reading_stops_at_a_multiple_of_the_file_size() {
    let file = PstFile::open(sixty_messages()).unwrap();
    let error = (0..10_000).find_map(|_| file.list(&file.folders[0], &anna()).err());
    assert!(matches!(error, Some(PstError::TooMuchData)), "{error:?}");
}

#[test]
fn mutated_files_are_read_without_a_panic() {
    let mut random = StdRng::seed_from_u64(1);
    let mut meetings = TestFile::new(Format::Unicode, Encryption::None);
    meetings.add(TestFile::TOP, &events::series_with_exceptions());
    meetings.add(TestFile::TOP, &events::meeting("IPM.Schedule.Meeting.Request"));
    for seed in fuzz::seeds().into_iter().chain([meetings.into_bytes()]) {
        let used: Vec<usize> = (0..seed.len()).filter(|at| seed[*at] != 0).collect();
        for _ in 0..400 {
            let mut bytes = seed.clone();
            for _ in 0..random.random_range(1..8) {
                let at = used[random.random_range(0..used.len())] + random.random_range(0..3);
                bytes[at.min(seed.len() - 1)] =
                    [0, 0xff, random.random()][random.random_range(0..3)];
            }
            fuzz::file(&bytes);
        }
    }
}
