//! File names and paths within a storage backend.

use crate::{Result, StorageErrorKind};

/// A byte that is not valid UTF-8 is represented by this private-use code point plus the byte's
/// value.
const ESCAPE_BASE: u32 = 0x10_FE00;
/// The name prefix of files that are still being written.
const TEMPORARY_PREFIX: &str = "unfinished-";
/// The maximum length of a path in bytes.
const MAX_PATH: usize = 4096;

/// Returns the path of `name` in `folder`.
pub fn join(folder: &str, name: &str) -> String {
    match (folder, name) {
        ("", only) | (only, "") => only.to_owned(),
        _ => format!("{folder}/{name}"),
    }
}

/// Formats a name or path for display. Invalid and control bytes are percent-encoded, as in `%E4`.
pub fn display_path(path: &str) -> String {
    let mut text = String::new();
    for c in path.chars() {
        match escaped_byte(c).or_else(|| u8::try_from(c).ok().filter(u8::is_ascii_control)) {
            Some(byte) => text.push_str(&format!("%{byte:02X}")),
            None => text.push(c),
        }
    }
    text
}

/// Returns whether the name is that of a file that is being written, or whose writer crashed. Old
/// files of this kind can be deleted.
pub fn is_temporary(name: &str) -> bool {
    let rest = name.strip_prefix(TEMPORARY_PREFIX);
    rest.is_some_and(|rest| rest.len() == 16 && rest.bytes().all(|b| b.is_ascii_hexdigit()))
}

/// Returns a unique temporary name. It does not start with a dot, because Samba would hide the file
/// even after it is renamed.
pub(crate) fn temporary_name() -> String {
    format!("{TEMPORARY_PREFIX}{:016x}", rand::random::<u64>())
}

/// Splits a path into its folder and its last component.
pub(crate) fn split(path: &str) -> (&str, &str) {
    path.rsplit_once('/').unwrap_or(("", path))
}

/// Rejects a path that could escape the storage root.
pub(crate) fn validate(path: &str) -> Result<()> {
    let is_bad = |name: &str| matches!(name, "" | "." | "..") || name.contains('\0');
    if path.len() > MAX_PATH {
        return Err(StorageErrorKind::Invalid
            .error(format!("A path must not be longer than {MAX_PATH} bytes")));
    }
    if !path.is_empty() && path.split('/').any(is_bad) {
        return Err(StorageErrorKind::Invalid.error(format!(
            "\"{}\" is not a valid path within the storage location",
            display_path(path)
        )));
    }
    Ok(())
}

/// Returns the byte that an escape character represents. Only non-ASCII bytes are escaped, so a
/// name cannot hide a `/` or `.`.
fn escaped_byte(c: char) -> Option<u8> {
    u8::try_from(u32::from(c).checked_sub(ESCAPE_BASE)?).ok().filter(|byte| !byte.is_ascii())
}

/// Converts a file name to a string, from which [`encode_name`] recovers the original bytes.
pub(crate) fn decode_name(name: &[u8]) -> String {
    let escape = |byte: &u8| char::from_u32(ESCAPE_BASE + u32::from(*byte));
    let mut text = String::new();
    for chunk in name.utf8_chunks() {
        for c in chunk.valid().chars() {
            match escaped_byte(c) {
                Some(_) => text.extend(c.to_string().as_bytes().iter().filter_map(escape)),
                None => text.push(c),
            }
        }
        text.extend(chunk.invalid().iter().filter_map(escape));
    }
    text
}

/// Converts a name or path to the bytes that the file system uses.
pub(crate) fn encode_name(text: &str) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(text.len());
    for c in text.chars() {
        match escaped_byte(c) {
            Some(byte) => bytes.push(byte),
            None => bytes.extend(c.encode_utf8(&mut [0; 4]).as_bytes()),
        }
    }
    bytes
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn any_name_round_trips(front in any::<Vec<u8>>(), c in ESCAPE_BASE..ESCAPE_BASE + 256) {
            let name = [front, char::from_u32(c).unwrap().to_string().into_bytes()].concat();
            prop_assert_eq!(encode_name(&decode_name(&name)), name);
        }

        #[test]
        fn valid_paths_cannot_escape_the_root(path in "[a./\u{10FE2E}\u{10FE2F}\u{10FEE4}]{1,8}") {
            let escapes = encode_name(&path).split(|b| *b == b'/').any(|name| matches!(name, b"" | b".."));
            prop_assert!(validate(&path).is_err() || !escapes);
        }
    }
}
