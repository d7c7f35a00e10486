//! Tests the body log on a simulated disk: torn tails, corruption, full disks and failed syncs.

use std::{collections::HashSet, io::ErrorKind, path::PathBuf};

use posthouse_cluster::{
    env::{Disk, OpenMode},
    sim::{CrashKind, FakeSync, SimClock, SimDisk, environment},
};
use rand::{RngExt, SeedableRng, rngs::StdRng};

use super::{
    load::file_path,
    record::{LEGACY_MARKER, RecordHeader},
    *,
};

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
    file_path(Path::new("/store/bodies"), 1, FileFormat::Compressed)
}

/// Returns the length of the record of a body.
fn record_len(number: u32) -> u64 {
    record::record_len(compression::compress(&body(number).1).unwrap().len() as u32)
}

/// Writes bodies to the first file in a format of an earlier release, and returns its content.
fn write_old_file(disk: &SimDisk, format: FileFormat, numbers: &[u32]) -> Vec<u8> {
    let marker = match format {
        FileFormat::Legacy => LEGACY_MARKER,
        _ => open(disk).unwrap().shared.secret.tag(1),
    };
    let mut content = Vec::new();
    for (hash, bytes) in numbers.iter().copied().map(body) {
        let header = RecordHeader::new(&bytes, hash, Timestamp(0), content.len() as u64);
        content.extend_from_slice(&header.encode(&marker));
        content.extend_from_slice(&bytes);
        content.resize(content.len().next_multiple_of(8), 0);
    }
    let folder = Path::new("/store/bodies");
    disk.create_dir_all(folder).unwrap();
    let file = disk.open(&file_path(folder, 1, format), OpenMode::CreateNew).unwrap();
    file.write_at(&content, 0).unwrap();
    content
}

/// Returns the names and sizes of the log and header files.
fn files(disk: &SimDisk) -> Vec<(String, u64)> {
    let paths = disk.list(Path::new("/store/bodies")).unwrap().into_iter();
    let describe = |path: PathBuf| {
        let length = disk.open(&path, OpenMode::Read).unwrap().len().unwrap();
        (path.file_name().unwrap().to_str().unwrap().to_owned(), length)
    };
    paths.map(describe).filter(|(name, _)| name.starts_with('0')).collect()
}

fn names(disk: &SimDisk) -> Vec<String> {
    files(disk).into_iter().map(|(name, _)| name).collect()
}

