//! Converts attachments, including attached items, to files.

use posthouse_exchange::message::NewAttachment;

use super::{Converter, Loss, name, shorten, uid};
use crate::{
    ItemKind,
    item::{Attachment, AttachmentContent, Item},
    tags,
};

impl Converter<'_> {
    /// Converts the attachments of an item. Those that `html` displays become inline.
    pub(super) fn files(
        &mut self,
        attachments: Vec<Attachment>,
        html: Option<&str>,
    ) -> Vec<NewAttachment> {
        let html = html.unwrap_or_default();
        let displayed: std::collections::HashSet<&str> = html
            .split("cid:")
            .skip(1)
            .filter_map(|rest| rest.split(['"', '\'', '>', ')', ' ']).next())
            .collect();
        let mut files: Vec<_> = attachments.into_iter().filter_map(|one| self.file(one)).collect();
        for file in &mut files {
            file.is_inline = file.content_id.as_deref().is_some_and(|id| displayed.contains(id));
        }
        files
    }

    fn file(&mut self, attachment: Attachment) -> Option<NewAttachment> {
        let name = attachment.name().to_owned();
        let text = |tag| attachment.properties.texts(tag).next().map(|text| text.trim().to_owned());
        let content_id = text(tags::ATTACHMENT_CONTENT_ID);
        let described = NewAttachment {
            media_type: text(tags::ATTACHMENT_MEDIA_TYPE).unwrap_or_default(),
            content_id: content_id.map(|id| id.trim_matches(['<', '>']).to_owned()),
            content_location: text(tags::ATTACHMENT_CONTENT_LOCATION),
            ..NewAttachment::default()
        };
        let loss = match attachment.content {
            AttachmentContent::File(content) => {
                return Some(NewAttachment { name, content, ..described });
            }
            AttachmentContent::Item(item) => return self.item_as_file(*item),
            AttachmentContent::Missing => Loss::MissingAttachment(shorten(&name)),
            AttachmentContent::TooDeep => Loss::NestedAttachment(shorten(&name)),
        };
        self.losses.push(loss);
        None
    }

    pub(super) fn item_as_file(&mut self, item: Item) -> Option<NewAttachment> {
        let kind = ItemKind::of(&item.properties);
        let (media_type, extension) = match kind {
            ItemKind::Mail => ("message/rfc822", "eml"),
            ItemKind::Contact => ("text/vcard", "vcf"),
            ItemKind::Event | ItemKind::Task | ItemKind::Note => ("text/calendar", "ics"),
        };
        let stem = Some(shorten(name(&item))).filter(|stem| !stem.is_empty());
        let name = format!("{}.{extension}", stem.as_deref().unwrap_or("item"));
        let content = if kind == ItemKind::Mail {
            self.mail(item).into_bytes()
        } else {
            let uid = uid(&item);
            self.object(item, &uid)
                .map_err(|error| self.losses.push(Loss::Unconvertible(error)))
                .ok()?
        };
        Some(NewAttachment {
            name,
            media_type: media_type.into(),
            content,
            ..NewAttachment::default()
        })
    }

    /// Reports the attachments of an item that cannot have any.
    pub(super) fn leave_out(&mut self, attachments: &[Attachment]) {
        let loss =
            |attachment: &Attachment| Loss::UnsupportedAttachment(shorten(attachment.name()));
        self.losses.extend(attachments.iter().map(loss));
    }
}
