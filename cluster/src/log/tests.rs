//! Tests the log on a simulated disk.

use std::path::{Path, PathBuf};

use bytes::Bytes;
use tokio::sync::oneshot;

use super::{
    Completion, GroupLogState, LogEngine, LogError, LogOptions, SegmentedLog,
    record::{self, Record, RecordKind},
    segment_tag::{SEGMENT_SUFFIX, SegmentTag},
};
use crate::{
    Environment, GroupId, OpenError,
    env::{Disk, OpenMode},
    sim::{CrashKind, SimClock, SimDisk, environment},
};

mod corruption;
mod forged;
mod model;
mod space;

const DIR: &str = "/log";
const ONE: GroupId = GroupId(1);
const TWO: GroupId = GroupId(2);
const SMALL: LogOptions = LogOptions { segment_size: 4096, min_free: 0, cache_size: 512 };

fn env(disk: &SimDisk) -> Environment {
    environment(0, disk, &SimClock::default())
}

fn try_open(disk: &SimDisk, options: LogOptions) -> Result<SegmentedLog, OpenError> {
    SegmentedLog::open(&env(disk), Path::new(DIR), options)
}

fn open(disk: &SimDisk) -> SegmentedLog {
    try_open(disk, SMALL).unwrap()
}

fn name(number: u64) -> String {
    format!("{number:016x}{SEGMENT_SUFFIX}")
}

fn path(number: u64) -> PathBuf {
    Path::new(DIR).join(name(number))
}

fn raw(disk: &SimDisk, path: &Path) -> Vec<u8> {
    let file = disk.open(path, OpenMode::Read).unwrap();
    let mut bytes = vec![0; file.len().unwrap() as usize];
    file.read_at(&mut bytes, 0).unwrap();
    bytes
}

fn overwrite(disk: &SimDisk, path: &Path, bytes: &[u8]) {
    let file = disk.open(path, OpenMode::Write).unwrap();
    file.write_at(bytes, 0).unwrap();
    file.set_len(bytes.len() as u64).unwrap();
    file.sync_data().unwrap();
}

fn completion() -> (Completion, oneshot::Receiver<Result<(), LogError>>) {
    let (done, result) = oneshot::channel();
    (Box::new(move |outcome| drop(done.send(outcome))), result)
}

fn entry(index: u64) -> Bytes {
    Bytes::from(format!("entry {index} {}", "x".repeat(index as usize % 40)))
}

async fn append(log: &SegmentedLog, group: GroupId, index: u64) -> Result<(), LogError> {
    let (done, result) = completion();
    log.append(group, vec![(index, entry(index))], done)?;
    result.await.unwrap()
}

async fn purge(log: &SegmentedLog, group: GroupId, first: u64) {
    let (done, result) = completion();
    log.purge(group, first, Bytes::from_static(b"id"), done).unwrap();
    result.await.unwrap().unwrap();
}

async fn close(log: SegmentedLog) {
    let (done, result) = completion();
    log.close(done);
    result.await.unwrap().unwrap();
}

fn read(log: &SegmentedLog, group: GroupId) -> Vec<Bytes> {
    let state = log.state(group);
    log.read(group, state.first, state.next, usize::MAX).unwrap()
}

#[tokio::test]
async fn state_survives_close_and_power_failure() {
    for closed in [true, false] {
        let disk = SimDisk::new(1);
        let log = open(&disk);
        for index in 0..200 {
            append(&log, ONE, index).await.unwrap();
        }
        let (done, saved) = completion();
        log.save_vote(TWO, Bytes::from_static(b"vote"), done).unwrap();
        saved.await.unwrap().unwrap();
        log.save_committed(ONE, Some(Bytes::from_static(b"committed")));
        let (done, cut) = completion();
        log.truncate(ONE, 180, done).unwrap();
        cut.await.unwrap().unwrap();
        purge(&log, ONE, 30).await;
        if closed {
            close(log).await;
        }
        let disk = disk.crash(CrashKind::Power);
        let log = open(&disk);
        let (vote, committed) = (Bytes::from_static(b"vote"), Bytes::from_static(b"committed"));
        let state = log.state(ONE);
        assert_eq!((state.first, state.next), (30, 180));
        assert_eq!((state.committed, state.purged), (Some(committed), Some("id".into())));
        assert_eq!(log.state(TWO), GroupLogState { vote: Some(vote), ..GroupLogState::default() });
        assert_eq!(read(&log, ONE), (30..180).map(entry).collect::<Vec<_>>());
    }
}

#[tokio::test]
async fn one_sync_commits_queued_writes_of_all_groups() {
    let disk = SimDisk::new(1);
    let log = try_open(&disk, LogOptions::default()).unwrap();
    append(&log, ONE, 0).await.unwrap();
    append(&log, TWO, 0).await.unwrap();
    let before = disk.syncs();
    let mut waiters = Vec::new();
    for index in 1..=100 {
        for group in [ONE, TWO] {
            let (done, result) = completion();
            log.append(group, vec![(index, entry(index))], done).unwrap();
            waiters.push(result);
        }
    }
    // An entry is readable before it is on disk.
    assert_eq!(log.read_cached(TWO, 100, 101, 1 << 20), Some(vec![entry(100)]));
    for waiter in waiters {
        waiter.await.unwrap().unwrap();
    }
    assert_eq!(disk.syncs() - before, 1);
    assert_eq!(log.syncs(), 3);
}

