//! The MAPI properties whose values follow from the item model (MS-OXPROPS). They are never stored.

use jiff::{Timestamp, tz::TimeZone};
use posthouse_exchange::{meeting::global_object_id, message::MessageState};
use posthouse_items::{Class, mail::state_of};

use self::Source::{Computed, Field, Index, State};
use super::{ExtendedUri, Subject};
use crate::{
    ids::VirtualFolder,
    lookup::{Folder, Item},
    xml::{Xml, parse_time, t},
};

pub(crate) const IMPORTANCES: &[&str] = &["Low", "Normal", "High"];
pub(crate) const SENSITIVITIES: &[&str] = &["Normal", "Personal", "Private", "Confidential"];
const BUSY_STATES: &[&str] = &["Free", "Tentative", "Busy", "OOF", "WorkingElsewhere"];
const RESPONSES: &[&str] =
    &["Unknown", "Organizer", "Tentative", "Accept", "Decline", "NoResponseReceived"];
const TASK_STATES: &[&str] =
    &["NotStarted", "InProgress", "Completed", "WaitingOnOthers", "Deferred"];

#[derive(Clone, Copy)]
pub(crate) enum Source {
    /// The text below an element. Of several paths, the first one that exists counts.
    Field(&'static str),
    /// The position of a field's text in a list.
    Index(&'static str, &'static [&'static str]),
    /// A function of the flags of a message, other than its read state and its categories.
    State(fn(&MessageState) -> Option<u16>),
    /// A function of the subject and of the named fields.
    Computed(&'static str, fn(Subject<'_>, &Xml) -> Option<String>),
}

/// The key of an [`ExtendedUri`] with its source.
type Table = &'static [(&'static str, Source)];

