//! The fuzzing entry point.

use crate::{
    PstFile, TargetUser,
    testing::{Encryption, Format, ItemField, TestFile, TestItem, Value},
};

/// Reads arbitrary bytes as a PST file. Converting an item always gives the same result.
pub fn file(bytes: &[u8]) {
    let Ok(file) = PstFile::open(bytes.to_vec()) else { return };
    let user = TargetUser::default();
    for listing in file.folders.iter().filter_map(|folder| file.list(folder, &user).ok()) {
        for entry in &listing.entries {
            let read = || file.read(entry.location, &user).ok();
            if let Some((first, second)) = read().zip(read()) {
                assert!(first == second, "the conversion is deterministic");
            }
        }
    }
}

/// Returns an unencrypted file of each format with an item of each kind.
pub fn seeds() -> Vec<Vec<u8>> {
    let classes = ["IPM.Note", "IPM.Appointment", "IPM.Contact", "IPM.Task", "IPM.StickyNote"];
    let seed = |format| {
        let mut file = TestFile::new(format, Encryption::None);
        for class in classes {
            let item = TestItem::new(class, "Subject")
                .with(ItemField::Start, Value::Time(1_700_000_000))
                .with_recipient(TestItem::default().with(crate::tags::DISPLAY_NAME, "a@b.test"))
                .with_attachment(TestItem::embedding(TestItem::new("IPM.Note", "Attached")));
            file.add(TestFile::TOP, &item);
        }
        file.into_bytes()
    };
    Format::ALL.map(seed).into()
}
