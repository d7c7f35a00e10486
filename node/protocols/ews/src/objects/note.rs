//! Sticky notes, which EWS presents as messages.

use posthouse_exchange::{
    message::{BodyFormat, DraftPatch, Message},
    note::{Note, NoteBody, NotePatch, text_to_html},
};

use super::{
    Change, Context,
    common::{self, BodyChange, Common},
};
use crate::{
    edit::Edit,
    error::Result,
    messages::mime_content,
    shape::Shape,
    xml::{Xml, t},
};

pub(super) fn render(context: &Context, content: &[u8], shape: &Shape) -> Result<Vec<Xml>> {
    let note = Note::read(content, &context.zones)?;
    let html = Some(&*note.html).filter(|html| *html != text_to_html(&note.text));
    let common = Common {
        subject: &note.subject,
        text: &note.text,
        html,
        categories: &note.categories,
        sensitivity: note.sensitivity,
        has_attachments: false,
    };
    let mut all = common.render(shape);
    all.push(t("IsRead").text(true));
    if shape.wants("MimeContent") {
        let body = match html {
            Some(html) => (BodyFormat::Html, html.to_owned()),
            None => (BodyFormat::Text, note.text.clone()),
        };
        let message =
            DraftPatch { subject: Some(note.subject), body: Some(body), ..Default::default() };
        all.push(mime_content(&message.apply(&Message::parse(b""))));
    }
    Ok(all)
}

pub(super) fn parse(edit: &Edit<'_>) -> Result<Change> {
    edit.count_unsupported(common::FIELDS);
    let (body, mime) = (BodyChange::parse(edit), common::parse_mime_content(edit)?);
    let mut patch = NotePatch {
        subject: edit.text("Subject"),
        body: None,
        categories: common::parse_strings(edit, "Categories"),
        sensitivity: common::parse_sensitivity(edit)?,
    };
    Ok(Box::new(move |Context { zones, now, .. }, target| {
        let empty = || NotePatch::default().create(&target.new_uid, zones, *now);
        let content = target.content.map_or_else(empty, Ok)?;
        if let Some(message) = mime.as_deref().map(Message::parse) {
            if !message.attachments().is_empty() {
                return Err(common::NO_ATTACHMENTS);
            }
            patch.body = Some(match message.native_format() {
                BodyFormat::Html => NoteBody::Html(message.body(BodyFormat::Html)),
                BodyFormat::Text => NoteBody::Text(message.body(BodyFormat::Text)),
            });
            patch.subject.get_or_insert(message.subject);
        }
        if let Some(body) = body {
            patch.body = Some(body.into_formatted(&Note::read(&content, zones)?.html));
        }
        Ok(patch.apply(&content, zones, *now)?)
    }))
}
