//! The requests of MIT's `kadmin`.

use super::program::{KEYTAB_FILE, Kadmin};
use crate::join::{JoinError, KeytabWriter};

const PROGRAM: &str = "kadmin";

/// Returns those of the principals that exist. Each is requested by name, because Apple's server
/// cannot list principals in this protocol.
pub(super) async fn existing(
    kadmin: &Kadmin<'_>,
    principals: &[String],
) -> Result<Vec<String>, JoinError> {
    let queries: String = principals.iter().map(|name| format!("getprinc {name}\n")).collect();
    let printed = kadmin.run(PROGRAM, &[], &queries).await?;
    let exists = |name: &&String| printed.contains(&format!("Principal: {name}@"));
    Ok(principals.iter().filter(exists).cloned().collect())
}

/// Adds new keys to `keytab`, including those that were created before an error.
pub(super) async fn create_keys(
    kadmin: &Kadmin<'_>,
    principals: &[String],
    keytab: &mut KeytabWriter,
) -> Result<(), JoinError> {
    let query = |name| format!("addprinc -randkey {name}\nktadd -q -k {KEYTAB_FILE} {name}\n");
    let queries: String = principals.iter().map(query).collect();
    let result = kadmin.run(PROGRAM, &[], &queries).await;
    keytab.copy_except(&kadmin.take_keytab().await, |_| false);
    result.map(drop)
}
