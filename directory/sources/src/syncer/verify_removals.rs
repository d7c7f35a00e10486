//! Verifies removals before many accounts are disabled. Each account is looked up by its key, on
//! another server if there is one.

use std::collections::HashSet;

use posthouse_directory::{AccountEntry, AccountOriginView, AccountStateView, SourceSpec};

use super::SyncerInner;
use crate::{
    SourceError, entry_access::FoundEntries, options::EffectiveOptions, reader::SourceReader,
};

/// The maximum number of accounts to verify. More removals need the administrator's confirmation.
const MAX_VERIFIED: usize = 1_000;
/// The number of accounts that are known to exist and are looked up as a control sample. A server
/// that does not find them all is not trusted to verify deletions.
const CONTROL_SAMPLE_SIZE: usize = 50;

impl SyncerInner {
    /// Returns the `missing` accounts that have certainly been deleted. The lookup ignores the
    /// search base and the filter, so a mistake in either removes no account. A server that has
    /// lost entries, or hides them from the bind account, also fails to find the control sample and
    /// verifies nothing.
    pub(super) async fn verify_deleted(
        &self,
        spec: &SourceSpec,
        options: &EffectiveOptions,
        password: &crate::BindPassword,
        reader: &mut SourceReader,
        missing: &[Vec<u8>],
    ) -> HashSet<Vec<u8>> {
        let sample = self.control_sample(spec, missing);
        if missing.len() > MAX_VERIFIED || sample.is_empty() {
            return HashSet::new();
        }
        let keys: Vec<&[u8]> = missing.iter().chain(&sample).map(Vec::as_slice).collect();
        let found = match SourceReader::open_another(spec, options, password, reader).await {
            Ok(Some(mut another)) => another.look_up(&keys).await,
            // This is the same database as in the previous sync, so it can verify the deletions
            // itself.
            Ok(None) | Err(_) if reader.is_same_database() => reader.look_up(&keys).await,
            Ok(None) => return HashSet::new(),
            Err(error) => Err(error),
        };
        confirmed_deletions(found, missing, &sample, &spec.name)
    }

    /// Returns the keys of existing accounts, sampled evenly from the whole list.
    fn control_sample(&self, spec: &SourceSpec, missing: &[Vec<u8>]) -> Vec<Vec<u8>> {
        let missing: HashSet<&[u8]> = missing.iter().map(Vec::as_slice).collect();
        let accounts = self.directory.accounts_of(spec.id);
        let key = |entry: &AccountEntry| {
            let account = entry.view();
            match (account.origin, account.state) {
                (AccountOriginView::Mapped { key, .. }, AccountStateView::Enabled)
                    if !missing.contains(key) =>
                {
                    Some(key.to_vec())
                }
                _ => None,
            }
        };
        let keys: Vec<_> = accounts.iter().filter_map(key).collect();
        let step = keys.len().div_ceil(CONTROL_SAMPLE_SIZE).max(1);
        keys.into_iter().step_by(step).collect()
    }
}

fn confirmed_deletions(
    found: Result<FoundEntries, SourceError>,
    missing: &[Vec<u8>],
    sample: &[Vec<u8>],
    source: &str,
) -> HashSet<Vec<u8>> {
    match found {
        Ok(found) if sample.iter().all(|key| found.contains_key(key)) => {
            missing.iter().filter(|key| !found.contains_key(*key)).cloned().collect()
        }
        Ok(_) => {
            tracing::warn!(target: "warning", source, "domain controller lacks accounts that another one has; no accounts are disabled");
            HashSet::new()
        }
        Err(error) => {
            tracing::warn!(target: "warning", source, %error, "cannot verify that the missing accounts were removed");
            HashSet::new()
        }
    }
}
