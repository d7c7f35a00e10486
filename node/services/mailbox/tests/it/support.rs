//! A node with the mailbox `team`, in which the user `ben` acts.

use posthouse_directory::{AccountId, AccountKind, AccountState, Actor, Share, ShareAccess, User};
use posthouse_mailbox::{MailboxBackend, MailboxError, MailboxView, MailboxWriter};
use posthouse_store::{Folder, FolderUse, MailboxClient, MailboxId, SharedMailboxAuditEntry};
use posthouse_testkit::TestNode;

pub(crate) const OK: &str = "ok";
pub(crate) const DENIED: &str = "Denied";
pub(crate) const HIDDEN: &str = "Refused(NoSuchFolder)";
pub(crate) const PROTECTED: &str = "Protected";

pub(crate) fn outcome<T>(result: Result<T, MailboxError>) -> String {
    result.map_or_else(|error| format!("{error:?}"), |_| OK.to_owned())
}

pub(crate) struct Fixture {
    pub(crate) node: TestNode,
    pub(crate) team: AccountId,
    pub(crate) ben: AccountId,
}

impl Fixture {
    /// `state` is [`AccountState::SharedMailbox`] or [`AccountState::PublicFolders`].
    pub(crate) async fn start(state: AccountState) -> Self {
        let node = TestNode::builder().users(&["ben"]).start().await;
        let team = node.add_account("team", AccountKind::User(User::default()), state).await;
        node.create_mailbox(team, None).await;
        let ben = AccountId(node.mailbox("ben").0);
        Self { node, team, ben }
    }

    pub(crate) fn store(&self) -> MailboxClient<'_> {
        self.node.stores.mailbox(MailboxId(self.team.0))
    }

    pub(crate) async fn create(&self, name: &str) -> Folder {
        self.store().create_folder(name, FolderUse::None).await.unwrap()
    }

    pub(crate) async fn folder(&self, name: &str) -> Folder {
        self.store().folder(name).await.unwrap()
    }

    /// Adds messages with the subject `x` to a folder.
    pub(crate) async fn fill(&self, name: &str, count: usize) -> Folder {
        self.node.fill(self.store().id(), name, count).await;
        self.folder(name).await
    }

    pub(crate) async fn grant(&self, folder: u64, access: Option<ShareAccess>) {
        self.node.change(Share::set(self.team, folder, self.ben, access)).await;
    }

    pub(crate) fn owner_view(&self, owner: AccountId) -> MailboxView {
        MailboxView::for_owner(self.node.directory.account(owner).unwrap())
    }

    /// Returns Ben's current view of `team`.
    pub(crate) fn shared_view(&self) -> MailboxView {
        MailboxView::shared(&self.node.directory, self.ben, self.team).unwrap()
    }

    pub(crate) fn writer<'a>(&'a self, view: &'a MailboxView) -> MailboxWriter<'a> {
        let node = &self.node;
        let backend = MailboxBackend::Node { directory: &node.directory, stores: &node.stores };
        MailboxWriter::new(backend, view, Actor::Account(self.ben))
    }

    /// Returns the subjects of the entries in the activity log, oldest first.
    pub(crate) async fn activity_log(&self) -> Vec<String> {
        let entries = self.node.folder("team", SharedMailboxAuditEntry::FOLDER).await;
        let lines = entries.iter().flat_map(|entry| entry.lines());
        lines.filter_map(|line| line.strip_prefix("Subject: ")).map(str::to_owned).collect()
    }
}
