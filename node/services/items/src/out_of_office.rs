//! Reduces a client's out-of-office settings to the reply of the web UI and of JMAP.
//!
//! That reply has one text for all external senders. A client that reads its settings
//! receives what was stored.

use posthouse_exchange::{merge::is_same_text, message::html_to_text, note::is_rendering_of};
use posthouse_filter::rules::{OutOfOffice, OutOfOfficeError};

use crate::{ItemError, Result};

/// A period must have both ends, so an open one is sent as 2000-01-01 or 2100-01-01.
const OPEN_START: i64 = 946_684_800;
/// The end of a period that does not end.
pub const OPEN_END: i64 = 4_102_444_800;

/// Returns the start and the end of the reply's period, if it has either.
pub fn closed_period(reply: &OutOfOffice) -> Option<(i64, i64)> {
    let (start, end) = reply.period();
    start.or(end).map(|_| (start.unwrap_or(OPEN_START), end.unwrap_or(OPEN_END)))
}

/// Enables the reply for a period, which must not be empty.
pub fn schedule(reply: &mut OutOfOffice, start: i64, end: i64) -> Result<()> {
    if start >= end {
        return Err(ItemError::Malformed);
    }
    reply.enabled = true;
    reply.set_period((start != OPEN_START).then_some(start), (end != OPEN_END).then_some(end));
    Ok(())
}

/// Returns the text that external senders receive.
pub fn external_text(reply: &OutOfOffice) -> &str {
    if reply.outside.trim().is_empty() { &reply.text } else { &reply.outside }
}

/// Returns the plain text of a client's message, or `None` if it is blank. A message that the client
/// returns unchanged keeps the `stored` text.
pub fn plain_text(message: &str, is_html: bool, stored: &str) -> Option<String> {
    let text = match is_html {
        true if is_rendering_of(message, stored) => stored.to_owned(),
        true => html_to_text(message),
        false if is_same_text(message, stored) => stored.to_owned(),
        false => message.to_owned(),
    };
    (!text.trim().is_empty()).then_some(text)
}

/// Sets the texts that are given. The external text is stored only if it differs from the internal one.
pub fn set_texts(reply: &mut OutOfOffice, internal: Option<String>, external: Option<String>) {
    if let Some(text) = internal {
        reply.text = text;
    }
    if let Some(text) = external.filter(|text| text != external_text(reply)) {
        reply.outside = if text == reply.text { String::new() } else { text };
    }
}

/// Stores a reply. If it is too large, the styles and comments that Word adds are removed first,
/// because the user cannot remove them.
pub fn with_fitting_html<T>(
    reply: OutOfOffice,
    store: impl Fn(OutOfOffice) -> Result<T, OutOfOfficeError>,
) -> Result<T, OutOfOfficeError> {
    match store(reply.clone()) {
        Err(OutOfOfficeError::InvalidText(_)) => {
            let mut cleaner = ammonia::Builder::default();
            cleaner.add_generic_attributes(["style"]);
            let clean =
                |html: &Option<String>| html.as_deref().map(|it| cleaner.clean(it).to_string());
            let (html, outside_html) = (clean(&reply.html), clean(&reply.outside_html));
            store(OutOfOffice { html, outside_html, ..reply })
        }
        result => result,
    }
}
