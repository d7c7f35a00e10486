//! One interface to a provider's mailbox for both POP3 and IMAP.

use posthouse_import::{
    FetchResult, ImportSource, SourceError, SourceFlags, SourceFolder, SourceItem,
    imap::{ImapAccount, ImapSecurity, ImapSource, LoginMethod},
};
use posthouse_remote_storage::net::OlderCiphers;
use uuid::Uuid;
use zeroize::Zeroizing;

use crate::{CollectionSettings, Protocol, TlsMode, identity, pop3::Pop3Session};

/// Maximum number of messages in a mailbox. It bounds the ledger, which every node has in memory.
const MAX_MESSAGES: usize = 100_000;

/// A message in a provider's mailbox.
#[derive(Clone)]
pub(crate) struct RemoteMessage {
    /// Identifies the message in the ledger.
    pub(crate) key: Uuid,
    /// The IMAP folder. It is empty for POP3.
    folder: SourceFolder,
    pub(crate) item: SourceItem,
}

impl RemoteMessage {
    /// Returns the name of the message in reports.
    pub(crate) fn name(&self) -> String {
        format!("{} {}", self.folder.path.join("/"), self.item.key).trim_start().to_owned()
    }

    /// Returns whether the message has the IMAP flag `\Deleted`.
    pub(crate) fn is_deleted(&self) -> bool {
        self.item.flags.system & SourceFlags::DELETED != 0
    }
}

/// The contents of the folders that are collected.
#[derive(Default)]
pub(crate) struct Contents {
    pub(crate) messages: Vec<RemoteMessage>,
    /// The names of all IMAP folders on the server.
    pub(crate) folders: Vec<String>,
    /// The reasons why messages may be missing from `messages`.
    pub(crate) problems: Vec<String>,
}

/// A provider's mailbox. It connects on first use, and again after a connection has ended.
pub(crate) struct ProviderMailbox<'a> {
    settings: &'a CollectionSettings,
    client: Client,
}

enum Client {
    Pop3 { password: Zeroizing<String>, session: Option<Box<Pop3Session>> },
    Imap(Box<ImapSource>),
}

impl<'a> ProviderMailbox<'a> {
    pub(crate) fn new(settings: &'a CollectionSettings, password: Zeroizing<String>) -> Self {
        let client = match settings.protocol {
            Protocol::Pop3 => Client::Pop3 { password, session: None },
            Protocol::Imap => Client::Imap(Box::new(ImapSource::new(ImapAccount {
                host: settings.host.clone(),
                port: settings.effective_port(),
                security: match settings.tls {
                    TlsMode::Tls => ImapSecurity::Tls,
                    TlsMode::Starttls => ImapSecurity::Starttls,
                    TlsMode::None => ImapSecurity::None,
                },
                fingerprint: Some(settings.fingerprint.clone()),
                older_ciphers: OlderCiphers::Never,
                login: settings.user.clone(),
                method: LoginMethod::Password,
                password,
            }))),
        };
        Self { settings, client }
    }

    pub(crate) async fn list(&mut self) -> Result<Contents, SourceError> {
        let mut contents = Contents::default();
        match &mut self.client {
            Client::Pop3 { password, session } => {
                let session =
                    session.insert(Pop3Session::open(self.settings, password).await?.into());
                let items = std::mem::take(&mut session.items);
                contents.add(self.settings, &SourceFolder::default(), items)?;
                if let count @ 1.. = session.unparsed {
                    contents.problems.push(format!("the server sent {count} invalid unique ids"));
                }
            }
            Client::Imap(source) => contents.add_imap_folders(self.settings, source).await?,
        }
        Ok(contents)
    }

    /// Downloads a message without changing its flags. With `header_only`, the body may be omitted.
    pub(crate) async fn fetch(
        &mut self,
        message: &RemoteMessage,
        header_only: bool,
        max_bytes: u64,
    ) -> Result<FetchResult, SourceError> {
        match &mut self.client {
            Client::Pop3 { password, session } => {
                let mut open = match session.take() {
                    Some(open) => open,
                    None => Pop3Session::open(self.settings, password).await?.into(),
                };
                // After an error the state of the session is unknown, so it is not put back.
                let fetched = open.fetch(&message.item.key, header_only, max_bytes).await?;
                *session = Some(open);
                Ok(fetched)
            }
            Client::Imap(source) => {
                let items = std::slice::from_ref(&message.item);
                Ok(source
                    .fetch(&message.folder, items, &[])
                    .await?
                    .pop()
                    .unwrap_or(FetchResult::Gone))
            }
        }
    }

