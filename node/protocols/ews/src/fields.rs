//! The properties that the server supports, in the order that the schema gives them in each type.

use std::{collections::HashMap, sync::LazyLock};

use crate::{shape::Shape, xml::Xml};

const ITEM: &str = "MimeContent ItemId ParentFolderId ItemClass Subject Sensitivity Body \
    Attachments DateTimeReceived Size Categories Importance InReplyTo IsSubmitted IsDraft \
    IsFromMe IsResend IsUnmodified InternetMessageHeaders DateTimeSent DateTimeCreated \
    ResponseObjects ReminderDueBy ReminderIsSet ReminderNextTime ReminderMinutesBeforeStart \
    DisplayCc DisplayTo DisplayBcc HasAttachments ExtendedProperty Culture EffectiveRights \
    LastModifiedTime IsAssociated ConversationId UniqueBody Flag InstanceKey NormalizedBody \
    Preview TextBody IconIndex SortKey";
const MESSAGE: &str = "Sender ToRecipients CcRecipients BccRecipients IsReadReceiptRequested \
    IsDeliveryReceiptRequested ConversationIndex ConversationTopic From InternetMessageId IsRead \
    IsResponseRequested References ReplyTo ReceivedBy ReceivedRepresenting";
const POST: &str = "ConversationIndex ConversationTopic From InternetMessageId IsRead PostedTime \
    References Sender";
const MEETING_MESSAGE: &str = "AssociatedCalendarItemId IsDelegated IsOutOfDate HasBeenProcessed \
    ResponseType UID RecurrenceId DateTimeStamp IsOrganizer";
const MEETING_REQUEST: &str = "MeetingRequestType IntendedFreeBusyStatus Start End OriginalStart \
    IsAllDayEvent LegacyFreeBusyStatus Location IsMeeting IsCancelled IsRecurring \
    MeetingRequestWasSent CalendarItemType MyResponseType Organizer RequiredAttendees \
    OptionalAttendees Resources Duration TimeZone AppointmentReplyTime AppointmentSequenceNumber \
    AppointmentState Recurrence FirstOccurrence LastOccurrence ModifiedOccurrences \
    DeletedOccurrences MeetingTimeZone StartTimeZone EndTimeZone AllowNewTimeProposal \
    EnhancedLocation StartWallClock EndWallClock StartTimeZoneId EndTimeZoneId";
const MEETING_RESPONSE: &str = "Start End Location Recurrence CalendarItemType ProposedStart \
    ProposedEnd EnhancedLocation";
const MEETING_CANCELLATION: &str = "Start End Location Recurrence CalendarItemType \
    EnhancedLocation";
const CALENDAR_ITEM: &str = "UID RecurrenceId DateTimeStamp Start End OriginalStart IsAllDayEvent \
    LegacyFreeBusyStatus Location When IsMeeting IsCancelled IsRecurring MeetingRequestWasSent \
    IsResponseRequested CalendarItemType MyResponseType Organizer RequiredAttendees \
    OptionalAttendees Resources Duration TimeZone AppointmentReplyTime AppointmentSequenceNumber \
    AppointmentState Recurrence FirstOccurrence LastOccurrence ModifiedOccurrences \
    DeletedOccurrences MeetingTimeZone StartTimeZone EndTimeZone ConferenceType \
    AllowNewTimeProposal IsOnlineMeeting MeetingWorkspaceUrl NetShowUrl \
    EnhancedLocation StartWallClock EndWallClock StartTimeZoneId EndTimeZoneId \
    IntendedFreeBusyStatus JoinOnlineMeetingUrl IsOrganizer";
const CONTACT: &str = "FileAs FileAsMapping DisplayName GivenName Initials MiddleName Nickname \
    CompleteName CompanyName EmailAddresses PhysicalAddresses PhoneNumbers AssistantName Birthday \
    BusinessHomePage Children Companies ContactSource Department Generation ImAddresses JobTitle \
    Manager Mileage OfficeLocation PostalAddressIndex Profession SpouseName Surname \
    WeddingAnniversary HasPicture PhoneticFirstName PhoneticLastName Alias Notes Photo ObjectId \
    IsPrivate SourceId";
