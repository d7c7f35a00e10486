//! The body and the categories of contacts, tasks and notes.

use posthouse_exchange::{
    formatted_notes, merge::is_same_text, message::html_to_text, note::is_rendering_of,
};

use crate::{
    options::{BodyPreference, BodyType},
    wbxml::{Element, Tag, tags::base},
};

/// The maximum number of children of `Categories` and `Children` (MS-ASCNTC §2.2.2.15).
const MAX_LIST_ENTRIES: usize = 300;
/// The number of bytes by which the end of a truncated body is recognised after an edit.
const RECOGNISED_END: usize = 32;

/// Returns a list element, or `None` if the list is empty.
pub(crate) fn list<'t>(
    tags: [Tag; 2],
    texts: impl IntoIterator<Item = &'t str>,
) -> Option<Element> {
    let [list, entry] = tags;
    let list = list.of(texts.into_iter().take(MAX_LIST_ENTRIES).map(|text| entry.text(text)));
    (!list.children().is_empty()).then_some(list)
}

/// Returns the entries of a list element, followed by the `stored` ones that were never sent.
pub(crate) fn edited_list(list: &Element, stored: &[String]) -> Vec<String> {
    let sent = list.children().iter().map(|entry| entry.as_text().to_owned());
    sent.chain(stored.iter().skip(MAX_LIST_ENTRIES).cloned()).collect()
}

/// Returns the type and the data of the body that a client has sent, once any RTF in it has been
/// [converted](super::rtf).
pub(crate) fn sent_body(data: &Element) -> Option<(BodyType, &str)> {
    let body = data.child(base::Body)?;
    Some((BodyType::of(body).filter(|kind| *kind != BodyType::Mime)?, body.text_of(base::Data)?))
}

/// Returns the plain text that results from a client's body, or `None` if the client has sent none.
pub(crate) fn edited_text(
    data: &Element,
    stored: &str,
    preference: BodyPreference,
) -> Option<String> {
    Some(match sent_body(data)? {
        (BodyType::Html, html) if is_rendering_of(html, stored) => stored.to_owned(),
        (BodyType::Html, html) => restore_truncated(&html_to_text(html), stored, preference),
        (_, text) => restore_truncated(text, stored, preference),
    })
}

/// Returns the HTML of a client's body if it covers all of the resulting `plain` text. The formatting
/// of a truncated body would hide the rest from other clients.
pub(crate) fn whole_html<'a>(data: &'a Element, plain: &str) -> Option<&'a str> {
    let (kind, html) = sent_body(data)?;
    (kind == BodyType::Html && is_rendering_of(html, plain)).then_some(html)
}

/// Returns a contact or a task with the formatting of its notes. `notes` is their [`edited_text`].
pub(crate) fn with_formatting(content: Vec<u8>, data: &Element, notes: Option<&str>) -> Vec<u8> {
    match notes {
        Some(plain) => formatted_notes::write(content, plain, whole_html(data, plain)),
        None => content,
    }
}

/// Completes a body with the part that truncation has withheld from the client. A body that does
/// not contain the end of the truncated text is returned as it is, because the user has replaced it.
pub(crate) fn restore_truncated(sent: &str, stored: &str, preference: BodyPreference) -> String {
    let Some(limit) = preference.truncation.filter(|limit| stored.len() > *limit) else {
        return sent.to_owned();
    };
    let limit = if preference.all_or_none { 0 } else { limit };
    let (known, withheld) = stored.split_at(stored.floor_char_boundary(limit));
    if is_same_text(sent, known) {
        return stored.to_owned();
    }
    let (_, end) = known.split_at(known.floor_char_boundary(limit.saturating_sub(RECOGNISED_END)));
    let sent = sent.replace("\r\n", "\n");
    // A client that has fetched the whole body returns the text that follows the cut, too.
    let (next, _) = withheld.split_at(withheld.floor_char_boundary(RECOGNISED_END));
    match sent.rsplit_once(end).filter(|_| !end.is_empty() && !sent.contains(&[end, next].concat()))
    {
        Some((before, added)) => [before, end, withheld, added].concat(),
        None => sent,
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use posthouse_groupware::TimeZones;
    use posthouse_items::objects::OwnerContext;

    use super::*;
    use crate::{
        collection::Class,
        items::{self, ObjectContext, ObjectEdit, StoredObject, contacts, tasks},
        options::Options,
        request_line::Version,
        wbxml::tags::air_sync::ApplicationData,
    };

    pub(crate) fn context() -> ObjectContext {
        ObjectContext {
            version: Version::V16_1,
            device_type: "iPhone".into(),
            is_android: false,
            owner: OwnerContext {
                zones: TimeZones::default().with_default("Europe/Berlin").unwrap(),
                now: 1_800_000_000,
                owner_addresses: Vec::new(),
                owner_name: String::new(),
            },
            options: Options::default(),
            supported: None,
        }
    }

    pub(crate) fn edit<'a>(existing: Option<&'a str>, data: &'a Element) -> ObjectEdit<'a> {
        let existing = existing.map(str::as_bytes);
        ObjectEdit { existing, new_uid: "new", instance: None, data: Some(data) }
    }

    #[test]
    fn formatted_notes_of_contacts_and_tasks_last_until_their_text_is_edited() {
        let html = BodyPreference::whole(BodyType::Html);
        let text = BodyPreference::whole(BodyType::Text);
        let formatted = html.body(b"<p><b>Milk</b></p>");
        let mut context = context();
        context.options.bodies = vec![html];
        for class in [Class::Contacts, Class::Tasks] {
            let render = if class == Class::Tasks { tasks::render } else { contacts::render };
            let mut stored = None;
            for (sent, expected) in [
                (formatted.clone(), formatted.clone()),
                (text.body(b"Milk"), formatted.clone()),
                (text.body(b"Tea"), text.body(b"Tea")),
            ] {
                let data = ApplicationData.of([sent]);
                let content =
                    items::apply(class, &context, &edit(stored.as_deref(), &data)).unwrap();
                let back = render(&context, &StoredObject { content: &content, modified: 0 });
                assert!(back.unwrap().contains(&expected), "{class:?} {data:?}");
                stored = String::from_utf8(content).ok();
            }
        }
    }

    #[test]
    fn text_beyond_the_truncation_survives() {
        let stored = "The first line of a note that is rather long.\nThe second line.";
        let cut = BodyPreference { truncation: Some(44), ..BodyPreference::whole(BodyType::Text) };
        let known = &stored[..44];
        let restore = |sent: &str| restore_truncated(sent, stored, cut);
        assert_eq!(restore(known), stored);
        assert_eq!(restore(&known.replace("The", "A")), stored.replacen("The", "A", 1));
        assert_eq!(restore(&format!("{known} More")), format!("{stored} More"));
        assert_eq!(restore(&format!("{stored} More")), format!("{stored} More"));
        assert_eq!(restore("Replaced"), "Replaced");
        assert_eq!(
            restore_truncated("", stored, BodyPreference { all_or_none: true, ..cut }),
            stored
        );
    }
}
