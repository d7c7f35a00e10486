//! Converts between MIME messages and JMAP Email objects. This module does not access the store or
//! the clock.

pub(super) mod compose;
pub(super) mod fields;
mod letter;
pub(super) mod properties;
pub(super) mod write;

pub(super) use letter::{Leaf, Letter, content_id, media_type, shown_type};
