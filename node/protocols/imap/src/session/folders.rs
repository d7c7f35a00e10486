//! The CREATE, DELETE, RENAME, SUBSCRIBE and APPEND commands, and the quota commands.

use bytes::Bytes;
use posthouse_cluster::Timestamp;
use posthouse_directory::{Access, AccountId, Share};
use posthouse_store::{Deed, FolderUse, MailboxId, Message, NewItem, Refusal, Request, Response};

use super::{
    Fail, INBOX, Out, Port, Reply, Session, Wire, flags,
    mounts::{Open, above},
};
use crate::codec::Code;

impl<P: Port> Session<P> {
    pub(super) async fn create(&mut self, sent: &str, purpose: FolderUse) -> Result<Reply, Fail> {
        let spot = self.reach_new(sent).await?;
        let parent = self.inherits_from(&spot).await?;
        // Only the owner may assign special uses, such as the folder for sent mail.
        let purpose = if spot.is_own() { purpose } else { FolderUse::None };
        let (mailbox, name) = (spot.mailbox, spot.name.clone());
        self.ask(Request::CreateFolder { mailbox, name, purpose }).await?;
        let made = std::iter::once(spot.name.as_str()).chain(above(&spot.name));
        self.inherit(&spot, made.collect(), parent.as_ref()).await
    }

    pub(super) async fn delete(&mut self, sent: &str) -> Result<Reply, Fail> {
        let Open { spot, folder, .. } = self.open(sent).await?.need(Access::Own)?;
        let (mailbox, name) = (spot.mailbox, spot.name.clone());
        match self.port.call(Request::RemoveFolder { mailbox, name }).await? {
            Response::Refused(Refusal::FolderInUse) if folder.purpose != FolderUse::Inbox => {
                return Err(Fail::no(Code::HasChildren, "there are mailboxes below it"));
            }
            Response::Refused(refusal) => return Err(refusal.into()),
            _ => {}
        }
        // Folder ids are never reused, so rights that remain after a failure here grant nothing.
        let shares = self.port.directory().map(|all| all.unshare(spot.owner(), folder.id.0));
        let _ = self.change(shares.unwrap_or_default()).await;
        self.note_folder(mailbox, format!("Removed the folder {}", spot.name)).await;
        Ok(Reply::ok())
    }

    pub(super) async fn rename(&mut self, from: &str, to: &str) -> Result<Reply, Fail> {
        let source = self.open(from).await?.need(Access::Own)?;
        self.need_all_below(&source).await?;
        let (from, to) = (source.spot, self.reach_new(to).await?);
        if from.mailbox != to.mailbox {
            let text = "a folder stays with its owner: make a new one and move the messages";
            return Err(Fail::no(Code::Cannot, text));
        }
        if !from.is_own() && from.name.eq_ignore_ascii_case(INBOX) {
            return Err(Fail::no(Code::NoPerm, "only its owner renames an INBOX"));
        }
        let what = format!("Renamed the folder {} to {}", from.name, to.name);
        let mailbox = from.mailbox;
        let parent = self.inherits_from(&to).await?;
        self.ask(Request::RenameFolder { mailbox, from: from.name, to: to.name.clone() }).await?;
        self.note_folder(mailbox, what).await;
        // The folder keeps its own rights, but its ancestors may be new.
        self.inherit(&to, above(&to.name).collect(), parent.as_ref()).await
    }

    async fn note_folder(&self, mailbox: MailboxId, what: String) {
        self.note(mailbox, Deed { what, ..Deed::default() }).await;
    }

    /// Changes the subscription to a shared folder. Shared folders are subscribed by default, and
    /// each user has separate subscriptions.
    async fn subscribe_mounted(&self, sent: &str, subscribed: bool) -> Result<Reply, Fail> {
        let found = match self.open(sent).await {
            Err(Fail::No(Some(Code::NonExistent), _)) if !subscribed => return Ok(Reply::ok()),
            found => found?,
        };
        let (viewer, owner, folder) =
            (AccountId(self.owner()?.0), found.spot.owner(), found.folder.id.0);
        let opened = self.directory()?.opened(viewer, owner);
        if opened.is_some_and(|opened| opened.is_subscribed(folder) != subscribed) {
            let is = (!subscribed).then_some(false);
            self.change(vec![Share::subscribe(viewer, owner, folder, is)]).await?;
        }
        Ok(Reply::ok())
    }

    pub(super) async fn subscribe(&mut self, sent: &str, subscribed: bool) -> Result<Reply, Fail> {
        let spot = self.locate(sent, false).await?;
        if !spot.is_own() {
            return self.subscribe_mounted(sent, subscribed).await;
        }
        let (mailbox, name) = (spot.mailbox, spot.name);
        match self.port.call(Request::Subscribe { mailbox, name, subscribed }).await? {
            Response::Refused(Refusal::NoSuchFolder) if !subscribed => Ok(Reply::ok()),
            Response::Refused(refusal) => Err(refusal.into()),
            _ => Ok(Reply::ok()),
        }
    }

    pub(super) async fn append(
        &mut self,
        sent: &str,
        names: &[String],
        date: Option<Timestamp>,
        message: Bytes,
    ) -> Result<Reply, Fail> {
        let spot = self.reach(sent, Access::Write).await.map_err(Fail::try_create)?;
        let (mailbox, folder) = (spot.mailbox, spot.name);
        let flags = flags::parse(names)?;
        let received = date.unwrap_or_else(|| self.port.now());
        let messages = vec![NewItem { message: Message(message), flags, received }];
        let request = Request::Append { mailbox, folder, messages };
        match self.ask(request).await.map_err(Fail::try_create)? {
            Response::Appended { folder, uid_validity, uids } => {
                if self.selected() == Some((mailbox, folder)) {
                    self.touch();
                }
                let uid = uids.first().copied().unwrap_or_default();
                Ok(Reply::code(format!("APPENDUID {uid_validity} {uid}")))
            }
            _ => Err(Fail::unexpected()),
        }
    }

    pub(super) async fn quota<W: Wire>(
        &mut self,
        root: &str,
        out: &mut Out<W>,
    ) -> Result<Reply, Fail> {
        if !root.is_empty() {
            return Err(Fail::no(Code::NonExistent, "no such quota root"));
        }
        let mailbox = self.owner()?;
        let Response::Quota { usage, quota } = self.ask(Request::Quota { mailbox }).await? else {
            return Err(Fail::unexpected());
        };
        let mut resources = Vec::new();
        if let Some(limit) = quota.bytes {
            // STORAGE is measured in units of 1,024 bytes.
            resources.push(format!("STORAGE {} {}", usage.bytes.div_ceil(1024), limit / 1024));
        }
        if let Some(limit) = quota.items {
            resources.push(format!("MESSAGE {} {limit}", usage.items));
        }
        out.writer.untagged(format_args!("QUOTA \"\" ({})", resources.join(" ")));
        Ok(Reply::ok())
    }

    pub(super) async fn quota_root<W: Wire>(
        &mut self,
        sent: &str,
        out: &mut Out<W>,
    ) -> Result<Reply, Fail> {
        let found = self.open(sent).await?;
        out.writer.text("* QUOTAROOT ");
        out.writer.mailbox(&self.name(sent)?);
        // The quota usage of another account's mailbox is not disclosed.
        if !found.spot.is_own() {
            out.writer.text("\r\n");
            return Ok(Reply::ok());
        }
        out.writer.text(" \"\"\r\n");
        self.quota("", out).await
    }
}
