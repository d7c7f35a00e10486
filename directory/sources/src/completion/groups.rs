//! Gives the groups of Active Directory all their members: those who have the group as their
//! primary group, those of nested groups that are not mapped, and those from other domains.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use posthouse_directory::{AccountId, Sid, UnresolvedMembers, UnresolvedReason};

use super::{EntryNote, Reference, entries_where};
use crate::{
    SourceError,
    ad::{AdReader, OtherEntry, OtherGroup, OtherMember},
    entries::MAX_ENTRIES,
    mapped::{EntryHeaderKind, MappedEntry, MappedKind, MemberRef},
    packed_list::PackedList,
};

/// The number of missing members that are remembered by name, for each group and reason.
const MAX_EXAMPLES: usize = 5;

/// The entries that the mapped groups lead to.
#[derive(Debug, Default)]
pub(super) struct MemberGraph {
    /// The members that are not mapped, by key.
    others: HashMap<Vec<u8>, OtherEntry>,
    primary_members: HashMap<Sid, Vec<Vec<u8>>>,
    trusted_domains: HashMap<Sid, String>,
}

impl MemberGraph {
    pub(super) async fn read(
        reader: &mut AdReader,
        entries: &PackedList<MappedEntry>,
        is_mapped: &(dyn Fn(&[u8]) -> bool + Sync),
    ) -> Result<Self, SourceError> {
        let mut graph = Self::default();
        let (mut sids, mut pending) = (Vec::new(), BTreeSet::new());
        for group in entries_where(entries, |one| matches!(one.kind, EntryHeaderKind::Group(_))) {
            sids.extend(group.mail.group_sid);
            if let MappedKind::Group { members, .. } = &group.kind {
                pending.extend(keys(members).filter(|key| !is_mapped(key)).cloned());
            }
        }
        while !pending.is_empty() {
            let found = reader.read_other_entries(&Vec::from_iter(pending)).await?;
            pending = BTreeSet::new();
            for entry in found.values() {
                if let OtherEntry::Group(OtherGroup { sid, members }) = entry {
                    sids.extend(sid.clone());
                    pending.extend(keys(members).filter(|key| !is_mapped(key)).cloned());
                }
            }
            graph.others.extend(found);
            pending.retain(|key| !graph.others.contains_key(key));
            if graph.others.len() > MAX_ENTRIES {
                return Err(SourceError::TooLarge(format!("{MAX_ENTRIES} group members")));
            }
        }
        graph.primary_members = reader.read_primary_members(&sids).await?;
        let is_from_other_forest = |entry: &OtherEntry| {
            matches!(entry, OtherEntry::Member(OtherMember { reference: Reference::Sid(_), .. }))
        };
        if graph.others.values().any(is_from_other_forest) {
            graph.trusted_domains = reader.read_trusted_domains().await?;
        }
        Ok(graph)
    }

    /// Replaces the members of a group. Returns a note if they depend on other entries or accounts.
    pub(super) fn complete(
        &self,
        group: &mut MappedEntry,
        find: &dyn Fn(&Reference) -> Option<AccountId>,
    ) -> Option<EntryNote> {
        let MappedKind::Group { name, members } = &mut group.kind else { return None };
        let sid = group.mail.group_sid.as_ref();
        let mut note = EntryNote {
            is_indirect: sid.is_some_and(AdReader::is_default_primary_group),
            ..EntryNote::default()
        };
        let mut complete = BTreeSet::new();
        let mut missing: BTreeMap<UnresolvedReason, BTreeSet<String>> = BTreeMap::new();
        let mut pending: Vec<&Vec<u8>> = keys(members).chain(self.primary_members(sid)).collect();
        let mut visited = HashSet::new();
        while let Some(key) = pending.pop() {
            match self.others.get(key) {
                None => _ = complete.insert(MemberRef::Key(key.clone())),
                Some(_) if !visited.insert(key) => {}
                Some(OtherEntry::Irrelevant) => {}
                Some(OtherEntry::Group(OtherGroup { sid, members })) => {
                    note.is_indirect = true;
                    pending.extend(keys(members).chain(self.primary_members(sid.as_ref())));
                }
                Some(OtherEntry::Member(member)) => {
                    let account = find(&member.reference);
                    note.references.push((member.reference.clone(), account));
                    // The key remains, because the same sync may still read the entry.
                    let by_key = || MemberRef::Key(key.clone());
                    complete.insert(account.map_or_else(by_key, MemberRef::Account));
                    if let Some(reason) = member.reason.filter(|_| account.is_none()) {
                        note.is_indirect = true;
                        missing.entry(reason).or_default().insert(self.name_of(member));
                    }
                }
            }
        }
        *members = complete.into_iter().collect();
        let describe = |(reason, names): (UnresolvedReason, BTreeSet<String>)| UnresolvedMembers {
            group: name.clone(),
            reason,
            count: names.len(),
            examples: names.into_iter().take(MAX_EXAMPLES).collect(),
            receives_mail: false,
        };
        note.unresolved = missing.into_iter().map(describe).collect();
        (note.is_indirect || !note.references.is_empty()).then_some(note)
    }

