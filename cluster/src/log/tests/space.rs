//! Tests failing and full disks.

use std::io::ErrorKind;

use super::*;

#[tokio::test]
async fn failed_sync_is_permanent_until_reopen() {
    let disk = SimDisk::new(5);
    let log = open(&disk);
    append(&log, ONE, 0).await.unwrap();
    // The next operation is the write, and the one after it is the sync.
    disk.fail_at(disk.operations() + 2, ErrorKind::Other);
    assert!(matches!(append(&log, ONE, 1).await, Err(LogError::Storage(_))));
    let syncs = disk.syncs();
    assert!(matches!(append(&log, ONE, 2).await, Err(LogError::Storage(_))));
    assert!(matches!(append(&log, TWO, 0).await, Err(LogError::Storage(_))));
    assert!(log.failure().is_some());
    assert_eq!(disk.syncs(), syncs, "it must not be tried again");
    let log = open(&disk.crash(CrashKind::Power));
    assert_eq!(log.state(ONE).next, 1);
    append(&log, ONE, 1).await.unwrap();
}

#[tokio::test]
async fn disk_full_during_sync_is_permanent() {
    let disk = SimDisk::new(5);
    let log = open(&disk);
    disk.fail_at(disk.operations() + 2, ErrorKind::StorageFull);
    assert!(matches!(append(&log, ONE, 0).await, Err(LogError::Storage(_))));
    assert!(matches!(append(&log, ONE, 1).await, Err(LogError::Storage(_))));
}

#[tokio::test]
async fn write_on_full_disk_waits_for_space() {
    let disk = SimDisk::new(5);
    let log = open(&disk);
    disk.fail_at(disk.operations() + 1, ErrorKind::StorageFull);
    let (done, mut result) = completion();
    log.append(ONE, vec![(0, entry(0))], done).unwrap();
    tokio::task::yield_now().await;
    assert!(result.try_recv().is_err(), "neither acknowledged nor refused");
    assert!(log.is_full());
    log.check_space();
    result.await.unwrap().unwrap();
    assert!(!log.is_full());
    assert_eq!(read(&open(&disk.crash(CrashKind::Power)), ONE), [entry(0)]);
}

#[tokio::test]
async fn log_reports_full_while_in_flight_writes_still_fit() {
    let disk = SimDisk::new(5);
    disk.set_capacity(4 * SMALL.segment_size);
    let options = LogOptions { min_free: SMALL.segment_size / 2, ..SMALL };
    let log = try_open(&disk, options).unwrap();
    let mut next = 0;
    while !log.is_full() {
        append(&log, ONE, next).await.unwrap();
        next += 1;
        assert!(next < 10_000, "it never got full");
    }
    // This much data may be in flight when the log becomes full.
    let mut bytes = 0;
    while bytes < log.in_flight_limit() {
        append(&log, ONE, next).await.unwrap();
        bytes += entry(next).len();
        next += 1;
    }
    assert!(log.failure().is_none());
    disk.set_capacity(1 << 20);
    log.check_space();
    tokio::task::yield_now().await;
    assert!(!log.is_full());
    append(&log, ONE, next).await.unwrap();
    let log = try_open(&disk.crash(CrashKind::Power), options).unwrap();
    assert_eq!(read(&log, ONE), (0..=next).map(entry).collect::<Vec<_>>());
}

#[tokio::test]
async fn error_at_any_operation_loses_no_acknowledged_entry() {
    let mut failed = 0;
    for operation in 1.. {
        let disk = SimDisk::new(operation);
        disk.fail_at(operation, ErrorKind::Other);
        let mut acknowledged = 0;
        if let Ok(log) = try_open(&disk, SMALL) {
            for index in 0..150 {
                if append(&log, ONE, index).await.is_err() {
                    break;
                }
                acknowledged = index + 1;
                if index % 50 == 49 {
                    let (done, result) = completion();
                    let _ = log.purge(ONE, index - 10, Bytes::new(), done);
                    let _ = result.await;
                }
            }
        }
        let reached = disk.operations() >= operation;
        let log = open(&disk.crash(CrashKind::Power));
        let state = log.state(ONE);
        assert!(state.next >= acknowledged, "error at operation {operation}: {state:?}");
        let expected: Vec<_> = (state.first..state.next).map(entry).collect();
        assert_eq!(read(&log, ONE), expected, "error at operation {operation}");
        failed += u64::from(acknowledged < 150);
        if !reached {
            break;
        }
    }
    assert!(failed > 100, "only {failed} runs met their error");
}

#[tokio::test]
async fn log_opens_on_full_disk_and_recovers_with_space() {
    let disk = SimDisk::new(5);
    disk.set_capacity(3 * SMALL.segment_size);
    let log = open(&disk);
    let mut next = 0;
    while !log.is_full() {
        append(&log, ONE, next).await.unwrap();
        next += 1;
    }
    let mut disk = disk.crash(CrashKind::Power);
    for _ in 0..2 {
        // Another program uses almost all the remaining space.
        let used = 3 * SMALL.segment_size - disk.free_space(Path::new(DIR)).unwrap();
        disk.set_capacity(used + SMALL.segment_size / 8);
        let log = open(&disk);
        assert!(log.is_full());
        assert_eq!(read(&log, ONE), (0..next).map(entry).collect::<Vec<_>>());
        let (done, saved) = completion();
        log.save_vote(ONE, Bytes::from_static(b"vote"), done).unwrap();
        saved.await.unwrap().unwrap();
        disk = disk.crash(CrashKind::Power);
        disk.set_capacity(3 * SMALL.segment_size);
    }
    disk.set_capacity(1 << 20);
    let log = open(&disk);
    assert!(!log.is_full());
    append(&log, ONE, next).await.unwrap();
}

#[tokio::test]
async fn unknown_segment_version_is_rejected() {
    let disk = SimDisk::new(5);
    close(open(&disk)).await;
    let other = Path::new(DIR).join("0000000000000009.v3.segment");
    disk.open(&other, OpenMode::CreateNew).unwrap();
    assert!(matches!(try_open(&disk, SMALL), Err(OpenError::Damaged(what)) if what.contains("v3")));
}
