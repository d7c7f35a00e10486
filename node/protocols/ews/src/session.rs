//! The context of one request.

use std::{collections::HashMap, net::IpAddr, ops::Deref, sync::Arc};

use parking_lot::Mutex;
use posthouse_auth::Identity;
use posthouse_directory::{AccountId, ShareAccess};
use posthouse_items::{ItemSession, MailFolder, ObjectFolder, send::AnonymousRequest};
use posthouse_mailbox::MailboxView;
use uuid::Uuid;

use crate::{Ews, error::Result, messages::ReadAhead, version::Version, xml::Element};

type FolderCache<T> = Mutex<HashMap<AccountId, Arc<[T]>>>;

pub(crate) struct Session {
    pub(crate) server: Arc<Ews>,
    items: ItemSession,
    /// The SOAP header of the request.
    pub(crate) header: Option<Element>,
    pub(crate) read_ahead: ReadAhead,
    pub(crate) series: crate::calendar::SeriesCache,
    /// The messages of this request. They count as answered only when all its items are done.
    pub(crate) sent: Mutex<Vec<AnonymousRequest>>,
    mail_folders: FolderCache<MailFolder>,
    object_folders: FolderCache<ObjectFolder>,
}

impl Deref for Session {
    type Target = ItemSession;

    fn deref(&self) -> &ItemSession {
        &self.items
    }
}

impl Session {
    pub(crate) fn new(server: Arc<Ews>, identity: Identity, client: IpAddr) -> Self {
        let items =
            ItemSession { service: server.items.clone(), identity, client, salt: Uuid::nil() };
        let (mail_folders, object_folders, series, sent) = Default::default();
        let read_ahead = ReadAhead::default();
        Self { server, items, header: None, read_ahead, series, sent, mail_folders, object_folders }
    }

    pub(crate) fn version(&self) -> Version {
        Version::of_header(self.header.as_ref())
    }

    /// Returns the id for a write that the client cannot repeat, because EWS has no request ids.
    pub(crate) fn new_operation(&self) -> u128 {
        self.service.env.random.u128()
    }

    /// Returns the account that has this address. Clients also give a login name in its place.
    pub(crate) fn account_named(&self, name: &str) -> Option<AccountId> {
        let directory = &self.service.directory;
        directory.address_owner(name).or_else(|| directory.user_by_login(name)).map(|one| one.id)
    }

    pub(crate) fn own_mailbox(&self) -> MailboxView {
        MailboxView::for_owner(self.account().clone())
    }

    /// Returns a mailbox if the user has access to any part of it.
    pub(crate) fn mailbox(&self, owner: AccountId) -> Option<MailboxView> {
        match owner == self.account().id {
            true => Some(self.own_mailbox()),
            false => MailboxView::shared(&self.service.directory, self.account().id, owner),
        }
    }

    /// Returns the visible mail folders, sorted by name. A request reads them once.
    pub(crate) async fn mail_folders(&self, view: &MailboxView) -> Result<Arc<[MailFolder]>> {
        if let Some(known) = self.mail_folders.lock().get(&view.owner.id) {
            return Ok(known.clone());
        }
        let all: Arc<[_]> = self.items.mail_folders(view).await?.into();
        self.mail_folders.lock().insert(view.owner.id, all.clone());
        Ok(all)
    }

    /// Returns the object folders whose items the user may read. A request reads them once. Free/busy
    /// access gives only the result of GetUserAvailability.
    pub(crate) async fn object_folders(&self, view: &MailboxView) -> Result<Arc<[ObjectFolder]>> {
        if let Some(known) = self.object_folders.lock().get(&view.owner.id) {
            return Ok(known.clone());
        }
        let all = self.items.object_folders(view).await?.into_iter();
        let all: Arc<[_]> = all.filter(|one| one.view.allows(ShareAccess::Read)).collect();
        self.object_folders.lock().insert(view.owner.id, all.clone());
        Ok(all)
    }

    /// Makes the next lookup read the folders again, after they or their counters have changed.
    pub(crate) fn forget_folders(&self) {
        self.mail_folders.lock().clear();
        self.object_folders.lock().clear();
    }
}
