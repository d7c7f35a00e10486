//! Reduces a response to the version of the schema that its request states. The EWS Managed API
//! fails on a property of a later version.

use crate::{
    fields,
    shape::Shape,
    xml::{Element, ElementExt, Xml},
};

/// A version of the schema, in ascending order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Version {
    Exchange2007,
    Exchange2010,
    Exchange2010Sp1,
    Exchange2010Sp2,
    Exchange2013,
    #[default]
    Exchange2016,
}

/// Stands for the elements of all items and folders.
const ANY_TYPE: &str = "*";

/// The elements that each version has added: their parents, and their names.
const ADDITIONS: [(Version, &str, &str); 10] = [
    (
        Version::Exchange2010,
        ANY_TYPE,
        "IsAssociated ConversationId UniqueBody StartTimeZone EndTimeZone Members HasPicture",
    ),
    (
        Version::Exchange2010,
        "FileAttachment ItemAttachment",
        "Size LastModifiedTime IsInline IsContactPhoto",
    ),
    (Version::Exchange2010Sp1, "EffectiveRights", "ViewPrivateItems"),
    (Version::Exchange2010Sp1, "WeeklyRecurrence", "FirstDayOfWeek"),
    (
        Version::Exchange2010Sp2,
        "Contact",
        "PhoneticFirstName PhoneticLastName Alias Notes Photo MSExchangeCertificate",
    ),
    (
        Version::Exchange2013,
        ANY_TYPE,
        "DistinguishedFolderId ReminderNextTime Flag InstanceKey NormalizedBody Preview TextBody \
         IconIndex IsOrganizer EnhancedLocation StartWallClock EndWallClock StartTimeZoneId \
         EndTimeZoneId JoinOnlineMeetingUrl",
    ),
    (Version::Exchange2013, "CalendarItem", "IntendedFreeBusyStatus"),
    (
        Version::Exchange2013,
        "MeetingResponse MeetingCancellation",
        "Start End Location Recurrence CalendarItemType ProposedStart ProposedEnd",
    ),
    (Version::Exchange2016, ANY_TYPE, "DisplayBcc SortKey"),
    (Version::Exchange2016, "Contact", "ObjectId IsPrivate SourceId"),
];

impl Version {
    /// Reads `RequestServerVersion`. A request without a known version gets the latest one.
    pub(crate) fn of_header(header: Option<&Element>) -> Self {
        let stated = header.and_then(|header| header.child_named("RequestServerVersion"));
        match stated.and_then(|stated| stated.attribute_named("Version")) {
            Some("Exchange2007" | "Exchange2007_SP1") => Self::Exchange2007,
            Some("Exchange2010") => Self::Exchange2010,
            Some("Exchange2010_SP1") => Self::Exchange2010Sp1,
            Some("Exchange2010_SP2") => Self::Exchange2010Sp2,
            Some("Exchange2013" | "Exchange2013_SP1") => Self::Exchange2013,
            _ => Self::default(),
        }
    }

    /// Removes what this version lacks from a response. The properties that the request names
    /// remain, because its client knows them.
    pub(crate) fn restrict(self, response: &mut Xml, request: &Element) {
        if self == Self::default() {
            return;
        }
        let shape = request.children().find(|child| child.local_name().ends_with("Shape"));
        let named = Shape::named_in(shape);
        let later = ADDITIONS.iter().filter(|(version, ..)| *version > self);
        let mut absent = Vec::new();
        for (_, parents, names) in later {
            // In the other rows, a name is also that of an older property of another element.
            let can_be_named = matches!(*parents, ANY_TYPE | "Contact");
            let names =
                names.split_whitespace().filter(|name| !(can_be_named && named.wants(name)));
            absent.extend(names.map(|name| (name, *parents)));
        }
        self.restrict_element(response, &absent);
    }

    fn restrict_element(self, element: &mut Xml, absent: &[(&str, &str)]) {
        let is_parent = |parents: &str| match parents {
            ANY_TYPE => fields::is_type(&element.name),
            _ => parents.split(' ').any(|parent| parent == element.name),
        };
        element.children.retain(|child| {
            self.has_value(child)
                && !absent.iter().any(|(name, parents)| child.name == *name && is_parent(parents))
        });
        for child in &mut element.children {
            self.restrict_element(child, absent);
        }
    }

    /// Returns whether an optional enumeration of this version has the element's value.
    fn has_value(self, element: &Xml) -> bool {
        match (&*element.name, element.text.as_str()) {
            ("MailboxType", "OneOff" | "Unknown") => self >= Self::Exchange2010,
            ("LegacyFreeBusyStatus" | "IntendedFreeBusyStatus", "WorkingElsewhere") => {
                self >= Self::Exchange2013
            }
            _ => true,
        }
    }
}
