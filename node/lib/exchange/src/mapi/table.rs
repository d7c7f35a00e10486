//! The properties by item class. The first property of a field is its principal one.

use super::{
    ItemField as F, Property,
    PropertyName::{Id, Named, Tag},
    PropertySet::{Address, Appointment, Common, Meeting, PublicStrings, Task},
    PropertyType::{
        Binary, Boolean, Floating64, Integer32, Integer64, MultipleString, String, Time,
    },
};
use crate::contact::{
    AddressKind::{self, Business, Home, Other},
    AddressPart::{self, City, Country, PostalCode, State, Street},
    Field, PhoneKind,
};

pub(super) const ITEM: &[Property] = &[
    (Tag(0x0017), Integer32, F::Importance),
    (Tag(0x001A), String, F::MessageClass),
    (Tag(0x0036), Integer32, F::Sensitivity),
    (Tag(0x0037), String, F::Subject),
    (Tag(0x0039), Time, F::Sent),
    (Tag(0x0E06), Time, F::Received),
    (Tag(0x0E07), Integer32, F::MessageFlags),
    (Tag(0x0E08), Integer32, F::Size),
    (Tag(0x0E08), Integer64, F::Size),
    (Tag(0x0E1B), Boolean, F::HasAttachments),
    (Tag(0x0E23), Integer32, F::ArticleNumber),
    (Tag(0x1000), String, F::Body),
    (Tag(0x3007), Time, F::Created),
    (Tag(0x3008), Time, F::Modified),
    (Id(Common, 0x8506), Boolean, F::IsPrivate),
    (Named(PublicStrings, "Keywords"), MultipleString, F::Categories),
];

pub(super) const REMINDER: &[Property] = &[
    (Id(Common, 0x8501), Integer32, F::ReminderMinutes),
    (Id(Common, 0x8502), Time, F::ReminderTime),
    (Id(Common, 0x8503), Boolean, F::IsReminderSet),
    (Id(Common, 0x8560), Time, F::ReminderSignalTime),
];

pub(super) const MAIL: &[Property] = &[
    (Tag(0x0023), Boolean, F::IsDeliveryReceiptRequested),
    (Tag(0x0029), Boolean, F::IsReadReceiptRequested),
    (Tag(0x0042), String, F::AuthorName),
    (Tag(0x0065), String, F::AuthorAddress),
    (Tag(0x0070), String, F::ConversationTopic),
    (Tag(0x0071), Binary, F::ConversationIndex),
    (Tag(0x007D), String, F::TransportHeaders),
    (Tag(0x0C1A), String, F::SenderName),
    (Tag(0x0C1F), String, F::SenderAddress),
    (Tag(0x0E02), String, F::DisplayBcc),
    (Tag(0x0E03), String, F::DisplayCc),
    (Tag(0x0E04), String, F::DisplayTo),
    (Tag(0x0E1D), String, F::ConversationTopic),
    (Tag(0x0E69), Boolean, F::IsRead),
    (Tag(0x1035), String, F::MessageId),
    (Tag(0x1039), String, F::References),
    (Tag(0x1042), String, F::InReplyTo),
    (Tag(0x1080), Integer32, F::IconIndex),
    (Tag(0x1081), Integer32, F::LastVerb),
    (Tag(0x1090), Integer32, F::FlagStatus),
    (Tag(0x1091), Time, F::FlagCompleteDate),
    (Tag(0x5D01), String, F::SenderAddress),
    (Tag(0x5D02), String, F::AuthorAddress),
    (Id(Task, 0x8104), Time, F::FlagStartDate),
    (Id(Task, 0x8105), Time, F::FlagDueDate),
];

