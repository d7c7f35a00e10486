//! Reads the attachments that a client adds.

use posthouse_exchange::{mapi::ItemClass, message::NewAttachment};

use super::ContentEdit;
use crate::{
    edit::Edit,
    error::{Error, Result},
    extended::Implied,
    xml::{Element, ElementExt, parse_bool},
};

const UNSUPPORTED: Error = Error::of(
    "ErrorInvalidItemForOperationCreateItemAttachment",
    "Only files, messages and items with MIME content can be attached.",
);

/// Reads a `FileAttachment` or an `ItemAttachment`.
pub(crate) fn parse_attachment(element: &Element) -> Result<NewAttachment> {
    let text = |name| element.text_of(name).filter(|text| !text.is_empty());
    // Without a name, an inline text would become a part of the body.
    let name = text("Name").unwrap_or_else(|| "attachment".to_owned());
    let (media_type, content) = match element.local_name() {
        "FileAttachment" => {
            // The EWS Managed API leaves the media type to the server.
            let guess = || mime_guess::from_path(&name).first_or_octet_stream().to_string();
            (
                text("ContentType").unwrap_or_else(guess),
                element.required("Content")?.base64_value()?,
            )
        }
        "ItemAttachment" => attached_item(element)?,
        _ => return Err(UNSUPPORTED),
    };
    Ok(NewAttachment {
        name,
        media_type,
        content,
        content_id: text("ContentId"),
        content_location: text("ContentLocation"),
        is_inline: text("IsInline").and_then(|text| parse_bool(&text)) == Some(true),
    })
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
