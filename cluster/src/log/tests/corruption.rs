//! Tests recovery from crashes and disk corruption.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha12Rng;

use super::{
    record::{DecodeResult, HEADER_LEN, decode, encode, encoded_size},
    *,
};

/// Returns a disk with an unclosed log of entries 0 to 2, and the start and end offsets of the last
/// record.
async fn crashed_log_with_three_entries() -> (SimDisk, usize, usize) {
    let disk = SimDisk::new(1);
    let log = open(&disk);
    for index in 0..3 {
        append(&log, ONE, index).await.unwrap();
    }
    let start: usize = (0..2).map(|index| encoded_size(entry(index).len())).sum();
    (disk.crash(CrashKind::Process), start, start + HEADER_LEN + entry(2).len())
}

#[tokio::test]
async fn torn_tail_is_truncated_at_any_offset() {
    let (disk, start, end) = crashed_log_with_three_entries().await;
    let whole = raw(&disk, &path(1));
    for cut in start..=end {
        for rest in [0x00, 0xa5] {
            let mut torn = whole.clone();
            torn[cut..].fill(rest);
            let disk = disk.crash(CrashKind::Process);
            overwrite(&disk, &path(1), &torn);
            let log = open(&disk);
            let kept = if cut == end { 3 } else { 2 };
            // The last byte may happen to equal the filler.
            let same = torn[..end] == whole[..end];
            let kept = if same { 3 } else { kept };
            assert_eq!(read(&log, ONE).len() as u64, kept, "cut at {cut}, rest {rest:#x}");
            append(&log, ONE, kept).await.unwrap();
            let log = open(&disk.crash(CrashKind::Power));
            assert_eq!(read(&log, ONE), (0..=kept).map(entry).collect::<Vec<_>>());
        }
    }
}

#[tokio::test]
async fn short_file_is_treated_as_torn_tail() {
    let (disk, start, end) = crashed_log_with_three_entries().await;
    let whole = raw(&disk, &path(1));
    for len in [0, 1, start, start + 1, end - 1] {
        let disk = disk.crash(CrashKind::Process);
        overwrite(&disk, &path(1), &whole[..len]);
        let kept = if len < start { 0 } else { 2 };
        assert_eq!(read(&open(&disk), ONE).len(), kept, "length {len}");
    }
}

#[tokio::test]
async fn bit_flip_before_tail_fails_with_file_and_offset() {
    let (disk, start, _) = crashed_log_with_three_entries().await;
    // This corrupts the first record, which a later record declares as synced.
    for offset in 0..HEADER_LEN + entry(0).len() {
        let disk = disk.crash(CrashKind::Process);
        disk.flip_bits(&path(1), offset as u64, 0x10);
        let Err(OpenError::Damaged(text)) = try_open(&disk, SMALL) else {
            panic!("flip at {offset} was not noticed")
        };
        assert!(text.contains(&name(1)) && text.contains("offset 0"), "{text}");
    }
    // Corruption of the last record is indistinguishable from a torn write.
    let disk = disk.crash(CrashKind::Process);
    disk.flip_bits(&path(1), start as u64 + 2, 0x10);
    assert_eq!(read(&open(&disk), ONE).len(), 2);
}

#[tokio::test]
async fn bit_flip_in_sealed_segment_fails_recovery() {
    let disk = SimDisk::new(1);
    let log = open(&disk);
    for index in 0..200 {
        append(&log, ONE, index).await.unwrap();
    }
    close(log).await;
    for (number, offset) in [(1, 4), (1, 3000), (2, 8), (3, 50)] {
        let disk = disk.crash(CrashKind::Process);
        disk.flip_bits(&path(number), offset, 1);
        let Err(OpenError::Damaged(text)) = try_open(&disk, SMALL) else {
            panic!("flip at {offset} of {number} was not noticed")
        };
        assert!(text.contains(&name(number)), "{text}");
    }
}

#[tokio::test]
async fn missing_segment_fails_recovery() {
    let disk = SimDisk::new(1);
    let log = open(&disk);
    for index in 0..300 {
        append(&log, ONE, index).await.unwrap();
    }
    close(log).await;
    for number in [1, 2, 3] {
        let disk = disk.crash(CrashKind::Process);
        disk.remove(&path(number)).unwrap();
        assert!(matches!(try_open(&disk, SMALL), Err(OpenError::Damaged(_))), "{number}");
    }
}

#[tokio::test]
async fn corruption_in_open_log_is_detected_on_read() {
    let disk = SimDisk::new(1);
    let log = open(&disk);
    for index in 0..100 {
        append(&log, ONE, index).await.unwrap();
    }
    assert_eq!(log.read_cached(ONE, 0, 1, 1 << 20), None, "no longer in memory");
    disk.flip_bits(&path(1), HEADER_LEN as u64 + 2, 1);
    assert!(matches!(log.read(ONE, 0, 1, 1 << 20), Err(LogError::Damaged(_))));
    assert_eq!(log.read(ONE, 1, 2, 1 << 20).unwrap(), [entry(1)]);
}

#[test]
fn decoder_rejects_modified_records() {
    let seed = crate::sim::seeds(1).start;
    let mut random = ChaCha12Rng::seed_from_u64(seed);
    for round in 0..20_000 {
        let mut payload = vec![0; random.random_range(0..200)];
        random.fill(&mut payload[..]);
        let record = Record {
            kind: [RecordKind::Entry, RecordKind::Vote, RecordKind::State, RecordKind::Seal]
                [random.random_range(0..4)],
            group: GroupId(random.random()),
            index: random.random(),
            payload: payload.into(),
        };
        let tag =
            SegmentTag { segment: random.random_range(1..1000), token: Some(random.random()) };
        let synced = random.random();
        let mut bytes = Vec::new();
        encode(&record, &tag, synced, &mut bytes);
        let whole = DecodeResult::Record(record.clone(), bytes.len(), synced);
        assert_eq!(decode(&bytes, &tag, bytes.len()), whole, "seed {seed} round {round}");
        let later = SegmentTag { segment: tag.segment + 1, ..tag };
        for other in [later, SegmentTag { token: None, ..tag }] {
            assert_eq!(decode(&bytes, &other, bytes.len()), DecodeResult::Invalid);
        }
        let short = &bytes[..random.random_range(0..bytes.len())];
        assert_ne!(decode(short, &tag, short.len()), whole, "seed {seed} round {round}");
        let covered = HEADER_LEN + record.payload.len();
        for _ in 0..random.random_range(1..4) {
            bytes[random.random_range(0..covered)] ^= 1 << random.random_range(0..8);
        }
        let mut same = Vec::new();
        encode(&record, &tag, synced, &mut same);
        if bytes != same {
            let taken = decode(&bytes, &tag, bytes.len());
            assert!(!matches!(taken, DecodeResult::Record(..)), "seed {seed} round {round}");
        }
        random.fill(&mut bytes[..]);
        assert!(!matches!(decode(&bytes, &tag, bytes.len()), DecodeResult::Record(..)));
    }
}
