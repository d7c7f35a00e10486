//! The recovery key, which unlocks an encrypted disk if the machine's TPM cannot.

use std::{fmt, fs, io::Write, os::unix::fs::OpenOptionsExt, path::PathBuf};

use anyhow::{Context, Result};
use ring::rand::{SecureRandom, SystemRandom};
use zeroize::Zeroizing;

use crate::RUNTIME_DIR;

/// Sixteen letters that are on the same keys in all Latin keyboard layouts, as in systemd's
/// recovery keys. The layout is not yet known at the prompt.
const ALPHABET: &[u8; 16] = b"cbdefghijklnrtuv";
/// The number of random bytes in a key. Each is encoded as two letters.
const KEY_BYTES: usize = 16;
/// The number of letters between two dashes.
const GROUP_LEN: usize = 4;

/// A recovery key in its written form.
pub(super) struct RecoveryKey(Zeroizing<String>);

impl RecoveryKey {
    /// Generates a random key.
    pub(super) fn generate() -> Result<Self> {
        let mut bytes = Zeroizing::new([0_u8; KEY_BYTES]);
        let filled = SystemRandom::new().fill(bytes.as_mut_slice());
        filled.ok().context("the system random number generator failed")?;
        let letter = |value: u8| char::from(ALPHABET[usize::from(value & 15)]);
        let letters = bytes.iter().flat_map(|byte| [letter(byte >> 4), letter(*byte)]);
        Ok(Self::from_letters(letters))
    }

    /// Parses typed input. Returns `None` if it is not a well-formed key.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let letters = text.chars().filter(|c| c.is_alphanumeric()).map(|c| c.to_ascii_lowercase());
        let letters: Zeroizing<Vec<char>> = Zeroizing::new(letters.collect());
        let known = letters.iter().all(|c| u8::try_from(*c).is_ok_and(|c| ALPHABET.contains(&c)));
        (known && letters.len() == KEY_BYTES * 2)
            .then(|| Self::from_letters(letters.iter().copied()))
    }

    fn from_letters(letters: impl Iterator<Item = char>) -> Self {
        // The string must never reallocate, because the old buffer would not be zeroised.
        let mut text =
            Zeroizing::new(String::with_capacity(KEY_BYTES * 2 + KEY_BYTES * 2 / GROUP_LEN));
        for (position, letter) in letters.enumerate() {
            if position > 0 && position % GROUP_LEN == 0 {
                text.push('-');
            }
            text.push(letter);
        }
        Self(text)
    }

    /// Returns the key as it is written down. This text is the LUKS passphrase, so it also unlocks
    /// the disk on any other Linux system.
    pub(super) fn text(&self) -> &str {
        &self.0
    }

    /// Returns the last group of letters, which the user types to confirm that the key was written
    /// down.
    pub(super) fn last_group(&self) -> &str {
        self.0.rsplit('-').next().unwrap_or_default()
    }
}

/// The key unlocks all data and must never appear in a log.
impl fmt::Debug for RecoveryKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RecoveryKey(…)")
    }
}

/// A key stored in a memory-backed file, for tools that accept only key files. The file is erased
/// on drop.
pub(super) struct KeyFile(PathBuf);

impl KeyFile {
    pub(super) fn new(key: &RecoveryKey) -> Result<Self> {
        let mut number = [0_u8; 8];
        let filled = SystemRandom::new().fill(&mut number);
        filled.ok().context("the system random number generator failed")?;
        let name = format!("key-{:016x}", u64::from_le_bytes(number));
        let file = Self(PathBuf::from(RUNTIME_DIR).join(name));
        let options = fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(&file.0);
        options?.write_all(key.text().as_bytes())?;
        Ok(file)
    }

    pub(super) fn path(&self) -> &str {
        self.0.to_str().unwrap_or_default()
    }
}

impl Drop for KeyFile {
    fn drop(&mut self) {
        let _ = posthouse_datadir::erase(&self.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_ignores_case_and_separators() {
        let key = RecoveryKey::generate().unwrap();
        let text = key.text().to_owned();
        assert_eq!(text.len(), 39);
        assert_eq!(text.split('-').map(str::len).collect::<Vec<_>>(), [4; 8]);
        assert!(text.ends_with(key.last_group()) && key.last_group().len() == 4);
        let typed =
            [text.clone(), text.to_uppercase(), text.replace('-', ""), text.replace('-', "  ")];
        for typed in typed {
            assert_eq!(RecoveryKey::parse(&format!(" {typed}\r")).unwrap().text(), text, "{typed}");
        }
        assert_ne!(RecoveryKey::generate().unwrap().text(), text);
    }

    #[test]
    fn parse_rejects_invalid_keys() {
        let long = "cbde".repeat(9);
        for text in ["", "cbde", "cbde-cbde-cbde-cbde-cbde-cbde-cbde-cbda", &long, "ü"] {
            assert!(RecoveryKey::parse(text).is_none(), "{text}");
        }
    }

    #[test]
    fn debug_output_hides_the_key() {
        let key = RecoveryKey::parse(&"cbde".repeat(8)).unwrap();
        assert!(!format!("{key:?}").contains("cbde"));
    }
}
