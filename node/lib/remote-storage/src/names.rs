//! Names and paths within a place.

use crate::{Fault, Result};

/// A byte that is no UTF-8 stands as this private character plus its value.
const ESCAPE: u32 = 0x10_FE00;
/// How files begin that are not whole yet.
const TEMPORARY: &str = "unfinished-";
/// Longest path in bytes.
const MAX_PATH: usize = 4096;

/// The path of `name` in `folder`.
pub fn join(folder: &str, name: &str) -> String {
    match (folder, name) {
        ("", only) | (only, "") => only.to_owned(),
        _ => format!("{folder}/{name}"),
    }
}

/// A name or path for people: what is no text stands as `%E4`.
pub fn shown(path: &str) -> String {
    let mut text = String::new();
    for c in path.chars() {
        match escaped(c).or_else(|| u8::try_from(c).ok().filter(u8::is_ascii_control)) {
            Some(byte) => text.push_str(&format!("%{byte:02X}")),
            None => text.push(c),
        }
    }
    text
}

/// Whether a file of this name is being written, or was when its writer died. An old one can be removed.
pub fn is_temporary(name: &str) -> bool {
    let rest = name.strip_prefix(TEMPORARY);
    rest.is_some_and(|rest| rest.len() == 16 && rest.bytes().all(|b| b.is_ascii_hexdigit()))
}

/// A name that nobody else uses. No dot comes first: Samba would hide the file, under its later name too.
pub(crate) fn temporary() -> String {
    format!("{TEMPORARY}{:016x}", rand::random::<u64>())
}

/// The folder of a path, and its last name.
pub(crate) fn split(path: &str) -> (&str, &str) {
    path.rsplit_once('/').unwrap_or(("", path))
}

/// Refuses a path that could lead out of the place.
pub(crate) fn check(path: &str) -> Result<()> {
    let is_bad = |name: &str| matches!(name, "" | "." | "..") || name.contains('\0');
    if path.len() > MAX_PATH {
        return Err(Fault::Invalid.of(format!("A path has at most {MAX_PATH} bytes")));
    }
    if !path.is_empty() && path.split('/').any(is_bad) {
        return Err(Fault::Invalid.of(format!("\"{}\" is no path within the place", shown(path))));
    }
    Ok(())
}

/// Only bytes above ASCII are ever escaped, so no `/` or `.` can hide in a name.
fn escaped(c: char) -> Option<u8> {
    u8::try_from(u32::from(c).checked_sub(ESCAPE)?).ok().filter(|byte| !byte.is_ascii())
}

/// A name as text from which [`bytes`] makes the same name again.
pub(crate) fn text(name: &[u8]) -> String {
    let escape = |byte: &u8| char::from_u32(ESCAPE + u32::from(*byte));
    let mut text = String::new();
    for chunk in name.utf8_chunks() {
        for c in chunk.valid().chars() {
            match escaped(c) {
                Some(_) => text.extend(c.to_string().as_bytes().iter().filter_map(escape)),
                None => text.push(c),
            }
        }
        text.extend(chunk.invalid().iter().filter_map(escape));
    }
    text
}

/// A name or path as the file system has it.
pub(crate) fn bytes(text: &str) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(text.len());
    for c in text.chars() {
        match escaped(c) {
            Some(byte) => bytes.push(byte),
            None => bytes.extend(c.encode_utf8(&mut [0; 4]).as_bytes()),
        }
    }
    bytes
}

#[cfg(test)]
mod tests {
    use proptest::{prelude::*, test_runner::RngSeed};

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..Default::default() })]

        #[test]
        fn any_name_comes_back(front in any::<Vec<u8>>(), c in ESCAPE..ESCAPE + 256) {
            let name = [front, char::from_u32(c).unwrap().to_string().into_bytes()].concat();
            prop_assert_eq!(bytes(&text(&name)), name);
        }

        #[test]
        fn what_passes_stays_inside(path in "[a./\u{10FE2E}\u{10FE2F}\u{10FEE4}]{1,8}") {
            let leaves = bytes(&path).split(|b| *b == b'/').any(|name| matches!(name, b"" | b".."));
            prop_assert!(check(&path).is_err() || !leaves);
        }
    }
}
