//! An import source for mail on an IMAP server. It uses only EXAMINE and BODY.PEEK, so nothing
//! changes on the server unless [`ImapSource::delete`] is called.
//!
//! `codec` parses responses. `login`, `folders` and `messages` build commands and interpret
//! responses without I/O. `connection` owns the socket, and this module sequences the commands.

mod codec;
mod connection;
mod delete;
mod exchange;
mod folders;
mod login;
mod messages;
#[cfg(test)]
mod tests;

use std::collections::{HashMap, HashSet};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use posthouse_remote_storage::StorageErrorKind;

use self::{
    codec::{ImapCommand, ImapResponse, StatusKind},
    connection::ImapConnection,
    folders::{FolderTree, Namespace, ServerKind},
    messages::{ExamineResult, MessageList},
};
use crate::{
    FetchResult, ImportProblem, ImportSource, ImportTarget, KerioRoute, Listing, SourceError,
    SourceFolder, SourceItem, acl::AclEntry,
};
pub use login::{ImapAccount, ImapSecurity, LoginMethod};

/// Maximum number of message bytes that are buffered at once, whatever sizes the server reported.
const MAX_BUFFERED_BYTES: usize = 2 * codec::MAX_LITERAL;

/// One user's mail on an IMAP server.
pub struct ImapSource {
    account: ImapAccount,
    is_exchange: bool,
    namespace: Namespace,
    tree: FolderTree,
    notes: Vec<ImportProblem>,
    target: ImportTarget,
    route: Option<KerioRoute>,
    /// The folders that are left to the Kerio store.
    in_store: Vec<SourceFolder>,
    /// The session is taken out while it is in use. After an error or a cancelled request its
    /// protocol state is unknown, so it is not put back.
    session: Option<ImapSession>,
}

struct ImapSession {
    connection: ImapConnection,
    server: ServerKind,
    /// The key and UIDVALIDITY of the selected folder.
    selected: Option<(String, u32)>,
    /// The tag and UIDs of a pipelined FETCH for the next batch.
    prefetch: Option<(String, Vec<u32>)>,
    /// Message bodies that have been received but not yet returned.
    bodies: HashMap<u32, Option<Bytes>>,
}

impl ImapSource {
    /// Creates the source, which connects on first use.
    pub fn new(account: ImapAccount) -> Self {
        Self {
            account,
            is_exchange: false,
            namespace: Namespace::default(),
            tree: FolderTree::default(),
            notes: Vec::new(),
            target: ImportTarget::default(),
            route: None,
            in_store: Vec::new(),
            session: None,
        }
    }

    /// Leaves the folders without mail to the file sources of the same route.
    #[must_use]
    pub fn with_kerio_route(self, route: Option<KerioRoute>) -> Self {
        Self { route, ..self }
    }

    /// Declares whether the server is known to be Exchange, whose greeting can be customised.
    #[must_use]
    pub fn with_exchange(self, is_exchange: bool) -> Self {
        Self { is_exchange, ..self }
    }

    async fn session(&mut self) -> Result<ImapSession, SourceError> {
        if let Some(session) = self.session.take() {
            return Ok(session);
        }
        let connection = ImapConnection::open(&self.account).await?;
        let server = match &connection.greeting {
            _ if connection.has_capability("X-GM-EXT-1") => ServerKind::Gmail,
            greeting if self.is_exchange || greeting.contains("Exchange") => ServerKind::Exchange,
            greeting if greeting.contains("Zimbra") => ServerKind::Zimbra,
            _ => ServerKind::Other,
        };
        Ok(ImapSession {
            connection,
            server,
            selected: None,
            prefetch: None,
            bodies: HashMap::new(),
        })
    }

    fn restore_session<T>(
        &mut self,
        session: ImapSession,
        result: Result<T, SourceError>,
    ) -> Result<T, SourceError> {
        if matches!(result, Ok(_) | Err(SourceError::FolderUnreadable(_))) {
            self.session = Some(session);
        }
        result
    }
}

impl ImapSession {
    /// Waits for an unneeded prefetch to complete, and discards its data.
    async fn drain_prefetch(&mut self) -> Result<(), SourceError> {
        if let Some((tag, _)) = self.prefetch.take() {
            self.connection.wait_for_completion(&tag, |_| Ok(())).await?;
        }
        self.bodies.clear();
        Ok(())
    }

