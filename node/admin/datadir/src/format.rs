//! The format version of the data directory, which keeps a release from touching data that it
//! cannot read.

use std::{fs, path::Path};

use anyhow::{Context, Result, bail};
use serde::{Deserialize, Serialize};

use crate::files::write_file;

/// The name of the file in the data directory.
const FILE: &str = "format.json";
/// The format that this release writes.
/// - 1: a single node (without this file).
/// - 2: node links and multiple stores.
/// - 3: documents in the directory.
/// - 4: log records carry a proof.
const FORMAT: u32 = 4;
/// The oldest format whose releases can still use the data that this release writes. A failed
/// update is rolled back, so this value must never exceed the previous release's
/// [`FORMAT_VERSION`]. `posthouse update install` refuses an update that would break this rule by
/// skipping a release.
pub const READABLE_SINCE: u32 = 4;

#[derive(Debug, Serialize, Deserialize)]
struct Format {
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
    let path = data.join(FILE);
    let program = env!("CARGO_PKG_VERSION").to_owned();
    let present: Option<Format> = match fs::read(&path) {
        Ok(bytes) => Some(
            serde_json::from_slice(&bytes)
                .with_context(|| format!("{} is damaged", path.display()))?,
        ),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => None,
        Err(error) => {
            return Err(error).with_context(|| format!("{} cannot be read", path.display()));
        }
    };
    if let Some(present) = &present
        && !can_follow(present.readable_since.unwrap_or(present.format))
    {
        bail!(
            "{} was written by a newer program ({}, format {}); this one ({program}) knows formats up to {FORMAT}. Nothing was touched: start the newer program again",
            data.display(),
            present.program,
            present.format
        );
    }
    // A newer format marker is kept, because the newer release's data is still in the directory.
    if present.is_some_and(|present| {
        present.format > FORMAT || present.format == FORMAT && present.program == program
    }) {
        return Ok(());
    }
    let format = Format { format: FORMAT, readable_since: Some(READABLE_SINCE), program };
    write_file(&path, &serde_json::to_vec(&format)?, false)
}

/// Returns whether this release can use data with the given `readable_since` format.
pub fn can_follow(readable_since: u32) -> bool {
    readable_since <= FORMAT
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_newer_folder_is_refused_and_an_older_one_is_taken_over() {
        let folder = tempfile::tempdir().unwrap();
        check(folder.path()).unwrap();
        check(folder.path()).unwrap();
        fs::write(folder.path().join(FILE), r#"{"format":1,"program":"0.0.9"}"#).unwrap();
        check(folder.path()).unwrap();
        fs::write(folder.path().join(FILE), r#"{"format":99,"program":"9.0.0"}"#).unwrap();
        let error = check(folder.path()).unwrap_err().to_string();
        assert!(error.contains("newer program (9.0.0, format 99)"), "{error}");
        assert!(fs::read_to_string(folder.path().join(FILE)).unwrap().contains("99"));
    }

    #[test]
    fn a_newer_folder_that_says_that_it_can_be_read_is_used_and_stays_what_it_is() {
        let folder = tempfile::tempdir().unwrap();
        let newer = format!(r#"{{"format":99,"readable_since":{FORMAT},"program":"9.0.0"}}"#);
        fs::write(folder.path().join(FILE), &newer).unwrap();
        check(folder.path()).unwrap();
        assert_eq!(fs::read_to_string(folder.path().join(FILE)).unwrap(), newer);
        let newest = format!(r#"{{"format":99,"readable_since":{},"program":"9"}}"#, FORMAT + 1);
        fs::write(folder.path().join(FILE), newest).unwrap();
        assert!(check(folder.path()).is_err());
    }
}
