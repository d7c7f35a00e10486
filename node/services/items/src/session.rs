//! The context of one request, and the folders that its user may read.

use std::{net::IpAddr, sync::Arc, time::Duration};

use posthouse_auth::Identity;
use posthouse_directory::{Account, AccountId, Actor, MailboxAccess};
use posthouse_documents::MailboxDocuments;
use posthouse_mailbox::{MailboxBackend, MailboxView, MailboxWriter, hides_private_mail};
use posthouse_store::{MailboxClient, MailboxId};
use uuid::Uuid;

use crate::{ItemError, ItemService, MailFolder, ObjectFolder, Result};

/// Stored data contains ids that were derived with this text, so it must not change.
const OPERATION_ID_CONTEXT: &str = "posthouse activesync operation";
/// How long a request waits for another account's store that has just been unreachable.
const UNREACHABLE_STORE_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone)]
pub struct ItemSession {
    pub service: Arc<ItemService>,
    pub identity: Identity,
    /// The client's IP address.
    pub client: IpAddr,
    /// Separates the operation ids of the user's clients. A client has the same salt on every node.
    pub salt: Uuid,
}

impl ItemSession {
    pub fn account(&self) -> &Arc<Account> {
        &self.identity.account
    }

    /// Returns the settings and client state of a mailbox. The caller checks the rights.
    pub fn documents(&self, owner: AccountId) -> MailboxDocuments<'_> {
        MailboxDocuments::new(&self.service.directory, &self.service.stores, owner)
    }

    /// Returns the time zones with the one that the user has chosen as the default, if any. It stands
    /// in for the zone of a client that does not state its own.
    pub async fn chosen_zones(&self) -> Option<posthouse_groupware::TimeZones> {
        let zone = self.documents(self.account().id).chosen_time_zone().await.ok()??;
        self.service.calendar.zones.with_default(zone.iana_name()?)
    }

    /// Returns the current time in seconds since the Unix epoch.
    pub fn now(&self) -> i64 {
        self.service.calendar.now()
    }

    /// Derives an id from the user, the salt and `parts`. A request that the client repeats gets
    /// the same id on every node.
    pub fn operation_id(&self, parts: &[&[u8]]) -> u128 {
        let mut hasher = blake3::Hasher::new_derive_key(OPERATION_ID_CONTEXT);
        hasher.update(self.account().id.0.as_bytes()).update(self.salt.as_bytes());
        for part in parts {
            hasher.update(&(part.len() as u64).to_be_bytes()).update(part);
        }
        let mut id = [0; 16];
        hasher.finalize_xof().fill(&mut id);
        u128::from_be_bytes(id)
    }

    /// Derives the request id for one step of an operation that consists of several writes.
    pub fn step_id(&self, operation: u128, step: &str) -> u128 {
        self.operation_id(&[&operation.to_be_bytes(), step.as_bytes()])
    }

    /// Returns a client for reading a mailbox. It omits the private messages that the user may not
    /// see, but checks no rights to folders.
    pub fn store_client(&self, mailbox: MailboxId) -> MailboxClient<'_> {
        let ItemService { directory, stores, .. } = &*self.service;
        let is_hidden = hides_private_mail(directory, self.account().id, mailbox);
        stores.mailbox(mailbox).hiding_private(is_hidden)
    }

    /// Returns the writer through which the user changes the mail in a mailbox.
    pub fn mail_writer<'a>(&'a self, view: &'a MailboxView) -> MailboxWriter<'a> {
        let ItemService { directory, stores, .. } = &*self.service;
        let actor = Actor::Account(self.identity.authenticated_user().id);
        MailboxWriter::new(MailboxBackend::Node { directory, stores }, view, actor)
    }

    /// Returns the visible mail folders of a mailbox, sorted by name.
    pub async fn mail_folders(&self, view: &MailboxView) -> Result<Vec<MailFolder>> {
        if !view.has_mail() {
            return Ok(Vec::new());
        }
        let all = view.all_folders(&self.service.stores).await?.into_iter();
        let view = Arc::new(view.clone());
        Ok(all.filter_map(|folder| MailFolder::new(&view, folder)).collect())
    }

    pub async fn own_mail_folders(&self) -> Result<Vec<MailFolder>> {
        self.mail_folders(&MailboxView::for_owner(self.account().clone())).await
    }

    pub async fn own_object_folders(&self) -> Result<Vec<ObjectFolder>> {
        let views = self.service.calendar.own_views(self.account().id).await?;
        Ok(views.into_iter().map(|view| ObjectFolder { view }).collect())
    }

    /// Returns the visible calendars and other object folders of another account.
    pub async fn shared_object_folders(&self, access: &MailboxAccess) -> Result<Vec<ObjectFolder>> {
        let (service, viewer) = (&self.service.calendar, self.account());
        let Some(owner) = self.service.directory.account(access.owner) else {
            return Ok(Vec::new());
        };
        let all = service.shared_folders(&owner, viewer).await?;
        let views =
            all.iter().filter_map(|one| service.mount_view(viewer, (&owner, access), one, &all));
        Ok(views.map(|view| ObjectFolder { view }).collect())
    }

    /// Returns the visible object folders of the user's own mailbox or of a shared one.
    pub async fn object_folders(&self, view: &MailboxView) -> Result<Vec<ObjectFolder>> {
        match &view.shared_access {
            None => self.own_object_folders().await,
            Some(access) => self.shared_object_folders(access).await,
        }
    }

    /// Reads from another account's mailbox, without letting a store that is down delay the user's
    /// own mail for long.
    pub async fn in_shared_mailbox<T, E: From<ItemError>>(
        &self,
        view: &MailboxView,
        read: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let ItemService { stores, env, .. } = &*self.service;
        let is_down = !stores.is_reachable(stores.store_of(view.mailbox()));
        tokio::select! {
            result = read => result,
            () = env.clock.sleep(UNREACHABLE_STORE_TIMEOUT), if is_down => {
                Err(ItemError::Unavailable("the store of a shared folder is unreachable".into()).into())
            }
        }
    }
}
