//! Reads which users a source has disabled, without changing the directory. A node uses this while
//! the results of the leader's sync cannot reach it.

use std::collections::{HashMap, HashSet};

use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, AccountOriginView, Directory, SourceSpec};

use crate::{
    SourceError,
    entries::{ListedEntry, MappedEntries, SyncStart},
    locate::Controller,
    mapped::{MappedEntry, MappedKind},
    options::EffectiveOptions,
    reader::SourceReader,
};

/// The state of a mapped user according to one server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReportedState {
    pub account: AccountId,
    pub is_disabled: bool,
    /// The time of the entry's last change, according to the server.
    pub changed: Option<Timestamp>,
}

/// The users whose state is read.
#[derive(Debug)]
pub struct StateQuery {
    /// Whether to read the users that have changed since the previous read, or else since the last
    /// sync that this node has applied.
    pub changed: bool,
    /// The users to read in any case. Those of other sources are ignored.
    pub accounts: HashSet<AccountId>,
}

/// The position of successive reads of one source.
#[derive(Default)]
pub struct StateReader {
    controller: Option<Controller>,
    watermark: Option<Vec<u8>>,
}

impl StateReader {
    /// Returns the states of the selected users, omitting those that the bind account may not read.
    pub async fn read(
        &mut self,
        directory: &Directory,
        spec: &SourceSpec,
        password: &str,
        query: &StateQuery,
    ) -> Result<Vec<ReportedState>, SourceError> {
        let known = directory.accounts_of(spec.id);
        let mut ids = HashMap::new();
        let mut wanted = Vec::new();
        for entry in &known {
            let account = entry.view();
            let AccountOriginView::Mapped { key, dn, .. } = account.origin else { continue };
            ids.insert(key, account.id);
            if query.accounts.contains(&account.id) {
                wanted.push(ListedEntry { key: key.to_vec(), dn: dn.to_owned() });
            }
        }
        if !query.changed && wanted.is_empty() {
            return Ok(Vec::new());
        }
        let options = EffectiveOptions::load(directory, spec.id, spec.kind)?;
        let preferred = self.controller.as_ref();
        let mut reader = SourceReader::open(spec, &options, password, preferred).await?;
        self.controller = Some(reader.controller().clone());
        reader.set_known_keys(ids.keys().map(|key| key.to_vec()).collect());
        let mut entries = reader.read_accounts(&wanted).await?;
        if query.changed {
            entries.append(self.read_changes(&mut reader, spec).await?);
        }
        Ok(entries.mapped.drain().filter_map(|entry| reported_state(&entry, &ids)).collect())
    }

    async fn read_changes(
        &mut self,
        reader: &mut SourceReader,
        spec: &SourceSpec,
    ) -> Result<MappedEntries, SourceError> {
        let position = self.watermark.as_deref().or(spec.watermark.as_deref());
        let entries = match reader.sync_start(position).await? {
            SyncStart::Unchanged(_) => return Ok(MappedEntries::default()),
            SyncStart::After(since) => reader.read_changed(since).await?,
            SyncStart::Full => reader.read_all().await?,
        };
        self.watermark = reader.watermark();
        Ok(entries)
    }
}

fn reported_state(entry: &MappedEntry, ids: &HashMap<&[u8], AccountId>) -> Option<ReportedState> {
    let MappedKind::User(user) = &entry.kind else { return None };
    let mut keys = std::iter::once(&entry.key).chain(&entry.keys);
    let account = keys.find_map(|key| ids.get(key.as_slice()).copied())?;
    let state = ReportedState { account, is_disabled: user.disabled, changed: entry.changed };
    (user.disabled || !user.is_state_unreadable).then_some(state)
}
