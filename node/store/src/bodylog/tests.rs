//! Tests the body log on a simulated disk: torn tails, corruption, full disks and failed syncs.

use std::{collections::HashSet, io::ErrorKind, path::PathBuf};

use posthouse_cluster::sim::{CrashKind, FakeSync, SimClock, SimDisk, environment};
use rand::{Rng, SeedableRng, rngs::StdRng};

use super::*;

fn body(number: u32) -> (BodyHash, Bytes) {
    let bytes = Bytes::from(format!("body {number} ").repeat(100 + number as usize));
    (BodyHash(*blake3::hash(&bytes).as_bytes()), bytes)
}

/// Opens a body log on a simulated disk.
fn open(disk: &SimDisk) -> Result<BodyLog, BodyLogError> {
    let mut env = Environment::real();
    env.disk = environment(1, disk, &SimClock::default()).disk;
    BodyLog::open(env, Path::new("/store"))
}

fn put(log: &BodyLog, number: u32) -> Result<(), BodyLogError> {
    let (hash, bytes) = body(number);
    log.stage(hash, bytes)
}

fn contains(log: &BodyLog, number: u32) -> bool {
    let (hash, bytes) = body(number);
    matches!(log.get(hash), Ok(found) if found == bytes)
}

fn file() -> PathBuf {
    file_path(Path::new("/store/bodies"), 1)
}

#[test]
fn acknowledged_bodies_survive_any_crash() {
    for seed in 0..300 {
        let mut random = StdRng::seed_from_u64(seed);
        let disk = SimDisk::new(seed);
        let log = open(&disk).unwrap();
        disk.crash_at(disk.operations() + random.random_range(1..20));
        let stored: Vec<u32> = (0..10).take_while(|number| put(&log, *number).is_ok()).collect();
        let how = if seed % 2 == 0 { CrashKind::Power } else { CrashKind::Process };
        let disk = disk.crash(how);
        let log = open(&disk).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        for number in &stored {
            assert!(contains(&log, *number), "seed {seed}: body {number} of {stored:?} is lost");
        }
        put(&log, 100).unwrap();
        assert!(contains(&log, 100));
    }
}

#[test]
fn body_staged_again_after_kill_survives_power_loss() {
    for seed in 0..50 {
        let disk = SimDisk::new(seed);
        let log = open(&disk).unwrap();
        put(&log, 1).unwrap();
        // The write is one disk operation and the sync is the next. The process dies during the
        // sync.
        disk.crash_at(disk.operations() + 2);
        put(&log, 2).unwrap_err();
        let disk = disk.crash(CrashKind::Process);
        put(&open(&disk).unwrap(), 2).unwrap();
        let log = open(&disk.crash(CrashKind::Power)).unwrap();
        assert!(
            contains(&log, 1) && contains(&log, 2),
            "seed {seed}: an acknowledged body is lost"
        );
    }
}

/// Builds a body out of record headers that claim that all earlier data was synced. The headers use
/// only information that is available to an external sender.
fn body_with_forged_records() -> (BodyHash, Bytes) {
    let (hash, inner) = body(1);
    let header = RecordHeader::new(&inner, hash, Timestamp(0), u64::MAX);
    let bytes = Bytes::from(header.encode(&LEGACY_MARKER).repeat(100));
    (BodyHash(*blake3::hash(&bytes).as_bytes()), bytes)
}

#[test]
fn torn_body_containing_forged_records_is_truncated() {
    for seed in 0..200 {
        let disk = SimDisk::new(seed);
        let log = open(&disk).unwrap();
        put(&log, 1).unwrap();
        disk.crash_at(disk.operations() + 2);
        let (hash, bytes) = body_with_forged_records();
        log.stage(hash, bytes.clone()).unwrap_err();
        let disk = disk.crash(CrashKind::Power);
        let log = open(&disk).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        assert!(contains(&log, 1), "seed {seed}");
        log.stage(hash, bytes.clone()).unwrap();
        assert_eq!(log.get(hash).unwrap(), bytes);
    }
}

#[test]
fn legacy_file_is_read_but_not_appended_to() {
    let disk = SimDisk::new(1);
    let folder = Path::new("/store/bodies");
    posthouse_cluster::env::Disk::create_dir_all(&disk, folder).unwrap();
    let old = folder.join("00000001.bodies");
    let file = posthouse_cluster::env::Disk::open(&disk, &old, OpenMode::CreateNew).unwrap();
    let mut content = Vec::new();
    for number in 1..=2 {
        let (hash, bytes) = body(number);
        let header = RecordHeader::new(&bytes, hash, Timestamp(0), content.len() as u64);
        content.extend_from_slice(&header.encode(&LEGACY_MARKER));
        content.extend_from_slice(&bytes);
        content.resize(content.len().next_multiple_of(8), 0);
    }
    // Append the torn remainder of a third record.
    content.extend_from_slice(&[7; 50]);
    file.write_at(&content, 0).unwrap();
    let log = open(&disk).unwrap();
    put(&log, 3).unwrap();
    drop(log);
    assert_eq!(file.len().unwrap(), content.len() as u64 - 50);
    let log = open(&disk.crash(CrashKind::Power)).unwrap();
    assert!((1..=3).all(|number| contains(&log, number)));
}

#[test]
fn disk_that_ignores_syncs_is_detected() {
    let lost = (0..100).any(|seed| {
        let disk = SimDisk::new(seed);
        let log = open(&disk).unwrap();
        disk.fake_sync(FakeSync::Data);
        put(&log, 1).unwrap();
        let disk = disk.crash(CrashKind::Power);
        open(&disk).map_or(true, |log| !contains(&log, 1))
    });
    assert!(lost, "the test above would not notice a missing sync");
}

