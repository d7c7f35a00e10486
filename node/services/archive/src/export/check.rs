//! Verifies that an export is unaltered, using only the export file.

use std::{
    collections::BTreeMap,
    io::{self, Read, Seek},
};

use posthouse_store::Store;
use ring::digest::{SHA256, digest};
use serde::Serialize;
use zip::ZipArchive;

use super::{ABOUT, About, Beside, MOST, SUMS};
use crate::{
    rows::{hash, hex},
    shown::parse_id,
};

/// The number of problems after which verification stops.
const PROBLEMS: usize = 100;

/// The result of verifying an export.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct CheckedExport {
    /// The number of messages that match their hashes and envelopes.
    pub messages: u64,
    /// The SHA-256 hash of the checksum file. Anyone who alters a file can regenerate the
    /// checksums, so this value must be compared with the one in the audit log.
    pub fingerprint: String,
    /// The problems found.
    pub problems: Vec<String>,
}

struct Files<R> {
    zip: ZipArchive<R>,
    sums: BTreeMap<String, String>,
}

impl<R: Read + Seek> Files<R> {
    fn read(&mut self, name: &str) -> Result<Vec<u8>, String> {
        let file = self.zip.by_name(name).map_err(|_| format!("{name} is missing"))?;
        let mut bytes = Vec::new();
        let read = file.take(Store::MAX_MESSAGE as u64 + 1).read_to_end(&mut bytes);
        match read.map_err(|error| format!("{name} cannot be read: {error}"))? {
            0..=Store::MAX_MESSAGE => Ok(bytes),
            _ => Err(format!("{name} is larger than any message")),
        }
    }

    /// Reads a file, verifies its checksum and removes it from the checksum list.
    fn take(&mut self, name: &str) -> Result<Vec<u8>, String> {
        let sum = self.sums.remove(name).ok_or_else(|| format!("{name} is not in {SUMS}"))?;
        let bytes = self.read(name)?;
        match hex(digest(&SHA256, &bytes).as_ref()) == sum {
            true => Ok(bytes),
            false => Err(format!("{name} was changed")),
        }
    }

    fn message(&mut self, name: &str) -> Result<(), String> {
        let (message, beside) =
            (self.take(&format!("{name}.eml")), self.take(&format!("{name}.json")));
        let (message, beside) = (message?, beside?);
        let fits = |beside: &Beside| {
            let made = parse_id(&beside.envelope.id).zip(unhex(&beside.record));
            let made = made.and_then(|((volume, _), record)| Beside::of(volume, &record));
            made.as_ref() == Some(beside) && name.ends_with(&format!("/{}", beside.envelope.id))
        };
        let beside = serde_json::from_slice(&beside).ok().filter(fits);
        let beside = beside.ok_or_else(|| format!("{name}.json does not fit its record"))?;
        match hex(&hash(&message).0) == beside.envelope.blake3 {
            true => Ok(()),
            false => Err(format!("{name}.eml is not the message that was archived")),
        }
    }
}

fn unhex(text: &str) -> Option<Vec<u8>> {
    let byte = |pair| u8::from_str_radix(std::str::from_utf8(pair).ok()?, 16).ok();
    text.as_bytes().chunks(2).map(byte).collect()
}

/// Checks each file against the checksums, and each message and envelope against its record. Fails
/// if the file is not an export. This function blocks.
pub fn check_export(file: impl Read + Seek) -> io::Result<CheckedExport> {
    let mut files = Files { zip: ZipArchive::new(file)?, sums: BTreeMap::new() };
    if files.zip.len() as u64 > 3 * MOST {
        return Err(io::Error::other("it has more files than any export"));
    }
    let sums = files.read(SUMS).map_err(io::Error::other)?;
    let fingerprint = hex(digest(&SHA256, &sums).as_ref());
    for line in String::from_utf8_lossy(&sums).lines().take(3 * MOST as usize) {
        let (sum, name) = line.split_once("  ").unwrap_or(("", line));
        files.sums.insert(name.to_owned(), sum.to_owned());
    }
    let mut found = CheckedExport { fingerprint, ..CheckedExport::default() };
    for at in 0..files.zip.len() {
        let file = files.zip.by_index_raw(at)?;
        let name = String::from_utf8_lossy(file.name_raw());
        if !file.is_dir() && name != SUMS && !files.sums.contains_key(&*name) {
            found.problems.push(format!("{name} was added"));
        }
    }
    let names = files.sums.keys().filter_map(|name| name.strip_suffix(".eml"));
    let names: Vec<_> = names.map(str::to_owned).collect();
    for name in &names {
        match files.message(name) {
            Ok(()) => found.messages += 1,
            Err(problem) => found.problems.push(problem),
        }
        if found.problems.len() >= PROBLEMS {
            found.problems.truncate(PROBLEMS);
            return Ok(found);
        }
    }
    let about = files.take(ABOUT).and_then(|bytes| {
        serde_json::from_slice::<About>(&bytes).map_err(|_| format!("{ABOUT} cannot be read"))
    });
    match about {
        Ok(about) if about.messages == names.len() as u64 => found.problems.extend(about.problems),
        Ok(about) => found.problems.push(format!("it had {} messages", about.messages)),
        Err(problem) => found.problems.push(problem),
    }
    found.problems.extend(files.sums.keys().map(|name| format!("{name} belongs to no message")));
    found.problems.truncate(PROBLEMS);
    Ok(found)
}
