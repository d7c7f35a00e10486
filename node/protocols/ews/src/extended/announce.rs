//! Makes other clients read an item again whose stored properties have changed.
//!
//! Synchronisation reports only changes of the item itself, and the store ignores a write that
//! changes nothing.

use std::future::ready;

use posthouse_calendar::NewContent;
use posthouse_exchange::merge::with_change_mark;
use posthouse_items::mail;

use crate::{
    error::Result,
    items::update_object,
    lookup::{Item, ObjectItem},
    session::Session,
};

/// Returns the item with a new change key.
pub(crate) async fn announce(session: &Session, item: Item) -> Result<Item> {
    match item {
        Item::Message(mut message) => {
            mail::announce_change(session, &message.folder, message.item.uid).await?;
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