    fn primary_members(&self, group: Option<&Sid>) -> impl Iterator<Item = &Vec<u8>> + use<'_> {
        group.and_then(|group| self.primary_members.get(group)).into_iter().flatten()
    }

    /// A member from another forest is known only by its SID, so its domain is added.
    fn name_of(&self, member: &OtherMember) -> String {
        let domain = match &member.reference {
            Reference::Sid(sid) => {
                sid.split_rid().and_then(|(domain, _)| self.trusted_domains.get(&domain))
            }
            Reference::Key(_) | Reference::Address(_) => None,
        };
        domain.map_or_else(|| member.name.clone(), |domain| format!("{} in {domain}", member.name))
    }
}

fn keys(members: &[MemberRef]) -> impl Iterator<Item = &Vec<u8>> {
    members.iter().filter_map(|member| match member {
        MemberRef::Key(key) => Some(key),
        MemberRef::Dn(_) | MemberRef::Login(_) | MemberRef::Account(_) => None,
    })
}

#[cfg(test)]
mod tests {
    use posthouse_directory::SourceKind;
    use uuid::Uuid;

    use super::*;
    use crate::{
        ad::{LdapEntry, map_entry},
        options::{EffectiveOptions, SourceOptions},
    };

    const PARTNER: AccountId = AccountId(Uuid::from_u128(7));

    fn sid(domain: u8, rid: u32) -> Sid {
        let prefix = [1, 3, 0, 0, 0, 0, 0, 5, 21, 0, 0, 0, domain, 0, 0, 0];
        Sid::from_bytes(&[&prefix[..], &rid.to_le_bytes()].concat()).unwrap()
    }

    fn by_key(numbers: &[u8]) -> Vec<MemberRef> {
        numbers.iter().map(|number| MemberRef::Key(vec![*number])).collect()
    }

    /// Keys below 10 are mapped users.
    fn graph() -> MemberGraph {
        let group = |rid, members: &[u8]| {
            OtherEntry::Group(OtherGroup { sid: Some(sid(1, rid)), members: by_key(members) })
        };
        let member = |name: &str, reference, reason| {
            OtherEntry::Member(OtherMember { name: name.into(), reference, reason })
        };
        let other_domain = Some(UnresolvedReason::OtherDomain);
        let others = [
            (10, group(513, &[3])),
            (11, group(1111, &[4, 12])),
            (12, group(1112, &[11, 20])),
            (20, member("S-known", Reference::Sid(sid(2, 1100)), other_domain)),
            (21, member("S-unknown", Reference::Sid(sid(2, 1101)), other_domain)),
            (22, member("CN=Child", Reference::Key(vec![22]), other_domain)),
            (23, member("CN=Leaver", Reference::Key(vec![23]), None)),
            (24, OtherEntry::Irrelevant),
        ];
        MemberGraph {
            others: others.into_iter().map(|(key, entry)| (vec![key], entry)).collect(),
            primary_members: [(sid(1, 513), vec![vec![1]]), (sid(1, 1200), vec![vec![2]])].into(),
            trusted_domains: [(sid(2, 0).split_rid().unwrap().0, "partner.test".into())].into(),
        }
    }

    fn complete(rid: u32, members: &[u8]) -> (Vec<MemberRef>, Option<EntryNote>) {
        let attributes =
            [("objectGUID", "0123456789abcdef"), ("objectClass", "group"), ("sAMAccountName", "g")];
        let attributes = attributes.map(|(name, value)| (name.to_owned(), vec![value.into()]));
        let options = EffectiveOptions::new(SourceKind::ActiveDirectory, SourceOptions::default());
        let mut group = map_entry(&LdapEntry::new("CN=g", attributes), &options).unwrap();
        group.kind = MappedKind::Group { name: "g".into(), members: by_key(members) };
        group.mail.group_sid = Some(sid(1, rid));
        let find =
            |wanted: &Reference| (*wanted == Reference::Sid(sid(2, 1100))).then_some(PARTNER);
        let note = graph().complete(&mut group, &find);
        let MappedKind::Group { members, .. } = group.kind else { panic!("not a group") };
        (members, note)
    }

    #[test]
    fn indirect_members_are_added_and_make_the_group_watched() {
        let with_partner = |numbers| [by_key(numbers), vec![MemberRef::Account(PARTNER)]].concat();
        for (rid, listed, expected, is_indirect) in [
            (1300, &[5, 24][..], by_key(&[5]), None),
            (1200, &[5], by_key(&[2, 5]), None),
            (513, &[], by_key(&[1]), Some(true)),
            (1300, &[5, 10], by_key(&[1, 3, 5]), Some(true)),
            (1300, &[11], with_partner(&[4]), Some(true)),
            (1300, &[20], with_partner(&[]), Some(false)),
            (1300, &[23], by_key(&[23]), Some(false)),
        ] {
            let (members, note) = complete(rid, listed);
            assert_eq!(members, expected, "{rid} {listed:?}");
            assert_eq!(note.as_ref().map(|note| note.is_indirect), is_indirect, "{listed:?}");
            assert!(note.is_none_or(|note| note.unresolved.is_empty()), "{listed:?}");
        }
    }

    #[test]
    fn missing_members_are_named_with_their_domain() {
        let note = complete(1300, &[20, 21, 22, 23]).1.unwrap();
        let [missing] = &note.unresolved[..] else { panic!("{note:?}") };
        assert_eq!((missing.reason, missing.count), (UnresolvedReason::OtherDomain, 2));
        assert_eq!(missing.examples, ["CN=Child", "S-unknown in partner.test"]);
        assert_eq!(note.references.len(), 4);
    }
}