/// The properties of appointments and of meeting messages.
pub(super) const MEETING: &[Property] = &[
    (Id(Appointment, 0x8201), Integer32, F::Sequence),
    (Id(Appointment, 0x8205), Integer32, F::BusyStatus),
    (Id(Appointment, 0x8208), String, F::Location),
    (Id(Appointment, 0x820D), Time, F::Start),
    (Id(Appointment, 0x820E), Time, F::End),
    (Id(Appointment, 0x8215), Boolean, F::IsAllDay),
    (Id(Appointment, 0x8217), Integer32, F::AppointmentState),
    (Id(Appointment, 0x8218), Integer32, F::Response),
    (Id(Appointment, 0x8223), Boolean, F::IsRecurring),
    (Id(Meeting, 0x0003), Binary, F::GlobalObjectId),
    (Id(Meeting, 0x0023), Binary, F::CleanGlobalObjectId),
    (Tag(0x0060), Time, F::Start),
    (Tag(0x0061), Time, F::End),
];

pub(super) const APPOINTMENT: &[Property] = &[
    (Tag(0x0E03), String, F::DisplayCc),
    (Tag(0x0E04), String, F::DisplayTo),
    (Id(Appointment, 0x8209), String, F::MeetingWorkspaceUrl),
    (Id(Appointment, 0x8240), Boolean, F::IsOnlineMeeting),
    (Id(Appointment, 0x8241), Integer32, F::ConferenceType),
    (Id(Appointment, 0x8248), String, F::NetShowUrl),
    (Id(Common, 0x8516), Time, F::Start),
    (Id(Common, 0x8517), Time, F::End),
];

pub(super) const TASK: &[Property] = &[
    (Id(Task, 0x8101), Integer32, F::TaskStatus),
    (Id(Task, 0x8102), Floating64, F::PercentComplete),
    (Id(Task, 0x8104), Time, F::StartDate),
    (Id(Task, 0x8105), Time, F::DueDate),
    (Id(Task, 0x810F), Time, F::CompleteDate),
    (Id(Task, 0x8110), Integer32, F::ActualWork),
    (Id(Task, 0x8111), Integer32, F::TotalWork),
    (Id(Task, 0x811C), Boolean, F::IsComplete),
    (Id(Task, 0x811F), String, F::Owner),
    (Id(Task, 0x8126), Boolean, F::IsRecurring),
    (Id(Common, 0x8516), Time, F::StartDate),
    (Id(Common, 0x8517), Time, F::DueDate),
    (Id(Common, 0x8534), String, F::Mileage),
    (Id(Common, 0x8535), String, F::BillingInformation),
    (Id(Common, 0x8539), MultipleString, F::Companies),
    (Id(Common, 0x853A), MultipleString, F::Contacts),
];

/// The properties of contacts and of distribution lists.
pub(super) const CONTACT_NAME: &[Property] = &[
    (Tag(0x3001), String, F::Contact(Field::FileAs)),
    (Id(Address, 0x8005), String, F::Contact(Field::FilingName)),
];

const fn phone(kind: PhoneKind) -> F {
    F::Contact(Field::Phone(kind))
}

const fn address(kind: AddressKind, part: AddressPart) -> F {
    F::Contact(Field::Address(kind, part))
}

