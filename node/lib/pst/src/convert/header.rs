//! Builds the header of a message. The header with which it arrived is kept if the item has it, and
//! the item's properties supply whatever is missing.

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_exchange::{
    appointment::Sensitivity,
    mapi::ItemField,
    message::{Importance, Mailbox},
};
use posthouse_mime::{
    Field, Header, MailAddress,
    compose::{MimeWriter, format_text, single_line},
    format_date, write_addresses,
};

use super::{Converter, importance, is_personal, name, sensitivity, state::arrival_time};
use crate::{
    address::{Party, PartyTags, transport_header},
    cursor::Cursor,
    item::Item,
    tags,
};

pub(super) const TO: i32 = 1;
pub(super) const CC: i32 = 2;
pub(super) const BCC: i32 = 3;
/// The bits of a recipient's type that are not flags.
pub(super) const TYPE_MASK: i32 = 0x0f;
const ADDRESS_FIELDS: [&str; 6] = ["From", "Sender", "Reply-To", "To", "Cc", "Bcc"];

/// Returns whether a field of the original header still applies. The content is rebuilt, and
/// some versions of Exchange write X.500 addresses or bare names into the address fields.
fn is_kept(header: &Header<'_>, field: &Field<'_>) -> bool {
    let name = field.name.to_ascii_lowercase();
    if ADDRESS_FIELDS.iter().any(|known| field.is(known)) {
        let text = header.text(field);
        let has_domains = || Mailbox::parse_list(&text).iter().all(|one| one.address.contains('@'));
        return text.contains('@') && has_domains() || text.trim_end().ends_with(';');
    }
    let describes_content = name.starts_with("content-") && name != "content-language";
    !describes_content && !["mime-version", "x-ms-tnef-correlator"].contains(&name.as_str())
}

pub(super) fn author(item: &Item) -> Party {
    let author = Party::read(&item.properties, PartyTags::AUTHOR, item.encoding);
    let sender = Party::read(&item.properties, PartyTags::SENDER, item.encoding);
    let is_less_complete =
        !author.has_address() && (author.name.is_empty() || author.name == sender.name);
    if is_less_complete { sender } else { author }
}

pub(super) fn recipients(item: &Item, kind: i32) -> Vec<Party> {
    let rows = item.recipients.iter();
    let rows =
        rows.filter(|row| row.integer(tags::RECIPIENT_TYPE).unwrap_or(TO) & TYPE_MASK == kind);
    rows.map(|row| Party::read(row, PartyTags::RECIPIENT, item.encoding)).collect()
}

/// Returns the recipients of one type, or their names if the item has no recipient table.
fn recipients_or_names(item: &Item, kind: i32, names: ItemField) -> Vec<Party> {
    if !item.recipients.is_empty() {
        return recipients(item, kind);
    }
    item.properties.text(names).split(';').map(|name| Party::new(name, [name])).collect()
}

/// Reads a FlatEntryList (MS-OXCDATA §2.3.3).
fn reply_recipients(item: &Item) -> Vec<Party> {
    let mut list =
        Cursor::at(item.properties.binary(tags::REPLY_RECIPIENTS).unwrap_or_default(), 8);
    let entries = std::iter::from_fn(|| {
        let entry = list.counted()?;
        list.take(entry.len().next_multiple_of(4) - entry.len());
        Some(entry)
    });
    entries.filter_map(|entry| Party::from_entry_id(entry, item.encoding)).collect()
}

