//! Finds the Internet addresses of senders and recipients. Within an Exchange organisation, an item
//! often has only their X.500 addresses, such as `/o=Example/ou=First Group/cn=Recipients/cn=anna`.

use std::{collections::HashMap, fmt::Write, sync::Arc};

use encoding_rs::Encoding;
use posthouse_exchange::{
    contact::Field,
    mapi::{ItemField, PropertyName::Tag},
    message::Mailbox,
};
use posthouse_mime::Header;

use crate::{
    cursor::{Cursor, utf16},
    properties::Properties,
};

/// The provider of an entry id that contains a name and an address (MS-OXCDATA §2.2.5.1).
pub(crate) const ONE_OFF_PROVIDER: &[u8] =
    b"\x81\x2b\x1f\xa4\xbe\xa3\x10\x19\x9d\x6e\x00\xdd\x01\x0f\x54\x02";
/// The provider of an entry id that contains an X.500 address (MS-OXCDATA §2.2.5.2).
const ADDRESS_BOOK_PROVIDER: &[u8] =
    b"\xdc\xa7\x40\xc8\xc0\x42\x10\x1a\xb4\xb9\x08\x00\x2b\x2f\xe1\x82";
const ONE_OFF_IS_UNICODE: u16 = 0x8000;
/// The maximum number of addresses that are learnt from one file.
const MAX_KNOWN: usize = 100_000;
const MAX_ADDRESS_LENGTH: usize = 512;

/// Returns the Internet address for an X.500 address, which is passed in lower case.
pub type AddressResolver = Arc<dyn Fn(&str) -> Option<String> + Send + Sync>;

/// The user for whom a file is imported.
#[derive(Clone, Default)]
pub struct TargetUser {
    /// The user's addresses. The primary one comes first.
    pub addresses: Vec<String>,
    /// Looks up X.500 addresses in the user's directory. It takes precedence over other items of
    /// the file, whose addresses may be out of date.
    pub resolver: Option<AddressResolver>,
}

/// The ids of the properties that describe one sender or recipient.
#[derive(Clone, Copy)]
pub(crate) struct PartyTags {
    name: u16,
    smtp_address: u16,
    /// An address of any type.
    address: u16,
    entry_id: u16,
}

impl PartyTags {
    pub(crate) const AUTHOR: Self = Self::new(0x0042, 0x5D02, 0x0065, 0x0041);
    pub(crate) const SENDER: Self = Self::new(0x0C1A, 0x5D01, 0x0C1F, 0x0C19);
    pub(crate) const RECIPIENT: Self = Self::new(0x3001, 0x39FE, 0x3003, 0x0FFF);
    const RECEIVER: Self = Self::new(0x0040, 0x5D07, 0x0076, 0x003F);
    const REPRESENTED_RECEIVER: Self = Self::new(0x0044, 0x5D08, 0x0078, 0x0043);

    const fn new(name: u16, smtp_address: u16, address: u16, entry_id: u16) -> Self {
        Self { name, smtp_address, address, entry_id }
    }
}

/// A sender, recipient or group member as the file describes it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Party {
    pub name: String,
    pub smtp: Option<String>,
    pub x500: Option<String>,
}

impl Party {
    /// Takes the first address of each type from `addresses`.
    pub(crate) fn new<'a>(name: &str, addresses: impl IntoIterator<Item = &'a str>) -> Self {
        let mut party = Self { name: unquote(name).to_owned(), ..Self::default() };
        for address in addresses.into_iter().map(unquote) {
            let is_forbidden = |c: char| c.is_whitespace() || c.is_control() || "<>".contains(c);
            if address.len() > MAX_ADDRESS_LENGTH {
                continue;
            } else if address.starts_with('/') {
                party.x500.get_or_insert_with(|| address.to_owned());
            } else if address.contains('@') && !address.contains(is_forbidden) {
                party.smtp.get_or_insert_with(|| address.to_owned());
            }
        }
        party
    }

    pub(crate) fn read(
        properties: &Properties,
        tags: PartyTags,
        encoding: &'static Encoding,
    ) -> Self {
        let entry = properties.binary(Tag(tags.entry_id));
        let entry = entry.and_then(|id| Self::from_entry_id(id, encoding)).unwrap_or_default();
        let own = [tags.smtp_address, tags.address].map(|tag| properties.text(Tag(tag)));
        let name = properties.texts(Tag(tags.name)).next().unwrap_or(&entry.name);
        let addresses = own.into_iter().chain(entry.smtp.as_deref()).chain(entry.x500.as_deref());
        let party = Self::new(name, addresses);
        // An address that was typed into a draft is only a name until Outlook has resolved it.
        if party.has_address() { party } else { Self::new(name, [name]) }
    }

    pub(crate) fn from_entry_id(id: &[u8], encoding: &'static Encoding) -> Option<Self> {
        let id = id.get(4..)?;
        if let Some(rest) = id.strip_prefix(ADDRESS_BOOK_PROVIDER) {
            let address = rest.get(8..)?.split(|byte| *byte == 0).next()?;
            return Some(Self::new("", [&*String::from_utf8_lossy(address)]));
        }
        let mut rest = Cursor(id.strip_prefix(ONE_OFF_PROVIDER)?.get(2..)?);
        let strings = match rest.u16()? & ONE_OFF_IS_UNICODE {
            0 => encoding.decode_without_bom_handling(rest.0).0.into_owned(),
            _ => utf16(rest.0),
        };
        // The type of the address lies between the name and the address.
        let mut strings = strings.split('\0');
        Some(Self::new(strings.next()?, strings.nth(1)))
    }

    pub(crate) fn has_address(&self) -> bool {
        self.smtp.is_some() || self.x500.is_some()
    }
}