const FOLDER: Table = &[
    ("0x0E08 Integer", Computed("", |one, _| Some(size(one)?.min(0x7fff_ffff).to_string()))),
    ("0x0E08 Long", Computed("", |one, _| Some(size(one)?.to_string()))),
    ("0x3001 String", Field("DisplayName")),
    ("0x3601 Integer", Computed("", folder_type)),
    ("0x3602 Integer", Field("TotalCount")),
    ("0x3603 Integer", Field("UnreadCount")),
    ("0x360A Boolean", Computed("ChildFolderCount", has_subfolders)),
    ("0x3613 String", Field("FolderClass")),
    ("0x6638 Integer", Field("ChildFolderCount")),
];
const ITEM: Table = &[
    ("0x0017 Integer", Index("Importance", IMPORTANCES)),
    ("0x001A String", Field("ItemClass")),
    ("0x0036 Integer", Index("Sensitivity", SENSITIVITIES)),
    ("0x0037 String", Field("Subject")),
    ("0x0039 SystemTime", Field("DateTimeSent")),
    ("0x0E06 SystemTime", Field("DateTimeReceived")),
    ("0x0E07 Integer", Computed("IsRead IsDraft HasAttachments IsFromMe", message_flags)),
    ("0x0E08 Integer", Field("Size")),
    ("0x0E08 Long", Field("Size")),
    ("0x0E1B Boolean", Field("HasAttachments")),
    ("0x3007 SystemTime", Field("DateTimeCreated")),
    ("0x3008 SystemTime", Field("LastModifiedTime")),
    ("PublicStrings 'Keywords' StringArray", Field("Categories")),
];
const MAIL: Table = &[
    ("0x0023 Boolean", Field("IsDeliveryReceiptRequested")),
    ("0x0029 Boolean", Field("IsReadReceiptRequested")),
    ("0x0042 String", Field("From/Mailbox/Name")),
    ("0x0065 String", Field("From/Mailbox/EmailAddress")),
    ("0x0070 String", Field("ConversationTopic")),
    ("0x0071 Binary", Field("ConversationIndex")),
    ("0x007D String", Computed("InternetMessageHeaders", transport_headers)),
    ("0x0C1A String", Field("Sender/Mailbox/Name From/Mailbox/Name")),
    ("0x0C1F String", Field("Sender/Mailbox/EmailAddress From/Mailbox/EmailAddress")),
    ("0x0E02 String", Field("DisplayBcc")),
    ("0x0E03 String", Field("DisplayCc")),
    ("0x0E04 String", Field("DisplayTo")),
    ("0x0E1D String", Field("ConversationTopic")),
    ("0x0E69 Boolean", Field("IsRead")),
    ("0x1000 String", Field("TextBody")),
    ("0x1035 String", Field("InternetMessageId")),
    ("0x1039 String", Field("References")),
    ("0x1042 String", Field("InReplyTo")),
    // The icon index, the last verb and the flag status.
    ("0x1080 Integer", State(|state| by_last_verb(state, 0x105, 0x106))),
    ("0x1081 Integer", State(|state| by_last_verb(state, 102, 104))),
    ("0x1090 Integer", State(|state| state.is_flagged.then_some(2))),
    ("0x5D01 String", Field("Sender/Mailbox/EmailAddress From/Mailbox/EmailAddress")),
    ("0x5D02 String", Field("From/Mailbox/EmailAddress")),
];
/// The properties of events and of meeting messages.
const MEETING: Table = &[
    ("0x0060 SystemTime", Field("Start")),
    ("0x0061 SystemTime", Field("End")),
    ("Appointment 0x8201 Integer", Field("AppointmentSequenceNumber")),
    ("Appointment 0x8205 Integer", Index("LegacyFreeBusyStatus", BUSY_STATES)),
    ("Appointment 0x8208 String", Field("Location")),
    ("Appointment 0x820D SystemTime", Field("Start")),
    ("Appointment 0x820E SystemTime", Field("End")),
    ("Appointment 0x8215 Boolean", Field("IsAllDayEvent")),
    ("Appointment 0x8217 Integer", Field("AppointmentState")),
    ("Appointment 0x8218 Integer", Index("MyResponseType", RESPONSES)),
    // The GlobalObjectId and its clean form.
    ("Meeting 0x0003 Binary", Computed("UID RecurrenceId", |_, fields| object_id(fields, true))),
    ("Meeting 0x0023 Binary", Computed("UID", |_, fields| object_id(fields, false))),
];
const REMINDER: Table = &[
    ("Common 0x8501 Integer", Field("ReminderMinutesBeforeStart")),
    ("Common 0x8502 SystemTime", Field("ReminderDueBy")),
    ("Common 0x8503 Boolean", Field("ReminderIsSet")),
];
const CONTACT: Table = &[
    ("0x3001 String", Field("DisplayName")),
    ("0x3A06 String", Field("GivenName")),
    ("0x3A11 String", Field("Surname")),
    ("0x3A16 String", Field("CompanyName")),
];
const TASK: Table = &[
    ("Task 0x8101 Integer", Index("Status", TASK_STATES)),
    ("Task 0x8104 SystemTime", Field("StartDate")),
    ("Task 0x8105 SystemTime", Field("DueDate")),
    ("Task 0x811C Boolean", Field("IsComplete")),
];

fn find(tables: &[Table], uri: &ExtendedUri) -> Option<Source> {
    tables.iter().copied().flatten().find(|(key, _)| *key == uri.key).map(|(_, source)| *source)
}

impl Source {
    pub(super) fn of(subject: Subject<'_>, uri: &ExtendedUri) -> Option<Self> {
        match subject {
            Subject::Folder(_) => find(&[FOLDER], uri),
            Subject::Item(Item::Message(_)) => Self::of_message(uri),
            Subject::Item(Item::Object(one)) => match one.folder.class() {
                Class::Calendar => find(&[ITEM, MEETING, REMINDER], uri),
                Class::Contacts => find(&[ITEM, CONTACT], uri),
                Class::Tasks => find(&[ITEM, TASK, REMINDER], uri),
                Class::Notes | Class::Email => find(&[ITEM], uri),
            },
        }
    }

    pub(crate) fn of_message(uri: &ExtendedUri) -> Option<Self> {
        find(&[ITEM, MAIL, MEETING], uri)
    }