    /// Deletes messages that were all downloaded since the last error and the last deletion. In
    /// another POP3 session, their unique ids could name other messages.
    pub(crate) async fn delete(&mut self, messages: &[RemoteMessage]) -> Result<(), SourceError> {
        match &mut self.client {
            Client::Pop3 { session, .. } => {
                let keys: Vec<&str> = messages.iter().map(|it| it.item.key.as_str()).collect();
                let closed = || SourceError::Transient("the POP3 session has ended".into());
                session.take().ok_or_else(closed)?.delete_and_quit(&keys).await
            }
            Client::Imap(source) => {
                for same in messages.chunk_by(|one, next| one.folder.key == next.folder.key) {
                    let items: Vec<_> = same.iter().map(|message| message.item.clone()).collect();
                    if let Some(first) = same.first() {
                        source.delete(&first.folder, &items).await?;
                    }
                }
                Ok(())
            }
        }
    }

    /// Notes that the message that was downloaded last has been stored.
    pub(crate) fn confirm_stored(&mut self) {
        if let Client::Pop3 { session: Some(session), .. } = &mut self.client {
            session.unstored = session.unstored.saturating_sub(1);
        }
    }

    /// Returns whether a deletion in this session could also remove a message that is not stored.
    pub(crate) fn has_unstored(&self) -> bool {
        matches!(&self.client, Client::Pop3 { session: Some(session), .. } if session.unstored > 0)
    }

    pub(crate) async fn close(&mut self) {
        match &mut self.client {
            Client::Pop3 { session, .. } => {
                if let Some(session) = session.take() {
                    let _ = session.delete_and_quit(&[]).await;
                }
            }
            Client::Imap(source) => source.close().await,
        }
    }
}

impl Contents {
    fn add(
        &mut self,
        settings: &CollectionSettings,
        folder: &SourceFolder,
        items: Vec<SourceItem>,
    ) -> Result<(), SourceError> {
        if self.messages.len() + items.len() > MAX_MESSAGES {
            return Err(SourceError::Permanent(format!(
                "the mailbox has more than {MAX_MESSAGES} messages: import them with a migration, \
                 and then remove them at the provider"
            )));
        }
        for item in items {
            let parts = [&settings.host, &settings.user, &folder.key, &item.key];
            let key = identity::hash(parts.map(String::as_bytes));
            self.messages.push(RemoteMessage { key, folder: folder.clone(), item });
        }
        Ok(())
    }

    async fn add_imap_folders(
        &mut self,
        settings: &CollectionSettings,
        source: &mut ImapSource,
    ) -> Result<(), SourceError> {
        let offered = source.folders().await?.items;
        self.folders = offered.iter().map(|folder| folder.path.join("/")).collect();
        let inbox = ["INBOX".to_owned()];
        let wanted = if settings.folders.is_empty() { &inbox[..] } else { &settings.folders };
        let is_same = |one: &String, other: &String| {
            one == other || [one, other].iter().all(|name| name.eq_ignore_ascii_case("INBOX"))
        };
        for name in wanted.iter().filter(|name| !self.folders.iter().any(|it| is_same(it, name))) {
            self.problems
                .push(format!("the server has no folder {name}: a test lists its folders"));
        }
        for (folder, name) in offered.iter().zip(self.folders.clone()) {
            if !wanted.iter().any(|it| is_same(it, &name)) {
                continue;
            }
            match source.list(folder).await {
                Ok(listing) => {
                    let problems = listing.problems.iter();
                    self.problems.extend(
                        problems.map(|it| format!("{name}, {}: {}", it.subject, it.reason)),
                    );
                    self.add(settings, folder, listing.items)?;
                }
                Err(SourceError::FolderUnreadable(reason)) => {
                    self.problems.push(format!("{name}: {reason}"))
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}