fn unquote(text: &str) -> &str {
    let text = text.trim();
    text.strip_prefix('\'').and_then(|rest| rest.strip_suffix('\'')).unwrap_or(text)
}

/// The Internet addresses that the items of a file give for X.500 addresses.
#[derive(Default)]
pub(crate) struct KnownAddresses(HashMap<String, String>);

impl KnownAddresses {
    pub(crate) fn learn(
        &mut self,
        item: &Properties,
        recipients: &[Properties],
        encoding: &'static Encoding,
    ) {
        use PartyTags as Tags;
        let own = [Tags::AUTHOR, Tags::SENDER, Tags::RECEIVER, Tags::REPRESENTED_RECEIVER];
        let own = own.map(|tags| Party::read(item, tags, encoding));
        let author = own[0].x500.as_ref().map(|address| address.to_lowercase());
        let recipients = recipients.iter().map(|row| Party::read(row, Tags::RECIPIENT, encoding));
        let email = |slot| Party::new("", item.texts(ItemField::Contact(Field::Email(slot))));
        for party in own.into_iter().chain(recipients).chain((0..3).map(email)) {
            if let Some((x500, smtp)) = party.x500.zip(party.smtp) {
                self.insert(x500.to_lowercase(), smtp);
            }
        }
        if let Some(author) = author.filter(|author| !self.0.contains_key(author))
            && let Some(smtp) = author_in_header(item)
        {
            self.insert(author, smtp);
        }
    }

    fn insert(&mut self, x500: String, smtp: String) {
        if self.0.len() < MAX_KNOWN && !smtp.starts_with("IMCEAEX-") {
            self.0.insert(x500, smtp);
        }
    }

    pub(crate) fn resolve(&self, party: &Party, user: &TargetUser) -> Option<String> {
        party.smtp.clone().or_else(|| {
            let x500 = party.x500.as_ref()?.to_lowercase();
            let from_directory = user.resolver.as_ref().and_then(|resolve| resolve(&x500));
            from_directory.or_else(|| self.0.get(&x500).cloned())
        })
    }
}

fn author_in_header(item: &Properties) -> Option<String> {
    let header = Header::parse(transport_header(item).as_bytes());
    let from = Mailbox::parse_list(&header.text(&header.all("From").next()?));
    Party::new("", [from.first()?.address.as_str()]).smtp
}

/// Returns the header with which a message arrived, which may be empty.
pub(crate) fn transport_header(item: &Properties) -> &str {
    let text = item.text(ItemField::TransportHeaders).trim_start();
    match text.strip_prefix("Microsoft Mail Internet Headers") {
        Some(rest) => rest.split_once('\n').map_or("", |(_, header)| header.trim_start()),
        None => text,
    }
}

/// Returns the Internet address in which Exchange encapsulates an X.500 address, with a domain that
/// cannot exist (RFC 2606).
pub(crate) fn encapsulate(x500: &str) -> String {
    let mut address = String::from("IMCEAEX-");
    for byte in x500.bytes() {
        match byte {
            b'/' => address.push('_'),
            b'=' | b'-' => address.push(byte.into()),
            _ if byte.is_ascii_alphanumeric() => address.push(byte.into()),
            _ => _ = write!(address, "+{byte:02X}"),
        }
    }
    address + "@x500.invalid"
}
