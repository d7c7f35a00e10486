//! Verifies that an export is unaltered, using only the export file.

use std::{
    collections::BTreeMap,
    io::{self, Read, Seek},
};

use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use posthouse_store::Store;
use ring::digest::{SHA256, digest};
use serde::Serialize;
use zip::ZipArchive;

use super::{CHECKSUMS_FILE, ExportMetadata, MAX_EXPORT_MESSAGES, METADATA_FILE, Sidecar};
use crate::{rows::hash, views::parse_id};

/// The number of problems after which verification stops.
const MAX_PROBLEMS: usize = 100;

/// The result of verifying an export.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct ExportVerification {
    /// The number of messages that match their hashes and envelopes.
    pub messages: u64,
    /// The SHA-256 hash of the checksum file. Anyone who alters a file can regenerate the
    /// checksums, so this value must be compared with the one in the audit log.
    pub fingerprint: String,
    /// The problems found.
    pub problems: Vec<String>,
}

struct ExportReader<R> {
    zip: ZipArchive<R>,
    sums: BTreeMap<String, String>,
}

impl<R: Read + Seek> ExportReader<R> {
    fn read(&mut self, name: &str) -> Result<Vec<u8>, String> {
        let file = self.zip.by_name(name).map_err(|_| format!("{name} is missing"))?;
        let mut bytes = Vec::new();
        let read = file.take(Store::MAX_MESSAGE as u64 + 1).read_to_end(&mut bytes);
        match read.map_err(|error| format!("{name} cannot be read: {error}"))? {
            0..=Store::MAX_MESSAGE => Ok(bytes),
            _ => Err(format!("{name} exceeds the maximum message size")),
        }
    }

    /// Reads a file, verifies its checksum and removes it from the checksum list.
    fn read_verified(&mut self, name: &str) -> Result<Vec<u8>, String> {
        let sum = self
            .sums
            .remove(name)
            .ok_or_else(|| format!("{name} is not listed in {CHECKSUMS_FILE}"))?;
        let bytes = self.read(name)?;
        match HEXLOWER.encode(digest(&SHA256, &bytes).as_ref()) == sum {
            true => Ok(bytes),
            false => Err(format!("{name} was modified")),
        }
    }

    fn verify_message(&mut self, name: &str) -> Result<(), String> {
        let (message, sidecar) = (
            self.read_verified(&format!("{name}.eml")),
            self.read_verified(&format!("{name}.json")),
        );
        let (message, sidecar) = (message?, sidecar?);
        let is_consistent = |sidecar: &Sidecar| {
            let derived = parse_id(&sidecar.envelope.id)
                .zip(HEXLOWER_PERMISSIVE.decode(sidecar.record.as_bytes()).ok());
            let derived =
                derived.and_then(|((volume, _), record)| Sidecar::from_record(volume, &record));
            derived.as_ref() == Some(sidecar)
                && name.ends_with(&format!("/{}", sidecar.envelope.id))
        };
        let sidecar = serde_json::from_slice(&sidecar).ok().filter(is_consistent);
        let sidecar = sidecar.ok_or_else(|| format!("{name}.json does not match its record"))?;
        match HEXLOWER.encode(&hash(&message).0) == sidecar.envelope.blake3 {
            true => Ok(()),
            false => Err(format!("{name}.eml is not the message that was archived")),
        }
    }
}

/// Checks each file against the checksums, and each message and envelope against its record. Fails
/// if the file is not an export. This function blocks.
pub fn verify_export(file: impl Read + Seek) -> io::Result<ExportVerification> {
    let mut files = ExportReader { zip: ZipArchive::new(file)?, sums: BTreeMap::new() };
    if files.zip.len() as u64 > 3 * MAX_EXPORT_MESSAGES {
        return Err(io::Error::other("the ZIP file contains more files than an export can have"));
    }
    let sums = files.read(CHECKSUMS_FILE).map_err(io::Error::other)?;
    let fingerprint = HEXLOWER.encode(digest(&SHA256, &sums).as_ref());
    for line in String::from_utf8_lossy(&sums).lines().take(3 * MAX_EXPORT_MESSAGES as usize) {
        let (sum, name) = line.split_once("  ").unwrap_or(("", line));
        files.sums.insert(name.to_owned(), sum.to_owned());
    }
    let mut found = ExportVerification { fingerprint, ..ExportVerification::default() };
    for at in 0..files.zip.len() {
        let file = files.zip.by_index_raw(at)?;
        let name = String::from_utf8_lossy(file.name_raw());
        if !file.is_dir() && name != CHECKSUMS_FILE && !files.sums.contains_key(&*name) {
            found.problems.push(format!("{name} was added"));
        }
    }
    let names = files.sums.keys().filter_map(|name| name.strip_suffix(".eml"));
    let names: Vec<_> = names.map(str::to_owned).collect();
    for name in &names {
        match files.verify_message(name) {
            Ok(()) => found.messages += 1,
            Err(problem) => found.problems.push(problem),
        }
        if found.problems.len() >= MAX_PROBLEMS {
            found.problems.truncate(MAX_PROBLEMS);
            return Ok(found);
        }
    }
    let metadata = files.read_verified(METADATA_FILE).and_then(|bytes| {
        serde_json::from_slice::<ExportMetadata>(&bytes)
            .map_err(|_| format!("{METADATA_FILE} cannot be read"))
    });
    match metadata {
        Ok(metadata) if metadata.messages == names.len() as u64 => {
            found.problems.extend(metadata.problems)
        }
        Ok(metadata) => found
            .problems
            .push(format!("the export originally contained {} messages", metadata.messages)),
        Err(problem) => found.problems.push(problem),
    }
    found
        .problems
        .extend(files.sums.keys().map(|name| format!("{name} does not belong to any message")));
    found.problems.truncate(MAX_PROBLEMS);
    Ok(found)
}
