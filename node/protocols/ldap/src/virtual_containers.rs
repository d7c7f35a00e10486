//! Virtual containers that clients use as search bases. They are not part of the tree, and the
//! entries that they return keep their real DNs.

use posthouse_directory::AccountId;

use crate::{
    dn::{Dn, escape},
    tree::{DirectoryTree, StaticEntry, TreeNode},
};

/// The last RDN of the legacy search bases with which mail clients may still be configured:
/// `fn=ContactRoot`.
const LEGACY_ROOT: (&str, &str) = ("fn", "contactroot");

pub(crate) fn is_legacy_base(name: &Dn) -> bool {
    name.0.last().is_some_and(|(a, v)| (a.as_str(), v.as_str()) == LEGACY_ROOT)
}

/// The parent DN of the bound user's personal contacts.
pub(crate) const PERSONAL_CONTACTS_DN: &str = "fn=personal,fn=ContactRoot";

#[derive(Clone, Debug)]
pub(crate) struct VirtualContainer {
    /// Whether the container includes the company address book.
    pub(crate) shows_directory: bool,
    /// Whether the container includes the bound user's personal contacts.
    pub(crate) shows_personal: bool,
    pub(crate) entry: StaticEntry,
}

fn container_entry(name: &Dn) -> StaticEntry {
    let dn: Vec<String> = name.0.iter().map(|(a, v)| format!("{a}={}", escape(v))).collect();
    let classes = vec!["top".to_owned(), "organizationalUnit".to_owned()];
    let ou = name.0.first().map(|(_, value)| value.clone()).unwrap_or_default();
    let attributes = vec![("objectClass", classes), ("ou", vec![ou])];
    StaticEntry { dn: dn.join(","), attributes }
}

impl DirectoryTree {
    /// Resolves DNs at or below `cn=users`, where Active Directory keeps users and groups. The
    /// container includes the whole address book, and its entries are returned with their real DNs.
    pub(crate) fn resolve_users_container(
        &self,
        name: &Dn,
        leaf: &[(String, String)],
    ) -> Option<TreeNode> {
        let (top, rest) = leaf.split_last()?;
        if (top.0.as_str(), top.1.as_str()) != ("cn", "users") {
            return None;
        }
        match rest {
            [] => Some(TreeNode::Virtual(Box::new(VirtualContainer {
                shows_directory: true,
                shows_personal: false,
                entry: container_entry(name),
            }))),
            [(attribute, own)] if attribute == "cn" => self.find_by_name(own, |_| true),
            _ => None,
        }
    }

    /// Resolves a legacy search base, which is a DN at or below `fn=ContactRoot`. Such a base
    /// selects all contacts together (personal, subscribed and public), the contacts of one user,
    /// or the public contacts, which are the company address book.
    pub(crate) fn resolve_legacy_base(&self, name: &Dn) -> Option<TreeNode> {
        let parts: Vec<(&str, &str)> =
            name.0.iter().rev().skip(1).map(|(a, v)| (a.as_str(), v.as_str())).collect();
        let shows_directory = match parts.as_slice() {
            [] | [("fn", "public")] | [("fn", "public"), ("fn", "contacts")] => true,
            [("fn", "personal")] | [("fn", "personal"), ("fn", "contacts")] => false,
            [("fn", "personal"), ("entryuuid", id)] => {
                let id = AccountId(id.parse().ok()?);
                return self
                    .personal_contacts()
                    .iter()
                    .find(|one| one.id() == id)
                    .cloned()
                    .map(TreeNode::Leaf);
            }
            [("cn", owner)] | [("cn", owner), ("fn", "contacts")] => {
                let owner = self.directory.user_by_login(owner)?;
                (self.viewer == Some(owner.id)).then_some(false)?
            }
            _ => return None,
        };
        let shows_personal = !shows_directory || parts.is_empty();
        Some(TreeNode::Virtual(Box::new(VirtualContainer {
            shows_directory,
            shows_personal,
            entry: container_entry(name),
        })))
    }
}