pub(super) const CONTACT: &[Property] = &[
    (Tag(0x3A05), String, F::Contact(Field::Suffix)),
    (Tag(0x3A06), String, F::Contact(Field::FirstName)),
    (Tag(0x3A0A), String, F::Contact(Field::Initials)),
    (Tag(0x3A11), String, F::Contact(Field::LastName)),
    (Tag(0x3A16), String, F::Contact(Field::Company)),
    (Tag(0x3A17), String, F::Contact(Field::JobTitle)),
    (Tag(0x3A18), String, F::Contact(Field::Department)),
    (Tag(0x3A19), String, F::Contact(Field::Office)),
    (Tag(0x3A30), String, F::Contact(Field::Assistant)),
    (Tag(0x3A41), Time, F::Anniversary),
    (Tag(0x3A42), Time, F::Birthday),
    (Tag(0x3A44), String, F::Contact(Field::MiddleName)),
    (Tag(0x3A45), String, F::Contact(Field::Title)),
    (Tag(0x3A46), String, F::Contact(Field::Profession)),
    (Tag(0x3A48), String, F::Contact(Field::Spouse)),
    (Tag(0x3A4E), String, F::Contact(Field::Manager)),
    (Tag(0x3A4F), String, F::Contact(Field::Nickname)),
    (Tag(0x3A51), String, F::Contact(Field::WebPage)),
    (Tag(0x3A58), MultipleString, F::Contact(Field::Children)),
    (Id(Address, 0x802C), String, F::Contact(Field::PhoneticFirstName)),
    (Id(Address, 0x802D), String, F::Contact(Field::PhoneticLastName)),
    (Id(Address, 0x8062), String, F::Contact(Field::InstantMessaging(0))),
    (Id(Address, 0x8082), String, F::EmailAddressType(0)),
    (Id(Address, 0x8092), String, F::EmailAddressType(1)),
    (Id(Address, 0x80A2), String, F::EmailAddressType(2)),
    // Each address also has an original display name, which repeats it.
    (Id(Address, 0x8083), String, F::Contact(Field::Email(0))),
    (Id(Address, 0x8084), String, F::Contact(Field::Email(0))),
    (Id(Address, 0x8093), String, F::Contact(Field::Email(1))),
    (Id(Address, 0x8094), String, F::Contact(Field::Email(1))),
    (Id(Address, 0x80A3), String, F::Contact(Field::Email(2))),
    (Id(Address, 0x80A4), String, F::Contact(Field::Email(2))),
    (Id(Common, 0x8534), String, F::Mileage),
    (Id(Common, 0x8539), MultipleString, F::Companies),
    (Tag(0x3A02), String, phone(PhoneKind::Callback)),
    (Tag(0x3A08), String, phone(PhoneKind::Business)),
    (Tag(0x3A09), String, phone(PhoneKind::Home)),
    (Tag(0x3A1A), String, phone(PhoneKind::Primary)),
    (Tag(0x3A1B), String, phone(PhoneKind::Business2)),
    (Tag(0x3A1C), String, phone(PhoneKind::Mobile)),
    (Tag(0x3A1D), String, phone(PhoneKind::Radio)),
    (Tag(0x3A1E), String, phone(PhoneKind::Car)),
    (Tag(0x3A1F), String, phone(PhoneKind::Other)),
    (Tag(0x3A21), String, phone(PhoneKind::Pager)),
    (Tag(0x3A23), String, phone(PhoneKind::OtherFax)),
    (Tag(0x3A24), String, phone(PhoneKind::BusinessFax)),
    (Tag(0x3A25), String, phone(PhoneKind::HomeFax)),
    (Tag(0x3A2C), String, phone(PhoneKind::Telex)),
    (Tag(0x3A2D), String, phone(PhoneKind::Isdn)),
    (Tag(0x3A2E), String, phone(PhoneKind::Assistant)),
    (Tag(0x3A2F), String, phone(PhoneKind::Home2)),
    (Tag(0x3A4B), String, phone(PhoneKind::Textphone)),
    (Tag(0x3A57), String, phone(PhoneKind::CompanyMain)),
    (Id(Address, 0x8045), String, address(Business, Street)),
    (Id(Address, 0x8046), String, address(Business, City)),
    (Id(Address, 0x8047), String, address(Business, State)),
    (Id(Address, 0x8048), String, address(Business, PostalCode)),
    (Id(Address, 0x8049), String, address(Business, Country)),
    (Tag(0x3A59), String, address(Home, City)),
    (Tag(0x3A5A), String, address(Home, Country)),
    (Tag(0x3A5B), String, address(Home, PostalCode)),
    (Tag(0x3A5C), String, address(Home, State)),
    (Tag(0x3A5D), String, address(Home, Street)),
    (Tag(0x3A5F), String, address(Other, City)),
    (Tag(0x3A60), String, address(Other, Country)),
    (Tag(0x3A61), String, address(Other, PostalCode)),
    (Tag(0x3A62), String, address(Other, State)),
    (Tag(0x3A63), String, address(Other, Street)),
];
