//! Makes the references to merged accounts name their successors.

use std::collections::{BTreeMap, BTreeSet};

use uuid::{Uuid, fmt::Hyphenated};

use crate::{
    AccountId, AccountKind, DocumentSpace,
    machine::{
        context::{CommandContext, CommandResult},
        rows,
    },
};

/// The successor of each merged account.
type Successors = BTreeMap<AccountId, AccountId>;

/// The documents that concern the mailbox of a merged account, which remains until it is transferred.
const MAILBOX_SPACES: [DocumentSpace; 3] =
    [DocumentSpace::Hold, DocumentSpace::MessageRemoval, DocumentSpace::RemovalProgress];

impl CommandContext<'_> {
    pub(super) fn replace_ids(&mut self, successors: &Successors) -> CommandResult<()> {
        self.replace_members(successors)?;
        for &space in DocumentSpace::ALL.iter().filter(|space| !MAILBOX_SPACES.contains(space)) {
            // An event reports the past, and is the same in every attempt.
            if space == DocumentSpace::EventQueue {
                continue;
            }
            for (key, text) in rows::documents(self.db, space)? {
                let replaced = replace_in_json(&text, successors);
                if let Some(moved) = moved_grant(space, &key, successors) {
                    self.write_document(space, key, None)?;
                    let is_for_owner = moved.first_chunk::<16>() == moved.last_chunk::<16>();
                    if !is_for_owner && !self.has_document(space, &moved)? {
                        self.write_document(space, moved, Some(replaced.unwrap_or(text)))?;
                    }
                } else if replaced.is_some() {
                    self.write_document(space, key, replaced)?;
                }
            }
        }
        Ok(())
    }

    /// Updates the members of groups and the managers of resources.
    fn replace_members(&mut self, successors: &Successors) -> CommandResult<()> {
        let sql = "select id from account where kind = 5";
        let mut affected = BTreeSet::from_iter(rows::query_ids(self.db, sql, [])?);
        for twin in successors.keys() {
            let sql = "select grp from member where member = ?";
            affected.extend(rows::query_ids(self.db, sql, [twin.0.as_bytes()])?);
        }
        for id in affected {
            let before = self.require_account(id)?;
            let mut account = before.clone();
            let ids = match &mut account.kind {
                AccountKind::Group(group) => &mut group.members,
                AccountKind::Resource(resource) => &mut resource.managers,
                _ => continue,
            };
            let replaced = ids.iter().map(|id| *successors.get(id).unwrap_or(id));
            *ids = Vec::from_iter(BTreeSet::from_iter(replaced));
            self.save_account(Some(&before), account)?;
        }
        Ok(())
    }

    /// Updates members that a sync has resolved before their accounts were merged.
    pub(in crate::machine) fn follow_merges(&self, members: &mut [AccountId]) -> CommandResult<()> {
        for member in members {
            if let Some(merged) = self.load_document::<crate::MergedAccount>(*member)?
                && rows::account(self.db, *member)?.is_none()
            {
                *member = merged.into;
            }
        }
        Ok(())
    }
}

/// Returns the new key of a share or a delegation, whose key ends with the grantee.
fn moved_grant(space: DocumentSpace, key: &[u8], successors: &Successors) -> Option<Vec<u8>> {
    let is_grant = matches!(space, DocumentSpace::Share | DocumentSpace::Delegate);
    let (start, grantee) = key.split_last_chunk::<16>().filter(|_| is_grant && key.len() > 16)?;
    let successor = successors.get(&AccountId(Uuid::from_bytes(*grantee)))?;
    Some([start, successor.0.as_bytes()].concat())
}

/// Replaces the strings that are ids of merged accounts. Returns `None` if there are none.
fn replace_in_json(text: &str, successors: &Successors) -> Option<String> {
    let successor = |part: &str| {
        let id = Uuid::try_parse(part).ok().filter(|_| part.len() == Hyphenated::LENGTH)?;
        successors.get(&AccountId(id))
    };
    text.split('"').find_map(successor)?;
    let replace =
        |part: &str| successor(part).map_or_else(|| part.to_owned(), |id| id.0.to_string());
    Some(Vec::from_iter(text.split('"').map(replace)).join("\""))
}
