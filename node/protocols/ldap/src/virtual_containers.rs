//! Virtual containers that clients use as search bases. They are not part of the tree, and the
//! entries that they return keep their real DNs.

use posthouse_directory::AccountId;

use crate::{
    contacts::BookSelection,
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
/// The parent DN of the contacts in shared and public address books.
pub(crate) const SHARED_CONTACTS_DN: &str = "fn=shared,fn=ContactRoot";

#[derive(Clone, Debug)]
pub(crate) struct VirtualContainer {
    /// Whether the container includes the company address book.
    pub(crate) shows_directory: bool,
    /// The address books that the container includes.
    pub(crate) books: Option<BookSelection>,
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
                books: None,
                entry: container_entry(name),
            }))),
            [(attribute, own)] if attribute == "cn" => self.find_by_name(own, |_| true),
            _ => None,
        }
    }

    /// Resolves a legacy search base, which is a DN at or below `fn=ContactRoot`. Such a base
    /// selects all contacts together (personal, subscribed and public), the contacts of one user,
    /// or the public contacts, which include the company address book.
    pub(crate) fn resolve_legacy_base(&self, name: &Dn) -> Option<TreeNode> {
        let parts: Vec<(&str, &str)> =
            name.0.iter().rev().skip(1).map(|(a, v)| (a.as_str(), v.as_str())).collect();
        let books = match parts.as_slice() {
            [] => Some(BookSelection::All),
            [("fn", "public")] => Some(BookSelection::Public),
            [("fn", "public"), ("fn", "contacts")] => None,
            [("fn", "personal")] | [("fn", "personal"), ("fn", "contacts")] => {
                Some(BookSelection::Own)
            }
            [("fn", "shared")] => Some(BookSelection::Shared),
            [("fn", "personal" | "shared"), ("entryuuid", id)] => {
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
                Some(match self.viewer? {
                    viewer if viewer == owner.id => BookSelection::Own,
                    viewer => {
                        BookSelection::Of(self.directory.mailbox_access(viewer, owner.id)?.owner)
                    }
                })
            }
            _ => return None,
        };
        let shows_directory =
            matches!(books, None | Some(BookSelection::All | BookSelection::Public));
        Some(TreeNode::Virtual(Box::new(VirtualContainer {
            shows_directory,
            books,
            entry: container_entry(name),
        })))
    }
}
