//! Makes the changes that a user requests in an owner's mailbox.
//!
//! The public methods return boxed futures, so that they are compiled once and do not enlarge the
//! state of every protocol connection.

mod activity;
mod emails;
mod folders;
mod messages;
mod scheduled;
mod sharing;
mod transfer;

use posthouse_directory::{Actor, ShareAccess};
use posthouse_store::{Folder, MailboxClient, Refusal, RequestId};

pub use folders::{CreatedFolder, NewFolder, Subscriptions};
pub use messages::FlagUpdate;
pub use transfer::Destination;

use crate::{
    MailboxBackend, MailboxView,
    backend::SingleWrite,
    error::{Result, require},
};

/// Changes one mailbox with the rights of a [`MailboxView`]. All folder names are the full names in
/// the store.
pub struct MailboxWriter<'a> {
    backend: MailboxBackend<'a>,
    view: &'a MailboxView,
    actor: Actor,
}

impl<'a> MailboxWriter<'a> {
    /// `actor` is named in the activity log and in the directory's audit log. It differs from the
    /// viewer if a user has signed in to another account. The mailbox audit log names the task's
    /// [`posthouse_store::Actor`].
    pub fn new(backend: MailboxBackend<'a>, view: &'a MailboxView, actor: Actor) -> Self {
        Self { backend, view, actor }
    }

    fn client(&self) -> MailboxClient<'a> {
        self.view.restrict(self.backend.client(self.view.mailbox()))
    }

    fn single_write(&self, id: Option<RequestId>) -> SingleWrite<'a> {
        SingleWrite { backend: self.backend, view: self.view, id }
    }

    fn check_access(&self, folder: &Folder, needed: ShareAccess) -> Result<()> {
        let access = self.view.folder_access(folder).ok_or(Refusal::NoSuchFolder)?;
        require(access >= needed)
    }

    /// Checks that the user may add messages to a folder. The owner's rights do not depend on the
    /// folder's id, which saves a request to the store.
    async fn check_destination(&self, name: &str) -> Result<()> {
        let view = self.view;
        if view.is_own() && view.exposes(name) && !view.is_activity_log_folder(name) {
            return Ok(());
        }
        self.check_access(&self.client().folder(name).await?, ShareAccess::Write)
    }
}
