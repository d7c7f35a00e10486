//! Reads the sender, the recipients and the subject of a TNEF message. An embedded message has no
//! MIME header, so these properties take its place.

use std::collections::HashMap;

use encoding_rs::Encoding;

use super::{
    Tnef,
    properties::{self, Property, take_u32},
    reader::is_token,
};

/// Property ids (MS-OXPROPS).
const SUBJECT: u32 = 0x0037;
const TRANSPORT_MESSAGE_HEADERS: u32 = 0x007d;
const RECIPIENT_TYPE: u32 = 0x0c15;
const INTERNET_MESSAGE_ID: u32 = 0x1035;
const CLIENT_SUBMIT_TIME: u32 = 0x0039;
const MESSAGE_DELIVERY_TIME: u32 = 0x0e06;

/// The ids of the properties that describe a mailbox.
struct MailboxIds {
    name: u32,
    smtp_address: u32,
    /// The address in the sender's system, which is an X.500 name within Exchange.
    native_address: u32,
}

const AUTHOR: MailboxIds =
    MailboxIds { name: 0x0042, smtp_address: 0x5d02, native_address: 0x0065 };
const SENDER: MailboxIds =
    MailboxIds { name: 0x0c1a, smtp_address: 0x5d01, native_address: 0x0c1f };
const RECIPIENT: MailboxIds =
    MailboxIds { name: 0x3001, smtp_address: 0x39fe, native_address: 0x3003 };

/// The number of seconds from 1601, where MAPI times begin, to 1970.
const UNIX_EPOCH: u64 = 11_644_473_600;
const TICKS_PER_SECOND: u64 = 10_000_000;

/// The properties of a TNEF message that correspond to header fields.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TnefEnvelope {
    /// The header with which the message arrived from the Internet. It is empty for other messages.
    pub transport_header: String,
    pub subject: String,
    pub from: Option<TnefMailbox>,
    pub to: Vec<TnefMailbox>,
    pub cc: Vec<TnefMailbox>,
    /// The time of sending, or else of delivery, in seconds since the Unix epoch.
    pub date: Option<u64>,
    pub message_id: Option<String>,
}

/// A sender or recipient. It has a name, an address or both.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TnefMailbox {
    pub name: String,
    /// The SMTP address, which is safe in a header field.
    pub address: Option<String>,
}

/// The properties of a message or of a recipient.
struct Row<'a> {
    properties: HashMap<u32, Property<'a>>,
    encoding: &'static Encoding,
}

impl<'a> Row<'a> {
    /// Takes a property list. A malformed list yields its beginning and consumes all input.
    fn take(input: &mut &'a [u8], encoding: &'static Encoding) -> Self {
        let mut found = HashMap::new();
        if properties::take_list(input, |one| _ = found.insert(one.id, one)).is_none() {
            *input = &[];
        }
        Self { properties: found, encoding }
    }

    fn text(&self, id: u32) -> Option<String> {
        Some(self.properties.get(&id)?.text(self.encoding)).filter(|text| !text.trim().is_empty())
    }

    fn time(&self, id: u32) -> Option<u64> {
        let ticks = u64::from_le_bytes(self.properties.get(&id)?.value.try_into().ok()?);
        (ticks / TICKS_PER_SECOND).checked_sub(UNIX_EPOCH)
    }

    fn mailbox(&self, ids: &MailboxIds) -> Option<TnefMailbox> {
        let is_address = |text: &String| text.contains('@') && is_token(text, "@'=&#/");
        let address = [ids.smtp_address, ids.native_address]
            .into_iter()
            .find_map(|id| self.text(id).filter(is_address));
        let name = self.text(ids.name).unwrap_or_default();
        (address.is_some() || !name.is_empty()).then_some(TnefMailbox { name, address })
    }
}

impl Tnef<'_> {
    /// Decodes the envelope. Blind copies are omitted.
    pub fn envelope(&self) -> TnefEnvelope {
        let message = Row::take(&mut &*self.properties, self.encoding);
        let legacy_subject = || properties::decode(self.legacy_subject, self.encoding);
        let mut envelope = TnefEnvelope {
            transport_header: message.text(TRANSPORT_MESSAGE_HEADERS).unwrap_or_default(),
            subject: message.text(SUBJECT).unwrap_or_else(legacy_subject),
            from: message.mailbox(&AUTHOR).or_else(|| message.mailbox(&SENDER)),
            date: message.time(CLIENT_SUBMIT_TIME).or(message.time(MESSAGE_DELIVERY_TIME)),
            message_id: message.text(INTERNET_MESSAGE_ID),
            ..TnefEnvelope::default()
        };
        let mut table = self.recipients;
        let _row_count = take_u32(&mut table);
        while !table.is_empty() {
            let row = Row::take(&mut table, self.encoding);
            // The upper bits are flags (MS-OXOMSG §2.2.3.1).
            let kind = row.properties.get(&RECIPIENT_TYPE).and_then(Property::integer);
            match kind.map(|kind| kind & 0xf) {
                Some(1) => envelope.to.extend(row.mailbox(&RECIPIENT)),
                Some(2) => envelope.cc.extend(row.mailbox(&RECIPIENT)),
                _ => {}
            }
        }
        envelope
    }
}
