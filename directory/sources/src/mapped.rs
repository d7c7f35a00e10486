//! The representation of a directory entry that is independent of the kind of directory.

use std::collections::BTreeMap;

use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, PasswordSet, Person, ResourceInfo, Sid};
use serde::{Deserialize, Serialize};

pub use crate::mail_attributes::{ForwardTarget, MailAttributes, MailboxType, Purpose};

/// A mapped directory entry. [`EntryHeader`] decodes its leading fields, so their order matters.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MappedEntry {
    /// The entry's immutable identifier as bytes: objectGUID, apple-generateduid or entryUUID.
    pub key: Vec<u8>,
    pub dn: String,
    pub kind: MappedKind,
    pub display_name: String,
    /// The email addresses, primary first.
    pub addresses: Vec<String>,
    /// The kind of each address that has an `SMTP:` or `smtp:` prefix. All other addresses are [`AddressKind::Plain`].
    pub proxy_addresses: BTreeMap<String, AddressKind>,
    pub mail: MailAttributes,
    /// The time of the last change, according to the server.
    pub changed: Option<Timestamp>,
    /// All keys of the entry, if the directory has several key attributes.
    pub keys: Vec<Vec<u8>>,
}

/// How an entry lists an address, in ascending order of precedence.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum AddressKind {
    /// The address has no prefix, as in `mail`.
    #[default]
    Plain,
    /// The address is a secondary proxy address (`smtp:`).
    Secondary,
    /// The address is the primary proxy address (`SMTP:`).
    Primary,
}

/// The identifying fields of a [`MappedEntry`], borrowed from its serialised form without decoding
/// the rest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub struct EntryHeader<'a> {
    pub key: &'a [u8],
    pub dn: &'a str,
    pub kind: EntryHeaderKind<'a>,
}

/// The variants of [`MappedKind`], each with its first string field.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub enum EntryHeaderKind<'a> {
    /// [`MappedUser::account_name`].
    User(&'a str),
    /// The name of the group.
    Group(&'a str),
    /// The given name.
    Contact(&'a str),
    /// The name of the resource.
    Resource(&'a str),
}

/// The type of an entry, with its type-specific data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MappedKind {
    User(MappedUser),
    /// A group, with its direct members.
    Group {
        name: String,
        members: Vec<MemberRef>,
    },
    /// An external contact.
    Contact(Person),
    /// A room or equipment resource.
    Resource {
        name: String,
        /// The details from the directory, which do not include managers.
        info: ResourceInfo,
        /// Whether the account is disabled in the directory. All Exchange resources are.
        disabled: bool,
    },
}

/// A reference to another entry, such as a group member.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum MemberRef {
    /// The entry's immutable key.
    Key(Vec<u8>),
    /// The entry's DN, normalised by [`crate::dn::normalize`].
    Dn(String),
    /// A user's login name, in lower case.
    Login(String),
    /// An account that this source does not provide, such as a user of another forest.
    Account(AccountId),
}

impl MemberRef {
    pub(crate) fn account(&self) -> Option<AccountId> {
        if let Self::Account(id) = self { Some(*id) } else { None }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MappedUser {
    /// The sAMAccountName or uid, in lower case. It must be the first field, for
    /// [`EntryHeaderKind`].
    pub account_name: String,
    /// The userPrincipalName in lower case, or an empty string.
    pub principal_name: String,
    /// The Kerberos principals that the entry lists. Those of other realms are ignored.
    pub principals: Vec<String>,
    /// Additional login names, in lower case and without a domain.
    pub additional_logins: Vec<String>,
    /// Whether the account is disabled in the directory.
    pub disabled: bool,
    /// Whether the bind account may not read the state, so that `disabled` and `expires` may be
    /// incomplete.
    pub is_state_unreadable: bool,
    pub expires: Option<Timestamp>,
    /// When the password was set, if the directory tells.
    pub password_set: Option<PasswordSet>,
    /// The address book fields, without the photo.
    pub person: Person,
    /// The `objectSid`, which only Active Directory provides.
    pub sid: Option<Sid>,
}

/// The reason why an entry is skipped.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MappingError {
    /// The entry has no key, because the bind account may not read it or the directory is of
    /// another kind.
    #[error("{0} has no {1}")]
    NoKey(String, String),
    /// A user or group has no name.
    #[error("{0} has no {1}")]
    NoName(String, String),
    /// The entry is not a user, a group or a contact.
    #[error("{0} is not a user, group or contact")]
    UnsupportedClass(String),
    /// The key or the DN is longer than this number of bytes.
    #[error("{0}: its key or its name is longer than {1} bytes")]
    TooLong(String, usize),
}
