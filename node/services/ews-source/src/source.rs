//! Presents a mailbox, or the public folders, as an import source.

use std::collections::HashMap;

use futures_util::future::BoxFuture;
use posthouse_import::{
    FetchResult, FolderRole, ImportProblem, ImportSource, Listing, SourceError, SourceFolder,
    SourceItem, acl::AclEntry, settings::MailboxSettings,
};

use crate::{
    EwsAccount,
    addresses::Addresses,
    client::EwsClient,
    convert::Download,
    download::{self, Downloader, NOT_FOUND},
    folders::Hierarchy,
    listing::{self, ListedItem},
    permissions::{self, Permissions},
    settings::SettingsReader,
    soap::{CallError, CallResult},
};

/// The calendars, contacts, tasks, notes and settings of one mailbox, or all public folders. The
/// messages of a mailbox are left to IMAP.
pub struct EwsSource {
    client: EwsClient,
    addresses: Addresses,
    is_public: bool,
    hierarchy: Hierarchy,
    /// The items of the most recently listed folder by key, and its sync state.
    listed: HashMap<String, ListedItem>,
    sync_state: Option<String>,
    /// The permissions of all folders by key. They are read on first use.
    permissions: Option<HashMap<String, CallResult<Permissions>>>,
    conversion_notes: HashMap<String, Vec<ImportProblem>>,
}

/// Returns the result for an item that could not be downloaded.
fn failure(item: &ListedItem, error: &CallError) -> FetchResult {
    match error.has_code(&NOT_FOUND) {
        true => FetchResult::Gone,
        false => FetchResult::Unreadable(format!("\"{}\": {error}", item.subject)),
    }
}

fn convert(
    item: &ListedItem,
    download: CallResult<Download>,
    role: FolderRole,
    owner: &[String],
) -> (FetchResult, Vec<ImportProblem>) {
    let converted = download.and_then(|download| {
        let converted = download.convert(role, owner, item.is_copy);
        converted.map_err(|error| CallError::Unreadable(error.to_string()))
    });
    match converted {
        Ok((content, notes)) => {
            let notes = notes.into_iter().map(|note| ImportProblem::new(&item.subject, note));
            (FetchResult::Bytes(content.into()), notes.collect())
        }
        Err(error) => (failure(item, &error), Vec::new()),
    }
}

impl EwsSource {
    /// Creates the source without any I/O.
    pub fn new(account: EwsAccount) -> Result<Self, SourceError> {
        Ok(Self {
            client: EwsClient::new(account)?,
            addresses: Addresses::default(),
            is_public: false,
            hierarchy: Hierarchy::default(),
            listed: HashMap::new(),
            sync_state: None,
            permissions: None,
            conversion_notes: HashMap::new(),
        })
    }

    /// Returns the mailbox's primary address, by which meetings name it, and the configured one.
    async fn owner(&mut self) -> Result<Vec<String>, SourceError> {
        if self.is_public {
            return Ok(Vec::new());
        }
        let configured = self.client.mailbox.clone();
        let primary = self.addresses.resolve(&mut self.client, &configured).await?;
        let mut all: Vec<_> =
            primary.into_iter().chain([configured]).map(|it| it.to_lowercase()).collect();
        all.dedup();
        Ok(all)
    }

    fn hides_private(&self, folder: &SourceFolder) -> bool {
        self.hierarchy.get(&folder.key).is_some_and(|one| one.hides_private)
    }

    async fn list_items(
        &mut self,
        folder: &SourceFolder,
    ) -> Result<Listing<SourceItem>, SourceError> {
        self.sync_state = None;
        self.hierarchy.notes.clear();
        let listed = match self.is_public {
            true => listing::list_public(&mut self.client, folder).await.map(|items| (items, None)),
            false => listing::list(&mut self.client, folder).await,
        };
        let (mut items, state) = listed.map_err(CallError::for_folder)?;
        let mut problems = Vec::new();
        if self.hides_private(folder) {
            // What the server shows of a private item must not be stored in its place.
            items.retain(|item| !item.is_private);
            let reason = format!(
                "{} may not read them. Give it the role ApplicationImpersonation, or Full Access \
                 to the mailbox",
                self.client.user
            );
            problems.push(ImportProblem::new("any private items", reason));
        }
        self.sync_state = state.filter(|_| problems.is_empty());
        let entries = items.iter().map(|item| item.source.clone()).collect();
        self.listed = items.into_iter().map(|item| (item.source.key.clone(), item)).collect();
        Ok(Listing { items: entries, problems })
    }

    async fn fetch_items(
        &mut self,
        role: FolderRole,
        entries: &[SourceItem],
    ) -> Result<Vec<FetchResult>, SourceError> {
        let ids: Vec<_> = entries.iter().map(|entry| entry.key.as_str()).collect();
        let items: Vec<_> =
            ids.iter().map(|id| self.listed.get(*id).cloned().unwrap_or_default()).collect();
        if role.is_mail() {
            let messages =
                download::messages(&mut self.client, &ids).await?.into_iter().zip(&items);
            let result = |(message, item): (CallResult<Vec<u8>>, _)| match message {
                Ok(content) => FetchResult::Bytes(content.into()),
                Err(error) => failure(item, &error),
            };
            return Ok(messages.map(result).collect());
        }
        let owner = self.owner().await?;
        let mut downloader =
            Downloader { client: &mut self.client, addresses: &mut self.addresses, role };
        let downloads = items.into_iter().zip(downloader.items(&ids).await?);
        let work =
            move || Vec::from_iter(downloads.map(|(item, it)| convert(&item, it, role, &owner)));
        let converted = tokio::task::spawn_blocking(work).await;
        // Bisection then finds the item that has caused the panic.
        let converted =
            converted.map_err(|_| SourceError::Transient("the conversion failed".into()))?;
        let (results, notes): (Vec<_>, Vec<_>) = converted.into_iter().unzip();
        let notes = ids.into_iter().map(str::to_owned).zip(notes);
        self.conversion_notes.extend(notes.filter(|(_, notes)| !notes.is_empty()));
        Ok(results)
    }

