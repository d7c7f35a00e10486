//! Tests records forged in payloads, and segments from earlier releases.

use super::*;

/// Builds a payload of forged records for the first 36 segments, each with the synced flag. This is
/// the best forgery for an attacker who controls only the stored data.
fn forged(before: usize) -> Bytes {
    let record = Record { kind: RecordKind::Vote, group: ONE, index: 0, payload: Bytes::new() };
    let mut payload = vec![0; before];
    for segment in 1..=36 {
        record::encode(&record, &SegmentTag { segment, token: None }, true, &mut payload);
    }
    payload.into()
}

#[tokio::test]
async fn payload_is_never_parsed_as_record() {
    for before in (0..record::HEADER_LEN).step_by(record::ALIGN) {
        let mut disk = SimDisk::new(before as u64);
        let mut log = open(&disk);
        for index in 0..40 {
            let (done, written) = completion();
            log.append(ONE, vec![(index, forged(before))], done).unwrap();
            written.await.unwrap().unwrap();
            purge(&log, ONE, index).await;
            if index % 3 == 2 {
                // The file is recycled, so earlier payloads lie after the tail.
                disk = disk.crash(CrashKind::Process);
                log = open(&disk);
                assert_eq!(read(&log, ONE), [forged(before)], "entry {index}, {before} before");
                assert_eq!(log.state(ONE).vote, None);
            }
        }
    }
}

#[tokio::test]
async fn v1_segments_are_read_and_followed_by_v2() {
    let old = |segment| SegmentTag { segment, token: None };
    let disk = SimDisk::new(3);
    disk.create_dir_all(Path::new(DIR)).unwrap();
    for segment in 1..=2 {
        let mut bytes = Vec::new();
        for index in (segment - 1) * 5..segment * 5 {
            let record =
                Record { kind: RecordKind::Entry, group: ONE, index, payload: entry(index) };
            record::encode(&record, &old(segment), index > 0, &mut bytes);
        }
        bytes.resize(if segment == 1 { bytes.len() } else { SMALL.segment_size as usize }, 0);
        let path = Path::new(DIR).join(old(segment).file_name());
        disk.open(&path, OpenMode::CreateNew).unwrap();
        overwrite(&disk, &path, &bytes);
    }
    disk.sync_dir(Path::new(DIR)).unwrap();
    let (mut disk, mut log) = (disk.clone(), open(&disk));
    for index in 10..40 {
        assert_eq!(read(&log, ONE), (0..index).map(entry).collect::<Vec<_>>());
        append(&log, ONE, index).await.unwrap();
        if index % 8 == 0 {
            disk = disk.crash(CrashKind::Power);
            log = open(&disk);
        }
    }
    assert!(disk.open(&path(3), OpenMode::Read).is_ok());
    purge(&log, ONE, 30).await;
    for number in [1, 2] {
        let left = disk.open(&Path::new(DIR).join(old(number).file_name()), OpenMode::Read);
        assert!(left.is_err(), "segment {number} is still there");
    }
}

#[tokio::test]
async fn log_without_secret_fails_to_open() {
    let disk = SimDisk::new(1);
    let log = open(&disk);
    append(&log, ONE, 0).await.unwrap();
    close(log).await;
    disk.remove(&Path::new(DIR).join("secret")).unwrap();
    assert!(
        matches!(try_open(&disk, SMALL), Err(OpenError::Damaged(reason)) if reason.contains("secret"))
    );
}
