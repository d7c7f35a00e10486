//! The version of what is in a data folder: a program does not touch what a newer one wrote.

use std::{fs, path::Path};

use anyhow::{Context, Result, bail};
use serde::{Deserialize, Serialize};

use crate::files::write_file;

/// Name in the data folder.
const FILE: &str = "format.json";
/// What this program writes. 1: one node (had no file). 2: links, several stores. 3: documents in
/// the directory. 4: records of the logs carry a proof.
const FORMAT: u32 = 4;
/// The oldest format whose programs can go on with what this program writes. An update that fails is taken back, so this is never above
/// [`FORMAT`] of the release before; an update that skips a release is refused where it would be (`posthouse update install`).
pub const READABLE_SINCE: u32 = 4;

#[derive(Debug, Serialize, Deserialize)]
struct Format {
    /// Version of the folder's content.
    format: u32,
    /// Programs that know this format can use it. Missing: only those that know `format`.
    #[serde(default)]
    readable_since: Option<u32>,
    /// Version of the program that wrote it last.
    program: String,
}

/// Checks that this program may use the folder, and notes that it did. Older folders are used as they are: databases and
/// logs bring themselves up to date when they are opened.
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
    // what a newer program put there is still there, and says so
    if present.is_some_and(|present| {
        present.format > FORMAT || present.format == FORMAT && present.program == program
    }) {
        return Ok(());
    }
    let format = Format { format: FORMAT, readable_since: Some(READABLE_SINCE), program };
    write_file(&path, &serde_json::to_vec(&format)?, false)
}

/// Whether this program can go on with data that programs can read since this format.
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
