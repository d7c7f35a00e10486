//! Parses real-world messages: header fields, addresses, parameters, dates and MIME parts.
//!
//! All components that inspect a message use this crate, so that they accept the same input.
//! Parsing is lenient, never fails and never modifies the message. [`TOLERANCES`] lists the
//! accepted deviations from the RFCs. Output is strictly conformant. The crate performs no I/O and
//! reads no clock.
//!
//! [`compose`] writes messages, and [`html`] sanitises HTML bodies for display.
//! [`utc`] has the calendar conversions that the date formats of all protocols share.
#![forbid(unsafe_code)]

mod address;
mod body_structure;
mod body_text;
mod calendar;
mod case;
mod charset;
pub mod compose;
mod date;
mod encoded_word;
pub mod fields;
mod header;
pub mod html;
mod importance;
mod media_type;
mod object_metadata;
mod organisational_domain;
mod params;
pub mod privacy;
mod quoted_printable;
pub mod rtf;
pub mod tnef;
mod tolerances;
pub mod utc;
pub mod utf7;

pub use address::{
    MailAddress, address_list, encode as encode_words, mailbox_list, parse_addresses,
    write as write_addresses,
};
pub use body_structure::{BodyPart, MailEnvelope, MessageStructure, base64};
pub use body_text::body_text;
pub use calendar::{calendar_part, may_have_calendar};
pub use case::fold_case;
pub use date::{Date, format_date};
pub use encoded_word::decode_words;
pub use fields::{Field, Fields};
pub use header::Header;
pub use importance::Importance;
pub use object_metadata::{ObjectKind, ObjectMetadata};
pub use organisational_domain::is_same_organisation;
pub use quoted_printable::{decode_q_encoding, decode_quoted_printable};
pub use tnef::{is_winmail_meeting, may_have_winmail};
pub use tolerances::{TOLERANCES, Tolerance};
