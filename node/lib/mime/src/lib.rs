//! Reading messages as they really are: header fields, addresses, parameters, dates and parts.
//!
//! Every part of the program that looks into a message does it with this crate, so that what is taken is the same everywhere.
//! Reading is tolerant and never fails; nothing here changes a byte of the message. [`TAKEN`] lists what is taken beside the
//! forms of the RFCs. What is written is strict. No IO, no clock.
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
