//! Stores a value of any size, compressed, in documents whose keys have a common prefix.

use std::sync::Arc;

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_directory::{Change, Directory, DocumentSpace};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::Problem;

/// In Base64, this is half of what a document holds.
const PART_BYTES: usize = 96 << 10;

/// A piece of the Zstandard frame that contains a value's JSON.
#[derive(Serialize, Deserialize)]
pub struct Part {
    base64: String,
}

/// Documents with their keys, in key order.
pub(super) type Documents = [(Vec<u8>, Arc<str>)];

/// Returns the documents of a value.
pub(super) fn encode(value: &impl Serialize) -> Result<Vec<String>, Problem> {
    let encode = || -> std::io::Result<Vec<String>> {
        let frame = zstd::bulk::compress(&serde_json::to_vec(value)?, 0)?;
        let parts = frame.chunks(PART_BYTES).map(|bytes| Part { base64: STANDARD.encode(bytes) });
        parts.map(|part| Ok(serde_json::to_string(&part)?)).collect()
    };
    encode().map_err(|error| Problem::internal(&error.to_string()))
}

/// Returns the value of some documents, or `None` if they are absent or unreadable.
pub(super) fn decode<T: DeserializeOwned>(documents: &Documents) -> Option<T> {
    let mut frame = Vec::new();
    for (_, text) in documents {
        let part: Part = serde_json::from_str(text).ok()?;
        STANDARD.decode_vec(part.base64, &mut frame).ok()?;
    }
    serde_json::from_slice(&zstd::decode_all(frame.as_slice()).ok()?).ok()
}

/// Returns the changes that replace all documents below `prefix` with `parts`.
pub(super) fn replace(
    directory: &Directory,
    space: DocumentSpace,
    prefix: &str,
    parts: Vec<String>,
) -> Vec<Change> {
    let surplus = directory.documents(space, prefix.as_bytes()).into_iter().skip(parts.len());
    let removals = surplus.map(|(key, _)| Change::PutDocument { space, key, value: None });
    let writes = parts.into_iter().enumerate().map(|(index, text)| Change::PutDocument {
        space,
        key: format!("{prefix}{index:04}").into_bytes(),
        value: Some(text),
    });
    removals.chain(writes).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_value_is_split_and_read_only_whole() {
        let hash = |number: u32| blake3::hash(&number.to_be_bytes()).to_hex().to_string();
        let value: Vec<String> = (0..10_000).map(hash).collect();
        let parts = encode(&value).unwrap();
        assert!(parts.len() > 2 && parts.iter().all(|text| text.len() < 256 << 10));
        let documents = Vec::from_iter(parts.into_iter().map(|text| (Vec::new(), text.into())));
        assert_eq!(decode::<Vec<String>>(&documents), Some(value));
        for incomplete in [&documents[1..], &documents[..2], &documents[..0]] {
            assert_eq!(decode::<Vec<String>>(incomplete), None);
        }
    }
}
