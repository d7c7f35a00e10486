//! Executes the commands that a device sends for a mail folder.

use posthouse_items::mail;
use posthouse_store::{ModSeq, Uid};

use super::{Added, Upload, server_id, status_of};
use crate::{
    collection::{MailFolder, MailIds},
    error::{Result, status::SUCCESS},
    items::{
        self,
        mail::{DraftCopy, Located},
    },
    session::Session,
    state::DraftVersion,
    sync::{
        commands,
        key::Position,
        plan::{Action, Target},
    },
    wbxml::{
        self, Element,
        tags::{air_sync, email},
    },
};

/// Only the responses to the latest requests can have been lost.
const MAX_DRAFT_VERSIONS: usize = 64;

fn name_of(session: &Session, server_id: &str) -> u64 {
    session.operation_id(&[server_id.as_bytes()]) as u64
}

/// Returns the version that the device has last written under a name.
fn last_version(target: &Target, name: u64) -> Option<DraftVersion> {
    target.state.drafts.iter().rfind(|version| version.name == name).copied()
}

fn note_version(target: &mut Target, version: DraftVersion) {
    let drafts = &mut target.state.drafts;
    drafts.retain(|other| other.name != version.name);
    drafts.drain(..drafts.len().saturating_sub(MAX_DRAFT_VERSIONS - 1));
    drafts.push(version);
}

/// Returns what the device has of a draft. The hash of its last write is noted under `content_name`.
fn copy_of(target: &Target, id: Uid, content_name: u64) -> DraftCopy {
    let modseq = match target.key.position {
        Position::Mail(position) if !target.state.options.client_wins => position.modseq_of(id),
        _ => ModSeq::MAX,
    };
    DraftCopy { modseq, written: last_version(target, content_name).map(|version| version.command) }
}

/// Returns the id of the message that a command means.
fn current_id(
    session: &Session,
    target: &Target,
    folder: &MailFolder,
    command: &Element,
) -> Result<Uid> {
    let version = last_version(target, name_of(session, server_id(command)));
    version.map_or_else(|| folder.uid(server_id(command)), |version| Ok(version.uid))
}

/// Adds a draft. If the user has edited it since an earlier attempt, that version is replaced.
pub(super) async fn add_draft(
    session: &Session,
    target: &mut Target,
    folder: &MailFolder,
    add: &Element,
    name: u128,
) -> Result<Added> {
    folder.check_writable()?;
    let operation = session.operation_id(&[&name.to_be_bytes(), &wbxml::encode(add)]);
    let draft = items::mail::add(session, folder, add, operation).await?;
    if let Some(earlier) = last_version(target, name as u64).filter(|one| one.uid != draft.id) {
        let uids = folder.latest_uids(session, &[earlier.uid]).await?;
        mail::delete(session, folder, &uids, false).await?;
    }
    note_version(
        target,
        DraftVersion { name: name as u64, command: operation as u64, uid: draft.id },
    );
    target.state.add_own_item(draft.id.into());
    Ok(Added { server_id: folder.server_id(draft.id), data: draft.data })
}

impl Upload {
    pub(super) async fn change_message(
        &mut self,
        session: &Session,
        target: &mut Target,
        folder: &MailFolder,
        change: &Element,
        operation: u128,
    ) -> Result<()> {
        let (name, command) = (name_of(session, server_id(change)), operation as u64);
        if last_version(target, name).is_some_and(|version| version.command == command) {
            return Ok(());
        }
        folder.check_writable()?;
        let id = current_id(session, target, folder, change)?;
        if !items::mail::is_edit(session.version(), change) {
            let before = items::mail::locate(session, folder, id).await?;
            items::mail::change_flags(session, &before.folder, &before.item, change, operation)
                .await?;
            return self.expect_flags(session, id, &before, change).await;
        }
        let content_name = session.operation_id(&[b"draft content", &id.to_be_bytes()]) as u64;
        let mut copy = copy_of(target, id, content_name);
        let result =
            items::mail::change_draft(session, folder, id, &mut copy, change, operation).await;
        // A version is also written if sending is refused.
        if let Some(hash) = copy.written {
            note_version(target, DraftVersion { name: content_name, command: hash, uid: id });
        }
        if let Some(draft) = result? {
            note_version(target, DraftVersion { name, command, uid: draft.id });
            if !draft.data.is_empty() {
                self.respond(change, SUCCESS, Some(air_sync::ApplicationData.of(draft.data)));
            }
        }
        Ok(())
    }

    /// Notes the flags that the device now has, if it was up to date and has only marked the message
    /// as read or unread.
    async fn expect_flags(
        &mut self,
        session: &Session,
        id: Uid,
        before: &Located,
        change: &Element,
    ) -> Result<()> {
        let Some([read]) = change.child(air_sync::ApplicationData).map(Element::children) else {
            return Ok(());
        };
        if read.tag == email::Read && before.item.modseq <= self.synced_modseq {
            let flags =
                items::mail::render_flags(session, &before.folder, &before.item).await?.into_iter();
            let flags = flags.map(|one| if one.tag == email::Read { read.clone() } else { one });
            self.expected.insert(id.into(), Some(flags.collect()));
        }
        Ok(())
    }

    /// Executes all Delete commands of a mail folder together.
    pub(super) async fn delete_messages(
        &mut self,
        session: &Session,
        target: &Target,
        folder: &MailFolder,
        request: &Element,
    ) -> Result<()> {
        let deletes = commands(request).iter().filter(|one| one.tag == air_sync::Delete);
        let id = |one| current_id(session, target, folder, one).ok();
        let ids: Vec<Uid> = deletes.clone().filter_map(id).collect();
        if ids.is_empty() {
            return Ok(());
        }
        let as_moves = request.flag_of(air_sync::DeletesAsMoves).unwrap_or(true);
        let deletes: Vec<_> = deletes.collect();
        let uids = folder.latest_uids(session, &ids).await?;
        let Err(error) = mail::delete(session, folder, &uids, as_moves).await else {
            let named = deletes.iter().filter_map(|one| folder.uid(server_id(one)).ok());
            self.expected.extend(named.map(|uid| (uid.into(), None)));
            return Ok(());
        };
        let status = status_of(error.into())?;
        for delete in deletes {
            self.respond(delete, status, None);
            self.correct(session, target, Action::Add, server_id(delete)).await?;
        }
        Ok(())
    }
}
