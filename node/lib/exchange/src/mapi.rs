//! The MAPI properties (MS-OXPROPS) that are another name for a field of an item.
//!
//! A property and its field are one value: whoever reads or writes the property must read or write
//! the field. Several properties can name the same field.

mod table;

use crate::contact;

/// The property sets of the named properties in the table (MS-OXPROPS §1.3.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum PropertySet {
    Address,
    Appointment,
    Common,
    Meeting,
    PublicStrings,
    Task,
}

impl PropertySet {
    const GUIDS: [(Self, &[u8; 16]); 6] = [
        (Self::Address, b"\x04\x20\x06\0\0\0\0\0\xc0\0\0\0\0\0\0\x46"),
        (Self::Appointment, b"\x02\x20\x06\0\0\0\0\0\xc0\0\0\0\0\0\0\x46"),
        (Self::Common, b"\x08\x20\x06\0\0\0\0\0\xc0\0\0\0\0\0\0\x46"),
        (Self::Meeting, b"\x90\xda\xd8\x6e\x0b\x45\x1b\x10\x98\xda\0\xaa\0\x3f\x13\x05"),
        (Self::PublicStrings, b"\x29\x03\x02\0\0\0\0\0\xc0\0\0\0\0\0\0\x46"),
        (Self::Task, b"\x03\x20\x06\0\0\0\0\0\xc0\0\0\0\0\0\0\x46"),
    ];

    /// Returns all sets, each with its GUID in the binary form of MS-DTYP §2.3.4.2.
    pub fn with_guids() -> impl Iterator<Item = (Self, &'static [u8; 16])> {
        Self::GUIDS.into_iter()
    }

    pub fn from_guid(guid: &[u8; 16]) -> Option<Self> {
        Self::with_guids().find(|(_, known)| *known == guid).map(|(set, _)| set)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum PropertyName {
    /// The property id of a tagged property.
    Tag(u16),
    /// A named property with a long id.
    Id(PropertySet, u32),
    /// A named property with a string name.
    Named(PropertySet, &'static str),
}

/// The property types in the table (MS-OXCDATA §2.11.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PropertyType {
    Binary,
    Boolean,
    Floating64,
    Integer32,
    Integer64,
    MultipleString,
    String,
    Time,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ItemClass {
    /// Mail, including meeting messages.
    Message,
    Appointment,
    Contact,
    DistributionList,
    Task,
    Note,
}

/// A field of an item. Its values are those that MS-OXPROPS gives for its properties.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ItemField {
    MessageClass,
    Subject,
    /// The body as plain text.
    Body,
    Categories,
    Importance,
    Sensitivity,
    /// Whether the sensitivity hides the item from delegates.
    IsPrivate,
    MessageFlags,
    Size,
    HasAttachments,
    Sent,
    Received,
    Created,
    Modified,
    /// A number that is higher for each item that is added to a folder.
    ArticleNumber,

    IsReminderSet,
    /// The minutes between the reminder and the start of an appointment.
    ReminderMinutes,
    /// The start of an appointment, or the time of any other item's reminder.
    ReminderTime,
    /// The time at which the reminder is next shown.
    ReminderSignalTime,

    AuthorName,
    AuthorAddress,
    SenderName,
    SenderAddress,
    DisplayTo,
    DisplayCc,
    DisplayBcc,
    ConversationTopic,
    ConversationIndex,
    TransportHeaders,
    MessageId,
    InReplyTo,
    References,
    IsDeliveryReceiptRequested,
    IsReadReceiptRequested,
    IsRead,
    IconIndex,
    LastVerb,
    FlagStatus,
    FlagStartDate,
    FlagDueDate,
    FlagCompleteDate,

    Start,
    End,
    IsAllDay,
    IsRecurring,
    Location,
    BusyStatus,
    Sequence,
    AppointmentState,
    Response,
    GlobalObjectId,
    /// The GlobalObjectId without the date of an occurrence.
    CleanGlobalObjectId,
    IsOnlineMeeting,
    ConferenceType,
    MeetingWorkspaceUrl,
    NetShowUrl,

    Contact(contact::Field),
    /// The type of an email address, numbered from 0 to 2.
    EmailAddressType(usize),
    Birthday,
    Anniversary,

    TaskStatus,
    /// A fraction from 0 to 1.
    PercentComplete,
    IsComplete,
    StartDate,
    DueDate,
    CompleteDate,
    ActualWork,
    TotalWork,
    Owner,
    Companies,
    Contacts,
    Mileage,
    BillingInformation,
}

/// A MAPI property and the field that it names.
pub type Property = (PropertyName, PropertyType, ItemField);

impl ItemField {
    /// Returns the properties that name this field in any class. The principal one comes first.
    pub fn property_names(self) -> impl Iterator<Item = PropertyName> {
        use table::{APPOINTMENT, CONTACT, CONTACT_NAME, ITEM, MAIL, MEETING, REMINDER, TASK};
        let tables = [ITEM, MAIL, MEETING, APPOINTMENT, REMINDER, TASK, CONTACT_NAME, CONTACT];
        tables.into_iter().flatten().filter(move |row| row.2 == self).map(|row| row.0)
    }
}

impl ItemClass {
    pub const ALL: [Self; 6] = [
        Self::Message,
        Self::Appointment,
        Self::Contact,
        Self::DistributionList,
        Self::Task,
        Self::Note,
    ];

    /// Returns the properties that name a field of this class.
    pub fn properties(self) -> impl Iterator<Item = Property> {
        use table::{APPOINTMENT, CONTACT, CONTACT_NAME, ITEM, MAIL, MEETING, REMINDER, TASK};
        let tables: &[&[Property]] = match self {
            Self::Message => &[ITEM, MAIL, MEETING, REMINDER],
            Self::Appointment => &[ITEM, APPOINTMENT, MEETING, REMINDER],
            Self::Contact => &[ITEM, CONTACT_NAME, CONTACT, REMINDER],
            Self::DistributionList => &[ITEM, CONTACT_NAME],
            Self::Task => &[ITEM, TASK, REMINDER],
            Self::Note => &[ITEM],
        };
        tables.iter().copied().flatten().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn field_knows_the_properties_of_all_classes() {
        for (name, _, field) in ItemClass::ALL.into_iter().flat_map(ItemClass::properties) {
            assert!(field.property_names().any(|known| known == name), "{name:?}");
        }
    }

    #[test]
    fn property_names_one_field_of_a_class() {
        for class in ItemClass::ALL {
            for (name, kind, _) in class.properties() {
                let same = class.properties().filter(|other| (other.0, other.1) == (name, kind));
                assert_eq!(same.count(), 1, "{class:?} {name:?}");
            }
        }
    }
}
