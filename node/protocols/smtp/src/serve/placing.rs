//! Selects the delivery folder from the filter verdict recorded at acceptance and from the mailbox
//! owner's allow and block lists.

use std::{
    net::{IpAddr, Ipv4Addr},
    sync::OnceLock,
};

use posthouse_directory::{AccountId, Directory, Space};
use posthouse_filter::{
    results::{CLIENT, JUNK_IN, PROVEN},
    rules::{Listed, Who, senders_in_use},
    verdict::is_junk,
};
use posthouse_mime::Header;
use posthouse_store::{FolderUse, MailboxId};
use uuid::Uuid;

/// Maximum number of From addresses that are compared with allow and block lists.
pub(super) const MAX_AUTHORS: usize = 10;

/// The author of a message, as this server recorded it in the header.
struct Author {
    addresses: Vec<String>,
    proven: Option<String>,
    client: Option<IpAddr>,
}

/// Selects the folder of one message for each mailbox.
pub(crate) struct Placing<'a> {
    message: &'a [u8],
    is_junk: bool,
    /// The ids of domains for whose users the message is junk despite the overall verdict.
    junk_in: Vec<Uuid>,
    author: OnceLock<Author>,
}

impl<'a> Placing<'a> {
    pub(crate) fn of(message: &'a [u8]) -> Self {
        let header = Header::of(message);
        let ids = header.all(JUNK_IN).filter_map(|field| header.text(&field).trim().parse().ok());
        Self { message, is_junk: is_junk(message), junk_in: ids.collect(), author: OnceLock::new() }
    }

    fn author(&self) -> &Author {
        self.author.get_or_init(|| {
            let header = Header::of(self.message);
            let first = |name: &str| header.all(name).next().map(|field| header.text(&field));
            let from = header.addresses("From");
            let written = from.filter_map(|one| Some(format!("{}@{}", one.mailbox?, one.host?)));
            let written = written.take(MAX_AUTHORS);
            let path = first("Return-Path").unwrap_or_default();
            let path = path.trim().trim_matches(['<', '>']).to_owned();
            Author {
                addresses: written.chain([path]).filter(|address| !address.is_empty()).collect(),
                proven: first(PROVEN).map(|domain| domain.trim().trim_matches('"').to_owned()),
                client: first(CLIENT).and_then(|address| address.trim().parse().ok()),
            }
        })
    }

    /// Returns the author's address if its domain is authenticated.
    pub(crate) fn proven_author(&self) -> Option<&str> {
        let Author { addresses, proven, .. } = self.author();
        let (address, proven) = addresses.first().zip(proven.as_ref())?;
        address.rsplit_once('@')?.1.eq_ignore_ascii_case(proven).then_some(address)
    }

    /// Returns the delivery folder for `mailbox`.
    pub(crate) fn folder(&self, directory: &Directory, mailbox: MailboxId) -> FolderUse {
        self.by_list(directory, mailbox).unwrap_or_else(|| self.usual(directory, mailbox))
    }

    fn usual(&self, directory: &Directory, mailbox: MailboxId) -> FolderUse {
        let is_there = |domain: &Uuid| {
            directory.account(AccountId(mailbox.0)).is_some_and(|one| one.domain.0 == *domain)
        };
        match self.is_junk || self.junk_in.iter().any(is_there) {
            true => FolderUse::Junk,
            false => FolderUse::Inbox,
        }
    }

    /// Returns the folder that the owner's allow or block list selects, if it differs from the
    /// default folder.
    pub(crate) fn by_list(&self, directory: &Directory, mailbox: MailboxId) -> Option<FolderUse> {
        directory.document(Space::SenderList, mailbox.0.as_bytes())?;
        let Author { addresses, proven, client } = self.author();
        let client = client.unwrap_or(Ipv4Addr::UNSPECIFIED.into());
        let who = Who { client, addresses, proven: proven.as_deref() };
        let folder = match senders_in_use(directory, mailbox.0).look(&who)? {
            Listed::Allowed => FolderUse::Inbox,
            Listed::Blocked => FolderUse::Junk,
        };
        (folder != self.usual(directory, mailbox)).then_some(folder)
    }
}
