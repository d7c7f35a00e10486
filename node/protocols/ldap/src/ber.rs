//! The subset of BER that LDAP uses (RFC 4511 §5.1): definite lengths and single-octet identifiers.

/// The maximum nesting depth of BER elements. A search filter of depth `n` needs `n` + 4 levels.
pub(crate) const MAX_DEPTH: usize = 64;
/// The maximum number of elements in one message.
pub(crate) const MAX_ELEMENTS: usize = 8_192;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BerError {
    /// A length is indefinite, negative, overlong or wrong, or an identifier has several octets.
    Malformed,
    /// The elements are nested too deeply or are too numerous.
    TooComplex,
}

/// The identifier octet of an element, and the lengths of its header and contents.
pub(crate) struct BerHeader {
    pub(crate) tag: u8,
    pub(crate) header_len: usize,
    pub(crate) content_len: usize,
}

/// Parses a header, or returns `None` if it is incomplete. The maximum length is 2^31 - 1.
pub(crate) fn parse_header(bytes: &[u8]) -> Result<Option<BerHeader>, BerError> {
    let Some(&tag) = bytes.first() else { return Ok(None) };
    if tag & 0x1F == 0x1F {
        return Err(BerError::Malformed);
    }
    let Some(&first) = bytes.get(1) else { return Ok(None) };
    if first < 0x80 {
        return Ok(Some(BerHeader { tag, header_len: 2, content_len: usize::from(first) }));
    }
    let count = usize::from(first & 0x7F);
    if count == 0 || count > 4 {
        return Err(BerError::Malformed);
    }
    let Some(length) = bytes.get(2..2 + count) else { return Ok(None) };
    let content = length.iter().fold(0u64, |n, b| n << 8 | u64::from(*b));
    match i32::try_from(content) {
        Ok(content) => {
            Ok(Some(BerHeader { tag, header_len: 2 + count, content_len: content as usize }))
        }
        Err(_) => Err(BerError::Malformed),
    }
}

/// Splits the complete element at the start of `bytes` into its header, its contents and the
/// remaining bytes.
pub(crate) fn split_element(bytes: &[u8]) -> Result<(BerHeader, &[u8], &[u8]), BerError> {
    let found = parse_header(bytes)?.ok_or(BerError::Malformed)?;
    let end = found.header_len + found.content_len;
    match (bytes.get(found.header_len..end), bytes.get(end..)) {
        (Some(content), Some(rest)) => Ok((found, content, rest)),
        _ => Err(BerError::Malformed),
    }
}

/// Checks the structure, depth and number of all elements. It uses a stack of end offsets instead
/// of recursion.
pub(crate) fn check_limits(bytes: &[u8]) -> Result<(), BerError> {
    let mut ends = [0usize; MAX_DEPTH];
    let (mut depth, mut at, mut count) = (0, 0, 0);
    while at < bytes.len() {
        while depth > 0 && ends.get(depth - 1) == Some(&at) {
            depth -= 1;
        }
        let end = if depth > 0 { ends.get(depth - 1).copied() } else { Some(bytes.len()) };
        let inside = end.and_then(|end| bytes.get(at..end)).ok_or(BerError::Malformed)?;
        let (found, _, _) = split_element(inside)?;
        count += 1;
        if count > MAX_ELEMENTS {
            return Err(BerError::TooComplex);
        }
        at += found.header_len;
        if found.tag & 0x20 == 0 {
            at += found.content_len;
        } else {
            *ends.get_mut(depth).ok_or(BerError::TooComplex)? = at + found.content_len;
            depth += 1;
        }
    }
    Ok(())
}

/// Reads the children of a constructed element in order.
pub(crate) struct BerReader<'a>(&'a [u8]);

impl<'a> BerReader<'a> {
    pub(crate) fn new(content: &'a [u8]) -> Self {
        Self(content)
    }

    /// Returns a reader for the children of `bytes`, which must be exactly one element with this
    /// tag.
    pub(crate) fn from_element(bytes: &'a [u8], tag: u8) -> Option<Self> {
        let mut outer = Self(bytes);
        let content = outer.take(tag)?;
        outer.0.is_empty().then_some(Self(content))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the contents of the next element if it has this tag.
    pub(crate) fn take(&mut self, tag: u8) -> Option<&'a [u8]> {
        let (found, content, rest) = split_element(self.0).ok()?;
        (found.tag == tag).then(|| {
            self.0 = rest;
            content
        })
    }

    /// Returns the next element, including its header.
    pub(crate) fn take_any(&mut self) -> Option<&'a [u8]> {
        let (_, _, rest) = split_element(self.0).ok()?;
        let whole = self.0.get(..self.0.len() - rest.len())?;
        self.0 = rest;
        Some(whole)
    }

    /// Reads an INTEGER or ENUMERATED.
    pub(crate) fn integer(&mut self, tag: u8) -> Option<i64> {
        let content = self.take(tag)?;
        let first = *content.first()?;
        let start = if first & 0x80 == 0 { 0 } else { -1 };
        (content.len() <= 8).then(|| content.iter().fold(start, |n, b| n << 8 | i64::from(*b)))
    }

    /// Reads a UTF-8 string.
    pub(crate) fn text(&mut self, tag: u8) -> Option<String> {
        String::from_utf8(self.take(tag)?.to_vec()).ok()
    }
}

/// Encodes an element.
pub(crate) fn encode(tag: u8, content: &[u8]) -> Vec<u8> {
    let length = u32::try_from(content.len()).unwrap_or(u32::MAX).to_be_bytes();
    match content.len() {
        short @ 0..0x80 => [&[tag, short as u8][..], content].concat(),
        _ => [&[tag, 0x84][..], &length, content].concat(),
    }
}

/// Encodes a non-negative INTEGER or ENUMERATED.
pub(crate) fn encode_integer(tag: u8, value: u32) -> Vec<u8> {
    let bytes = [&[0][..], &value.to_be_bytes()].concat();
    let skip = bytes.windows(2).take_while(|pair| pair[0] == 0 && pair[1] < 0x80).count();
    encode(tag, bytes.get(skip..).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn integers_round_trip() {
        for value in [0, 1, 0x7F, 0x80, 0xFF, 0x100, 0x7FFF, 0x8000, 0x7FFF_FFFF, u32::MAX] {
            let bytes = encode_integer(0x02, value);
            assert_eq!(BerReader::new(&bytes).integer(0x02), Some(i64::from(value)), "{bytes:?}");
        }
        assert_eq!(BerReader::new(&[2, 1, 0xFF]).integer(2), Some(-1));
        assert_eq!(BerReader::new(&[2, 2, 0x80, 0]).integer(2), Some(-0x8000));
        for bytes in [&[2, 0][..], &[2, 9, 1, 1, 1, 1, 1, 1, 1, 1, 1], &[2, 2, 1], &[4, 1, 1], &[]]
        {
            assert_eq!(BerReader::new(bytes).integer(2), None, "{bytes:?}");
        }
    }

    #[test]
    fn elements_are_read_in_order() {
        let bytes = encode(0x30, &[encode(4, b"a"), encode(0x80, &[7; 200])].concat());
        let mut inside = BerReader::from_element(&bytes, 0x30).unwrap();
        assert_eq!(inside.take(0x80), None);
        assert_eq!(inside.text(4).as_deref(), Some("a"));
        assert_eq!(inside.take(0x80), Some(&[7; 200][..]));
        assert!(inside.is_empty() && inside.take_any().is_none());
        assert!(BerReader::from_element(&[&bytes[..], b"\0"].concat(), 0x30).is_none());
    }
}
