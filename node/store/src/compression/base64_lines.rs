//! Replaces runs of base64 lines by the bytes that they encode, and restores them.
//!
//! This saves a quarter of every attachment, lets zstd compress the attached file itself, and is
//! several times faster than entropy coding. MIME is not parsed. Only CRLF-terminated lines of equal
//! length without padding qualify, because each of those has exactly one encoding.
//!
//! The packed form is a sequence of segments, with little-endian integers:
//!
//! ```text
//! u32 + bytes   text that is unchanged
//! u8            the number of bytes that each following line encodes
//! u32 + bytes   the decoded lines
//! ```

use std::sync::LazyLock;

use base64::{
    Engine as _,
    engine::{Simd, general_purpose::NO_PAD},
};

/// The number of bytes by which a packed text is longer than the original at most.
pub(super) const MAX_OVERHEAD: usize = 9;
/// The line lengths that qualify, without the line ending.
const WIDTHS: std::ops::RangeInclusive<usize> = 40..=MAX_WIDTH;
const MAX_WIDTH: usize = 256;
/// Shorter runs are left unchanged, because they are usually ordinary text.
const MIN_LINES: usize = 4;
/// The number of lines that are encoded at once. Single lines are too short for SIMD.
const LINES_PER_BLOCK: usize = 64;

static ENGINE: LazyLock<Simd> = LazyLock::new(|| Simd::standard(NO_PAD));

struct Segment<'a> {
    text: &'a [u8],
    line_bytes: u8,
    decoded: &'a [u8],
}

impl<'a> Segment<'a> {
    fn write(&self, packed: &mut Vec<u8>) {
        packed.extend((self.text.len() as u32).to_le_bytes());
        packed.extend_from_slice(self.text);
        packed.push(self.line_bytes);
        packed.extend((self.decoded.len() as u32).to_le_bytes());
        packed.extend_from_slice(self.decoded);
    }

    /// Returns the first segment and the remaining bytes.
    fn parse(packed: &'a [u8]) -> Option<(Self, &'a [u8])> {
        let counted = |bytes: &'a [u8]| {
            let (length, rest) = bytes.split_first_chunk()?;
            rest.split_at_checked(u32::from_le_bytes(*length) as usize)
        };
        let (text, rest) = counted(packed)?;
        let (&line_bytes, rest) = rest.split_first()?;
        let (decoded, rest) = counted(rest)?;
        let has_whole_lines =
            line_bytes.is_multiple_of(3) && decoded.len().is_multiple_of(line_bytes.into());
        has_whole_lines.then_some((Self { text, line_bytes, decoded }, rest))
    }

    fn unpacked_len(&self) -> usize {
        let lines = self.decoded.len().checked_div(self.line_bytes.into()).unwrap_or(0);
        self.text.len() + self.decoded.len() / 3 * 4 + 2 * lines
    }

    fn unpack(&self, message: &mut Vec<u8>) -> Option<()> {
        message.extend_from_slice(self.text);
        if self.decoded.is_empty() {
            return Some(());
        }
        let width = usize::from(self.line_bytes) / 3 * 4;
        let mut buffer = vec![0; LINES_PER_BLOCK * width];
        for block in self.decoded.chunks(LINES_PER_BLOCK * usize::from(self.line_bytes)) {
            let length = ENGINE.encode_slice(block, &mut buffer).ok()?;
            for line in buffer.get(..length)?.chunks(width) {
                message.extend_from_slice(line);
                message.extend_from_slice(b"\r\n");
            }
        }
        Some(())
    }
}

/// Packs a text of less than 4 GiB.
pub(super) fn pack(text: &[u8]) -> Vec<u8> {
    let (mut packed, mut decoded) = (Vec::with_capacity(text.len() + MAX_OVERHEAD), Vec::new());
    // The text before `written` has been packed, and the current line starts at `at`.
    let (mut written, mut at) = (0, 0);
    while let Some(end) = memchr::memchr(b'\n', &text[at..]) {
        let width = end.saturating_sub(1);
        let lines = decode_run(&text[at..], width, &mut decoded);
        if lines < MIN_LINES {
            at += end + 1;
            continue;
        }
        let line_bytes = (width / 4 * 3) as u8;
        Segment { text: &text[written..at], line_bytes, decoded: &decoded }.write(&mut packed);
        at += lines * (width + 2);
        written = at;
    }
    Segment { text: &text[written..], line_bytes: 0, decoded: &[] }.write(&mut packed);
    packed
}

