//! The properties that contacts, tasks and notes have in common.

use posthouse_exchange::{
    appointment::Sensitivity,
    formatted_notes,
    message::html_to_text,
    note::{NoteBody, is_rendering_of, text_to_html},
};

use crate::{
    edit::{Edit, parse_enumerated},
    error::Result,
    xml::ElementExt,
};

/// Evolution sends `Personal` for what it has read as `Confidential`.
pub const SENSITIVITIES: [(&str, Sensitivity); 4] = [
    ("Normal", Sensitivity::Normal),
    ("Private", Sensitivity::Private),
    ("Confidential", Sensitivity::Confidential),
    ("Personal", Sensitivity::Confidential),
];

pub fn parse_sensitivity(edit: &Edit<'_>) -> Result<Option<Sensitivity>> {
    parse_enumerated(edit, "Sensitivity", &SENSITIVITIES)
}

/// The notes of a contact or a task.
pub struct Notes {
    pub text: String,
    html: Option<String>,
}

/// Adds the formatting of new notes to an object that has their text.
pub fn with_formatting(content: Vec<u8>, notes: Option<Notes>) -> Vec<u8> {
    match notes {
        Some(Notes { text, html }) => formatted_notes::write(content, &text, html.as_deref()),
        None => content,
    }
}

/// The body that a client has sent.
pub struct BodyChange {
    content: String,
    is_html: bool,
    appends: bool,
}

impl BodyChange {
    pub fn parse(edit: &Edit<'_>) -> Option<Self> {
        let (change, content) = edit.field("Body").zip(edit.text("Body"))?;
        let format = change.value.and_then(|body| body.attribute_named("BodyType"));
        Some(Self { content, is_html: format == Some("HTML"), appends: change.appends })
    }

    /// Returns the new notes of the contact or task `content`, whose present ones are `stored`.
    pub fn into_notes(self, content: &[u8], stored: &str) -> Notes {
        let stored_html = formatted_notes::read(content, stored);
        if self.appends && !self.is_html && stored_html.is_none() {
            return Notes { text: [stored, &self.content].concat(), html: None };
        }
        match self.into_formatted(&stored_html.unwrap_or_else(|| text_to_html(stored))) {
            NoteBody::Text(text) => Notes { text, html: None },
            NoteBody::Html(html) => {
                let is_unchanged = is_rendering_of(&html, stored);
                let text = if is_unchanged { stored.to_owned() } else { html_to_text(&html) };
                Notes { text, html: Some(html) }
            }
        }
    }

    /// Returns the new body of a sticky note.
    pub fn into_formatted(self, stored_html: &str) -> NoteBody {
        match (self.appends, self.is_html) {
            (false, false) => NoteBody::Text(self.content),
            (false, true) => NoteBody::Html(self.content),
            (true, false) => NoteBody::Html([stored_html, &text_to_html(&self.content)].concat()),
            (true, true) => NoteBody::Html([stored_html, &self.content].concat()),
        }
    }
}

/// Returns whether the text of an out-of-office reply, which does not state its format, is HTML.
pub fn is_html_reply(message: &str) -> bool {
    let lower = message.to_ascii_lowercase();
    ["</", "<br>", "<br/", "<br "].iter().any(|markup| lower.contains(markup))
}
