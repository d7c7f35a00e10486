//! Writes and reads mail directly in the store.

use futures_util::future::BoxFuture;
use posthouse_cluster::Timestamp;
use posthouse_directory::AccountId;
use posthouse_store::{
    Envelope, Flags, ItemParts, LocalRecipient, MailboxId, Message, NewItem, Quota, Request,
    Response, SpoolEntry, SpoolId, UidSet,
};

use crate::{STORE, TestNode};

/// The number of messages or spool entries per store request.
const BATCH_SIZE: usize = 1_000;

impl TestNode {
    /// Returns the mailbox of the user with this login name.
    pub fn mailbox(&self, name: &str) -> MailboxId {
        MailboxId(self.directory.user_by_login(name).unwrap().id.0)
    }

    /// Creates a mailbox with a quota of `bytes`, or changes the quota of an existing one.
    pub fn create_mailbox(&self, owner: AccountId, bytes: Option<u64>) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let quota = Quota { bytes, items: None };
            self.request(Request::BeginMailbox { mailbox: MailboxId(owner.0), quota }).await;
        })
    }

    /// Delivers a message to the INBOX with the store request that SMTP uses.
    pub fn deliver(&self, mailbox: MailboxId, message: &[u8]) -> BoxFuture<'_, ()> {
        let owner = self.directory.account(AccountId(mailbox.0)).unwrap();
        let address = self.directory.address_of(&owner).unwrap_or_else(|| owner.name.clone());
        let request = Request::Deliver {
            envelope: Envelope {
                sender: "x@example.org".into(),
                envelope_id: None,
                return_full: false,
                eight_bit: true,
                utf8: false,
            },
            local: vec![LocalRecipient { mailbox, address }],
            relay: Vec::new(),
            message: Message(message.to_vec().into()),
        };
        Box::pin(async move {
            let response = self.request(request).await;
            assert!(matches!(response, Response::Accepted { .. }), "{response:?}");
        })
    }

    /// Appends `count` copies of a short message to a folder.
    pub fn fill<'a>(
        &'a self,
        mailbox: MailboxId,
        folder: &'a str,
        count: usize,
    ) -> BoxFuture<'a, ()> {
        let message = Message("Subject: x\r\n\r\nhello\r\n".into());
        let item = NewItem { message, flags: Flags::default(), received: Timestamp(1_000_000) };
        Box::pin(async move {
            for done in (0..count).step_by(BATCH_SIZE) {
                let messages = vec![item.clone(); BATCH_SIZE.min(count - done)];
                let request = Request::Append { mailbox, folder: folder.into(), messages };
                let response = self.request(request).await;
                assert!(matches!(response, Response::Appended { .. }), "{response:?}");
            }
        })
    }

    /// Returns the messages in the INBOX of the user `name`, oldest first.
    pub fn inbox(&self, name: &str) -> BoxFuture<'_, Vec<String>> {
        self.folder(name, "INBOX")
    }

    /// Returns the messages in a folder of the user `name`, oldest first. A folder that does not
    /// exist has none.
    pub fn folder(&self, name: &str, folder: &str) -> BoxFuture<'_, Vec<String>> {
        let mailbox = self.mailbox(name);
        let request = Request::Folder { mailbox, name: folder.into() };
        Box::pin(async move {
            let Ok(Response::Folder(folder)) = self.stores.request(request).await else {
                return Vec::new();
            };
            let uids = UidSet(vec![(1, u32::MAX)]);
            let parts = ItemParts::default();
            let request =
                Request::Items { mailbox, folder: folder.id, uids, parts, changed_since: 0 };
            let response = self.request(request).await;
            let Response::Items { items, .. } = response else { panic!("{response:?}") };
            let mut messages = Vec::new();
            for item in items {
                let request = Request::Body { mailbox, body: item.body };
                messages.push(body_text(self.request(request).await));
            }
            messages
        })
    }

    /// Returns the entries in the spool of the node's store.
    pub fn spool(&self) -> BoxFuture<'_, Vec<SpoolEntry>> {
        Box::pin(async move {
            let mut entries: Vec<SpoolEntry> = Vec::new();
            loop {
                let after = entries.last().map_or(SpoolId(0), |entry| entry.id);
                let request = Request::Spool { after, limit: BATCH_SIZE as u32, due: None };
                let response = self.stores.request_in(STORE, request).await;
                let Ok(Response::Spool(page)) = response else { panic!("{response:?}") };
                let is_last = page.len() < BATCH_SIZE;
                entries.extend(page);
                if is_last {
                    return entries;
                }
            }
        })
    }

    /// Returns the message of a spool entry.
    pub fn spooled_message(&self, id: SpoolId) -> BoxFuture<'_, String> {
        Box::pin(async move {
            body_text(self.stores.request_in(STORE, Request::SpoolBody { id }).await.unwrap())
        })
    }

    /// Returns the header section and the unfolded calendar part of each message in the spool.
    pub fn spooled_invitations(&self) -> BoxFuture<'_, Vec<(String, String)>> {
        Box::pin(async move {
            let mut all = Vec::new();
            for entry in self.spool().await {
                let message = self.spooled_message(entry.id).await;
                let header = message.split("\r\n\r\n").next().unwrap().to_owned();
                let calendar = posthouse_mime::calendar_part(message.as_bytes()).unwrap();
                all.push((header, calendar.replace("\r\n ", "")));
            }
            all
        })
    }

    async fn request(&self, request: Request) -> Response {
        self.stores.request(request).await.unwrap()
    }
}

fn body_text(response: Response) -> String {
    let Response::Body(body) = response else { panic!("{response:?}") };
    String::from_utf8_lossy(&body).into_owned()
}