/// Returns the fields other than addresses that follow from the properties. Some may be empty.
fn plain_fields(item: &Item) -> [(&'static str, String); 8] {
    let properties = &item.properties;
    let date = properties.time(ItemField::Sent).or_else(|| arrival_time(item));
    let id = |field| single_line(properties.text(field));
    let index = properties.binary(ItemField::ConversationIndex).unwrap_or_default();
    let importance = match importance(properties) {
        Importance::Low => "low",
        Importance::Normal => "",
        Importance::High => "high",
    };
    let sensitivity = match sensitivity(properties) {
        Sensitivity::Normal => "",
        Sensitivity::Private if is_personal(properties) => "Personal",
        Sensitivity::Private => "Private",
        Sensitivity::Confidential => "Company-Confidential",
    };
    [
        ("Subject", format_text(name(item))),
        ("Date", date.and_then(|date| date.try_into().ok()).map(format_date).unwrap_or_default()),
        ("Message-ID", id(ItemField::MessageId)),
        ("In-Reply-To", id(ItemField::InReplyTo)),
        ("References", id(ItemField::References)),
        ("Thread-Index", STANDARD.encode(index)),
        ("Importance", importance.into()),
        ("Sensitivity", sensitivity.into()),
    ]
}

impl Converter<'_> {
    /// Returns all fields other than those of the content, without the blank line.
    pub(super) fn header(&mut self, item: &Item) -> Vec<u8> {
        let original = transport_header(&item.properties).replace('\0', "");
        let original = Header::parse(original.as_bytes());
        let kept: Vec<_> = original.fields().filter(|field| is_kept(&original, field)).collect();
        let mut writer = MimeWriter::new();
        for field in &kept {
            for line in String::from_utf8_lossy(field.raw).lines() {
                writer = writer.formatted_fields(line).formatted_fields("\r\n");
            }
        }
        let is_missing = |name: &&str| !kept.iter().any(|field| field.is(name));
        let mut fields: Vec<_> = ADDRESS_FIELDS
            .into_iter()
            .filter(is_missing)
            .map(|name| (name, self.addresses_in(item, name)))
            .collect();
        fields.extend(plain_fields(item).into_iter().filter(|(name, _)| is_missing(name)));
        for (name, value) in fields.iter().filter(|(_, value)| !value.is_empty()) {
            writer = writer.field(name, value);
        }
        let mut header = writer.field("MIME-Version", "1.0").verbatim_body(b"");
        header.truncate(header.len() - b"\r\n".len());
        header
    }

    /// Returns the value of one of [`ADDRESS_FIELDS`].
    fn addresses_in(&mut self, item: &Item, field: &str) -> String {
        let parties = match field {
            "From" => vec![author(item)],
            "Sender" => Vec::from_iter(self.delegate(item)),
            "Reply-To" => reply_recipients(item),
            "To" => recipients_or_names(item, TO, ItemField::DisplayTo),
            "Cc" => recipients_or_names(item, CC, ItemField::DisplayCc),
            _ => recipients_or_names(item, BCC, ItemField::DisplayBcc),
        };
        let list: Vec<_> = parties.iter().flat_map(|party| self.list_entries(party)).collect();
        write_addresses(&list)
    }

    /// Returns the sender if it is not the author.
    fn delegate(&self, item: &Item) -> Option<Party> {
        let author = author(item);
        let sender = Party::read(&item.properties, PartyTags::SENDER, item.encoding);
        let identity = |party: &Party| {
            let address = self.addresses.resolve(party, self.user).or_else(|| party.x500.clone());
            address.map(|address| address.to_lowercase())
        };
        (sender.has_address() && identity(&sender) != identity(&author)).then_some(sender)
    }

    /// A name without an address becomes an empty group (RFC 6854).
    fn list_entries(&mut self, party: &Party) -> Vec<MailAddress> {
        let Some(Mailbox { name, address }) = self.mailbox(party) else {
            let group = |mailbox| MailAddress { name: None, mailbox, host: None };
            let name = single_line(&party.name);
            return if name.is_empty() { Vec::new() } else { vec![group(Some(name)), group(None)] };
        };
        let (local, host) = address.rsplit_once('@').unwrap_or((&address, ""));
        let name = Some(name).filter(|name| *name != address);
        vec![MailAddress { name, mailbox: Some(local.into()), host: Some(host.into()) }]
    }
}
