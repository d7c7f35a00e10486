//! Converts between MIME messages and JMAP Email objects. This module does not access the store or
//! the clock.

pub(super) mod compose;
mod displayed_form;
pub(super) mod header_writer;
pub(super) mod headers;
mod parsed;
pub(super) mod properties;

pub(super) use displayed_form::DISPLAYED_FORM;
pub(super) use parsed::{LeafPart, ParsedMessage, content_id, media_type, sniff_inline_type};
