//! Tests that write a file, and read it back through the public interface.

mod contacts;
mod damage;
mod events;
mod files;
mod mail;
mod tasks;

use posthouse_exchange::mapi::{
    ItemField as F,
    PropertyName::{Id, Tag},
    PropertySet,
};
use posthouse_mime::utc;

use crate::{
    testing::{Encryption, Format, TestFile, TestItem, Value},
    *,
};

const ANNA: &str = "anna@example.test";
const ANNA_X500: &str = "/O=EXAMPLE/OU=FIRST GROUP/CN=RECIPIENTS/CN=ANNA";
const BEN_X500: &str = "/O=EXAMPLE/OU=FIRST GROUP/CN=RECIPIENTS/CN=BEN";

/// Everything that an import takes from a file.
#[derive(Default)]
struct Imported {
    /// Each folder as its path, its kind and the number of its items.
    folders: Vec<String>,
    entries: Vec<Entry>,
    contents: Vec<Vec<u8>>,
    problems: Vec<String>,
    notes: Vec<String>,
}

fn lines(remarks: &[Remark]) -> impl Iterator<Item = String> {
    remarks.iter().map(|remark| format!("{}: {}", remark.subject, remark.reason))
}

impl Imported {
    fn read(bytes: Vec<u8>, user: &TargetUser) -> Result<Self> {
        let file = PstFile::open(bytes)?;
        let mut all = Self::default();
        all.problems.extend(lines(&file.problems));
        all.notes.extend(lines(&file.notes));
        for folder in &file.folders {
            let listing = file.list(folder, user)?;
            let count = listing.entries.len();
            all.folders.push(format!("{} {:?} {count}", folder.path.join("/"), folder.kind));
            all.problems.extend(lines(&listing.problems));
            all.notes.extend(lines(&listing.notes));
            for entry in listing.entries {
                all.contents.push(file.read(entry.location, user)?);
                all.entries.push(entry);
            }
        }
        Ok(all)
    }

    fn file(file: TestFile) -> Self {
        Self::read(file.into_bytes(), &anna()).unwrap()
    }

    fn items(items: &[TestItem]) -> Self {
        let imported = Self::file(file_with(items));
        assert_eq!(imported.problems, [""; 0]);
        imported
    }

    /// Returns the content of an item with its lines unfolded.
    fn text(&self, index: usize) -> String {
        String::from_utf8_lossy(&self.contents[index]).replace("\r\n ", "")
    }

    #[track_caller]
    fn assert_notes(&self, expected: &[&str]) {
        let are_expected = self.notes.iter().zip(expected).all(|(note, part)| note.contains(part));
        assert!(are_expected && self.notes.len() == expected.len(), "{:#?}", self.notes);
    }
}

fn anna() -> TargetUser {
    TargetUser { addresses: vec![ANNA.into()], resolver: None }
}

fn file_with(items: &[TestItem]) -> TestFile {
    let mut file = TestFile::default();
    let folder = file.folder(TestFile::TOP, "Folder");
    items.iter().for_each(|item| file.add(folder, item));
    file
}

fn seconds(time: &str) -> i64 {
    utc::unix_seconds(time.parse::<jiff::civil::DateTime>().unwrap())
}

fn time(time: &str) -> Value {
    Value::Time(seconds(time))
}

fn recipient(kind: i32, name: &str, address: &str) -> TestItem {
    let named = TestItem::default().with(tags::RECIPIENT_TYPE, kind).with(tags::DISPLAY_NAME, name);
    named.with(Tag(0x3003), address)
}

fn from(item: TestItem, name: &str, address: &str) -> TestItem {
    item.with(F::AuthorName, name).with(F::AuthorAddress, address)
}

fn wide(text: &str) -> Vec<u8> {
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

fn words(numbers: &[u16]) -> Vec<u8> {
    numbers.iter().flat_map(|number| number.to_le_bytes()).collect()
}

fn longs(numbers: &[u32]) -> Vec<u8> {
    numbers.iter().flat_map(|number| number.to_le_bytes()).collect()
}

fn one_off(name: &str, kind: &str, address: &str) -> Vec<u8> {
    let strings = wide(&format!("{name}\0{kind}\0{address}\0"));
    [&[0; 4], address::ONE_OFF_PROVIDER, &words(&[0, 0x8001]), &strings].concat()
}

/// Returns a local time in minutes since 1601.
fn minutes(time: &str) -> u32 {
    u32::try_from((seconds(time) + properties::EPOCH) / 60).unwrap()
}

/// The fields of a `RecurrencePattern` structure.
#[derive(Clone, Copy)]
struct PatternFields<'a> {
    frequency: u16,
    kind: u16,
    period: u32,
    is_sliding: bool,
    specific: &'a [u32],
    /// The type of the end, and the number of occurrences.
    end: [u32; 2],
    replaced: &'a [&'a str],
    first: &'a str,
    last: &'a str,
}

const MONDAYS: PatternFields<'static> = PatternFields {
    frequency: 0x200b,
    kind: 1,
    period: 1,
    is_sliding: false,
    specific: &[0x02],
    end: [0x2023, 10],
    replaced: &[],
    first: "2026-03-02",
    last: "2030-12-30",
};

impl PatternFields<'_> {
    fn to_bytes(self) -> Vec<u8> {
        let replaced: Vec<u32> = self.replaced.iter().map(|day| minutes(day)).collect();
        [
            words(&[0x3004, 0x3004, self.frequency, self.kind, 0]),
            longs(&[0, self.period, self.is_sliding.into()]),
            longs(self.specific),
            longs(&[self.end[0], self.end[1], 1, replaced.len() as u32]),
            longs(&replaced),
            longs(&[0, minutes(self.first), minutes(self.last)]),
        ]
        .concat()
    }
}

#[track_caller]
fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part} is not in {text}");
    }
}
