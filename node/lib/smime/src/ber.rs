//! Navigation in BER-encoded containers (X.690).

use x509_parser::asn1_rs::{Any, FromBer};

/// The maximum number of members of a sequence or set, which bounds the memory for them.
const MAX_CHILDREN: usize = 1_000;

/// The input does not have the expected structure.
#[derive(Debug)]
pub struct Malformed;

/// One element of any type.
pub struct Element<'a> {
    value: Any<'a>,
    encoded: &'a [u8],
}

impl<'a> Element<'a> {
    /// Parses the element at the start of `bytes`.
    pub fn parse(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let (rest, value) = <Any<'a> as FromBer<'a>>::from_ber(bytes).map_err(|_| Malformed)?;
        Ok(Self { value, encoded: &bytes[..bytes.len() - rest.len()] })
    }

    /// Returns the whole element, including its header.
    pub fn encoded(&self) -> &'a [u8] {
        self.encoded
    }

    /// Returns the element without its header.
    pub(crate) fn contents(&self) -> &'a [u8] {
        self.value.data
    }

    /// Returns whether the element has the context-specific tag `[number]`.
    pub(crate) fn has_context_tag(&self, number: u32) -> bool {
        self.value.header.is_contextspecific() && self.value.header.tag().0 == number
    }

    /// Returns the members of a sequence or set, or the one element inside an explicit tag.
    pub fn children(&self) -> Result<Vec<Self>, Malformed> {
        if !self.value.header.is_constructed() {
            return Err(Malformed);
        }
        let mut children = Vec::new();
        let mut rest = self.value.data;
        while !rest.is_empty() {
            if children.len() == MAX_CHILDREN {
                return Err(Malformed);
            }
            let child = Self::parse(rest)?;
            rest = &rest[child.encoded.len()..];
            children.push(child);
        }
        Ok(children)
    }

    pub fn child(&self, index: usize) -> Result<Self, Malformed> {
        self.children()?.into_iter().nth(index).ok_or(Malformed)
    }

    /// Returns the contents of an octet string, which BER may split into segments.
    pub fn octets(&self) -> Result<Vec<u8>, Malformed> {
        if !self.value.header.is_constructed() {
            return Ok(self.value.data.to_vec());
        }
        // A large message has more segments than `children` accepts.
        let (mut octets, mut rest) = (Vec::new(), self.value.data);
        while !rest.is_empty() {
            let segment = Self::parse(rest)?;
            octets.extend_from_slice(segment.value.data);
            rest = &rest[segment.encoded.len()..];
        }
        Ok(octets)
    }

    pub fn integer(&self) -> Result<u32, Malformed> {
        self.value.as_u32().map_err(|_| Malformed)
    }

    /// Returns an object identifier in dotted notation.
    pub fn oid(&self) -> Result<String, Malformed> {
        // The bound keeps the identifier short enough for an error message.
        let oid = self.value.as_oid().ok().filter(|_| (1..=32).contains(&self.value.data.len()));
        oid.map(|oid| oid.to_id_string()).ok_or(Malformed)
    }
}
