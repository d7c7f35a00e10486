//! Executes the commands of a Sync request. A request that is repeated with the same key has no
//! further effect.

mod objects;

use std::collections::HashMap;

use posthouse_store::{Item, ModSeq, Uid, UidSet};

use super::{
    download::command,
    key::Position,
    plan::{Action, Target},
};
use crate::{
    collection::{Collection, MailFolder},
    error::{Error, Result, status::SUCCESS},
    items,
    session::Session,
    wbxml::{
        Element,
        tags::{air_sync, base, email},
    },
};

const CONVERSION_ERROR: u16 = 6;
const CONFLICT: u16 = 7;
const NOT_FOUND: u16 = 8;
const OVER_QUOTA: u16 = 9;
/// A Fetch returns a whole item, so further ones are refused beyond this size of the responses.
const MAX_FETCH_BYTES: usize = 64 << 20;

/// The outcome of a collection's commands.
#[derive(Default)]
pub(super) struct Upload {
    pub(super) responses: Vec<Element>,
    /// Commands that undo on the device what the server has refused.
    pub(super) corrections: Vec<Element>,
    /// The flags that the device has of the messages that it changed, or `None` for those that it
    /// deleted. It need not be told the same again.
    pub(super) expected: HashMap<u64, Option<Vec<Element>>>,
    /// The modseq up to which the device has the flags of messages.
    synced_modseq: ModSeq,
}

/// The status of a command that has failed. Errors that concern the whole request are passed on.
fn status_of(error: Error) -> Result<u16> {
    match error {
        Error::Unavailable(_) | Error::Http(_) | Error::NoSuchFolder => Err(error),
        Error::Conflict => Ok(CONFLICT),
        Error::NoSuchItem => Ok(NOT_FOUND),
        Error::OverQuota => Ok(OVER_QUOTA),
        _ => Ok(CONVERSION_ERROR),
    }
}

fn server_id(command: &Element) -> &str {
    command.text_of(air_sync::ServerId).unwrap_or_default()
}

/// The id of a new item, and the `ApplicationData` that the server has filled in.
struct Added {
    server_id: String,
    data: Vec<Element>,
}

impl Upload {
    pub(super) async fn execute(
        session: &Session,
        target: &mut Target,
        request: &Element,
    ) -> Result<Self> {
        let (mut upload, commands) = (Self::default(), super::commands(request));
        if commands.is_empty() {
            return Ok(upload);
        }
        match &mut target.key.position {
            Position::Mail(position) => upload.synced_modseq = position.modseq,
            Position::Objects(position) => position.mark_incomplete(),
            Position::Empty => {}
        }
        let (collection, key) = (target.collection.clone(), target.key.encode());
        for one in commands {
            // A client id identifies an Add. A Change is identified by its content, because a device
            // may edit an item again before it repeats a request.
            let identity = match one.text_of(air_sync::ClientId) {
                Some(client_id) => client_id.as_bytes().to_vec(),
                None => crate::wbxml::encode(one),
            };
            let operation = session.operation_id(&[key.as_bytes(), &identity]);
            match one.tag {
                air_sync::Add => upload.add(session, target, one, operation).await?,
                air_sync::Fetch => upload.fetch(session, target, one).await?,
                air_sync::Change | air_sync::Delete => {
                    upload.modify(session, target, one, operation).await?
                }
                _ => {}
            }
        }
        if let Collection::Mail(folder) = &collection {
            upload.delete_messages(session, target, folder, request).await?;
        }
        target.key.serial = target.key.serial.wrapping_add(1);
        target.collection = session.collection(collection.id()).await?;
        Ok(upload)
    }

    async fn add(
        &mut self,
        session: &Session,
        target: &mut Target,
        add: &Element,
        operation: u128,
    ) -> Result<()> {
        let client_id = add.text_of(air_sync::ClientId).unwrap_or_default();
        let class =
            add.text_of(air_sync::Class).filter(|class| *class != target.collection.class().name());
        let result = match &target.collection.clone() {
            _ if client_id.is_empty() || class.is_some() => Err(Error::Malformed),
            Collection::Mail(folder) => add_draft(session, target, folder, add, operation).await,
            Collection::Objects(folder) => {
                objects::add(session, target, folder, add, operation).await
            }
            Collection::Empty(_) => Err(Error::Denied),
        };
        let response = air_sync::Add.of(class.map(|class| air_sync::Class.text(class)));
        let response = response.with(air_sync::ClientId.text(client_id));
        self.responses.push(match result {
            Ok(Added { server_id, data }) => response
                .with_all([air_sync::ServerId.text(server_id), air_sync::Status.text(SUCCESS)])
                .with_all((!data.is_empty()).then(|| air_sync::ApplicationData.of(data))),
            Err(error) => response.with(air_sync::Status.text(status_of(error)?)),
        });
        Ok(())
    }

