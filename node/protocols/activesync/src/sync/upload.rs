//! Executes the commands of a Sync request. A request that is repeated with the same key has no
//! further effect.

mod mail;
mod objects;

use std::collections::HashMap;

use posthouse_store::ModSeq;

use super::{
    download::{Budget, command},
    key::Position,
    plan::{Action, Target},
};
use crate::{
    collection::{Collection, MailIds, class_name},
    error::{Error, Result, status::SUCCESS},
    items,
    options::Options,
    session::Session,
    wbxml::{
        self, Element,
        tags::{air_sync, base},
    },
};

const CONVERSION_ERROR: u16 = 6;
const CONFLICT: u16 = 7;
const NOT_FOUND: u16 = 8;
const OVER_QUOTA: u16 = 9;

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
    /// The bytes that remain for fetched items and corrections.
    remaining_bytes: usize,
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

/// Returns what stays the same when a device repeats a command. For an Add that is its client id,
/// except with Android, which numbers new contacts by the time of each attempt.
fn identity(command: &Element) -> Vec<u8> {
    match (command.text_of(air_sync::ClientId), command.child(air_sync::ApplicationData)) {
        (Some(client_id), Some(data)) if client_id.starts_with("new_") => wbxml::encode(data),
        (Some(client_id), _) => client_id.as_bytes().to_vec(),
        (None, _) => wbxml::encode(command),
    }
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
        budget: &mut Budget,
    ) -> Result<Self> {
        let mut upload = Self { remaining_bytes: budget.requested_bytes, ..Self::default() };
        let commands = super::commands(request);
        if commands.is_empty() {
            return Ok(upload);
        }
        match &mut target.key.position {
            Position::Mail(position) => upload.synced_modseq = position.modseq,
            Position::Objects(position) => position.mark_incomplete(),
            Position::Empty => {}
        }
        let (collection, key) = (target.collection.clone(), target.key.encode());
        let mut occurrences = HashMap::new();
        for one in commands {
            let identity = identity(one);
            let ordinal: &mut u32 = occurrences.entry(identity.clone()).or_default();
            *ordinal += 1;
            let operation =
                session.operation_id(&[key.as_bytes(), &identity, &ordinal.to_be_bytes()]);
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
        budget.requested_bytes = upload.remaining_bytes;
        target.key.serial = target.key.serial.wrapping_add(1);
        target.collection = session.collection(&collection.id()).await?;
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
        let class = add
            .text_of(air_sync::Class)
            .filter(|class| *class != class_name(target.collection.class()));
        let result = match &target.collection.clone() {
            _ if client_id.is_empty() || class.is_some() => Err(Error::Malformed),
            Collection::Mail(folder) => {
                mail::add_draft(session, target, folder, add, operation).await
            }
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
        match self.render(session, target, server_id(fetch), &options).await {
            Ok(data) => self.respond(fetch, SUCCESS, Some(air_sync::ApplicationData.of(data))),
            Err(error) => self.respond(fetch, status_of(error)?, None),
        }
        Ok(())
    }

    /// Renders a whole item, unless the response has reached its limit.
    async fn render(
        &mut self,
        session: &Session,
        target: &Target,
        id: &str,
        options: &Options,
    ) -> Result<Vec<Element>> {
        if self.remaining_bytes == 0 {
            return Err(Error::conversion("the response is too large"));
        }
        let data = items::render(session, &target.collection, id, options).await?;
        self.remaining_bytes =
            self.remaining_bytes.saturating_sub(data.iter().map(Element::size).sum());
        Ok(data)
    }

    /// Executes a Change or a Delete, which gets a response only if it fails or attaches files.
    async fn modify(
        &mut self,
        session: &Session,
        target: &mut Target,
        one: &Element,
        operation: u128,
    ) -> Result<()> {
        let result = match &target.collection.clone() {
            Collection::Mail(_) if one.tag == air_sync::Delete => Ok(()),
            Collection::Mail(folder) => {
                self.change_message(session, target, folder, one, operation).await
            }
            Collection::Objects(folder) => objects::modify(session, target, folder, one).await,
            Collection::Empty(_) => Err(Error::NoSuchItem),
        };
        let Err(error) = result else {
            if let Some(data) = objects::change_response(target.collection.class(), one) {
                self.respond(one, SUCCESS, Some(data));
            }
            return Ok(());
        };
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
                    let item = folder.item_by_id(session, folder.uid(id)?).await?;
                    items::mail::render_flags(session, folder, &item).await
                }
                .await
            }
            _ => self.render(session, target, id, &target.state.options).await,
        };
        match data {
            Ok(data) => self.corrections.push(command(action, id.to_owned(), Some(data))),
            Err(error) => drop(status_of(error)?),
        }
        Ok(())
    }
}
