//! The format version of the data directory, which keeps a release from touching data that it
//! cannot read.

use std::{fs, path::Path};

use anyhow::{Context, Result, bail};
use serde::{Deserialize, Serialize};

use crate::files::write_file;

/// The name of the file in the data directory.
const FORMAT_FILE: &str = "format.json";
/// The format that this release writes.
/// - 1: a single node (without this file).
/// - 2: node links and multiple stores.
/// - 3: documents in the directory.
/// - 4: log records carry a mark derived from a secret, so that message data cannot forge them.
const FORMAT_VERSION: u32 = 4;
/// The oldest format version that a release must support to read the data that this release writes.
/// This value must never exceed the previous release's [`FORMAT_VERSION`], because that release has
/// to read the data after a rollback. `posthouse update install` refuses an update that would break
/// this rule by skipping a release.
pub const READABLE_SINCE: u32 = 4;

#[derive(Debug, Serialize, Deserialize)]
struct FormatFile {
    /// The format version of the directory's contents.
    format: u32,
    /// The oldest format that a release must support to use the directory. If absent, `format` is
    /// required.
    #[serde(default)]
    readable_since: Option<u32>,
    /// The version of the release that last wrote the file.
    program: String,
}

/// Checks that this release may use the data directory, and records its version there. Older
/// directories need no conversion here, because databases and logs migrate themselves when they are
/// opened.
pub fn check(data: &Path) -> Result<()> {
    let path = data.join(FORMAT_FILE);
    let program = env!("CARGO_PKG_VERSION").to_owned();
    let stored: Option<FormatFile> = match fs::read(&path) {
        Ok(bytes) => Some(
            serde_json::from_slice(&bytes)
                .with_context(|| format!("{} is damaged", path.display()))?,
        ),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => None,
        Err(error) => {
            return Err(error).with_context(|| format!("{} cannot be read", path.display()));
        }
    };
    if let Some(stored) = &stored
        && !can_read(stored.readable_since.unwrap_or(stored.format))
    {
        bail!(
            "{} was written by a newer version of Posthouse ({}, format {}); this version \
             ({program}) supports formats up to {FORMAT_VERSION}. Nothing was changed: start the \
             newer version again",
            data.display(),
            stored.program,
            stored.format
        );
    }
    // Never lower the recorded format version, because the newer release's data is still in the
    // directory.
    if stored.is_some_and(|stored| {
        stored.format > FORMAT_VERSION
            || stored.format == FORMAT_VERSION && stored.program == program
    }) {
        return Ok(());
    }
    let format =
        FormatFile { format: FORMAT_VERSION, readable_since: Some(READABLE_SINCE), program };
    write_file(&path, &serde_json::to_vec(&format)?, false)
}

/// Returns whether this release can use data with the given `readable_since` format.
pub fn can_read(readable_since: u32) -> bool {
    readable_since <= FORMAT_VERSION
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newer_format_is_rejected_and_older_format_is_accepted() {
        let folder = tempfile::tempdir().unwrap();
        check(folder.path()).unwrap();
        check(folder.path()).unwrap();
        fs::write(folder.path().join(FORMAT_FILE), r#"{"format":1,"program":"0.0.9"}"#).unwrap();
        check(folder.path()).unwrap();
        fs::write(folder.path().join(FORMAT_FILE), r#"{"format":99,"program":"9.0.0"}"#).unwrap();
        let error = check(folder.path()).unwrap_err().to_string();
        assert!(error.contains("newer version of Posthouse (9.0.0, format 99)"), "{error}");
        assert!(fs::read_to_string(folder.path().join(FORMAT_FILE)).unwrap().contains("99"));
    }

    #[test]
    fn compatible_newer_format_is_accepted_and_left_unchanged() {
        let folder = tempfile::tempdir().unwrap();
        let newer =
            format!(r#"{{"format":99,"readable_since":{FORMAT_VERSION},"program":"9.0.0"}}"#);
        fs::write(folder.path().join(FORMAT_FILE), &newer).unwrap();
        check(folder.path()).unwrap();
        assert_eq!(fs::read_to_string(folder.path().join(FORMAT_FILE)).unwrap(), newer);
        let newest =
            format!(r#"{{"format":99,"readable_since":{},"program":"9"}}"#, FORMAT_VERSION + 1);
        fs::write(folder.path().join(FORMAT_FILE), newest).unwrap();
        assert!(check(folder.path()).is_err());
    }
}
