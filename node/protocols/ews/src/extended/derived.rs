//! The elements that hold the values of MAPI properties, and the conversion between the two.

use jiff::{Timestamp, tz::TimeZone};
use posthouse_exchange::{
    contact,
    mapi::{ItemClass, ItemField},
    meeting::global_object_id,
    message::MessageState,
};
use posthouse_items::mail::state_of;

use self::Source::{Computed, Contact, Field, Index, Percent, State};
use super::{ExtendedUri, Subject, ValuePath, class_of};
use crate::{
    error::{Error, Result},
    ids::VirtualFolder,
    lookup::{Folder, Item},
    objects,
    xml::{Xml, format_time, parse_time, t},
};

/// The start of the year 2000, from which a folder's changes are counted as seconds.
const FIRST_CHANGE: i64 = 946_684_800;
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
    /// A percentage, of which the property is the fraction.
    Percent(&'static str),
    Contact(contact::Field),
    /// A function of the flags of a message, other than its read state and its categories.
    State(fn(&MessageState) -> Option<u16>),
    /// A function of the subject and of the named fields.
    Computed(&'static str, fn(Subject<'_>, &Xml) -> Option<String>),
}

/// The properties of folders, by the key of their [`ExtendedUri`].
const FOLDER: &[(&str, Source)] = &[
    ("0x0E08 Integer", Computed("", |one, _| Some(size(one)?.min(0x7fff_ffff).to_string()))),
    ("0x0E08 Long", Computed("", |one, _| Some(size(one)?.to_string()))),
    ("0x3001 String", Field("DisplayName")),
    ("0x3601 Integer", Computed("", folder_type)),
    ("0x3602 Integer", Field("TotalCount")),
    ("0x3603 Integer", Field("UnreadCount")),
    ("0x360A Boolean", Computed("ChildFolderCount", has_subfolders)),
    ("0x3613 String", Field("FolderClass")),
    ("0x6638 Integer", Field("ChildFolderCount")),
    ("0x670A SystemTime", Computed("", last_change)),
    ("0x670B Integer", Computed("", deletions)),
    ("0x6751 Integer", Computed("", next_article_number)),
];
impl Source {
    pub(super) fn of(subject: Subject<'_>, uri: &ExtendedUri) -> Option<Self> {
        match subject {
            Subject::Folder(_) => Self::of_folder(uri),
            Subject::Item(item) => uri.field(class_of(item)).map(Self::of_field),
        }
    }

    fn of_folder(uri: &ExtendedUri) -> Option<Self> {
        FOLDER.iter().find(|(key, _)| *key == uri.key).map(|(_, source)| *source)
    }

    pub(crate) fn of_message(uri: &ExtendedUri) -> Option<Self> {
        uri.field(ItemClass::Message).map(Self::of_field)
    }