    async fn list_folders(&mut self, namespace: Namespace) -> Result<FolderTree, SourceError> {
        self.drain_prefetch().await?;
        let mut tree = FolderTree::new(self.server, namespace);
        let mut handle = |response: ImapResponse| tree.handle(&response);
        if self.connection.has_capability("NAMESPACE") {
            self.connection.execute(ImapCommand::new("NAMESPACE"), &mut handle).await?;
        }
        let mut listed = None;
        if self.connection.has_capability("SPECIAL-USE")
            && self.connection.has_capability("LIST-EXTENDED")
        {
            let command = ImapCommand::new(r#"LIST "" "*" RETURN (SPECIAL-USE)"#);
            listed = Some(self.connection.execute(command, &mut handle).await?);
        }
        if listed.is_none_or(|status| status.kind != StatusKind::Ok) {
            let status =
                self.connection.execute(ImapCommand::new(r#"LIST "" "*""#), &mut handle).await?;
            if status.kind != StatusKind::Ok {
                return Err(SourceError::Transient(format!(
                    "the server failed to list the folders: {}",
                    status.text
                )));
            }
        }
        self.connection.execute(ImapCommand::new(r#"LSUB "" "*""#), &mut handle).await?;
        Ok(tree)
    }

    async fn examine(&mut self, folder: &SourceFolder) -> Result<ExamineResult, SourceError> {
        self.drain_prefetch().await?;
        self.selected = None;
        let mut examined = ExamineResult::default();
        let command = ImapCommand::new("EXAMINE").string(&folders::key_to_bytes(&folder.key));
        let handle = |response: ImapResponse| {
            examined.handle(&response);
            Ok(())
        };
        let status = self.connection.execute(command, handle).await?;
        if status.kind != StatusKind::Ok {
            let remedy = match folder.key == "INBOX" && self.connection.has_capability("ACL") {
                true => {
                    " An ACL may hide the user's folders from a master user: in Dovecot, set \
                    `acl_user = %u`."
                }
                false => "",
            };
            return Err(SourceError::FolderUnreadable(format!(
                "the server failed to open the folder: {}{remedy}",
                status.text
            )));
        }
        self.selected = Some((folder.key.clone(), examined.validity));
        Ok(examined)
    }

    async fn list(
        &mut self,
        folder: &SourceFolder,
        tree: &FolderTree,
    ) -> Result<Listing<SourceItem>, SourceError> {
        let examined = self.examine(folder).await?;
        if examined.exists == Some(0) {
            return Ok(Vec::new().into());
        }
        let mut listed = MessageList::new(examined, tree.labels_of_other_folders(folder));
        let status =
            self.connection.execute(listed.command(), |response| listed.handle(&response)).await?;
        let mut listing = listed.finish(&status);
        if self.server == ServerKind::Gmail {
            listing.problems.extend(examined.gmail_limit_problem());
        }
        Ok(listing)
    }

    async fn acl(&mut self, folder: &SourceFolder) -> Result<Option<Vec<AclEntry>>, SourceError> {
        if !self.connection.has_capability("ACL") {
            return Ok(None);
        }
        self.drain_prefetch().await?;
        let command = ImapCommand::new("GETACL").string(&folders::key_to_bytes(&folder.key));
        let mut entries = None;
        let handle = |response: ImapResponse| {
            entries = folders::acl_entries(&response).or(entries.take());
            Ok(())
        };
        let status = self.connection.execute(command, handle).await?;
        match status.kind {
            StatusKind::Ok => Ok(entries),
            _ => Err(SourceError::FolderUnreadable(status.text)),
        }
    }

    async fn fetch(
        &mut self,
        folder: &SourceFolder,
        entries: &[SourceItem],
        next: &[SourceItem],
    ) -> Result<Vec<FetchResult>, SourceError> {
        let validity = match &self.selected {
            Some((key, validity)) if *key == folder.key => *validity,
            _ => self.examine(folder).await?.validity,
        };
        let Some(uids) = messages::uids(entries, validity) else {
            let reason = "the server renumbered the messages in the folder (UIDVALIDITY \
                changed): the next run continues";
            return Err(SourceError::FolderUnreadable(reason.into()));
        };
        let next = messages::uids(next, validity).unwrap_or_default();
        let status = self.bodies(&uids, &next).await?;
        let mut received: Vec<_> = uids.iter().map(|uid| self.bodies.remove(uid)).collect();
        let mut fetched = Vec::with_capacity(uids.len());
        for (uid, body) in uids.iter().zip(&mut received) {
            // A server may abort the FETCH at the first message that it cannot read, so missing
            // messages are retried individually.
            let retry_status =
                match body.is_none() && status.kind != StatusKind::Ok && uids.len() > 1 {
                    true => Some(self.bodies(&[*uid], &[]).await?),
                    false => None,
                };
            let body = body.take().or_else(|| self.bodies.remove(uid));
            let is_exchange = self.server == ServerKind::Exchange;
            fetched.push(messages::fetch_result(
                body,
                retry_status.as_ref().unwrap_or(&status),
                is_exchange,
            ));
        }
        Ok(fetched)
    }

    /// Fetches bodies into `self.bodies`. The FETCH for `next` is pipelined, so that the server is
    /// never idle.
    async fn bodies(
        &mut self,
        uids: &[u32],
        next: &[u32],
    ) -> Result<codec::StatusResponse, SourceError> {
        let tag = match self.prefetch.take_if(|(_, requested)| requested == uids) {
            Some((tag, _)) => tag,
            None => {
                self.drain_prefetch().await?;
                self.connection.send(messages::fetch_command(uids)).await?
            }
        };
        if !next.is_empty() {
            self.prefetch =
                Some((self.connection.send(messages::fetch_command(next)).await?, next.to_vec()));
        }
        let wanted: HashSet<u32> = uids.iter().chain(next).copied().collect();
        let (bodies, mut buffered) = (&mut self.bodies, 0);
        let handle = |response: ImapResponse| {
            if let Some((uid, body)) = messages::body(&response).filter(|it| wanted.contains(&it.0))
            {
                buffered += body.as_ref().map_or(0, Bytes::len);
                bodies.insert(uid, body);
            }
            match buffered > MAX_BUFFERED_BYTES {
                true => Err(SourceError::Transient(
                    "the messages are much larger than the sizes that the server reported".into(),
                )),
                false => Ok(()),
            }
        };
        self.connection.wait_for_completion(&tag, handle).await
    }
}

impl ImportSource for ImapSource {
    fn folders(&mut self) -> BoxFuture<'_, Result<Listing<SourceFolder>, SourceError>> {
        Box::pin(async {
            let mut session = self.session().await?;
            let tree = session.list_folders(self.namespace).await;
            self.tree = self.restore_session(session, tree)?;
            let (mut listing, notes) = self.tree.folders();
            self.notes = notes;
            if let Some(route) = &self.route {
                let left_out = route.keep_mail(&mut listing, &self.target);
                self.notes.extend(left_out.notes);
                self.in_store = left_out.skipped;
            }
            Ok(listing)
        })
    }

    fn list<'a>(
        &'a mut self,
        folder: &'a SourceFolder,
    ) -> BoxFuture<'a, Result<Listing<SourceItem>, SourceError>> {
        Box::pin(async {
            self.notes.clear();
            let mut session = self.session().await?;
            let listing = session.list(folder, &self.tree).await;
            self.restore_session(session, listing)
        })
    }

    fn fetch<'a>(
        &'a mut self,
        folder: &'a SourceFolder,
        entries: &'a [SourceItem],
        next: &'a [SourceItem],
    ) -> BoxFuture<'a, Result<Vec<FetchResult>, SourceError>> {
        Box::pin(async {
            let mut session = self.session().await?;
            let fetched = session.fetch(folder, entries, next).await;
            self.restore_session(session, fetched)
        })
    }