/// Drops all bodies except the `live` ones, and compacts the log.
fn collect(log: &BodyLog, live: &[u32], effort: Effort) -> Result<(), BodyLogError> {
    log.drop_unreferenced(&live.iter().map(|number| body(*number).0).collect(), Duration::ZERO);
    for mut compaction in log.plan_compaction(effort, true)? {
        while let Step::Copied(_) = log.compact_step(&mut compaction)? {}
    }
    log.write_header_files()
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

/// Builds a body with record headers that claim that all earlier data was synced. The headers use
/// only information that is available to an external sender. Noise keeps them from being
/// compressed, and puts them at every alignment.
fn body_with_forged_records() -> (BodyHash, Bytes) {
    let (hash, inner) = body(1);
    let header = RecordHeader::new(&inner, hash, Timestamp(0), u64::MAX).encode(&LEGACY_MARKER);
    let mut bytes = vec![0; 8 * 8001];
    StdRng::seed_from_u64(1).fill(&mut bytes[..]);
    bytes.chunks_mut(8001).for_each(|chunk| chunk[..HEADER_LEN].copy_from_slice(&header));
    let stored = compression::compress(&bytes).unwrap();
    assert_eq!(stored.windows(HEADER_LEN).filter(|window| *window == header).count(), 8);
    (BodyHash(*blake3::hash(&bytes).as_bytes()), bytes.into())
}

#[test]
fn torn_body_containing_forged_records_is_truncated() {
    let (hash, bytes) = body_with_forged_records();
    for seed in 0..200 {
        let disk = SimDisk::new(seed);
        let log = open(&disk).unwrap();
        put(&log, 1).unwrap();
        disk.crash_at(disk.operations() + 2);
        log.stage(hash, bytes.clone()).unwrap_err();
        let disk = disk.crash(CrashKind::Power);
        let log = open(&disk).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        assert!(contains(&log, 1), "seed {seed}");
        log.stage(hash, bytes.clone()).unwrap();
        assert_eq!(log.get(hash).unwrap(), bytes);
    }
}

#[test]
fn old_files_are_read_but_not_appended_to_and_compressed_later() {
    for format in [FileFormat::Legacy, FileFormat::Plain] {
        let disk = SimDisk::new(1);
        let length = write_old_file(&disk, format, &[1, 2]).len() as u64;
        let path = file_path(Path::new("/store/bodies"), 1, format);
        let file = disk.open(&path, OpenMode::Write).unwrap();
        // The torn remainder of a third record.
        file.write_at(&[7; 50], length).unwrap();
        put(&open(&disk).unwrap(), 3).unwrap();
        assert_eq!(file.len().unwrap(), length);
        let disk = disk.crash(CrashKind::Power);
        let log = open(&disk).unwrap();
        assert!((1..=3).all(|number| contains(&log, number)), "{format:?}");
        collect(&log, &[1, 2, 3], Effort::Quick).unwrap();
        assert_eq!(files(&disk), [("00000002.v3.bodies".into(), (1..=3).map(record_len).sum())]);
        assert!(files(&disk)[0].1 < length / 2, "{:?}", files(&disk));
        let log = open(&disk.crash(CrashKind::Power)).unwrap();
        assert!((1..=3).all(|number| contains(&log, number)), "{format:?}");
    }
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
fn flipped_bit_in_a_record_header_loses_only_that_body() {
    for (number, start) in [(1, 0), (2, record_len(1)), (3, record_len(1) + record_len(2))] {
        for (at, is_sealed) in (0..HEADER_LEN as u64).flat_map(|at| [(at, false), (at, true)]) {
            let disk = SimDisk::new(1);
            let log = open(&disk).unwrap();
            (1..=3).try_for_each(|number| put(&log, number)).unwrap();
            if is_sealed {
                writer::seal(&log.shared, 1).unwrap();
            }
            disk.flip_bits(&file(), start + at, 1 << (at % 8));
            let log = open(&disk).unwrap();
            let missing: Vec<_> = (1..=3).filter(|number| !contains(&log, *number)).collect();
            assert_eq!(missing, [number], "byte {at}, sealed: {is_sealed}");
            put(&log, number).unwrap();
            let log = open(&disk.crash(CrashKind::Power)).unwrap();
            assert!((1..=3).all(|number| contains(&log, number)), "byte {at} of {number}");
        }
    }
}

#[test]
fn torn_body_of_the_last_record_is_truncated() {
    let disk = SimDisk::new(1);
    let log = open(&disk).unwrap();
    put(&log, 1).unwrap();
    let before = files(&disk);
    put(&log, 2).unwrap();
    disk.flip_bits(&file(), before[0].1 + HEADER_LEN as u64 + 15, 0x40);
    let log = open(&disk).unwrap();
    assert!(contains(&log, 1) && !log.contains(&body(2).0));
    assert_eq!(files(&disk), before);
}

#[test]
fn skipped_record_is_kept_until_the_replica_is_complete() {
    let disk = SimDisk::new(1);
    let log = open(&disk).unwrap();
    (1..=2).try_for_each(|number| put(&log, number)).unwrap();
    disk.flip_bits(&file(), 10, 1);
    let log = open(&disk).unwrap();
    assert!(log.plan_compaction(Effort::Thorough, false).unwrap().is_empty());
    assert_eq!(log.plan_compaction(Effort::Thorough, true).unwrap().len(), 1);
}

#[test]
fn sealed_file_without_any_valid_record_is_an_error() {
    let disk = SimDisk::new(1);
    let log = open(&disk).unwrap();
    put(&log, 1).unwrap();
    writer::seal(&log.shared, 1).unwrap();
    disk.flip_bits(&file(), 10, 1);
    let error = open(&disk).err().unwrap().to_string();
    assert!(error.contains("00000001.v3.bodies contains no valid record"), "{error}");
}

#[test]
fn corrupt_body_is_detected_and_repaired_when_staged_again() {
    let disk = SimDisk::new(1);
    let log = open(&disk).unwrap();
    put(&log, 1).unwrap();
    put(&log, 2).unwrap();
    disk.flip_bits(&file(), HEADER_LEN as u64 + 5, 1);
    assert!(matches!(log.get(body(1).0), Err(BodyLogError::Damaged(_))));
    let scrub = log.verify(&log.hashes(), |_| ());
    assert_eq!((scrub.intact, scrub.damaged.len(), scrub.damaged[0].0), (1, 1, body(1).0));
    put(&log, 1).unwrap();
    assert!(contains(&log, 1));
}

#[test]
fn full_disk_rejects_new_body_and_keeps_existing_ones() {
    let disk = SimDisk::new(1);
    let log = open(&disk).unwrap();
    put(&log, 1).unwrap();
    disk.set_capacity(files(&disk)[0].1 + HEADER_LEN as u64);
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
    assert_eq!(log.drop_unreferenced(&referenced, hour), 0);
    assert_eq!(log.drop_unreferenced(&referenced, Duration::ZERO), 2);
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
    collect(&log, &[2, 6], Effort::Quick).unwrap();
    assert!(!names(&disk).iter().any(|name| name.starts_with("00000001")), "{:?}", names(&disk));
    assert!(contains(&log, 2) && contains(&log, 6) && !contains(&log, 1));
    drop(log);
    let log = open(&disk.crash(CrashKind::Power)).unwrap();
    assert!(contains(&log, 2) && contains(&log, 6) && !contains(&log, 1));
}

#[test]
fn thorough_run_reclaims_one_body_of_the_newest_file() {
    let disk = SimDisk::new(1);
    let log = open(&disk).unwrap();
    (1..=20).try_for_each(|number| put(&log, number)).unwrap();
    let (before, live) = (files(&disk), Vec::from_iter(2..=20));
    collect(&log, &live, Effort::Quick).unwrap();
    assert_eq!(files(&disk), before);
    collect(&log, &live, Effort::Thorough).unwrap();
    let erased = record_len(1);
    assert_eq!(files(&disk), [("00000002.v3.bodies".into(), before[0].1 - erased)]);
    assert!(live.iter().all(|number| contains(&log, *number)));
}

#[test]
fn compaction_leaves_a_nearly_full_disk_to_new_mail() {
    let disk = SimDisk::new(1);
    let log = open(&disk).unwrap();
    (1..=3).try_for_each(|number| put(&log, number)).unwrap();
    disk.set_capacity(1 << 20);
    collect(&log, &[1], Effort::Thorough).unwrap();
    assert!(contains(&log, 1) && names(&disk).contains(&"00000001.v3.bodies".into()));
    collect(&log, &[], Effort::Quick).unwrap();
    assert_eq!(files(&disk), [("00000002.v3.bodies".into(), 0)], "removal needs no space");
}

#[test]
fn compaction_loses_nothing_at_any_crash() {
    let live = [2, 3, 5, 7];
    let mut interrupted = 0;
    for seed in 0..120 {
        let disk = SimDisk::new(seed);
        write_old_file(&disk, FileFormat::Plain, &[1, 2, 3, 4]);
        let log = open(&disk).unwrap();
        (5..=8).try_for_each(|number| put(&log, number)).unwrap();
        disk.crash_at(disk.operations() + 1 + seed / 4);
        interrupted += u32::from(collect(&log, &live, Effort::Thorough).is_err());
        let how = if seed % 2 == 0 { CrashKind::Power } else { CrashKind::Process };
        let log = open(&disk.crash(how)).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        assert!(live.iter().all(|number| contains(&log, *number)), "seed {seed}");
        collect(&log, &live, Effort::Thorough).unwrap();
        assert!(live.iter().all(|number| contains(&log, *number)), "seed {seed}");
    }
    assert!((20..120).contains(&interrupted), "{interrupted} runs cover every operation");
}

#[test]
fn corrupt_compressed_body_is_detected_wherever_the_bit_is() {
    let (hash, bytes) = body(1);
    let stored = compression::compress(&bytes).unwrap().len() as u64;
    let mut detected = 0;
    for at in 0..stored {
        let disk = SimDisk::new(1);
        let log = open(&disk).unwrap();
        put(&log, 1).unwrap();
        disk.flip_bits(&file(), HEADER_LEN as u64 + at, 1 << (at % 8));
        match log.header(hash) {
            Ok(found) => assert_eq!(found, bytes, "byte {at}"),
            Err(BodyLogError::Damaged(_)) => detected += 1,
            Err(error) => panic!("byte {at}: {error}"),
        }
    }
    assert!(detected > stored / 2, "{detected} of {stored}");
}

#[test]
fn header_file_replaces_the_scan_and_is_rewritten_if_corrupt() {
    let disk = SimDisk::new(1);
    let log = open(&disk).unwrap();
    (1..=2).try_for_each(|number| put(&log, number)).unwrap();
    log.force_rollover();
    put(&log, 3).unwrap();
    log.write_header_files().unwrap();
    let all_found = || open(&disk).is_ok_and(|log| (1..=3).all(|number| contains(&log, number)));
    let headers = header_file::path_for(&file());
    disk.flip_bits(&headers, 30, 1);
    assert!(all_found());
    disk.open(&headers, OpenMode::Write).unwrap().set_len(HEADER_LEN as u64).unwrap();
    assert!(all_found());
    // A scan would skip this record header.
    disk.flip_bits(&file(), 10, 1);
    assert!(all_found());
    disk.remove(&file()).unwrap();
    open(&disk).unwrap();
    assert_eq!(names(&disk), ["00000002.v3.bodies"]);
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