    pub(super) fn of_field(field: ItemField) -> Self {
        use ItemField as F;
        match field {
            F::MessageClass => Field("ItemClass"),
            F::Subject => Field("Subject"),
            F::Body => Field("TextBody"),
            F::Categories => Field("Categories"),
            F::Importance => Index("Importance", IMPORTANCES),
            F::Sensitivity => Index("Sensitivity", SENSITIVITIES),
            F::IsPrivate => Computed("Sensitivity", is_private),
            F::MessageFlags => Computed("IsRead IsDraft HasAttachments IsFromMe", message_flags),
            F::Size => Field("Size"),
            F::HasAttachments => Field("HasAttachments"),
            F::Sent => Field("DateTimeSent"),
            F::Received => Field("DateTimeReceived"),
            F::Created => Field("DateTimeCreated"),
            F::Modified => Field("LastModifiedTime"),
            F::ArticleNumber => Computed("", article_number),
            F::IsReminderSet => Field("ReminderIsSet"),
            F::ReminderMinutes => Field("ReminderMinutesBeforeStart"),
            F::ReminderTime => Field("ReminderDueBy"),
            F::ReminderSignalTime => Field("ReminderNextTime"),
            F::AuthorName => Field("From/Mailbox/Name"),
            F::AuthorAddress => Field("From/Mailbox/EmailAddress"),
            F::SenderName => Field("Sender/Mailbox/Name From/Mailbox/Name"),
            F::SenderAddress => Field("Sender/Mailbox/EmailAddress From/Mailbox/EmailAddress"),
            F::DisplayTo => Field("DisplayTo"),
            F::DisplayCc => Field("DisplayCc"),
            F::DisplayBcc => Field("DisplayBcc"),
            F::ConversationTopic => Field("ConversationTopic"),
            F::ConversationIndex => Field("ConversationIndex"),
            F::TransportHeaders => Computed("InternetMessageHeaders", transport_headers),
            F::MessageId => Field("InternetMessageId"),
            F::InReplyTo => Field("InReplyTo"),
            F::References => Field("References"),
            F::IsDeliveryReceiptRequested => Field("IsDeliveryReceiptRequested"),
            F::IsReadReceiptRequested => Field("IsReadReceiptRequested"),
            F::IsRead => Field("IsRead"),
            F::IconIndex => State(|state| by_last_verb(state, 0x105, 0x106)),
            F::LastVerb => State(|state| by_last_verb(state, 102, 104)),
            F::FlagStatus => State(flag_status),
            F::FlagStartDate => Field("Flag/StartDate"),
            F::FlagDueDate => Field("Flag/DueDate"),
            F::FlagCompleteDate => Field("Flag/CompleteDate"),
            F::Start => Field("Start"),
            F::End => Field("End"),
            F::IsAllDay => Field("IsAllDayEvent"),
            F::IsRecurring => Computed("IsRecurring CalendarItemType", is_recurring),
            F::Location => Field("Location"),
            F::BusyStatus => Index("LegacyFreeBusyStatus", BUSY_STATES),
            F::Sequence => Field("AppointmentSequenceNumber"),
            F::AppointmentState => Field("AppointmentState"),
            F::Response => Index("MyResponseType", RESPONSES),
            F::GlobalObjectId => Computed("UID RecurrenceId", |_, fields| object_id(fields, true)),
            F::CleanGlobalObjectId => Computed("UID", |_, fields| object_id(fields, false)),
            F::IsOnlineMeeting => Field("IsOnlineMeeting"),
            F::ConferenceType => Field("ConferenceType"),
            F::MeetingWorkspaceUrl => Field("MeetingWorkspaceUrl"),
            F::NetShowUrl => Field("NetShowUrl"),
            F::Contact(field) => Contact(field),
            F::EmailAddressType(0) => Computed("EmailAddresses", address_type::<0>),
            F::EmailAddressType(1) => Computed("EmailAddresses", address_type::<1>),
            F::EmailAddressType(_) => Computed("EmailAddresses", address_type::<2>),
            F::Birthday => Field("Birthday"),
            F::Anniversary => Field("WeddingAnniversary"),
            F::TaskStatus => Index("Status", TASK_STATES),
            F::PercentComplete => Percent("PercentComplete"),
            F::IsComplete => Field("IsComplete"),
            F::StartDate => Field("StartDate"),
            F::DueDate => Field("DueDate"),
            F::CompleteDate => Field("CompleteDate"),
            F::ActualWork => Field("ActualWork"),
            F::TotalWork => Field("TotalWork"),
            F::Owner => Field("Owner"),
            F::Companies => Field("Companies"),
            F::Contacts => Field("Contacts"),
            F::Mileage => Field("Mileage"),
            F::BillingInformation => Field("BillingInformation"),
        }
    }

    /// Returns the place of the value, unless it is only a detail of a field or follows from others.
    pub(super) fn path(self) -> Option<ValuePath> {
        match self {
            Field(path) | Index(path, _) | Percent(path) => match path.split_once('/') {
                None => Some(ValuePath::of(path)),
                Some((_, rest)) if rest.contains('/') => None,
                Some((name, part)) => Some(ValuePath { name, key: None, part: Some(part) }),
            },
            Contact(field) => objects::contact_path(field),
            State(_) | Computed(..) => None,
        }
    }

    pub(super) fn values(self, subject: Subject<'_>, fields: &Xml) -> Vec<String> {
        let value = match (self, subject) {
            (Field(paths), _) => {
                let at = |path: &str| path.split('/').try_fold(fields, Xml::child);
                let texts = paths.split(' ').find_map(at).map(Xml::texts).unwrap_or_default();
                return texts.into_iter().filter(|text| !text.is_empty()).map(Into::into).collect();
            }
            (Index(..) | Percent(_) | Contact(_), _) => {
                let texts = self.path().map(|path| path.read(fields));
                return self.to_property(texts.unwrap_or_default());
            }
            (State(value), Subject::Item(Item::Message(one))) => {
                value(&state_of(&one.item.flags)).map(|value| value.to_string())
            }
            (State(_), _) => None,
            (Computed(_, value), _) => value(subject, fields),
        };
        value.into_iter().collect()
    }

