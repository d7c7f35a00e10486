//! Attachments, and the photo of a contact, which is one of them.

use posthouse_exchange::message::NewAttachment;

use crate::{
    error::Result,
    xml::{Element, ElementExt, parse_bool},
};

/// Clients recognise the photo by this name, whatever its format.
pub const PHOTO_NAME: &str = "ContactPicture.jpg";

/// Clients that predate `IsContactPhoto` mark the photo by its name.
pub fn is_photo(attachment: &Element) -> bool {
    let text = |name| attachment.text_of(name).unwrap_or_default();
    parse_bool(&text("IsContactPhoto")).unwrap_or_else(|| text("Name") == PHOTO_NAME)
}

/// Reads a `FileAttachment` with its content.
pub fn parse_file(element: &Element) -> Result<NewAttachment> {
    let media_type = element.text_of("ContentType").filter(|text| !text.is_empty());
    Ok(with_content(element, media_type, element.required("Content")?.base64_value()?))
}

/// Reads the description of an attachment of either kind.
pub fn with_content(
    element: &Element,
    media_type: Option<String>,
    content: Vec<u8>,
) -> NewAttachment {
    let text = |name| element.text_of(name).filter(|text| !text.is_empty());
    // Without a name, an inline text would become a part of the body.
    let name = text("Name").unwrap_or_else(|| "attachment".to_owned());
    // The EWS Managed API leaves the media type to the server.
    let guess = || mime_guess::from_path(&name).first_or_octet_stream().to_string();
    NewAttachment {
        media_type: media_type.unwrap_or_else(guess),
        name,
        content,
        content_id: text("ContentId"),
        content_location: text("ContentLocation"),
        is_inline: text("IsInline").and_then(|text| parse_bool(&text)) == Some(true),
    }
}