    async fn fetch(&mut self, session: &Session, target: &Target, fetch: &Element) -> Result<()> {
        let mut options = target.state.options.clone();
        options.bodies.iter_mut().for_each(|preference| preference.truncation = None);
        options.mime_truncation = None;
        let result = match self.responses.iter().map(Element::size).sum::<usize>() {
            ..MAX_FETCH_BYTES => {
                items::render(session, &target.collection, server_id(fetch), &options).await
            }
            _ => Err(Error::conversion("the response is too large")),
        };
        match result {
            Ok(data) => self.respond(fetch, SUCCESS, Some(air_sync::ApplicationData.of(data))),
            Err(error) => self.respond(fetch, status_of(error)?, None),
        }
        Ok(())
    }

    /// Executes a Change or a Delete, which gets a response only if it fails.
    async fn modify(
        &mut self,
        session: &Session,
        target: &mut Target,
        one: &Element,
        operation: u128,
    ) -> Result<()> {
        let result = match &target.collection.clone() {
            Collection::Mail(_) if one.tag == air_sync::Delete => Ok(()),
            Collection::Mail(folder) => self.change_message(session, folder, one, operation).await,
            Collection::Objects(folder) => objects::modify(session, target, folder, one).await,
            Collection::Empty(_) => Err(Error::NoSuchItem),
        };
        let Err(error) = result else { return Ok(()) };
        let status = status_of(error)?;
        self.respond(one, status, None);
        // After a conflict, the server's version is among the pending changes anyway. An object
        // that was not deleted is missing from the snapshot, and so is added again.
        let is_removal = one.tag == air_sync::Delete && objects::instance_id(one).is_none();
        if matches!(status, CONVERSION_ERROR | OVER_QUOTA) && !is_removal {
            self.correct(session, target, Action::Change, server_id(one)).await?;
        }
        Ok(())
    }

    fn respond(&mut self, to: &Element, status: u16, data: Option<Element>) {
        let response = to.tag.of([air_sync::ServerId.text(server_id(to))]);
        let instance = objects::instance_id(to).map(|id| base::InstanceId.text(id));
        self.responses
            .push(response.with_all(instance).with(air_sync::Status.text(status)).with_all(data));
    }

    /// Sends the server's version of an item whose change or deletion was refused.
    async fn correct(
        &mut self,
        session: &Session,
        target: &Target,
        action: Action,
        id: &str,
    ) -> Result<()> {
        let data = match &target.collection {
            Collection::Mail(folder) if action == Action::Change => {
                async {
                    Ok(items::mail::render_flags(
                        session,
                        &folder.item(session, folder.uid(id)?).await?,
                    ))
                }
                .await
            }
            collection => items::render(session, collection, id, &target.state.options).await,
        };
        match data {
            Ok(data) => self.corrections.push(command(action, id.to_owned(), Some(data))),
            Err(error) => drop(status_of(error)?),
        }
        Ok(())
    }

    async fn change_message(
        &mut self,
        session: &Session,
        folder: &MailFolder,
        change: &Element,
        operation: u128,
    ) -> Result<()> {
        // A draft that an earlier attempt has replaced or sent is gone, which is no failure.
        let uid = folder.uid(server_id(change))?;
        let before = folder.items(session, UidSet::from_uids([uid])).await?.pop();
        items::mail::change(session, folder, uid, change, operation).await?;
        if let Some(before) = before {
            self.expect_flags(session, &before, change);
        }
        Ok(())
    }

    /// Notes the flags that the device now has, if it was up to date and has only marked the message
    /// as read or unread.
    fn expect_flags(&mut self, session: &Session, before: &Item, change: &Element) {
        let Some([read]) = change.child(air_sync::ApplicationData).map(Element::children) else {
            return;
        };
        if read.tag == email::Read && before.modseq <= self.synced_modseq {
            let flags = items::mail::render_flags(session, before).into_iter();
            let flags = flags.map(|one| if one.tag == email::Read { read.clone() } else { one });
            self.expected.insert(before.uid.into(), Some(flags.collect()));
        }
    }

    /// Executes all Delete commands of a mail folder together.
    async fn delete_messages(
        &mut self,
        session: &Session,
        target: &Target,
        folder: &MailFolder,
        request: &Element,
    ) -> Result<()> {
        let deletes: Vec<_> =
            super::commands(request).iter().filter(|one| one.tag == air_sync::Delete).collect();
        let uids: Vec<Uid> =
            deletes.iter().filter_map(|one| folder.uid(server_id(one)).ok()).collect();
        if uids.is_empty() {
            return Ok(());
        }
        let as_moves = request.flag_of(air_sync::DeletesAsMoves).unwrap_or(true);
        let Err(error) = items::mail::delete(session, folder, &uids, as_moves).await else {
            self.expected.extend(uids.into_iter().map(|uid| (uid.into(), None)));
            return Ok(());
        };
        let status = status_of(error)?;
        for delete in deletes {
            self.respond(delete, status, None);
            self.correct(session, target, Action::Add, server_id(delete)).await?;
        }
        Ok(())
    }
}

async fn add_draft(
    session: &Session,
    target: &mut Target,
    folder: &MailFolder,
    add: &Element,
    operation: u128,
) -> Result<Added> {
    folder.check_writable()?;
    let draft = items::mail::add(session, folder, add, operation).await?;
    target.state.add_own_item(draft.uid.into());
    Ok(Added { server_id: folder.server_id(draft.uid), data: draft.data })
}
