//! Parses real-world messages: header fields, addresses, parameters, dates and MIME parts.
//!
//! All components that inspect a message use this crate, so that they accept the same input.
//! Parsing is lenient, never fails and never modifies the message. [`TOLERANCES`] lists the
//! accepted deviations from the RFCs. Output is strictly conformant. The crate performs no I/O and
//! reads no clock.
#![forbid(unsafe_code)]

mod address;
mod calendar;
mod charset;
mod date;
mod encoded;
pub mod fields;
mod media;
mod object;
mod params;
mod structure;
mod taken;
pub mod utf7;

pub use address::{
    address_list, addresses, encode as encode_words, mailbox_list, write as write_addresses,
};
pub use calendar::{calendar, has_calendar, has_winmail, is_winmail_meeting};
pub use date::{Date, date_time};
pub use encoded::{decode_words, quoted_printable};
pub use fields::{Field, Fields, Header};
pub use object::{Facts, ObjectKind};
pub use structure::{MailAddress, MailEnvelope, Part, Structure, base64};
pub use taken::{TAKEN, Taken};
