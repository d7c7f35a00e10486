//! Fuzzes the body log scanner with arbitrary file contents.

use std::path::Path;

use posthouse_cluster::{
    env::{Disk, OpenMode},
    sim::SimDisk,
};

use super::{
    record::{ALIGN, HEADER_LEN, LEGACY_MARKER, RecordHeader},
    scan::{ScanResult, scan},
};

/// Scans the data both as the last file and as an earlier file.
pub(crate) fn file(data: &[u8], repair: bool) {
    let mut content = data.to_vec();
    if repair {
        fix_headers(&mut content);
    }
    for last in [true, false] {
        let Some(found) = scan_bytes(&content, last) else { continue };
        check(&found, &content);
        // The header that proves a gap to be synced may be part of the torn tail.
        if last && !found.gaps.is_empty() {
            continue;
        }
        let cut = content.get(..found.end as usize).unwrap_or_default();
        let again = scan_bytes(cut, last);
        assert_eq!(again.map(|again| again.records), Some(found.records), "cut to what is valid");
    }
}

fn check(found: &ScanResult, content: &[u8]) {
    let mut at = 0;
    for (offset, header) in &found.records {
        assert!(*offset == at || (*offset > at && found.gaps.contains(&at)), "gaps are reported");
        at = *offset;
        let bytes = content.get(at as usize..).unwrap_or_default();
        assert_eq!(
            bytes.get(..HEADER_LEN),
            Some(&header.encode(&LEGACY_MARKER)[..]),
            "a header has one form"
        );
        at += header.record_len();
    }
    assert!(at == found.end || found.gaps.last() == Some(&at));
    assert!(at <= found.end && found.end as usize <= content.len() && at % ALIGN == 0);
}

fn scan_bytes(content: &[u8], last: bool) -> Option<ScanResult> {
    let disk = SimDisk::new(1);
    let path = Path::new("/bodies");
    let file = disk.open(path, OpenMode::CreateNew).ok()?;
    file.write_at(content, 0).ok()?;
    scan(&*file, &LEGACY_MARKER, "bodies", last).ok()
}

/// Writes valid headers into the content at each record boundary, with a marker, a body length and
/// correct checksums.
fn fix_headers(content: &mut [u8]) {
    let mut at = 0;
    while let Some((header, rest)) =
        content.get_mut(at..).and_then(|c| c.split_at_mut_checked(HEADER_LEN))
    {
        let Some([low, high]) = header.get(24..26).and_then(|b| <[u8; 2]>::try_from(b).ok()) else {
            return;
        };
        // Short lengths are preferred so that several records fit.
        let length = usize::from(if high % 4 == 0 { u16::from(low) } else { u16::from(low) % 24 });
        let body = rest.get(..length.min(rest.len())).unwrap_or_default();
        let crc = crc32fast::hash(body);
        let mut put = |from: usize, bytes: &[u8]| {
            if let Some(field) = header.get_mut(from..from + bytes.len()) {
                field.copy_from_slice(bytes);
            }
        };
        put(0, &LEGACY_MARKER);
        put(24, &(length as u32).to_le_bytes());
        put(28, &crc.to_le_bytes());
        put(68, &[0; 4]);
        let sum = header.get(..64).map(crc32fast::hash).unwrap_or_default();
        if let Some(field) = header.get_mut(64..68) {
            field.copy_from_slice(&sum.to_le_bytes());
        }
        at += RecordHeader::decode(header, &LEGACY_MARKER)
            .map_or(HEADER_LEN, |header| header.record_len() as usize);
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng, rngs::StdRng};

    use super::*;

    #[test]
    fn scan_of_arbitrary_file_is_stable_after_truncation() {
        let mut valid = vec![0; 400];
        fix_headers(&mut valid);
        let whole = scan_bytes(&valid, true).unwrap();
        assert!(whole.records.len() > 3, "{}", whole.records.len());
        let mut random = StdRng::seed_from_u64(29);
        for round in 0..2_000 {
            let mut content = valid.clone();
            for _ in 0..random.random_range(1..20) {
                let at = random.random_range(0..content.len());
                content[at] = random.random();
            }
            content.truncate(random.random_range(0..=content.len() * 2));
            file(&content, round % 2 == 0);
        }
    }
}
