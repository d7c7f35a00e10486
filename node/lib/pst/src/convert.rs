//! Converts items to MIME, iCalendar and vCard through the item model of `posthouse_exchange`.

mod attachments;
mod body;
mod contact;
mod event;
mod header;
mod lines;
mod mail;
mod meeting;
mod recurrence;
mod state;
mod task;
mod time_zone;

use std::{collections::BTreeSet, sync::LazyLock};

use posthouse_exchange::{
    appointment::Sensitivity,
    mapi::ItemField,
    meeting::uid_of,
    message::{Importance, Mailbox},
};
use posthouse_groupware::TimeZones;
use posthouse_mime::{compose::single_line, utc};

pub use self::state::MailState;
pub(crate) use self::{event::is_occurrence, mail::mail_key};
use crate::{
    ItemKind, Result, TargetUser,
    address::{KnownAddresses, Party, encapsulate},
    item::{Item, has_class},
    properties::Properties,
    tags,
};

static ZONES: LazyLock<TimeZones> = LazyLock::new(TimeZones::default);
/// The maximum length of a subject or name in a remark, in characters.
const MAX_LABEL_LENGTH: usize = 80;

/// Something that the converted item lacks, or that differs from the original.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Loss {
    #[error(
        "the file does not contain the attachment \"{0}\": it is a link, was not downloaded, or is damaged"
    )]
    MissingAttachment(String),
    #[error("the attachment \"{0}\" was left out, because it is nested too deeply")]
    NestedAttachment(String),
    #[error("the attachment \"{0}\" was left out, because the files of an event are limited to {limit} MB", limit = posthouse_groupware::js::MAX_ATTACHMENT_BYTES >> 20)]
    LargeAttachment(String),
    #[error(
        "the attachment \"{0}\" was left out, because contacts, tasks and notes cannot have attachments"
    )]
    UnsupportedAttachment(String),
    #[error("the body was left out, because its RTF is damaged or too large")]
    RtfBody,
    #[error("\"{0}\" was left out, because the file has no address for this attendee or member")]
    NoAddress(String),
    #[error("the recurrence is damaged, so only the first occurrence was imported")]
    Recurrence,
    #[error("the series follows a lunar calendar, and now follows the Gregorian calendar")]
    LunarCalendar,
    #[error(
        "{0} changed or deleted occurrences are as in the series, because there are too many or they are invalid"
    )]
    Exceptions(usize),
    #[error("the message lacks the details of the meeting, so it cannot be accepted or declined")]
    Meeting,
    #[error("the item is in Deleted Items, so it became a message with the item attached")]
    BecameMail,
    #[error("the item was imported without its calendar or contact data: {0}")]
    Unconvertible(crate::PstError),
    #[error("the field \"{0}\" was left out")]
    Field(&'static str),
}

/// Converts one item, and collects what is lost.
pub(crate) struct Converter<'a> {
    addresses: &'a KnownAddresses,
    user: &'a TargetUser,
    pub losses: Vec<Loss>,
    /// The names of those for whom only an X.500 address is known.
    pub unresolved: BTreeSet<String>,
}

impl<'a> Converter<'a> {
    pub(crate) fn new(addresses: &'a KnownAddresses, user: &'a TargetUser) -> Self {
        Self { addresses, user, losses: Vec::new(), unresolved: BTreeSet::new() }
    }

    /// Converts an item that is not mail.
    pub(crate) fn object(&mut self, item: Item, uid: &str) -> Result<Vec<u8>> {
        match ItemKind::of(&item.properties) {
            ItemKind::Event => self.event(item, uid),
            ItemKind::Contact if has_class(&item.properties, "IPM.DistList") => {
                self.group(&item, uid)
            }
            ItemKind::Contact => self.contact(item, uid),
            ItemKind::Task => self.task(&item, uid),
            ItemKind::Note | ItemKind::Mail => self.note(&item, uid),
        }
    }

    /// Returns `None` if the party has no address of any type.
    fn mailbox(&mut self, party: &Party) -> Option<Mailbox> {
        let address = self.addresses.resolve(party, self.user).or_else(|| {
            let x500 = party.x500.as_ref()?;
            self.unresolved.insert(shorten(if party.name.is_empty() { x500 } else { &party.name }));
            Some(encapsulate(x500))
        })?;
        Some(Mailbox { name: single_line(&party.name), address })
    }
}

/// Returns a hash of several values in hexadecimal.
pub(crate) fn digest<'b>(values: impl IntoIterator<Item = &'b [u8]>) -> String {
    let mut hasher = blake3::Hasher::new();
    for value in values {
        hasher.update(&(value.len() as u64).to_le_bytes()).update(value);
    }
    hasher.finalize().to_hex()[..32].to_owned()
}

/// Returns the UID by which other calendars know an event, or else one that does not change when the
/// item is edited or exported again.
pub(crate) fn uid(item: &Item) -> String {
    let properties = &item.properties;
    let ids = [ItemField::CleanGlobalObjectId, ItemField::GlobalObjectId];
    let stated = ids.into_iter().find_map(|field| uid_of(properties.binary(field)?));
    stated.map(|uid| single_line(&uid)).filter(|uid| !uid.is_empty()).unwrap_or_else(|| {
        let created = properties.time(ItemField::Created).unwrap_or(0).to_le_bytes();
        match properties.binary(tags::SEARCH_KEY) {
            Some(key) => digest([key]),
            None => digest([&created[..], name(item).as_bytes()]),
        }
    })
}

/// Returns the subject, or the name of a contact.
fn name(item: &Item) -> &str {
    let subject = item.subject();
    if subject.trim().is_empty() { item.properties.text(tags::DISPLAY_NAME) } else { subject }
}

fn shorten(text: &str) -> String {
    single_line(text).chars().take(MAX_LABEL_LENGTH).collect()
}

/// Identifies an item to the reader of a report.
pub(crate) fn label(item: &Item) -> String {
    let (noun, field) = match ItemKind::of(&item.properties) {
        ItemKind::Mail => ("message", Some(ItemField::Received)),
        ItemKind::Event => ("event", Some(ItemField::Start)),
        ItemKind::Contact => ("contact", None),
        ItemKind::Task => ("task", None),
        ItemKind::Note => ("note", None),
    };
    let date = field.and_then(|field| utc::format(item.properties.time(field)?, " of %Y-%m-%d"));
    format!("{noun} \"{}\"{}", shorten(name(item)), date.unwrap_or_default())
}

fn categories(properties: &Properties) -> Vec<String> {
    properties.texts(ItemField::Categories).map(str::to_owned).collect()
}

fn importance(properties: &Properties) -> Importance {
    match properties.integer(ItemField::Importance) {
        Some(0) => Importance::Low,
        Some(2) => Importance::High,
        _ => Importance::Normal,
    }
}

fn sensitivity(properties: &Properties) -> Sensitivity {
    match properties.integer(ItemField::Sensitivity) {
        Some(1 | 2) => Sensitivity::Private,
        Some(3) => Sensitivity::Confidential,
        _ if properties.is_true(ItemField::IsPrivate) => Sensitivity::Private,
        _ => Sensitivity::Normal,
    }
}

fn is_personal(properties: &Properties) -> bool {
    properties.integer(ItemField::Sensitivity) == Some(1)
        && !properties.is_true(ItemField::IsPrivate)
}