/// Replaces `decoded` by the content of the qualifying lines at the start of `text`, and returns
/// their number.
fn decode_run(text: &[u8], width: usize, decoded: &mut Vec<u8>) -> usize {
    decoded.clear();
    if !WIDTHS.contains(&width) || !width.is_multiple_of(4) {
        return 0;
    }
    let mut buffer = [0; MAX_WIDTH];
    let mut decode = |line: &[u8]| {
        let length = ENGINE.decode_slice(line.strip_suffix(b"\r\n")?, &mut buffer).ok()?;
        decoded.extend_from_slice(buffer.get(..length).filter(|_| length == width / 4 * 3)?);
        Some(())
    };
    text.chunks_exact(width + 2).map_while(&mut decode).count()
}

/// Reverses [`pack`]. Returns `None` if the bytes are invalid or the text would exceed `limit`.
pub(super) fn unpack(mut packed: &[u8], limit: usize) -> Option<Vec<u8>> {
    let mut message = Vec::new();
    while !packed.is_empty() {
        let segment;
        (segment, packed) = Segment::parse(packed)?;
        if message.len() + segment.unpacked_len() > limit {
            return None;
        }
        // The following segments are usually short, and then need no further allocation.
        message.reserve(segment.unpacked_len() + packed.len());
        segment.unpack(&mut message)?;
    }
    Some(message)
}

#[cfg(test)]
mod tests {
    use base64::engine::general_purpose::STANDARD;
    use rand::{Rng, RngExt, SeedableRng, rngs::StdRng};

    use super::*;

    fn attachment(random: &mut StdRng, size: usize, width: usize, line_end: &[u8]) -> Vec<u8> {
        let mut file = vec![0; size];
        random.fill_bytes(&mut file);
        STANDARD
            .encode(file)
            .as_bytes()
            .chunks(width)
            .flat_map(|line| [line, line_end].concat())
            .collect()
    }

    #[test]
    fn attachment_shrinks_to_the_size_of_its_file() {
        for width in [64, 72, 76] {
            let text = attachment(&mut StdRng::seed_from_u64(1), 100_000, width, b"\r\n");
            let packed = pack(&[b"Subject: x\r\n\r\n", &text[..]].concat());
            assert!(packed.len() < 100_100, "{} bytes with lines of {width}", packed.len());
        }
    }

    #[test]
    fn any_text_comes_back_unchanged() {
        let (mut random, mut shrunk) = (StdRng::seed_from_u64(2), 0);
        for round in 0..1000 {
            let mut text = Vec::new();
            for _ in 0..random.random_range(0..4) {
                let width = [1, 36, 40, 75, 76, 76, 256, 260][random.random_range(0..8)];
                let line_end = [&b"\r\n"[..], b"\r\n", b"\n", b" \n"][random.random_range(0..4)];
                let size = random.random_range(0..if round % 10 == 0 { 9000 } else { 900 });
                text.extend(attachment(&mut random, size, width, line_end));
            }
            for _ in 0..random.random_range(0..4).min(text.len()) {
                let at = random.random_range(0..text.len());
                text[at] = [b'=', b'\r', b'\n', b'-', random.random()][random.random_range(0..5)];
            }
            let packed = pack(&text);
            assert!(packed.len() <= text.len() + MAX_OVERHEAD);
            assert_eq!(unpack(&packed, text.len()).as_ref(), Some(&text), "round {round}");
            assert!(text.is_empty() || unpack(&packed, text.len() - 1).is_none());
            shrunk += usize::from(packed.len() < text.len());
        }
        assert!(shrunk > 100, "{shrunk}");
    }

    #[test]
    fn every_byte_value_in_every_column_comes_back_unchanged() {
        let original = attachment(&mut StdRng::seed_from_u64(3), 57 * 5, 76, b"\r\n");
        for (column, byte) in (0..78).flat_map(|column| (0..=255).map(move |byte| (column, byte))) {
            let mut text = original.clone();
            text[4 * 78 + column] = byte;
            assert_eq!(unpack(&pack(&text), usize::MAX), Some(text), "{byte} in column {column}");
        }
    }
}
