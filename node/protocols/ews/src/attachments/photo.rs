//! The photo of a contact, which is its only attachment.

use posthouse_ews_types::attachment::PHOTO_NAME;
pub(crate) use posthouse_ews_types::attachment::is_photo;

use crate::{
    ids::{AttachmentRef, ItemRef, Opaque},
    xml::{Xml, t},
};

/// The [`AttachmentRef::key`] of a photo.
pub(super) const KEY: u64 = 0;

pub(crate) fn media_type(photo: &[u8]) -> &'static str {
    if photo.starts_with(b"\x89PNG") { "image/png" } else { "image/jpeg" }
}

/// Returns the `FileAttachment` without its content.
pub(crate) fn describe(contact: ItemRef, photo: &[u8]) -> Xml {
    t("FileAttachment").with_all([
        t("AttachmentId").attribute("Id", AttachmentRef { item: contact, key: KEY }.encode()),
        t("Name").text(PHOTO_NAME),
        t("ContentType").text(media_type(photo)),
        t("Size").text(photo.len()),
        t("IsInline").text(false),
        t("IsContactPhoto").text(true),
    ])
}
