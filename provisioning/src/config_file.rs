//! What the commands and the answers file both do with a configuration file: read the secrets to
//! which it refers, and report its errors.

use std::{collections::BTreeMap, io::Read, path::Path};

use posthouse_config::{SecretReference, api::ConfigError};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::Password;

const MAX_SECRET_BYTES: usize = 1 << 20;

/// A configuration file with the values of its secrets.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ConfigFile {
    /// The name under which errors are reported.
    pub name: String,
    pub text: String,
    /// The values by reference, such as `env:NAME`.
    pub secrets: BTreeMap<String, Password>,
}

/// Returns the value of a secret, or why there is none. A file is relative to `folder`.
pub fn read_secret(reference: &SecretReference, folder: &Path) -> Result<Password, String> {
    let value = match reference {
        // The library's message would quote a value that is not Unicode.
        SecretReference::Env(name) => std::env::var_os(name)
            .ok_or("the variable is not set")?
            .into_string()
            .map_err(|_| "the variable is not in UTF-8")?,
        SecretReference::File(path) => {
            let text = Zeroizing::new(read_text(&folder.join(path), MAX_SECRET_BYTES)?);
            let line = text.strip_suffix("\r\n").or_else(|| text.strip_suffix('\n'));
            line.unwrap_or(text.as_str()).to_owned()
        }
    };
    // Build servers pass an unknown secret as an empty one, which must not replace the stored one.
    if value.is_empty() {
        return Err("the value is empty".to_owned());
    }
    Ok(Password::new(value))
}

/// Reads a file in UTF-8 or UTF-16 that has at most `limit` bytes.
pub(crate) fn read_text(path: &Path, limit: usize) -> Result<String, String> {
    let unreadable = |reason: String| format!("cannot read {}: {reason}", path.display());
    let mut bytes = Zeroizing::new(Vec::new());
    std::fs::File::open(path)
        .and_then(|file| file.take(limit as u64 + 1).read_to_end(&mut bytes))
        .map_err(|error| unreadable(error.to_string()))?;
    if bytes.len() > limit {
        return Err(unreadable(format!("it is larger than {} MiB", limit >> 20)));
    }
    posthouse_text::decode_unicode(&bytes).map_err(|error| unreadable(error.to_string()))
}

/// Returns one line for each error, in the form `FILE:LINE: key: message. Remedy`.
pub fn error_lines(name: &str, errors: &[ConfigError]) -> String {
    let describe = |ConfigError { line, key, message, remedy }: &ConfigError| {
        let line = line.map(|line| format!(":{line}")).unwrap_or_default();
        let key = if key.is_empty() { String::new() } else { format!(" {key}:") };
        let text = match remedy {
            Some(remedy) => format!("{}. {remedy}", message.trim_end_matches('.')),
            None => message.clone(),
        };
        escape_controls(&format!("{name}{line}:{key} {text}"))
    };
    errors.iter().map(describe).collect::<Vec<_>>().join("\n")
}

/// Escapes the characters with which text could control a terminal or reorder a line.
pub fn escape_controls(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        if c.is_control() || matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}') {
            escaped.extend(c.escape_default());
        } else {
            escaped.push(c);
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secret_file_loses_one_line_break_and_must_not_be_empty() {
        let folder = tempfile::tempdir().unwrap();
        let read = |name: &str| read_secret(&SecretReference::File(name.into()), folder.path());
        for (content, expected) in [
            ("a", Some("a")),
            ("a\n", Some("a")),
            ("\u{feff}a\r\n", Some("a")),
            (" a\nb\n\n", Some(" a\nb\n")),
            ("\n", None),
        ] {
            std::fs::write(folder.path().join("secret"), content).unwrap();
            assert_eq!(read("secret").ok(), expected.map(Password::new), "{content:?}");
        }
        assert!(read("absent").unwrap_err().contains("absent"));
    }

    #[test]
    fn errors_name_file_line_key_and_remedy() {
        let error = |line, key: &str, remedy: Option<&str>| ConfigError {
            line,
            key: key.into(),
            message: "wrong".into(),
            remedy: remedy.map(Into::into),
        };
        let errors = [error(Some(3), "a.\u{1b}", Some("Use b.")), error(None, "", None)];
        assert_eq!(error_lines("f", &errors), "f:3: a.\\u{1b}: wrong. Use b.\nf: wrong");
    }
}
