//! Reads the attachments that a client adds.

use posthouse_ews_types::attachment;
use posthouse_exchange::{mapi::ItemClass, message::NewAttachment};

use super::ContentEdit;
use crate::{
    edit::Edit,
    error::{Error, Result},
    extended::Implied,
    xml::{Element, ElementExt},
};

const UNSUPPORTED: Error = Error::of(
    "ErrorInvalidItemForOperationCreateItemAttachment",
    "Only files, messages and items with MIME content can be attached.",
);

/// Reads a `FileAttachment` or an `ItemAttachment`.
pub(crate) fn parse_attachment(element: &Element) -> Result<NewAttachment> {
    match element.local_name() {
        "FileAttachment" => attachment::parse_file(element).map_err(Error::from),
        "ItemAttachment" => {
            let (media_type, content) = attached_item(element)?;
            Ok(attachment::with_content(element, Some(media_type), content))
        }
        _ => Err(UNSUPPORTED),
    }
}

/// Returns the media type and the content. The limit on the nesting of XML bounds the recursion.
fn attached_item(attachment: &Element) -> Result<(String, Vec<u8>)> {
    let item = attachment.children().find(|child| child.children().next().is_some());
    let item = item.ok_or(UNSUPPORTED)?;
    let media_type = match item.local_name() {
        "CalendarItem" | "Task" => "text/calendar",
        "Contact" => "text/vcard",
        _ => {
            let edit = Edit::of_new(item)?;
            let implied = Implied::of(ItemClass::Message, &edit)?;
            let edit = implied.add_to(ItemClass::Message, edit)?;
            let content = ContentEdit::for_user(String::new(), &edit);
            let message = content.is_essential().then(|| content.apply(&[]));
            return Ok(("message/rfc822".to_owned(), message.ok_or(UNSUPPORTED)??));
        }
    };
    Ok((media_type.to_owned(), item.child_named("MimeContent").ok_or(UNSUPPORTED)?.base64_value()?))
}
