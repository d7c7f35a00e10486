//! Records in the audit log which sources may use older ciphers. The log does not show the
//! addresses of sources otherwise.

use std::collections::BTreeSet;

use posthouse_directory::Change;

use crate::{MigrationSettings, MigrationSource};

fn allowed(settings: Option<&MigrationSettings>) -> BTreeSet<String> {
    let origins = settings.into_iter().flat_map(|settings| &settings.origins);
    origins.filter(|origin| origin.allows_older_ciphers()).map(MigrationSource::address).collect()
}

/// Returns an audit entry for each source that gains or loses the permission.
pub(crate) fn audit_changes(
    before: Option<&MigrationSettings>,
    after: &MigrationSettings,
) -> Vec<Change> {
    let (old, new, name) = (allowed(before), allowed(Some(after)), &after.name);
    let entry = |address: &String| {
        let verb = if new.contains(address) { "allowed" } else { "no longer allowed" };
        Change::Audit(format!("{verb} older ciphers for {address} in the migration \"{name}\""))
    };
    old.symmetric_difference(&new).map(entry).collect()
}
