//! A node with the users Anna and Ben. It has no queue runner, so messages stay in the spool.

use std::sync::Arc;

use posthouse_calendar::{
    CalendarError, CalendarService, CollectionView, FolderActor, NewFolder, PutRequest, SendPolicy,
};
use posthouse_directory::{Account, AccountId, Share, ShareAccess};
use posthouse_store::{FolderUse, Object};
use posthouse_testkit::TestNode;

/// The lines that make an event a meeting to which Anna invites Ben.
pub const MEETING: &str = "ORGANIZER:mailto:anna@example.test\nATTENDEE:mailto:ben@example.test";

pub struct Fixture {
    pub node: TestNode,
    pub service: Arc<CalendarService>,
    pub anna: Arc<Account>,
    pub ben: Arc<Account>,
}

/// Returns an event that lasts one hour.
pub fn event(uid: &str, hour: u32, lines: &str) -> String {
    format!(
        "BEGIN:VCALENDAR\nVERSION:2.0\nBEGIN:VEVENT\nUID:{uid}\nDTSTAMP:20260101T000000Z\n\
         DTSTART:20900102T{hour:02}0000Z\nDURATION:PT1H\n{lines}\nEND:VEVENT\nEND:VCALENDAR\n"
    )
    .replace('\n', "\r\n")
}

pub fn text(object: &Object) -> String {
    String::from_utf8_lossy(object.content.as_deref().unwrap()).into_owned()
}

impl Fixture {
    /// The send policy refuses the address `blocked@far.test`.
    pub async fn start() -> Self {
        let node = TestNode::builder().users(&["anna", "ben"]).start().await;
        let policy: SendPolicy = Box::new(|_, to| {
            let is_blocked = to.iter().any(|address| address == "blocked@far.test");
            Box::pin(async move { if is_blocked { Err("blocked".to_owned()) } else { Ok(()) } })
        });
        let service = node.calendar_service(policy);
        let anna = node.directory.user_by_login("anna").unwrap();
        let ben = node.directory.user_by_login("ben").unwrap();
        Self { node, service, anna, ben }
    }

    /// Returns a user's view of an account's default calendar.
    pub async fn calendar(&self, viewer: &Arc<Account>, owner: AccountId) -> CollectionView {
        self.view(viewer, owner, "calendar").await
    }

    /// Returns a user's view of the folder that has this slug for its owner.
    pub async fn view(
        &self,
        viewer: &Arc<Account>,
        owner: AccountId,
        slug: &str,
    ) -> CollectionView {
        if viewer.id == owner {
            let views = self.service.own_views(owner).await.unwrap();
            return views.into_iter().find(|view| view.slug == slug).unwrap();
        }
        let access = self.node.directory.mailbox_access(viewer.id, owner).unwrap();
        let owner = self.node.directory.account(owner).unwrap();
        let all = self.service.shared_folders(&owner, viewer).await.unwrap();
        let folder = all.iter().find(|folder| folder.slug == slug).unwrap();
        self.service.mount_view(viewer, (&*owner, &access), folder, &all).unwrap()
    }

    pub async fn annas_calendar(&self) -> CollectionView {
        self.calendar(&self.anna, self.anna.id).await
    }

    /// Creates another calendar for Anna.
    pub async fn add_calendar(&self) -> CollectionView {
        let actor = FolderActor::user(&self.anna);
        let new = NewFolder::new(FolderUse::Calendar, Vec::new());
        let folder = self.service.add_folder(&actor, self.anna.id, new).await.unwrap();
        let views = self.service.own_views(self.anna.id).await.unwrap();
        views.into_iter().find(|view| view.folder.id == folder.id).unwrap()
    }

    /// Shares Anna's default calendar with Ben, and returns his view of it.
    pub async fn share(&self, access: ShareAccess) -> CollectionView {
        let folder = self.annas_calendar().await.folder.id;
        self.node.change(Share::set(self.anna.id, folder.0, self.ben.id, Some(access))).await;
        self.calendar(&self.ben, self.anna.id).await
    }

    pub async fn get(&self, view: &CollectionView, name: &str) -> Option<Object> {
        self.service.object_named(view, name).await.unwrap()
    }

    /// Stores or replaces an object as the view's user, without messages.
    pub async fn put(
        &self,
        view: &CollectionView,
        name: &str,
        text: String,
    ) -> Result<Object, CalendarError> {
        let viewer = self.node.directory.account(AccountId(view.viewer)).unwrap();
        let existing = self.get(view, name).await;
        let put =
            PutRequest { name: name.into(), existing, text: text.into(), send_messages: false };
        self.service.put_object(&viewer, view, put).await?;
        Ok(self.get(view, name).await.unwrap())
    }
}
