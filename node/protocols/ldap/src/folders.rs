//! Virtual containers that clients use as search bases. They are not part of the tree, and the
//! entries that they return keep their real DNs.

use posthouse_directory::AccountId;

use crate::{
    dn::{Dn, escape},
    tree::{Fixed, Node, Tree},
};

/// The last RDN of the legacy search bases with which mail clients may still be configured:
/// `fn=ContactRoot`.
const OLD_ROOT: (&str, &str) = ("fn", "contactroot");

pub(crate) fn is_old(name: &Dn) -> bool {
    name.0.last().is_some_and(|(a, v)| (a.as_str(), v.as_str()) == OLD_ROOT)
}

/// The parent DN of the bound user's personal contacts.
pub(crate) const PERSONAL: &str = "fn=personal,fn=ContactRoot";

#[derive(Clone, Debug)]
pub(crate) struct Folder {
    /// Whether the container includes the company address book.
    pub(crate) everybody: bool,
    /// Whether the container includes the bound user's personal contacts.
    pub(crate) own: bool,
    pub(crate) entry: Fixed,
}

fn folder(name: &Dn) -> Fixed {
    let dn: Vec<String> = name.0.iter().map(|(a, v)| format!("{a}={}", escape(v))).collect();
    let classes = vec!["top".to_owned(), "organizationalUnit".to_owned()];
    let ou = name.0.first().map(|(_, value)| value.clone()).unwrap_or_default();
    let attributes = vec![("objectClass", classes), ("ou", vec![ou])];
    Fixed { dn: dn.join(","), attributes }
}

impl Tree {
    /// Resolves DNs at or below `cn=users`, where Active Directory keeps users and groups. The
    /// container includes the whole address book, and its entries are returned with their real DNs.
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

    /// Resolves a legacy base. It names all contacts together (personal, subscribed and public),
    /// the contacts of one user, or the public contacts, which are the company address book.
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