const DISTRIBUTION_LIST: &str = "DisplayName FileAs ContactSource Members";
const TASK: &str = "ActualWork AssignedTime BillingInformation ChangeCount Companies CompleteDate \
    Contacts DueDate IsComplete IsRecurring Mileage Owner PercentComplete Recurrence StartDate \
    Status TotalWork";
const FOLDER: &str = "FolderId ParentFolderId FolderClass DisplayName TotalCount ChildFolderCount \
    ExtendedProperty EffectiveRights DistinguishedFolderId PermissionSet UnreadCount";

/// The properties that no base shape includes.
pub(crate) const ON_REQUEST: &[&str] = &[
    "MimeContent",
    "UniqueBody",
    "NormalizedBody",
    "TextBody",
    "Preview",
    "PermissionSet",
    "Photo",
    "MeetingTimeZone",
];
/// The properties that the base shapes of FindItem and SyncFolderItems leave out.
pub(crate) const LARGE: &[&str] = &["Body", "Attachments", "InternetMessageHeaders"];

/// The element of each kind of item or folder, with its properties.
const TYPES: &[(&str, &[&str])] = &[
    ("Item", &[ITEM]),
    ("Message", &[ITEM, MESSAGE]),
    ("PostItem", &[ITEM, POST]),
    ("MeetingRequest", &[ITEM, MESSAGE, MEETING_MESSAGE, MEETING_REQUEST]),
    ("MeetingResponse", &[ITEM, MESSAGE, MEETING_MESSAGE, MEETING_RESPONSE]),
    ("MeetingCancellation", &[ITEM, MESSAGE, MEETING_MESSAGE, MEETING_CANCELLATION]),
    ("CalendarItem", &[ITEM, CALENDAR_ITEM]),
    ("Contact", &[ITEM, CONTACT]),
    ("DistributionList", &[ITEM, DISTRIBUTION_LIST]),
    ("Task", &[ITEM, TASK]),
    ("Folder", &[FOLDER]),
    ("CalendarFolder", &[FOLDER]),
    ("ContactsFolder", &[FOLDER]),
    ("TasksFolder", &[FOLDER]),
];

type Positions = HashMap<&'static str, usize>;

static POSITIONS: LazyLock<HashMap<&str, Positions>> = LazyLock::new(|| {
    let positions = |lists: &[&'static str]| {
        lists.iter().flat_map(|list| list.split_whitespace()).zip(0..).collect()
    };
    TYPES.iter().map(|(element, lists)| (*element, positions(lists))).collect()
});

/// Returns whether an element is an item or a folder.
pub(crate) fn is_type(element: &str) -> bool {
    POSITIONS.contains_key(element)
}

/// Returns whether a kind of item or folder has a property.
pub(crate) fn has(element: &str, name: &str) -> bool {
    POSITIONS.get(element).is_some_and(|positions| positions.contains_key(name))
}

pub(crate) fn is_supported(name: &str) -> bool {
    POSITIONS.values().any(|positions| positions.contains_key(name))
}

/// Counts a property that a client has requested or sent, and that the server ignores.
pub(crate) fn count_unsupported(name: &str) {
    let name: String = name.chars().take(64).collect();
    tracing::debug!(name, "an EWS property is not supported");
    metrics::counter!("posthouse_ews_unsupported_total", "kind" => "property").increment(1);
}

/// Reduces an item or a folder to the properties of the shape, and sorts them into schema order.
pub(crate) fn arrange(mut element: Xml, shape: &Shape) -> Xml {
    let positions = POSITIONS.get(&*element.name);
    let position = |child: &Xml| positions?.get(&*child.name).copied();
    element.children.retain(|child| {
        debug_assert!(position(child).is_some(), "{} is missing from its list", child.name);
        child.name == "ExtendedProperty" || shape.wants(&child.name)
    });
    element.children.sort_by_cached_key(position);
    element
}