#[tokio::test]
async fn commit_position_needs_no_extra_sync() {
    let disk = SimDisk::new(1);
    let log = open(&disk);
    append(&log, ONE, 0).await.unwrap();
    let before = disk.syncs();
    log.save_committed(ONE, Some(Bytes::from_static(b"7")));
    tokio::task::yield_now().await;
    assert_eq!(disk.syncs(), before);
    append(&log, ONE, 1).await.unwrap();
    assert_eq!(disk.syncs(), before + 1);
    let log = open(&disk.crash(CrashKind::Power));
    assert_eq!(log.state(ONE).committed, Some(Bytes::from_static(b"7")));
}

#[tokio::test]
async fn gaps_and_oversized_entries_are_rejected() {
    let log = open(&SimDisk::new(1));
    append(&log, ONE, 0).await.unwrap();
    let gap = append(&log, ONE, 2).await;
    assert_eq!(gap, Err(LogError::Gap { got: 2, next: 1 }));
    let (done, _) = completion();
    let large = log.append(ONE, vec![(1, Bytes::from(vec![0; 4000]))], done);
    assert!(matches!(large, Err(LogError::TooLarge(_))));
    append(&log, ONE, 1).await.unwrap();
}

#[tokio::test]
async fn overwritten_entry_does_not_reappear() {
    let disk = SimDisk::new(1);
    let log = open(&disk);
    for index in 0..20 {
        append(&log, ONE, index).await.unwrap();
    }
    // Both writes are queued together. The old record must not become the location of the new
    // entry.
    let (first, second) = (completion(), completion());
    log.append(ONE, vec![(20, Bytes::from_static(b"old"))], first.0).unwrap();
    log.append(ONE, vec![(10, Bytes::from_static(b"new"))], second.0).unwrap();
    second.1.await.unwrap().unwrap();
    let expected: Vec<_> = (0..10).map(entry).chain([Bytes::from_static(b"new")]).collect();
    assert_eq!(read(&log, ONE), expected);
    assert_eq!(read(&open(&disk.crash(CrashKind::Power)), ONE), expected);
}

#[tokio::test]
async fn recycled_segments_ignore_stale_records() {
    let disk = SimDisk::new(3);
    let mut log = open(&disk);
    let mut disk = disk;
    for round in 0..40u64 {
        for index in round * 20..round * 20 + 20 {
            append(&log, ONE, index).await.unwrap();
        }
        purge(&log, ONE, round * 20 + 10).await;
        if round % 7 == 3 {
            // The log is not closed, so the last segment has stale records after its tail.
            disk = disk.crash(CrashKind::Process);
            log = open(&disk);
            let first = round * 20 + 10;
            assert_eq!(read(&log, ONE), (first..first + 10).map(entry).collect::<Vec<_>>());
        }
    }
    let files = disk.list(Path::new(DIR)).unwrap();
    assert!(files.len() <= 6, "{files:?}");
}

#[tokio::test]
async fn group_pinning_old_segments_is_reported() {
    let disk = SimDisk::new(1);
    let log = open(&disk);
    append(&log, TWO, 0).await.unwrap();
    for index in 0..600 {
        append(&log, ONE, index).await.unwrap();
        purge(&log, ONE, index + 1).await;
    }
    assert_eq!(log.pinning_groups(), [TWO]);
    purge(&log, TWO, 1).await;
    append(&log, ONE, 600).await.unwrap();
    assert_eq!(log.pinning_groups(), []);
    assert!(disk.list(Path::new(DIR)).unwrap().len() <= 4);
}

#[tokio::test]
async fn groups_are_listed_until_forgotten() {
    let disk = SimDisk::new(1);
    let log = open(&disk);
    append(&log, TWO, 0).await.unwrap();
    append(&log, ONE, 0).await.unwrap();
    assert_eq!(log.groups(), [ONE, TWO]);
    let log = open(&disk.crash(CrashKind::Power));
    assert_eq!(log.groups(), [ONE, TWO]);
    let (done, forgotten) = completion();
    log.forget(TWO, done).unwrap();
    assert_eq!(log.groups(), [ONE]);
    forgotten.await.unwrap().unwrap();
}

#[tokio::test]
async fn directory_is_locked_by_one_log() {
    let disk = SimDisk::new(1);
    let log = open(&disk);
    assert!(matches!(try_open(&disk, SMALL), Err(OpenError::InUse(_))));
    close(log).await;
    open(&disk);
}

#[tokio::test]
async fn writes_fail_after_close() {
    let log = open(&SimDisk::new(1));
    let (done, closed) = completion();
    log.close(done);
    closed.await.unwrap().unwrap();
    assert_eq!(append(&log, ONE, 0).await, Err(LogError::Closed));
}
