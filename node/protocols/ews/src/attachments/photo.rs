//! The photo of a contact, which is its only attachment.

use crate::{
    ids::{AttachmentRef, ItemRef, Opaque},
    xml::{Element, ElementExt, Xml, parse_bool, t},
};

/// The [`AttachmentRef::key`] of a photo.
pub(super) const KEY: u64 = 0;
/// Clients recognise the photo by this name, whatever its format.
const NAME: &str = "ContactPicture.jpg";

pub(crate) fn media_type(photo: &[u8]) -> &'static str {
    if photo.starts_with(b"\x89PNG") { "image/png" } else { "image/jpeg" }
}

/// Returns the `FileAttachment` without its content.
pub(crate) fn describe(contact: ItemRef, photo: &[u8]) -> Xml {
    t("FileAttachment").with_all([
        t("AttachmentId").attribute("Id", AttachmentRef { item: contact, key: KEY }.encode()),
        t("Name").text(NAME),
        t("ContentType").text(media_type(photo)),
        t("Size").text(photo.len()),
        t("IsInline").text(false),
        t("IsContactPhoto").text(true),
    ])
}

/// Clients that predate `IsContactPhoto` mark the photo by its name.
pub(crate) fn is_photo(attachment: &Element) -> bool {
    let text = |name| attachment.text_of(name).unwrap_or_default();
    parse_bool(&text("IsContactPhoto")).unwrap_or_else(|| text("Name") == NAME)
}