    async fn permissions_of(&mut self, key: &str) -> CallResult<Permissions> {
        if self.permissions.is_none() {
            self.permissions =
                Some(permissions::read(&mut self.client, &self.hierarchy.folders).await?);
        }
        let found = self.permissions.as_ref().and_then(|all| all.get(key)).cloned();
        found.unwrap_or_else(|| Err(CallError::malformed("no longer has the folder")))
    }

    async fn folder_acl(&mut self, folder: &SourceFolder) -> CallResult<Vec<AclEntry>> {
        let Permissions { entries, notes } = self.permissions_of(&folder.key).await?;
        self.conversion_notes.insert(folder.key.clone(), notes);
        Ok(entries)
    }

    async fn read_settings(&mut self) -> Result<MailboxSettings, SourceError> {
        let folders = self.hierarchy.folders.iter().map(|one| &one.source);
        let mail_folders: Vec<_> = folders.filter(|one| one.role.is_mail()).cloned().collect();
        let mut settings = MailboxSettings::default();
        for folder in &mail_folders {
            let name = folder.path.join("/");
            match self.permissions_of(&folder.key).await {
                Ok(Permissions { entries, notes }) => {
                    settings.mail_permissions.push((folder.key.clone(), entries));
                    let in_folder = |it: ImportProblem| {
                        ImportProblem::new(format!("{} on {name}", it.subject), it.reason)
                    };
                    settings.notes.extend(notes.into_iter().map(in_folder));
                }
                Err(CallError::Source(error)) => return Err(error),
                Err(error) => {
                    settings.problems.push(ImportProblem::new(
                        format!("the permissions on {name}"),
                        error.to_string(),
                    ));
                }
            }
        }
        settings.mail_folders = mail_folders;
        let owner = self.owner().await?;
        SettingsReader { client: &mut self.client, addresses: &mut self.addresses, settings }
            .read(&owner)
            .await
    }
}

impl ImportSource for EwsSource {
    fn folders(&mut self) -> BoxFuture<'_, Result<Listing<SourceFolder>, SourceError>> {
        Box::pin(async move {
            self.hierarchy = match self.is_public {
                true => Hierarchy::of_public_folders(&mut self.client).await?,
                false => Hierarchy::of_mailbox(&mut self.client).await?,
            };
            let all = self.hierarchy.folders.iter().map(|one| &one.source);
            let items = all.filter(|one| self.is_public || !one.role.is_mail()).cloned().collect();
            Ok(Listing { items, problems: self.hierarchy.problems.clone() })
        })
    }

    fn list<'a>(
        &'a mut self,
        folder: &'a SourceFolder,
    ) -> BoxFuture<'a, Result<Listing<SourceItem>, SourceError>> {
        Box::pin(self.list_items(folder))
    }

    fn fetch<'a>(
        &'a mut self,
        folder: &'a SourceFolder,
        entries: &'a [SourceItem],
        _next: &'a [SourceItem],
    ) -> BoxFuture<'a, Result<Vec<FetchResult>, SourceError>> {
        Box::pin(self.fetch_items(folder.role, entries))
    }

    fn omissions(&self) -> Option<ImportProblem> {
        let subject = "any recoverable items, booking policy of a room, custom form fields, colours \
            of notes and categories, and follow-up flags on contacts";
        let reason = "they are not read. A server other than Exchange also leaves out what EWS \
            cannot express, such as an event's URL: read it over CalDAV and CardDAV";
        Some(ImportProblem::new(subject, reason))
    }

    fn notes(&self) -> Vec<ImportProblem> {
        self.hierarchy.notes.clone()
    }

    fn take_conversion_notes(&mut self, key: &str) -> Vec<ImportProblem> {
        self.conversion_notes.remove(key).unwrap_or_default()
    }

    fn sync_state(&self) -> Option<String> {
        self.sync_state.clone()
    }

    fn is_unchanged<'a>(
        &'a mut self,
        folder: &'a SourceFolder,
        sync_state: &'a str,
    ) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            !self.hides_private(folder)
                && listing::is_unchanged(&mut self.client, folder, sync_state).await
        })
    }

    fn is_default_folder(&self, folder: &SourceFolder) -> Option<bool> {
        Some(self.hierarchy.get(&folder.key).is_some_and(|one| one.is_default))
    }

    fn settings(&mut self) -> BoxFuture<'_, Result<Option<MailboxSettings>, SourceError>> {
        Box::pin(async move {
            if self.is_public { Ok(None) } else { self.read_settings().await.map(Some) }
        })
    }

    fn skipped_folders(&self) -> Vec<SourceFolder> {
        self.hierarchy.deleted.clone()
    }

    fn acl<'a>(
        &'a mut self,
        folder: &'a SourceFolder,
    ) -> BoxFuture<'a, Result<Option<Vec<AclEntry>>, SourceError>> {
        Box::pin(
            async move { self.folder_acl(folder).await.map(Some).map_err(CallError::for_folder) },
        )
    }

    fn select_public_folders(&mut self) -> bool {
        self.is_public = true;
        true
    }
}