    /// Converts the texts of a field to the values of its property.
    pub(super) fn to_property(self, texts: Vec<String>) -> Vec<String> {
        let convert = |text: String| match self {
            Index(_, all) => Some(all.iter().position(|one| *one == text)?.to_string()),
            Percent(_) => Some((text.parse::<f64>().ok()? / 100.0).to_string()),
            _ => Some(text),
        };
        texts.into_iter().filter_map(convert).collect()
    }

    /// Converts the values of a property to the texts of its field.
    pub(super) fn to_field(self, values: Vec<String>) -> Result<Vec<String>> {
        let convert = |value: String| match self {
            Index(_, all) => Some((*all.get(value.parse::<usize>().ok()?)?).to_owned()),
            Percent(_) => Some((value.parse::<f64>().ok()? * 100.0).round().to_string()),
            _ => Some(value),
        };
        values.into_iter().map(convert).collect::<Option<_>>().ok_or_else(|| {
            let name = self.path().map_or("", |path| path.name);
            let text = format!("An extended property has a value that {name} cannot have.");
            Error::new("ErrorInvalidExtendedPropertyValue", text)
        })
    }

    /// Returns the names of the fields from which the value is derived.
    fn field_names(self) -> Vec<&'static str> {
        match self {
            Field(paths) | Computed(paths, _) => {
                paths.split_whitespace().filter_map(|path| path.split('/').next()).collect()
            }
            _ => Vec::from_iter(self.path().map(|path| path.name)),
        }
    }
}

/// Returns the fields from which a property is derived, for any kind of subject.
pub(super) fn fields_for(uri: &ExtendedUri) -> impl Iterator<Item = &'static str> {
    let of_items = uri.fields().iter().map(|(_, field)| Source::of_field(*field));
    of_items.chain(Source::of_folder(uri)).flat_map(Source::field_names)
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

/// Returns PidTagLocalCommitTimeMax. The store keeps no such time, and clients only compare it with
/// an earlier one, so it counts the changes.
fn last_change(subject: Subject<'_>, _: &Xml) -> Option<String> {
    let modseq = match subject {
        Subject::Folder(Folder::Mail(one)) => one.folder.highest_modseq,
        Subject::Folder(Folder::Objects(one)) => one.view.folder.modseq,
        _ => 0,
    };
    Some(format_time(FIRST_CHANGE.saturating_add_unsigned(modseq)))
}

/// Returns PidTagDeletedCountTotal. In a folder of objects, it also rises with any other change.
fn deletions(subject: Subject<'_>, _: &Xml) -> Option<String> {
    Some(integer(match subject {
        Subject::Folder(Folder::Mail(one)) => {
            one.folder.uid_next.saturating_sub(1).saturating_sub(one.folder.exists).into()
        }
        Subject::Folder(Folder::Objects(one)) => one.view.folder.modseq,
        _ => 0,
    }))
}

fn next_article_number(subject: Subject<'_>, _: &Xml) -> Option<String> {
    let Subject::Folder(Folder::Mail(one)) = subject else { return None };
    Some(integer(one.folder.uid_next.into()))
}

fn article_number(subject: Subject<'_>, _: &Xml) -> Option<String> {
    match subject {
        Subject::Item(Item::Message(one)) => Some(integer(one.item.uid.into())),
        Subject::Item(Item::Object(one)) => Some(integer(one.object.row.uid.into())),
        Subject::Folder(_) => None,
    }
}

/// Formats a counter as a signed number of 32 bits.
fn integer(counter: u64) -> String {
    (counter & 0x7fff_ffff).to_string()
}

fn is_private(_: Subject<'_>, fields: &Xml) -> Option<String> {
    Some((text(fields, "Sensitivity")? != "Normal").to_string())
}

/// Unlike the field, PidLidRecurring is also true for the master of a series.
fn is_recurring(_: Subject<'_>, fields: &Xml) -> Option<String> {
    let is_master = text(fields, "CalendarItemType") == Some("RecurringMaster");
    Some((text(fields, "IsRecurring")? == "true" || is_master).to_string())
}

fn address_type<const N: usize>(_: Subject<'_>, fields: &Xml) -> Option<String> {
    let address = objects::contact_path(contact::Field::Email(N))?.read(fields);
    (!address.is_empty()).then(|| "SMTP".to_owned())
}

fn flag_status(state: &MessageState) -> Option<u16> {
    state.is_flagged.then_some(2).or(state.is_completed().then_some(1))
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
