//! Reads which users a source has shut out or given a new password, without changing the directory.
//! A node uses this while the results of the leader's sync cannot reach it.

use std::collections::{HashMap, HashSet};

use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, AccountOriginView, Directory, PasswordSet, SourceSpec};

use crate::{
    SourceError,
    entries::{ListedEntry, MappedEntries, SyncStart},
    entry_access::{EntryAccess, look_up_users},
    locate::Controller,
    mapped::{MappedEntry, MappedKind},
    options::EffectiveOptions,
    reader::SourceReader,
};

/// The state of a mapped user according to one server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReportedState {
    pub account: AccountId,
    /// Whether the user is disabled, has expired or cannot be found.
    pub is_disabled: bool,
    pub password_set: Option<PasswordSet>,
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
    /// The users who were read with an expiry date in the future. No change marks that date.
    expiring: HashMap<AccountId, EntryAccess>,
}

impl StateReader {
    /// Returns the states of the selected users, omitting those that the bind account may not read.
    pub async fn read(
        &mut self,
        directory: &Directory,
        spec: &SourceSpec,
        password: &crate::BindPassword,
        query: &StateQuery,
    ) -> Result<Vec<ReportedState>, SourceError> {
        let known = directory.accounts_of(spec.id);
        let mut ids = HashMap::new();
        let mut wanted = Vec::new();
        let mut unlisted = HashSet::new();
        for entry in &known {
            let account = entry.view();
            let AccountOriginView::Mapped { key, .. } = account.origin else { continue };
            ids.insert(key, account.id);
            if query.accounts.contains(&account.id) {
                wanted.push(key.to_vec());
            } else if account.user().is_some() && account.state.is_in_use() {
                unlisted.insert(key);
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
        let (mut found, mut watermark) = (Vec::new(), self.watermark.clone());
        if query.changed
            && let Some(entries) = self.read_changes(&mut reader, spec).await?
        {
            found.extend(entries.mapped.drain().filter_map(|entry| user_access(&entry, &ids)));
            wanted.extend(missing_keys(&mut reader, unlisted).await?);
            watermark = reader.watermark();
        }
        let lookups = look_up_users(&mut reader, wanted).await?.into_iter();
        self.watermark = watermark;
        let absent = EntryAccess { is_disabled: true, ..EntryAccess::default() };
        found.extend(lookups.filter_map(|(key, access)| {
            Some((*ids.get(key.as_slice())?, access.unwrap_or(absent)))
        }));
        Ok(self.report(found, directory.environment().clock.now()))
    }

    /// Returns the changed entries, or `None` if the directory has not changed at all.
    async fn read_changes(
        &self,
        reader: &mut SourceReader,
        spec: &SourceSpec,
    ) -> Result<Option<MappedEntries>, SourceError> {
        let position = self.watermark.as_deref().or(spec.watermark.as_deref());
        match reader.sync_start(position).await? {
            SyncStart::Unchanged(_) => Ok(None),
            SyncStart::After(since) => reader.read_changed(since).await.map(Some),
            SyncStart::Full => reader.read_all().await.map(Some),
        }
    }

    /// Returns one state for each user who was found, or who has expired since an earlier read.
    fn report(
        &mut self,
        found: Vec<(AccountId, EntryAccess)>,
        now: Timestamp,
    ) -> Vec<ReportedState> {
        let mut all: HashMap<_, _> =
            self.expiring.extract_if(|_, access| access.is_shut_out(now)).collect();
        for (account, access) in found {
            match access.expires.is_some() && !access.is_shut_out(now) {
                true => self.expiring.insert(account, access),
                false => self.expiring.remove(&account),
            };
            all.insert(account, access);
        }
        let state = |(account, access): (AccountId, EntryAccess)| ReportedState {
            account,
            is_disabled: access.is_shut_out(now),
            password_set: access.password_set,
            changed: access.changed,
        };
        all.into_iter().map(state).collect()
    }
}

/// Returns those of the keys that the server does not list. An empty listing is taken as a fault.
async fn missing_keys(
    reader: &mut SourceReader,
    mut keys: HashSet<&[u8]>,
) -> Result<Vec<Vec<u8>>, SourceError> {
    let mut is_empty = true;
    let mut visit = |entry: ListedEntry| {
        is_empty = false;
        keys.remove(entry.key.as_slice());
    };
    reader.list_keys(&mut visit).await?;
    Ok(keys.into_iter().filter(|_| !is_empty).map(<[u8]>::to_vec).collect())
}

fn user_access(
    entry: &MappedEntry,
    ids: &HashMap<&[u8], AccountId>,
) -> Option<(AccountId, EntryAccess)> {
    let MappedKind::User(user) = &entry.kind else { return None };
    let mut keys = std::iter::once(&entry.key).chain(&entry.keys);
    let account = keys.find_map(|key| ids.get(key.as_slice()).copied())?;
    let access = EntryAccess {
        is_disabled: user.disabled,
        is_state_unreadable: user.is_state_unreadable,
        expires: user.expires,
        password_set: user.password_set,
        changed: entry.changed,
    };
    (user.disabled || !user.is_state_unreadable).then_some((account, access))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expiry_is_reported_when_it_is_reached_unless_it_was_removed() {
        let expiring = EntryAccess { expires: Some(Timestamp(10)), ..EntryAccess::default() };
        for (latest, reports) in [(expiring, 1), (EntryAccess::default(), 0)] {
            let mut reader = StateReader::default();
            for access in [expiring, latest] {
                let states = reader.report(vec![(AccountId::default(), access)], Timestamp(9));
                assert!(!states[0].is_disabled);
            }
            let states = reader.report(Vec::new(), Timestamp(10));
            assert_eq!(states.iter().filter(|state| state.is_disabled).count(), reports);
        }
    }
}
