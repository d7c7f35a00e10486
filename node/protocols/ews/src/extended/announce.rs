//! Makes other clients read an item again whose stored properties have changed.
//!
//! Synchronisation reports only changes of the item itself, and the store ignores a write that
//! changes nothing.

use std::future::ready;

use posthouse_calendar::NewContent;
use posthouse_exchange::merge::with_change_mark;
use posthouse_items::mail;
use posthouse_store::{FlagChange, Flags};

use crate::{
    error::Result,
    items::update_object,
    lookup::{Item, ObjectItem},
    session::Session,
};

/// The keyword that a message has for a moment.
const MARK: &str = "$PropertiesChanged";

/// Returns the item with a new change key.
pub(crate) async fn announce(session: &Session, item: Item) -> Result<Item> {
    match item {
        Item::Message(mut message) => {
            let uids = [message.item.uid];
            for change in [FlagChange::Add, FlagChange::Remove] {
                let flags = Flags { system: 0, keywords: vec![MARK.to_owned()] };
                mail::change_flags(session, &message.folder, &uids, change, flags).await?;
            }
            message.item = message.folder.item_by_id(session, message.id).await?;
            Ok(Item::Message(message))
        }
        Item::Object(object) => {
            let mark = |ObjectItem { object, .. }| {
                let content = object.content.as_deref().unwrap_or_default();
                ready(Ok(NewContent::new(with_change_mark(content, object.row.modseq), false)))
            };
            Ok(Item::Object(Box::pin(update_object(session, &object, mark)).await?))
        }
    }
}
