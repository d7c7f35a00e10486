//! Folders that clients look in and that are no part of the tree: what they show has its name in the tree.

use posthouse_directory::AccountId;

use crate::{
    dn::{Dn, escape},
    tree::{Fixed, Node, Tree},
};

/// Last part of the names that address books of mail clients were set to before: `fn=ContactRoot`.
const OLD_ROOT: (&str, &str) = ("fn", "contactroot");

/// Whether it is one of the old names.
pub(crate) fn is_old(name: &Dn) -> bool {
    name.0.last().is_some_and(|(a, v)| (a.as_str(), v.as_str()) == OLD_ROOT)
}

/// Where the contacts of whoever looks have their names.
pub(crate) const PERSONAL: &str = "fn=personal,fn=ContactRoot";

/// A folder.
#[derive(Clone, Debug)]
pub(crate) struct Folder {
    /// Whether it shows everybody in the address book, or nobody.
    pub(crate) everybody: bool,
    /// Whether it shows the contacts of whoever looks.
    pub(crate) own: bool,
    pub(crate) entry: Fixed,
}

/// The entry of a folder.
fn folder(name: &Dn) -> Fixed {
    let dn: Vec<String> = name.0.iter().map(|(a, v)| format!("{a}={}", escape(v))).collect();
    let classes = vec!["top".to_owned(), "organizationalUnit".to_owned()];
    let ou = name.0.first().map(|(_, value)| value.clone()).unwrap_or_default();
    let attributes = vec![("objectClass", classes), ("ou", vec![ou])];
    Fixed { dn: dn.join(","), attributes }
}

impl Tree {
    /// `cn=users`, where Active Directory has users and groups: all of the address book. What clients look for in it has the
    /// name that it has here.
    pub(crate) fn in_users(&self, name: &Dn, leaf: &[(String, String)]) -> Option<Node> {
        let (top, rest) = leaf.split_last()?;
        if (top.0.as_str(), top.1.as_str()) != ("cn", "users") {
            return None;
        }
        match rest {
            [] => Some(Node::Folder(Box::new(Folder {
                everybody: true,
                own: false,
                entry: folder(name),
            }))),
            [(attribute, own)] if attribute == "cn" => self.named(own, |_| true),
            _ => None,
        }
    }

    /// What an old name stands for: own, subscribed and public contacts in one; those of one user; the public ones, which are
    /// the address book.
    pub(crate) fn folder(&self, name: &Dn) -> Option<Node> {
        let parts: Vec<(&str, &str)> =
            name.0.iter().rev().skip(1).map(|(a, v)| (a.as_str(), v.as_str())).collect();
        let everybody = match parts.as_slice() {
            [] | [("fn", "public")] | [("fn", "public"), ("fn", "contacts")] => true,
            [("fn", "personal")] | [("fn", "personal"), ("fn", "contacts")] => false,
            [("fn", "personal"), ("entryuuid", id)] => {
                let id = AccountId(id.parse().ok()?);
                return self.own().iter().find(|one| one.id() == id).cloned().map(Node::Leaf);
            }
            [("cn", owner)] | [("cn", owner), ("fn", "contacts")] => {
                let owner = self.directory.login(owner)?;
                (self.viewer == Some(owner.id)).then_some(false)?
            }
            _ => return None,
        };
        let own = !everybody || parts.is_empty();
        Some(Node::Folder(Box::new(Folder { everybody, own, entry: folder(name) })))
    }
}
