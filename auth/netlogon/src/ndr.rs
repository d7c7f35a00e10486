//! The subset of little-endian NDR (C706 §14) that this crate's calls use. Every value is aligned
//! to its size.

/// Encodes the parameters of a call.
#[derive(Default)]
pub(crate) struct NdrWriter {
    bytes: Vec<u8>,
    pointers: u32,
}

impl NdrWriter {
    pub(crate) fn finish(self) -> Vec<u8> {
        self.bytes
    }

    pub(crate) fn align(&mut self, unit: usize) {
        self.bytes.resize(self.bytes.len().next_multiple_of(unit), 0);
    }

    pub(crate) fn raw(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }

    pub(crate) fn u16(&mut self, value: u16) {
        self.align(2);
        self.raw(&value.to_le_bytes());
    }

    pub(crate) fn u32(&mut self, value: u32) {
        self.align(4);
        self.raw(&value.to_le_bytes());
    }

    /// Writes a length or count as 32 bits. A larger value is written as `u32::MAX`, which is
    /// harmless because no message of that size is ever sent.
    fn count(&mut self, value: usize) {
        self.u32(u32::try_from(value).unwrap_or(u32::MAX));
    }

    /// Writes a non-null pointer. The caller writes the referent at the position that its type
    /// requires.
    pub(crate) fn pointer(&mut self) {
        self.pointers = self.pointers.saturating_add(4);
        self.u32(0x0002_0000 | self.pointers);
    }

    /// Writes a `[string] wchar_t*`, including the terminating NUL.
    pub(crate) fn string(&mut self, text: &str) {
        let data = utf16le(&format!("{text}\0"));
        self.varying_array(&data, 2);
    }

    /// Writes a complete conformant varying array whose elements have `unit` bytes
    /// (C706 §14.3.3.4).
    pub(crate) fn varying_array(&mut self, data: &[u8], unit: usize) {
        let count = data.len() / unit;
        self.count(count);
        self.u32(0);
        self.count(count);
        self.raw(data);
    }

    /// Writes the header of a counted string or byte array (MS-DTYP §2.3.10). Unless it is empty,
    /// its elements follow the enclosing structure.
    pub(crate) fn string_header(&mut self, data: &[u8]) {
        let length = u16::try_from(data.len()).unwrap_or(u16::MAX);
        self.align(4);
        self.u16(length);
        self.u16(length);
        match data {
            [] => self.u32(0),
            _ => self.pointer(),
        }
    }

    /// Writes the deferred elements to which a header points.
    pub(crate) fn string_body(&mut self, data: &[u8], unit: usize) {
        if !data.is_empty() {
            self.varying_array(data, unit);
        }
    }
}

pub(crate) fn utf16le(text: &str) -> Vec<u8> {
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

/// Decodes the results of a call. It never reads beyond the end of the input.
#[derive(Clone)]
pub(crate) struct NdrReader<'a> {
    bytes: &'a [u8],
    position: usize,
}

/// The header of a counted string.
#[derive(Clone, Copy)]
pub(crate) struct StringHeader {
    length: usize,
    present: bool,
}

impl<'a> NdrReader<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Self {
        Self { bytes, position: 0 }
    }

    pub(crate) fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        let end = self.position.checked_add(count)?;
        let taken = self.bytes.get(self.position..end)?;
        self.position = end;
        Some(taken)
    }

    pub(crate) fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.take(N)?.try_into().ok()
    }

    pub(crate) fn align(&mut self, unit: usize) {
        self.position = self.position.next_multiple_of(unit);
    }

    pub(crate) fn u16(&mut self) -> Option<u16> {
        self.align(2);
        self.array().map(u16::from_le_bytes)
    }

    pub(crate) fn u32(&mut self) -> Option<u32> {
        self.align(4);
        self.array().map(u32::from_le_bytes)
    }

    /// Reads a pointer and returns whether it is non-null.
    pub(crate) fn pointer(&mut self) -> Option<bool> {
        self.u32().map(|referent| referent != 0)
    }

    pub(crate) fn string_header(&mut self) -> Option<StringHeader> {
        self.align(4);
        let length = usize::from(self.u16()?);
        self.u16()?;
        Some(StringHeader { length, present: self.pointer()? })
    }

    /// Skips the body of a counted string without decoding it.
    pub(crate) fn skip_text(&mut self, header: StringHeader) -> Option<()> {
        if header.present {
            let (_max_count, _offset, count) = (self.u32()?, self.u32()?, self.u32()?);
            self.take(usize::try_from(count).ok()?.checked_mul(2)?)?;
        }
        Some(())
    }

    /// Reads an `RPC_SID` (MS-DTYP §2.4.2.3) and returns the SID in binary format.
    pub(crate) fn sid(&mut self) -> Option<&'a [u8]> {
        let count = u8::try_from(self.u32()?).ok()?;
        self.take(8 + 4 * usize::from(count)).filter(|sid| sid.get(1) == Some(&count))
    }

    /// Reads the body of a counted string, which is empty for a null pointer. Returns `None` if it
    /// is malformed or is not valid UTF-16.
    pub(crate) fn text(&mut self, header: StringHeader) -> Option<String> {
        if !header.present {
            return Some(String::new());
        }
        let (_max_count, offset, count) = (self.u32()?, self.u32()?, self.u32()?);
        let data = self.take(usize::try_from(count).ok()?.checked_mul(2)?)?;
        if offset != 0 || data.len() < header.length {
            return None;
        }
        let units = data.get(..header.length)?.as_chunks().0;
        let units = units.iter().map(|unit| u16::from_le_bytes(*unit));
        char::decode_utf16(units).collect::<Result<String, _>>().ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counted_strings_round_trip() {
        let texts = ["alice", "", "zoë", "x"];
        let mut writer = NdrWriter::default();
        let wide: Vec<_> = texts.iter().map(|text| utf16le(text)).collect();
        wide.iter().for_each(|data| writer.string_header(data));
        wide.iter().for_each(|data| writer.string_body(data, 2));
        let bytes = writer.finish();
        let mut reader = NdrReader::new(&bytes);
        let heads = texts.map(|_| reader.string_header().unwrap());
        let read = heads.map(|head| reader.text(head).unwrap());
        assert_eq!(read, texts);
        assert!(reader.u16().is_none());
    }

    #[test]
    fn string_is_terminated_and_aligned() {
        let mut writer = NdrWriter::default();
        writer.u16(7);
        writer.string("A");
        let want = b"\x07\0\0\0\x02\0\0\0\0\0\0\0\x02\0\0\0A\0\0\0";
        assert_eq!(writer.finish(), want);
    }

    #[test]
    fn inconsistent_lengths_are_rejected() {
        for bytes in [
            &b"\x02\0\x02\0\x01\0\0\0\x01\0\0\0\0\0\0\0\xff\xff\xff\xff"[..],
            b"\x04\0\x04\0\x01\0\0\0\x01\0\0\0\0\0\0\0\x01\0\0\0A\0",
            b"\x02\0\x02\0\x01\0\0\0\x01\0\0\0\x01\0\0\0\x01\0\0\0A\0",
            b"\x02\0\x02\0\x01\0\0\0\x01\0\0\0\0\0\0\0\x01\0\0\0\0\xd8",
        ] {
            let mut reader = NdrReader::new(bytes);
            let head = reader.string_header().unwrap();
            assert!(reader.text(head).is_none(), "{}", bytes.escape_ascii());
        }
    }
}