#[test]
fn torn_tail_is_truncated_and_earlier_corruption_is_an_error() {
    let first = RecordHeader::new(&body(1).1, body(1).0, Timestamp(0), 0).record_len();
    for (name, at, refused) in [
        ("the header of the first record", 10, true),
        ("the header of the last record", first + 10, false),
        ("the body of the last record", first + HEADER_LEN as u64 + 50, false),
        ("the length of the first record", 24, true),
    ] {
        let disk = SimDisk::new(1);
        let log = open(&disk).unwrap();
        put(&log, 1).unwrap();
        put(&log, 2).unwrap();
        drop(log);
        disk.flip_bits(&file(), at, 0x40);
        match open(&disk) {
            Err(BodyLogError::Damaged(text)) => {
                assert!(refused && text.contains("00000001.v2.bodies at 0"), "{name}: {text}");
            }
            Err(error) => panic!("{name}: {error}"),
            Ok(log) => {
                assert!(!refused, "{name} was not noticed");
                assert!(contains(&log, 1) && !contains(&log, 2), "{name}");
                put(&log, 2).unwrap();
                assert!(contains(&log, 2), "{name}");
            }
        }
    }
}

#[test]
fn corrupt_body_is_detected_and_repaired_when_staged_again() {
    let disk = SimDisk::new(1);
    let log = open(&disk).unwrap();
    put(&log, 1).unwrap();
    put(&log, 2).unwrap();
    disk.flip_bits(&file(), HEADER_LEN as u64 + 5, 1);
    assert!(matches!(log.get(body(1).0), Err(BodyLogError::Damaged(_))));
    let scrub = log.scrub(|_| ());
    assert_eq!((scrub.intact, scrub.damaged.len(), scrub.damaged[0].0), (1, 1, body(1).0));
    put(&log, 1).unwrap();
    assert!(contains(&log, 1));
}

#[test]
fn full_disk_rejects_new_body_and_keeps_existing_ones() {
    let disk = SimDisk::new(1);
    let log = open(&disk).unwrap();
    put(&log, 1).unwrap();
    disk.set_capacity(1500);
    assert!(matches!(put(&log, 50), Err(BodyLogError::Storage(_))));
    assert!(contains(&log, 1));
    disk.set_capacity(u64::MAX);
    put(&log, 50).unwrap();
    drop(log);
    let log = open(&disk).unwrap();
    assert!(contains(&log, 1) && contains(&log, 50));
}

#[test]
fn after_a_failed_sync_nothing_more_is_acknowledged() {
    let disk = SimDisk::new(1);
    let log = open(&disk).unwrap();
    put(&log, 1).unwrap();
    // The write is one disk operation and the sync is the next.
    disk.fail_at(disk.operations() + 2, ErrorKind::Other);
    assert!(put(&log, 2).is_err());
    assert!(put(&log, 3).is_err());
    assert!(contains(&log, 1));
    drop(log);
    put(&open(&disk).unwrap(), 3).unwrap();
}

#[test]
fn unreferenced_bodies_are_collected_after_grace_period() {
    let disk = SimDisk::new(1);
    let log = open(&disk).unwrap();
    for number in 1..=3 {
        put(&log, number).unwrap();
    }
    let referenced = HashSet::from([body(2).0]);
    let hour = Duration::from_secs(3600);
    assert_eq!(log.collect(&referenced, hour).unwrap().bodies, 0);
    assert_eq!(log.collect(&referenced, Duration::ZERO).unwrap().bodies, 2);
    assert!(!contains(&log, 1) && contains(&log, 2) && !contains(&log, 3));
    put(&log, 1).unwrap();
    assert!(contains(&log, 1));
}

#[test]
fn compaction_removes_file_and_keeps_its_live_bodies() {
    let disk = SimDisk::new(1);
    let log = open(&disk).unwrap();
    for number in 1..=5 {
        put(&log, number).unwrap();
    }
    log.force_rollover();
    put(&log, 6).unwrap();
    let referenced = HashSet::from([body(2).0, body(6).0]);
    let collected = log.collect(&referenced, Duration::ZERO).unwrap();
    assert_eq!((collected.bodies, collected.files), (4, 1));
    assert!(contains(&log, 2) && contains(&log, 6) && !contains(&log, 1));
    drop(log);
    let log = open(&disk.crash(CrashKind::Power)).unwrap();
    assert!(contains(&log, 2) && contains(&log, 6) && !contains(&log, 1));
}

#[test]
fn mutated_headers_are_rejected_without_panic() {
    let (hash, bytes) = body(1);
    let header = RecordHeader::new(&bytes, hash, Timestamp(5), 0);
    let mark = [7; 8];
    let valid = header.encode(&mark);
    assert_eq!(RecordHeader::decode(&valid, &mark), Some(header));
    assert_eq!(RecordHeader::decode(&valid, &LEGACY_MARKER), None);
    let mut random = StdRng::seed_from_u64(11);
    for _ in 0..20_000 {
        let mut record = valid.to_vec();
        for _ in 0..random.random_range(1..4) {
            let at = random.random_range(0..record.len());
            record[at] ^= random.random_range(1..=255_u8);
        }
        record.truncate(random.random_range(0..=record.len()));
        if record != valid {
            assert_eq!(RecordHeader::decode(&record, &mark), None, "{record:?}");
        }
        let noise: Vec<u8> = (0..random.random_range(0..100)).map(|_| random.random()).collect();
        assert_eq!(RecordHeader::decode(&noise, &mark), None);
    }
}
