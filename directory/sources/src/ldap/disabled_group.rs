//! Open Directory disables a user by adding the user to a group. The user's own entry, and its
//! timestamp, do not change.

use std::{
    collections::BTreeSet,
    hash::{Hash, Hasher},
};

use ldap3::Scope;
use posthouse_cluster::Timestamp;

use crate::{
    SourceError,
    ad::LdapEntry,
    connection::{LdapConnection, SearchParams},
    entries::MAX_ENTRIES,
    mapped::{MappedEntry, MappedKind},
    options::parse_generalized_time,
    watermark::Fnv,
};

/// The attribute by which groups identify their members, whatever the mapping uses as the key.
pub(super) const GUID: &str = "apple-generateduid";
const MEMBERS: &str = "apple-group-memberguid";
const NESTED_GROUPS: &str = "apple-group-nestedgroup";
const CHANGED: &str = "modifytimestamp";

/// The members of `com.apple.access_disabled` and of the groups in it. Like Apple's server, this
/// ignores `memberUid`, because a later user may have the same name.
#[derive(Clone, Debug, Default)]
pub(super) struct DisabledGroup {
    /// The members' GUIDs in upper case.
    members: BTreeSet<String>,
    /// The time of the last change to one of the groups.
    changed: Option<Timestamp>,
}

impl DisabledGroup {
    /// Reads the group of the directory with this suffix. A missing group has no members.
    pub(super) async fn read(
        connection: &mut LdapConnection,
        suffix: &str,
    ) -> Result<Self, SourceError> {
        let base = format!("cn=groups,{suffix}");
        let (mut group, mut seen) = (Self::default(), BTreeSet::new());
        let mut filters = vec!["(cn=com.apple.access_disabled)".to_owned()];
        while let Some(filter) = filters.pop() {
            let attributes = &[MEMBERS, NESTED_GROUPS, CHANGED];
            let (base, filter) = (base.as_str(), filter.as_str());
            let search =
                SearchParams { base, scope: Scope::OneLevel, filter, attributes, controls: &[] };
            let visit = |entry: LdapEntry| {
                group.add(&entry);
                let new = entry.texts(NESTED_GROUPS).filter(|guid| seen.insert((*guid).to_owned()));
                filters.extend(new.map(|guid| format!("({GUID}={})", ldap3::ldap_escape(guid))));
            };
            match connection.search(search, 0, visit).await {
                Ok(()) | Err(SourceError::NoSuchBase(_)) => {}
                Err(error) => return Err(error),
            }
            if seen.len() + group.members.len() > MAX_ENTRIES {
                return Err(SourceError::TooLarge(format!("{MAX_ENTRIES} disabled users")));
            }
        }
        Ok(group)
    }

    fn add(&mut self, group: &LdapEntry) {
        self.members.extend(group.texts(MEMBERS).map(normalize));
        self.changed = self.changed.max(parse_generalized_time(group.text(CHANGED)).map(Timestamp));
    }

    /// Adds the group's verdict to an entry that was mapped from `entry`.
    pub(super) fn complete(&self, entry: &LdapEntry, mut mapped: MappedEntry) -> MappedEntry {
        if let MappedKind::User(user) = &mut mapped.kind {
            self.apply(entry, &mut user.disabled, &mut mapped.changed);
        }
        mapped
    }

    /// Completes what a user's entry says. The time also advances for other users, because any of
    /// them may just have left the group.
    pub(super) fn apply(
        &self,
        user: &LdapEntry,
        is_disabled: &mut bool,
        changed: &mut Option<Timestamp>,
    ) {
        if !self.members.is_empty() {
            *is_disabled |= self.members.contains(&normalize(user.text(GUID)));
        }
        *changed = (*changed).max(self.changed);
    }

    /// Extends the hash in a watermark, so that a change of the members causes a full read.
    pub(super) fn extend_hash(&self, hash: u64) -> u64 {
        let mut hasher = Fnv(hash);
        self.members.iter().for_each(|guid| guid.hash(&mut hasher));
        hasher.finish()
    }
}

fn normalize(guid: &str) -> String {
    guid.trim().to_ascii_uppercase()
}
