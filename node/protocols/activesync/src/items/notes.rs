//! The Notes class (MS-ASNOTE).

use posthouse_exchange::note::{Note, NoteBody, NotePatch};

use super::{
    ObjectContext, ObjectEdit, StoredObject,
    text_fields::{edited_list, list, restore_truncated, sent_body},
};
use crate::{
    dates,
    error::{Error, Result},
    options::BodyType,
    wbxml::{Element, tags::notes as tag},
};

/// Returns the children of `ApplicationData`.
pub(crate) fn render(context: &ObjectContext, object: &StoredObject<'_>) -> Result<Vec<Element>> {
    let note = Note::read(object.content, &context.zones).map_err(Error::conversion)?;
    let body = match context.options.preference(BodyType::Html) {
        Some(preference) => preference.body(note.html.as_bytes()),
        None => context.options.text_preference().body(note.text.as_bytes()),
    };
    let fields = [
        tag::Subject.text(&note.subject),
        tag::MessageClass.text("IPM.StickyNote"),
        tag::LastModifiedDate.text(dates::compact(object.modified)),
        body,
    ];
    let categories =
        list([tag::Categories, tag::Category], note.categories.iter().map(String::as_str));
    Ok(fields.into_iter().chain(categories).collect())
}

/// Returns the content after the edit. An edit that changes nothing returns the same bytes.
pub(crate) fn apply(context: &ObjectContext, edit: &ObjectEdit<'_>) -> Result<Vec<u8>> {
    let (data, zones) = (edit.data.ok_or(Error::Malformed)?, &context.zones);
    let stored = edit.existing.map(|content| Note::read(content, zones)).transpose();
    let stored = stored.map_err(Error::conversion)?.unwrap_or_default();
    let body = |(kind, sent)| {
        let preference =
            context.options.preference(kind).unwrap_or(context.options.text_preference());
        match kind {
            BodyType::Html => NoteBody::Html(restore_truncated(sent, &stored.html, preference)),
            _ => NoteBody::Text(restore_truncated(sent, &stored.text, preference)),
        }
    };
    let patch = NotePatch {
        subject: data.text_of(tag::Subject).map(str::to_owned),
        body: sent_body(data).map(body),
        // Clients without categories omit the element, so only an empty one erases them.
        categories: data.child(tag::Categories).map(|all| edited_list(all, &stored.categories)),
        sensitivity: None,
    };
    let content = match edit.existing {
        Some(content) => patch.apply(content, zones, context.now),
        None => patch.create(edit.new_uid, zones, context.now),
    };
    content.map_err(Error::conversion)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        items::text_fields::tests::{context, edit},
        options::BodyPreference,
        wbxml::tags::{air_sync::ApplicationData, base},
    };

    #[test]
    fn note_is_sent_in_the_preferred_type_and_returns_unchanged() {
        let html = "<div><b>Milk</b></div><div>Tea</div>";
        let data = ApplicationData.of([
            tag::Subject.text("List"),
            base::Body.of([base::Type.text(2), base::Data.text(html)]),
            tag::Categories.of([tag::Category.text("Home")]),
        ]);
        let stored = String::from_utf8(apply(&context(), &edit(None, &data)).unwrap()).unwrap();
        for (kind, truncation, expected) in [
            (BodyType::Html, None, html),
            (BodyType::Html, Some(10), "<div><b>Mi"),
            (BodyType::Text, None, "Milk\nTea"),
            (BodyType::Text, Some(2), "Mi"),
        ] {
            let mut context = context();
            context.options.bodies =
                vec![BodyPreference { truncation, ..BodyPreference::whole(kind) }];
            let object = StoredObject { content: stored.as_bytes(), modified: 60 };
            let sent = ApplicationData.of(render(&context, &object).unwrap());
            assert_eq!(sent_body(&sent), Some((kind, expected)));
            assert_eq!(sent.child(tag::Categories), data.child(tag::Categories));
            assert_eq!(sent.text_of(tag::LastModifiedDate), Some("19700101T000100Z"));
            assert_eq!(apply(&context, &edit(Some(&stored), &sent)).unwrap(), stored.as_bytes());
        }
    }
}
