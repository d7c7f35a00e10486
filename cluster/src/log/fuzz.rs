//! The fuzz target for log segments.

use std::{collections::BTreeMap, path::Path};

use bytes::Bytes;

use super::{
    GroupLogState,
    record::{DecodeResult, HEADER_LEN, Record, RecordKind, decode, encode},
    recover::recover,
    segment::SegmentFiles,
    segment_tag::SegmentTag,
};
use crate::{
    Environment, GroupId,
    env::{File, OpenMode},
    sim::{SimClock, SimDisk, environment},
};

const DIR: &str = "/log";
/// The tag of a version 1 segment, because the fuzzer cannot know a secret token.
const TAG: SegmentTag = SegmentTag { segment: 1, token: None };

/// Recovers a log from `data`, which is a raw segment or a recipe. Returns the payloads of its
/// leading valid records.
pub(crate) fn segment(data: &[u8], recipe: bool) -> Vec<Bytes> {
    let (records, content) =
        if recipe { build_from_recipe(data) } else { (Vec::new(), data.to_vec()) };
    let found = parse_records(&content);
    assert!(found.starts_with(&records), "sound records are read back");
    if let Ok(first) = run_recovery(&content) {
        for state in first.1.values() {
            assert!(state.first <= state.next);
        }
        let again = run_recovery(&first.0).ok();
        assert_eq!(again, Some(first), "what was recovered is recovered again");
    }
    found.into_iter().map(|record| record.payload).collect()
}

/// Builds records from a recipe: a few bytes for the kind, group, index and length, followed by the
/// payload. Leftover bytes are appended unchanged.
fn build_from_recipe(mut data: &[u8]) -> (Vec<Record>, Vec<u8>) {
    let (mut records, mut content) = (Vec::new(), Vec::new());
    while let Some((&[kind, flags, low, length], rest)) = data.split_first_chunk::<4>() {
        let Some(kind) = RecordKind::from_u8(kind) else { break };
        let length = usize::from(length).min(rest.len());
        let (payload, rest) = rest.split_at(length);
        // The indexes are near both ends of the range.
        let index = if flags & 2 == 0 { u64::from(low) } else { u64::MAX - u64::from(low) };
        let group = GroupId(u64::from(flags >> 2 & 3));
        let record = Record { kind, group, index, payload: Bytes::copy_from_slice(payload) };
        encode(&record, &TAG, flags & 1 != 0, &mut content);
        records.push(record);
        data = rest;
    }
    content.extend_from_slice(data);
    (records, content)
}

/// Decodes the leading records of a segment, and checks that each one round-trips.
fn parse_records(content: &[u8]) -> Vec<Record> {
    let (mut records, mut rest) = (Vec::new(), content);
    while let DecodeResult::Record(record, size, synced) = decode(rest, &TAG, rest.len()) {
        let mut again = Vec::new();
        encode(&record, &TAG, synced, &mut again);
        let same = decode(&again, &TAG, again.len());
        assert_eq!(same, DecodeResult::Record(record.clone(), size, synced));
        assert!(record.payload.len() + HEADER_LEN <= size && size <= rest.len());
        records.push(record);
        rest = rest.get(size..).unwrap_or_default();
    }
    records
}

/// Runs recovery, and returns the resulting segment and the state of every group.
fn run_recovery(content: &[u8]) -> Result<(Vec<u8>, BTreeMap<u64, GroupLogState>), String> {
    let disk = SimDisk::new(1);
    let env = environment(1, &disk, &SimClock::default());
    let file = file(&env, content).map_err(|error| error.to_string())?;
    let opened = SegmentFiles::open(&env, Path::new(DIR), content.len() as u64, 0);
    let (segments, numbers) = opened.map_err(|error| error.to_string())?;
    let recovered = recover(&segments, &numbers).map_err(|error| error.to_string())?;
    let groups = recovered.groups.iter().map(|(group, log)| (group.0, log.state())).collect();
    let mut left = vec![0; content.len()];
    let length = file.read_at(&mut left, 0).map_err(|error| error.to_string())?;
    left.truncate(length);
    Ok((left, groups))
}

fn file(env: &Environment, content: &[u8]) -> std::io::Result<std::sync::Arc<dyn File>> {
    let dir = Path::new(DIR);
    env.disk.create_dir_all(dir)?;
    let file = env.disk.open(&dir.join(TAG.file_name()), OpenMode::CreateNew)?;
    file.write_at(content, 0)?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng, rngs::StdRng};

    use super::*;

    #[test]
    fn mutated_segments_recover_idempotently_or_are_rejected() {
        let record = |kind: RecordKind, flags: u8, low: u8, payload: &[u8]| {
            [&[kind as u8, flags, low, payload.len() as u8], payload].concat()
        };
        let state = super::super::recover::state_record(
            GroupId(0),
            &GroupLogState { first: 2, next: 3, ..GroupLogState::default() },
        );
        let recipe = [
            record(RecordKind::State, 0, 2, &state.payload),
            record(RecordKind::Vote, 1, 0, b"\x03\x01\x01"),
            record(RecordKind::Entry, 1, 2, b"two"),
            record(RecordKind::Entry, 4, 7, b"seven"),
            record(RecordKind::Entry, 1, 3, b"three"),
            record(RecordKind::Committed, 0, 0, b"\x03\x01\x02"),
            record(RecordKind::Truncate, 1, 3, b""),
            record(RecordKind::Purge, 4, 8, b"\x03\x01\x07"),
        ]
        .concat();
        let valid = build_from_recipe(&recipe).1;
        assert_eq!(run_recovery(&valid).unwrap().1.len(), 2);
        let mut random = StdRng::seed_from_u64(19);
        let mut records = 0;
        for round in 0..2_000 {
            let use_recipe = round % 2 == 0;
            let mut bytes = if use_recipe { recipe.clone() } else { valid.clone() };
            for _ in 0..random.random_range(1..5) {
                let at = random.random_range(0..bytes.len());
                match random.random_range(0..4) {
                    0 => bytes[at] = random.random_range(0..9),
                    1 => bytes[at] = random.random(),
                    2 => bytes.insert(at, random.random_range(0..9)),
                    _ => drop(bytes.remove(at)),
                }
            }
            records += segment(&bytes, use_recipe).len();
        }
        assert!(records > 3_000, "{records}");
    }
}
