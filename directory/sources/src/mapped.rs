//! What an entry of a directory is for Posthouse, whatever kind of directory it comes from.

use std::collections::BTreeMap;

use posthouse_cluster::Timestamp;
use posthouse_directory::{Person, ResourceInfo, Sid};
use serde::{Deserialize, Serialize};

pub use crate::mail_facts::{ForwardedTo, MailFacts, Mailbox};

/// One entry of the directory. [`Head`] reads its first fields.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MappedEntry {
    /// What the entry is known by for ever: objectGUID, apple-generateduid, entryUUID, as bytes.
    pub key: Vec<u8>,
    /// Distinguished name.
    pub dn: String,
    /// What it is.
    pub kind: MappedKind,
    /// How it is shown.
    pub display_name: String,
    /// Addresses, the one to show first.
    pub addresses: Vec<String>,
    /// The kind of each address that has an `SMTP:` or `smtp:` prefix. All other addresses are [`AddressKind::Plain`].
    pub proxy_addresses: BTreeMap<String, AddressKind>,
    /// What else the directory says of its mail.
    pub mail: MailFacts,
    /// When it was changed last, as the controller says.
    pub changed: Option<Timestamp>,
    /// All keys that it shows, where a directory has several.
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

/// What an entry is told by, read from the packed form of a [`MappedEntry`] without taking all of it out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub struct Head<'a> {
    /// [`MappedEntry::key`].
    pub key: &'a [u8],
    /// [`MappedEntry::dn`].
    pub dn: &'a str,
    /// Its kind.
    pub kind: HeadKind<'a>,
}

/// The variants of [`MappedKind`] with the first text of each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub enum HeadKind<'a> {
    /// [`Users::account_name`].
    User(&'a str),
    /// Name of the group.
    Group(&'a str),
    /// Given name.
    Contact(&'a str),
    /// Name of the resource.
    Resource(&'a str),
}

/// What an entry is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MappedKind {
    /// A user.
    User(Users),
    /// A group, with its direct members.
    Group {
        /// Its name.
        name: String,
        /// Who is in it.
        members: Vec<Member>,
    },
    /// Somebody elsewhere.
    Contact(Person),
    /// A room or a thing.
    Resource {
        /// Its name.
        name: String,
        /// What the directory says of it; without managers.
        info: ResourceInfo,
        /// Whether the directory says that nobody may sign on with it. Those of Exchange are all like that.
        disabled: bool,
    },
}

/// How a directory names a member of a group.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Member {
    /// By what it is known by for ever.
    Key(Vec<u8>),
    /// By its distinguished name, in the form of [`crate::dn::normal`].
    Dn(String),
    /// A user by the login name, lower case.
    Login(String),
}

/// What is known of a user.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Users {
    /// sAMAccountName or uid, in lower case. First, for [`HeadKind`].
    pub account_name: String,
    /// userPrincipalName in lower case; empty if there is none.
    pub principal_name: String,
    /// Kerberos principals that the entry names; those of other realms are not believed.
    pub principals: Vec<String>,
    /// Further names to sign on with, lower case, without a domain.
    pub further_names: Vec<String>,
    /// Whether the directory says that nobody may sign on with it.
    pub disabled: bool,
    /// When it expires.
    pub expires: Option<Timestamp>,
    /// Person, without photo.
    pub person: Person,
    /// The `objectSid`, which only Active Directory provides.
    pub sid: Option<Sid>,
}

/// Why an entry is not mapped.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Skipped {
    /// It has no key; the right to read is missing, or this is another kind of directory.
    #[error("{0} has no {1}")]
    NoKey(String, String),
    /// A user or group without a name.
    #[error("{0} has no {1}")]
    NoName(String, String),
    /// Neither user nor group nor contact.
    #[error("{0} is neither user nor group nor contact")]
    OtherKind(String),
    /// Its key or its distinguished name is longer than so many bytes.
    #[error("{0}: its key or its name is longer than {1} bytes")]
    TooLong(String, usize),
}
