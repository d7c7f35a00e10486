//! Decompresses the RTF body of a MAPI message (MS-OXRTFCP).

use super::properties::take_u32;

/// The maximum size of the decompressed body, in bytes.
const MAX_SIZE: usize = 16 << 20;
/// The size of the circular dictionary.
const WINDOW: usize = 4096;
/// The initial content of the dictionary (MS-OXRTFCP §2.1.2.1).
const PRESET: &[u8] = b"{\\rtf1\\ansi\\mac\\deff0\\deftab720{\\fonttbl;}{\\f0\\fnil \\froman \
    \\fswiss \\fmodern \\fscript \\fdecor MS Sans SerifSymbolArialTimes New RomanCourier\
    {\\colortbl\\red0\\green0\\blue0\r\n\\par \\pard\\plain\\f0\\fs20\\b\\i\\u\\tab\\tx";

/// Returns the RTF document, or `None` if the input is malformed or the document is too large.
pub fn decompress(mut input: &[u8]) -> Option<Vec<u8>> {
    let (_compressed_size, size) = (take_u32(&mut input)?, take_u32(&mut input)? as usize);
    let (method, _checksum) = (input.split_off(..4)?, take_u32(&mut input)?);
    match method {
        _ if size > MAX_SIZE => None,
        b"MELA" => Some(input.get(..size).unwrap_or(input).to_vec()),
        b"LZFu" => expand(input, size),
        _ => None,
    }
}

/// Expands runs of a control byte and eight tokens. The end of `output` serves as the dictionary.
fn expand(mut input: &[u8], size: usize) -> Option<Vec<u8>> {
    let mut output = PRESET.to_vec();
    while output.len() <= PRESET.len() + size {
        let control = *input.split_off_first()?;
        for bit in 0..8 {
            let first = *input.split_off_first()?;
            if control & (1 << bit) == 0 {
                output.push(first);
                continue;
            }
            let reference = usize::from(u16::from_be_bytes([first, *input.split_off_first()?]));
            let (offset, length) = (reference >> 4, (reference & 0xf) + 2);
            let distance = (output.len() + WINDOW - offset) % WINDOW;
            // A reference to the write position marks the end.
            if distance == 0 {
                return Some(output.split_off(PRESET.len()));
            }
            for _ in 0..length {
                output.push(*output.get(output.len().checked_sub(distance)?)?);
            }
        }
    }
    None
}
