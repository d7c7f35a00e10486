//! The multipart response (MS-ASCMD §2.2.1.10.1), in which bodies and attachments follow the WBXML
//! document as raw bytes.

use crate::{
    commands::Reply,
    error::{Error, Result},
    wbxml::{self, Element, tags::item_operations::Part},
};

/// The parts that follow the document.
pub(super) struct Parts {
    is_enabled: bool,
    parts: Vec<Vec<u8>>,
}

impl Parts {
    pub(super) fn new(is_enabled: bool) -> Self {
        Self { is_enabled, parts: Vec::new() }
    }

    /// Returns whether the client has asked for a multipart response.
    pub(super) fn is_enabled(&self) -> bool {
        self.is_enabled
    }

    pub(super) fn size(&self) -> usize {
        self.parts.iter().map(Vec::len).sum()
    }

    /// Adds a part, and returns the element that refers to it. The document is part 0.
    pub(super) fn add(&mut self, data: Vec<u8>) -> Element {
        self.parts.push(data);
        Part.text(self.parts.len())
    }

    /// Encodes the number of parts, the offset and length of each, and then the parts.
    pub(super) fn into_reply(mut self, document: Element) -> Result<Reply> {
        if !self.is_enabled {
            return Ok(Reply::Document(document));
        }
        self.parts.insert(0, wbxml::encode(&document));
        let (mut numbers, mut offset) = (vec![self.parts.len()], 4 + 8 * self.parts.len());
        for part in &self.parts {
            numbers.extend([offset, part.len()]);
            offset += part.len();
        }
        let mut out = Vec::with_capacity(offset);
        for number in numbers {
            out.extend(i32::try_from(number).map_err(Error::conversion)?.to_le_bytes());
        }
        self.parts.into_iter().for_each(|part| out.extend(part));
        Ok(Reply::Multipart(out))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_locates_the_document_and_each_part() {
        let mut parts = Parts::new(true);
        let document = parts.add(b"\0ab".to_vec());
        assert_eq!(document.as_text(), "1");
        let encoded = wbxml::encode(&document);
        let Ok(Reply::Multipart(bytes)) = parts.into_reply(document) else {
            panic!("not multipart")
        };
        let length = encoded.len() as u32;
        let table = [2, 20, length, 20 + length, 3].map(u32::to_le_bytes).concat();
        assert_eq!(bytes, [&table[..], &encoded, b"\0ab"].concat());
    }
}
