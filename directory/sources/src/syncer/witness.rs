//! Verifies removals before many accounts are disabled. Each account is looked up by its key, on
//! another server if there is one.

use std::collections::HashSet;

use posthouse_directory::{OriginView, PersonEntry, SourceSpec, StateView};

use super::Inner;
use crate::{SourceError, options::Options, reader::Reader};

/// The maximum number of accounts to verify. More removals need the administrator's confirmation.
const MAX_SOUGHT: usize = 1_000;
/// The number of existing accounts that are looked up as a control. A server that does not find
/// them all is not trusted.
const SAMPLE: usize = 50;

impl Inner {
    /// Returns the `missing` accounts that have certainly been deleted. The lookup ignores the
    /// search base and the filter, so a mistake in either removes nobody. A server that has lost
    /// data, or may not show it, also fails on the control sample.
    pub(super) async fn gone(
        &self,
        spec: &SourceSpec,
        options: &Options,
        password: &str,
        reader: &mut Reader,
        missing: &[Vec<u8>],
    ) -> HashSet<Vec<u8>> {
        let others = self.some_others(spec, missing);
        if missing.len() > MAX_SOUGHT || others.is_empty() {
            return HashSet::new();
        }
        let sought: Vec<&[u8]> = missing.iter().chain(&others).map(Vec::as_slice).collect();
        let found = match Reader::open_another(spec, options, password, reader).await {
            Ok(Some(mut another)) => another.known(&sought).await,
            // This is the same database as in the previous sync, so it can verify the deletions
            // itself.
            Ok(None) | Err(_) if reader.goes_on() => reader.known(&sought).await,
            Ok(None) => return HashSet::new(),
            Err(error) => Err(error),
        };
        judged(found, missing, &others, &spec.name)
    }

    /// Returns the keys of existing accounts, sampled evenly from the whole list.
    fn some_others(&self, spec: &SourceSpec, missing: &[Vec<u8>]) -> Vec<Vec<u8>> {
        let missing: HashSet<&[u8]> = missing.iter().map(Vec::as_slice).collect();
        let accounts = self.directory.accounts_of(spec.id);
        let key = |entry: &PersonEntry| {
            let account = entry.view();
            match (account.origin, account.state) {
                (OriginView::Mapped { key, .. }, StateView::Enabled) if !missing.contains(key) => {
                    Some(key.to_vec())
                }
                _ => None,
            }
        };
        let keys: Vec<_> = accounts.iter().filter_map(key).collect();
        let step = keys.len().div_ceil(SAMPLE).max(1);
        keys.into_iter().step_by(step).collect()
    }
}

fn judged(
    found: Result<HashSet<Vec<u8>>, SourceError>,
    missing: &[Vec<u8>],
    others: &[Vec<u8>],
    source: &str,
) -> HashSet<Vec<u8>> {
    match found {
        Ok(found) if others.iter().all(|key| found.contains(key)) => {
            missing.iter().filter(|key| !found.contains(*key)).cloned().collect()
        }
        Ok(_) => {
            tracing::warn!(target: "warning", source, "a controller lacks accounts that another has: nobody is disabled by what it says");
            HashSet::new()
        }
        Err(error) => {
            tracing::warn!(target: "warning", source, %error, "missing accounts could not be looked for");
            HashSet::new()
        }
    }
}
