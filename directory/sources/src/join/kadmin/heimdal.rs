//! The requests of Heimdal's `kadmin`. Each is a run of its own, whose exit status gives the result.

use super::program::{KEYTAB_FILE, Kadmin};
use crate::join::{JoinError, KeytabWriter};

/// Debian's name, under which it can be installed beside MIT's program.
const PROGRAM: &str = "kadmin.heimdal";

/// Returns those of the principals that exist.
pub(super) async fn existing(
    kadmin: &Kadmin<'_>,
    principals: &[String],
) -> Result<Vec<String>, JoinError> {
    let mut existing = Vec::new();
    for name in principals {
        if key_version(kadmin, name).await?.is_some() {
            existing.push(name.clone());
        }
    }
    Ok(existing)
}

/// Adds new keys to `keytab`, including those that were created before an error.
pub(super) async fn create_keys(
    kadmin: &Kadmin<'_>,
    principals: &[String],
    keytab: &mut KeytabWriter,
) -> Result<(), JoinError> {
    for name in principals {
        let version = match key_version(kadmin, name).await? {
            Some(version) => version,
            None => add_principal(kadmin, name).await?,
        };
        // Reading the present keys would need the privilege `get-keys`, which `all` does not grant.
        kadmin.run(PROGRAM, &["ext_keytab", "--random-key", "-k", KEYTAB_FILE, name], "").await?;
        // Heimdal 7 labels these keys as version 1, whatever their version on the KDC is.
        keytab.copy_with_kvno(&kadmin.take_keytab().await, version.saturating_add(1));
    }
    Ok(())
}

/// Creates a principal and returns its key version.
async fn add_principal(kadmin: &Kadmin<'_>, name: &str) -> Result<u32, JoinError> {
    kadmin.run(PROGRAM, &["add", "--random-key", "--use-defaults", name], "").await?;
    let version = key_version(kadmin, name).await?;
    version.ok_or_else(|| JoinError::NoKeys(format!("the KDC did not create {name}")))
}

/// Returns the version of a principal's keys, or `None` if it does not exist.
async fn key_version(kadmin: &Kadmin<'_>, name: &str) -> Result<Option<u32>, JoinError> {
    match kadmin.run(PROGRAM, &["get", "-s", "-o", "kvno", name], "").await {
        Ok(table) => match table.split_whitespace().next_back().map(str::parse) {
            Some(Ok(version)) => Ok(Some(version)),
            _ => Err(JoinError::NoKeys(format!("kadmin printed no key version for {name}"))),
        },
        Err(JoinError::NoKeys(text)) if text.contains("Principal does not exist") => Ok(None),
        Err(error) => Err(error),
    }
}
