//! The formatted notes of a contact or a task, which are stored beside their plain text.

use posthouse_groupware::{Calendar, Card, escape_text};

use crate::{
    merge::{clean, is_card, is_same_text, replace_lines},
    message::html_to_text,
    note::{is_rendering_of, text_to_html},
};

const PROPERTY: &str = "X-ALT-DESC";

/// Returns whether `html` is a formatted form of `plain`. It is not once a client has changed only
/// the plain text.
pub(crate) fn is_current(html: &str, plain: &str) -> bool {
    is_same_text(&html_to_text(html), plain) || is_rendering_of(html, plain)
}

fn stored(content: &[u8]) -> Option<String> {
    match is_card(content) {
        true => Card::parse(content).ok()?.root().text(PROPERTY).map(String::from),
        false => Calendar::parse(content).ok()?.items().next()?.text(PROPERTY).map(String::from),
    }
}

/// Returns the HTML of the notes whose text is `plain`, if they have any formatting.
pub fn read(content: &[u8], plain: &str) -> Option<String> {
    stored(content).filter(|html| is_current(html, plain))
}

/// Returns the object after a client has set its notes to `plain`, with or without formatting.
pub fn write(content: Vec<u8>, plain: &str, html: Option<&str>) -> Vec<u8> {
    let stored = stored(&content);
    let current = stored.as_deref().filter(|html| is_current(html, plain));
    let has_formatting = |html: &&str| !is_same_text(html, &text_to_html(plain));
    let new = match html {
        Some(html) if current.is_some_and(|current| is_same_text(current, html)) => current,
        // Clients put even empty notes into a document.
        Some(_) => html.filter(has_formatting).filter(|_| !plain.trim().is_empty()),
        None => current,
    };
    if new == stored.as_deref() {
        return content;
    }
    let line =
        new.map(|html| format!("{PROPERTY};FMTTYPE=text/html:{}", escape_text(&clean(html))));
    let component = if is_card(&content) { "VCARD" } else { "VTODO" };
    replace_lines(&content, component, Some(PROPERTY), line.as_slice())
}
