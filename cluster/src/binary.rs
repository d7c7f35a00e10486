//! The binary encoding of commands, rows and messages between nodes, which is postcard's.

use std::convert::Infallible;

use serde::Serialize;

/// The reason why a value cannot be encoded.
pub type EncodeError = postcard::SerializerError<Infallible, Infallible>;

/// The reason why bytes are not an encoded value.
pub type DecodeError = postcard::DeserializerError<postcard::UnexpectedEnd, Infallible>;

/// Returns `prefix`, such as a version byte, followed by the encoded value.
pub fn encode_after<T: Serialize + ?Sized>(
    mut prefix: Vec<u8>,
    value: &T,
) -> Result<Vec<u8>, EncodeError> {
    postcard::to_extend(value, &mut prefix)?;
    Ok(prefix)
}
