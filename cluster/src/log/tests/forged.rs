//! Tests records forged in payloads, and segments from earlier releases.

use super::*;

/// Builds a payload of forged records for the first 36 segments, each with the synced flag. This is
/// the best forgery for an attacker who controls only the stored data.
fn forged(before: usize) -> Bytes {
    let record = Record { kind: Kind::Vote, group: ONE, index: 0, payload: Bytes::new() };
    let mut payload = vec![0; before];
    for segment in 1..=36 {
        record::encode(&record, &Mark { segment, proof: None }, true, &mut payload);
    }
    payload.into()
}

#[tokio::test]
async fn what_users_store_is_never_taken_for_a_record() {
    for before in (0..record::HEADER).step_by(record::ALIGN) {
        let mut disk = SimDisk::new(before as u64);
        let mut log = open(&disk);
        for index in 0..40 {
            let (done, written) = waiting();
            log.append(ONE, vec![(index, forged(before))], done).unwrap();
            written.await.unwrap().unwrap();
            purge(&log, ONE, index).await;
            if index % 3 == 2 {
                // The file is recycled, so earlier payloads lie after the tail.
                disk = disk.crash(Crash::Process);
                log = open(&disk);
                assert_eq!(read(&log, ONE), [forged(before)], "entry {index}, {before} before");
                assert_eq!(log.state(ONE).vote, None);
            }
        }
    }
}

#[tokio::test]
async fn segments_of_an_older_program_are_read_and_new_ones_follow() {
    let old = |segment| Mark { segment, proof: None };
    let disk = SimDisk::new(3);
    disk.create_dir_all(Path::new(FOLDER)).unwrap();
    for segment in 1..=2 {
        let mut bytes = Vec::new();
        for index in (segment - 1) * 5..segment * 5 {
            let record = Record { kind: Kind::Entry, group: ONE, index, payload: entry(index) };
            record::encode(&record, &old(segment), index > 0, &mut bytes);
        }
        bytes.resize(if segment == 1 { bytes.len() } else { SMALL.segment as usize }, 0);
        let path = Path::new(FOLDER).join(old(segment).name());
        disk.open(&path, Open::New).unwrap();
        overwrite(&disk, &path, &bytes);
    }
    disk.sync_dir(Path::new(FOLDER)).unwrap();
    let (mut disk, mut log) = (disk.clone(), open(&disk));
    for index in 10..40 {
        assert_eq!(read(&log, ONE), (0..index).map(entry).collect::<Vec<_>>());
        append(&log, ONE, index).await.unwrap();
        if index % 8 == 0 {
            disk = disk.crash(Crash::Power);
            log = open(&disk);
        }
    }
    assert!(disk.open(&path(3), Open::Read).is_ok());
    purge(&log, ONE, 30).await;
    for number in [1, 2] {
        let left = disk.open(&Path::new(FOLDER).join(old(number).name()), Open::Read);
        assert!(left.is_err(), "segment {number} is still there");
    }
}

#[tokio::test]
async fn a_log_without_its_secret_is_refused() {
    let disk = SimDisk::new(1);
    let log = open(&disk);
    append(&log, ONE, 0).await.unwrap();
    close(log).await;
    disk.remove(&Path::new(FOLDER).join("secret")).unwrap();
    assert!(
        matches!(try_open(&disk, SMALL), Err(OpenError::Damaged(why)) if why.contains("secret"))
    );
}
