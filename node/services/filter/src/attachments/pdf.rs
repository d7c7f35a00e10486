//! Determines whether a PDF file needs a password.
//!
//! A file that only restricts printing or editing is encrypted too, but with an empty user
//! password, which every viewer tries first (ISO 32000-2 §7.6.4.1).

mod object;
mod password;

use memchr::memmem;

use self::{object::Object, password::StandardSecurity};

/// Maximum number of `/Encrypt` keys that are examined, counted from the end of the file.
const MAX_CANDIDATES: usize = 16;
/// Maximum distance between the start of a trailer and its `/Encrypt` key, in bytes.
const MAX_TRAILER: usize = 8 << 10;

/// Returns whether the file is an encrypted PDF that the empty password does not open. This
/// includes files that are encrypted for a certificate or whose encryption data is damaged.
pub(super) fn needs_password(file: &[u8]) -> bool {
    file.starts_with(b"%PDF-")
        && trailer_with_encryption(file)
            .is_some_and(|trailer| opens_with_empty_password(file, trailer) != Some(true))
}

/// Returns the rest of the file from the last trailer that has an `/Encrypt` key. In a linearized
/// file, that trailer is near the start.
fn trailer_with_encryption(file: &[u8]) -> Option<&[u8]> {
    const KEY: &[u8] = b"/Encrypt";
    let is_whole_name =
        |at: &usize| !file.get(at + KEY.len()).is_some_and(u8::is_ascii_alphanumeric);
    memmem::rfind_iter(file, KEY).filter(is_whole_name).take(MAX_CANDIDATES).find_map(|at| {
        let from = at.saturating_sub(MAX_TRAILER);
        let end_of =
            |word: &str| Some(from + memmem::rfind(&file[from..at], word.as_bytes())? + word.len());
        // The dictionary of a cross-reference stream serves as its trailer (§7.5.8).
        let start = end_of("trailer").max(end_of("obj"))?;
        let is_trailer = match Object::parse(&file[start..]) {
            Some(dictionary) => dictionary.get("Encrypt").is_some(),
            None => Some(start) == end_of("trailer"),
        };
        is_trailer.then(|| &file[start..])
    })
}

/// Returns `None` if the file does not use the standard security handler, or if its parameters
/// cannot be read.
fn opens_with_empty_password(file: &[u8], trailer: &[u8]) -> Option<bool> {
    let trailer = Object::parse(trailer)?;
    let encryption = resolve(file, trailer.get("Encrypt")?)?;
    let entry = |key| resolve(file, encryption.get(key)?);
    if entry("Filter")? != Object::Name(b"Standard") {
        return None;
    }
    let file_id = match trailer.get("ID").and_then(|id| resolve(file, id)) {
        Some(Object::Array(ids)) => ids.into_iter().next()?.into_string()?,
        _ => Vec::new(),
    };
    let security = StandardSecurity {
        revision: entry("R")?.as_integer()?,
        owner_hash: entry("O")?.into_string()?,
        user_hash: entry("U")?.into_string()?,
        // Writers store these 32 bits as either a signed or an unsigned number.
        permissions: entry("P")?.as_integer()? as u32,
        encrypts_metadata: entry("EncryptMetadata") != Some(Object::Word(b"false")),
        file_id,
    };
    security.accepts_empty_password()
}

/// Follows an indirect reference to the last definition of its object. A search suffices, because
/// the encryption dictionary is never in a compressed object stream (§7.5.7).
fn resolve<'a>(file: &'a [u8], object: &Object<'a>) -> Option<Object<'a>> {
    let Object::Reference(number, generation) = object else { return Some(object.clone()) };
    let label = format!("{number} {generation} obj");
    let is_whole_number = |at: &usize| !file[..*at].last().is_some_and(u8::is_ascii_digit);
    let at = memmem::rfind_iter(file, label.as_bytes()).find(is_whole_number)?;
    Object::parse(&file[at + label.len()..])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fuzz::{RESTRICTED_PDF, mutated};

    #[test]
    fn mutation_never_unlocks_a_file_with_a_password() {
        let locked = include_bytes!("../../tests/pdf/r3-locked.pdf");
        let opens = |file: &Vec<u8>| {
            let trailer = trailer_with_encryption(file);
            trailer.and_then(|trailer| opens_with_empty_password(file, trailer)) == Some(true)
        };
        assert_eq!(mutated(locked, 300).filter(opens).count(), 0);
        assert!((1..300).contains(&mutated(RESTRICTED_PDF.as_bytes(), 300).filter(opens).count()));
    }
}