    fn notes(&self) -> Vec<ImportProblem> {
        self.notes.clone()
    }

    fn skipped_folders(&self) -> Vec<SourceFolder> {
        [self.tree.skipped_folders(), self.in_store.clone()].concat()
    }

    fn set_target(&mut self, target: ImportTarget) {
        self.target = target;
    }

    fn acl<'a>(
        &'a mut self,
        folder: &'a SourceFolder,
    ) -> BoxFuture<'a, Result<Option<Vec<AclEntry>>, SourceError>> {
        Box::pin(async {
            let mut session = self.session().await?;
            let entries = session.acl(folder).await;
            self.restore_session(session, entries)
        })
    }

    fn select_public_folders(&mut self) -> bool {
        self.namespace = Namespace::Public;
        true
    }

    fn close(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            if let Some(mut session) = self.session.take() {
                let _ = session.connection.send(ImapCommand::new("LOGOUT")).await;
            }
        })
    }
}

/// Passes arbitrary bytes through every response parser, for fuzzing.
#[doc(hidden)]
pub fn fuzz(bytes: &[u8]) {
    let (mut buffer, mut framer) = (bytes::BytesMut::from(bytes), codec::Framer::default());
    let mut tree = FolderTree::new(ServerKind::Exchange, Namespace::Personal);
    let mut examined = ExamineResult::default();
    let mut listed = MessageList::new(examined, Some(HashSet::new()));
    while let Ok(Some(response)) = framer.next(&mut buffer) {
        examined.handle(&response);
        let _ = folders::acl_entries(&response);
        let _ = (tree.handle(&response), listed.handle(&response), messages::body(&response));
        if let ImapResponse::StatusResponse(status) = &response {
            let _ = (status.backoff(), status.capabilities());
        }
    }
    for folder in tree.folders().0.items {
        assert!(!folder.path.is_empty());
    }
}

fn to_source_error(error: posthouse_remote_storage::StorageError) -> SourceError {
    match error.kind {
        StorageErrorKind::Unavailable => SourceError::Transient(error.to_string()),
        _ => SourceError::Permanent(error.to_string()),
    }
}
