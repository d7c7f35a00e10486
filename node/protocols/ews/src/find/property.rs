//! The values of a property in a rendered element, in a form that can be compared.

use posthouse_mime::fold_case;

use crate::{
    extended::{IMPORTANCES, SENSITIVITIES, parse_number},
    fields,
    shape::PropertyPath,
    xml::{Element, Xml, parse_bool, parse_time},
};

const TIMES: &str = "AppointmentReplyTime AssignedTime Birthday CompleteDate DateTimeCreated \
    DateTimeReceived DateTimeSent DateTimeStamp DueDate End EndWallClock LastModifiedTime \
    OriginalStart ProposedEnd ProposedStart RecurrenceId ReminderDueBy ReminderNextTime Start \
    StartDate StartWallClock WeddingAnniversary";
const INTEGERS: &str = "ActualWork AppointmentSequenceNumber AppointmentState ChangeCount \
    ChildFolderCount ReminderMinutesBeforeStart Size TotalCount TotalWork UnreadCount";
/// The elements within an address or an attendee that are not part of its value.
const ANNOTATIONS: &[&str] =
    &["RoutingType", "MailboxType", "ItemId", "ResponseType", "LastResponseTime"];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Text,
    /// An id or binary data, whose base64 is compared exactly.
    Opaque,
    Bool,
    Integer,
    Real,
    Time,
    /// The values of an enumeration in ascending order.
    Ranked(&'static [&'static str]),
}

/// Only values of the same [`Kind`] are compared with each other.
#[derive(Clone, PartialEq, PartialOrd)]
pub(super) enum Value {
    Integer(i64),
    /// A finite number.
    Real(f64),
    Text(String),
}

impl Kind {
    fn of_field(name: &str) -> Self {
        let is_in = |list: &str| list.split_whitespace().any(|one| one == name);
        match name {
            "ItemId" | "FolderId" | "ParentFolderId" | "ConversationId" => Self::Opaque,
            "AssociatedCalendarItemId" | "ConversationIndex" | "InstanceKey" => Self::Opaque,
            "Importance" => Self::Ranked(IMPORTANCES),
            "Sensitivity" => Self::Ranked(SENSITIVITIES),
            "PercentComplete" => Self::Real,
            "ReminderIsSet" | "MeetingRequestWasSent" | "AllowNewTimeProposal" => Self::Bool,
            _ if name.starts_with("Is") || name.starts_with("Has") => Self::Bool,
            _ if is_in(TIMES) => Self::Time,
            _ if is_in(INTEGERS) => Self::Integer,
            _ => Self::Text,
        }
    }

    fn of_mapi_type(name: &str) -> Self {
        match name {
            "String" | "CLSID" => Self::Text,
            "Binary" => Self::Opaque,
            "Boolean" => Self::Bool,
            "SystemTime" => Self::Time,
            "Short" | "Integer" | "Long" | "Currency" => Self::Integer,
            _ => Self::Real,
        }
    }

    /// Returns `None` if the text is not a value of this kind. Letter case never matters in texts.
    pub(super) fn value(self, text: &str) -> Option<Value> {
        match self {
            Self::Text => Some(Value::Text(fold_case(text))),
            Self::Opaque => Some(Value::Text(text.trim().to_owned())),
            Self::Bool => parse_bool(text).map(|value| Value::Integer(value.into())),
            Self::Integer => parse_number(text).map(Value::Integer),
            Self::Real => text.trim().parse().ok().filter(|n: &f64| n.is_finite()).map(Value::Real),
            Self::Time => parse_time(text).map(Value::Integer),
            Self::Ranked(all) => {
                let rank = (0..).zip(all).find(|(_, name)| name.eq_ignore_ascii_case(text.trim()));
                rank.map(|(rank, _)| rank).or(parse_number(text)).map(Value::Integer)
            }
        }
    }
}

/// A property that a restriction or a sort order names.
pub(super) struct Property {
    pub(super) path: PropertyPath,
    pub(super) kind: Kind,
}

impl Property {
    /// Reads a path. Returns `None` if the server does not know the property.
    pub(super) fn parse(element: &Element) -> Option<Self> {
        let path = PropertyPath::parse(element)?;
        let kind = match &path {
            PropertyPath::Field { name, .. } if !fields::is_supported(name) => {
                fields::count_unsupported(name);
                return None;
            }
            PropertyPath::Field { name, .. } => Kind::of_field(name),
            PropertyPath::Extended(uri) => Kind::of_mapi_type(uri.value_type),
        };
        Some(Self { path, kind })
    }

    pub(super) fn field(name: &str) -> Self {
        let path = PropertyPath::Field { name: name.to_owned(), index: None, part: None };
        Self { path, kind: Kind::of_field(name) }
    }

    /// Returns the texts of the property. A list has several, and an address has its name and itself.
    pub(super) fn texts<'a>(&self, element: &'a Xml) -> Vec<&'a str> {
        let (name, index, part) = match &self.path {
            PropertyPath::Field { name, index, part } => (name, index, part),
            PropertyPath::Extended(uri) => {
                let found = element.children.iter().find_map(|one| match &one.children[..] {
                    [path, value] if path.attributes == uri.attributes => Some(value.texts()),
                    _ => None,
                });
                return found.unwrap_or_default();
            }
        };
        let (Some(field), mut texts) = (element.child(name), Vec::new()) else { return Vec::new() };
        let Some(index) = index else {
            collect_texts(field, &mut texts);
            return texts;
        };
        for entry in &field.children {
            let key = entry.attribute_value("Key").or(entry.attribute_value("HeaderName"));
            if key.is_some_and(|key| key.eq_ignore_ascii_case(index))
                && let Some(found) = part.as_ref().map_or(Some(entry), |part| entry.child(part))
            {
                collect_texts(found, &mut texts);
            }
        }
        texts
    }

    pub(super) fn first_value(&self, element: &Xml) -> Option<Value> {
        self.kind.value(self.texts(element).first()?)
    }

    /// Returns the value by which an element is sorted. Only the beginning of a long text counts.
    pub(super) fn sort_key(&self, element: &Xml) -> Option<Value> {
        const MAX_BYTES: usize = 256;
        let text = *self.texts(element).first()?;
        self.kind.value(text.get(..text.floor_char_boundary(MAX_BYTES))?)
    }
}

fn collect_texts<'a>(element: &'a Xml, texts: &mut Vec<&'a str>) {
    let own = element.attribute_value("Id").unwrap_or(&element.text);
    texts.extend(Some(own).filter(|text| !text.is_empty()));
    for child in element.children.iter().filter(|child| !ANNOTATIONS.contains(&&*child.name)) {
        collect_texts(child, texts);
    }
}
