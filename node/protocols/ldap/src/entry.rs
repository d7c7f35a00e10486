//! The entries that a search returns, and access to their attribute values.

use std::sync::Arc;

use posthouse_directory::{AccountEntry, AccountId, AccountView};

use crate::{
    schema::{AttributeSpec, EntryKind, subschema},
    tree::{DirectoryTree, SCHEMA_DN, StaticEntry},
};

/// A group with more members than this is slow to render, so it is rendered on the blocking thread
/// pool.
const LARGE_GROUP_MEMBERS: usize = 1_000;

#[derive(Clone, Debug)]
pub(crate) enum TreeEntry {
    Static(Arc<StaticEntry>),
    Account(AccountEntry),
}

/// A decoded view of a [`TreeEntry`], built once for all the attributes that a search reads.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "there is one at a time, on the stack")]
pub(crate) enum EntryView<'a> {
    Static(&'a StaticEntry),
    Account(AccountView<'a>),
}

/// Returns the subschema subentry (RFC 4512 §4.2).
pub(crate) fn schema_entry() -> StaticEntry {
    StaticEntry { dn: SCHEMA_DN.to_owned(), attributes: subschema() }
}

impl TreeEntry {
    /// Returns the account id, which breaks ties when sorting.
    pub(crate) fn id(&self) -> Option<AccountId> {
        match self {
            Self::Static(_) => None,
            Self::Account(entry) => Some(entry.id()),
        }
    }

    pub(crate) fn view(&self) -> EntryView<'_> {
        match self {
            Self::Static(fixed) => EntryView::Static(fixed),
            Self::Account(entry) => EntryView::Account(entry.view()),
        }
    }
}

impl EntryView<'_> {
    pub(crate) fn dn(&self, tree: &DirectoryTree) -> String {
        match self {
            Self::Static(fixed) => fixed.dn.clone(),
            Self::Account(account) => tree.dn(account),
        }
    }

    /// Returns whether the entry is a large group, which is slow to render.
    pub(crate) fn is_large(&self) -> bool {
        match self {
            Self::Static(_) => false,
            Self::Account(account) => account.members().len() > LARGE_GROUP_MEMBERS,
        }
    }

    pub(crate) fn kind(&self) -> EntryKind {
        match self {
            Self::Static(fixed) => {
                let classes = fixed.attributes.iter().find(|(name, _)| *name == "objectClass");
                EntryKind::from_class(
                    classes.and_then(|(_, all)| all.last()).map_or("", String::as_str),
                )
            }
            Self::Account(account) => EntryKind::from_account(&account.kind),
        }
    }

    /// Returns the values of an attribute that the administrator has mapped, and charges their cost.
    pub(crate) fn mapped_values(&self, name: &str, tree: &DirectoryTree) -> Vec<String> {
        let Self::Account(account) = self else { return Vec::new() };
        let all = account.details().attributes;
        tree.cost.charge(1 + all.len());
        let named = all.into_iter().filter(|(own, _)| own.eq_ignore_ascii_case(name));
        named.map(|(_, value)| value.to_owned()).collect()
    }

    /// Returns the values of an attribute and charges their cost.
    pub(crate) fn values(&self, attribute: &AttributeSpec, tree: &DirectoryTree) -> Vec<String> {
        let values = match self {
            Self::Static(fixed) => {
                let own = fixed.attributes.iter().find(|(name, _)| *name == attribute.name());
                own.map(|(_, values)| values.clone()).unwrap_or_default()
            }
            Self::Account(account) => (attribute.values)(account, tree),
        };
        tree.cost.charge(1 + values.len());
        values
    }
}