    pub(super) fn values(self, subject: Subject<'_>, fields: &Xml) -> Vec<String> {
        let value = match (self, subject) {
            (Field(paths), _) => {
                let at = |path: &str| path.split('/').try_fold(fields, Xml::child);
                let texts = paths.split(' ').find_map(at).map(Xml::texts).unwrap_or_default();
                return texts.into_iter().filter(|text| !text.is_empty()).map(Into::into).collect();
            }
            (Index(name, all), _) => {
                let index = all.iter().position(|one| Some(*one) == text(fields, name));
                index.map(|index| index.to_string())
            }
            (State(value), Subject::Item(Item::Message(one))) => {
                value(&state_of(&one.item.flags)).map(|value| value.to_string())
            }
            (State(_), _) => None,
            (Computed(_, value), _) => value(subject, fields),
        };
        value.into_iter().collect()
    }
}

/// Returns the fields from which a property is derived, for any kind of subject.
pub(super) fn fields_for(uri: &ExtendedUri) -> impl Iterator<Item = &'static str> {
    let tables = [FOLDER, ITEM, MAIL, MEETING, REMINDER, CONTACT, TASK].into_iter();
    let paths = tables.filter_map(|table| match find(&[table], uri)? {
        Field(paths) | Index(paths, _) | Computed(paths, _) => Some(paths),
        State(_) => None,
    });
    paths.flat_map(str::split_whitespace).filter_map(|path| path.split('/').next())
}

fn text<'a>(fields: &'a Xml, name: &str) -> Option<&'a str> {
    fields.child(name).map(|field| field.text.as_str())
}

fn size(subject: Subject<'_>) -> Option<u64> {
    match subject {
        Subject::Folder(Folder::Mail(one)) => Some(one.folder.size),
        Subject::Folder(Folder::Objects(one)) => Some(one.view.folder.size),
        Subject::Folder(Folder::Virtual(..)) => Some(0),
        Subject::Item(_) => None,
    }
}

fn folder_type(subject: Subject<'_>, _: &Xml) -> Option<String> {
    let is_root = matches!(subject, Subject::Folder(Folder::Virtual(_, VirtualFolder::Root)));
    Some(u8::from(!is_root).to_string())
}

fn has_subfolders(_: Subject<'_>, fields: &Xml) -> Option<String> {
    Some((text(fields, "ChildFolderCount")? != "0").to_string())
}

/// Returns PidTagMessageFlags (MS-OXCMSG §2.2.1.6). An item without a read state counts as read.
fn message_flags(_: Subject<'_>, fields: &Xml) -> Option<String> {
    let bits = [("IsDraft", 0x08), ("HasAttachments", 0x10), ("IsFromMe", 0x20)].into_iter();
    let set = bits.filter(|(name, _)| text(fields, name) == Some("true")).map(|(_, bit)| bit);
    let is_read = text(fields, "IsRead") != Some("false");
    Some((u8::from(is_read) + set.sum::<u8>()).to_string())
}

fn transport_headers(_: Subject<'_>, fields: &Xml) -> Option<String> {
    let line = |field: &Xml| {
        // A decoded value may contain line breaks, which would start another field.
        let value = field.text.replace(['\r', '\n'], " ");
        Some(format!("{}: {value}\r\n", field.attribute_value("HeaderName")?))
    };
    Some(fields.child("InternetMessageHeaders")?.children.iter().filter_map(line).collect())
}

/// Flags do not record which action came last, so a reply takes precedence over a forward.
fn by_last_verb(state: &MessageState, replied: u16, forwarded: u16) -> Option<u16> {
    state.is_answered.then_some(replied).or(state.is_forwarded().then_some(forwarded))
}

fn object_id(fields: &Xml, with_date: bool) -> Option<String> {
    let start = text(fields, "RecurrenceId").filter(|_| with_date).and_then(parse_time);
    let start = start.and_then(|seconds| Timestamp::from_second(seconds).ok());
    let date = start.map(|start| TimeZone::UTC.to_datetime(start).date());
    Some(t("Value").base64(&global_object_id(text(fields, "UID")?, date)).text)
}
