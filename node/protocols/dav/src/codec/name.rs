//! The XML names of properties, reports, privileges and conditions.
//!
//! Known names are constants, which can be used in a `match` on [`XmlName::parts`].

pub(super) use posthouse_net::xml::XML;
pub use posthouse_net::xml::{NameRef, XmlName};

/// The namespace of WebDAV and its extensions.
pub const DAV: &str = "DAV:";
pub const CALDAV: &str = "urn:ietf:params:xml:ns:caldav";
pub const CARDDAV: &str = "urn:ietf:params:xml:ns:carddav";
/// The namespace of Apple's CalendarServer extensions: `getctag`, sharing and delegates.
pub const CS: &str = "http://calendarserver.org/ns/";
/// The namespace of Apple's calendar colour and order properties.
pub const APPLE: &str = "http://apple.com/ns/ical/";

/// A name that is known at compile time.
pub type StaticName = NameRef<'static>;

macro_rules! names {
    ($space:ident: $($constant:ident $local:literal)*) => {
        $(
            #[doc = concat!("`", $local, "`")]
            pub const $constant: super::StaticName = (super::$space, $local);
        )*
    };
}

/// WebDAV names.
pub mod dav {
    names! { DAV:
        // Properties.
        ACL "acl"
        ADD_MEMBER "add-member"
        CREATION_DATE "creationdate"
        CURRENT_USER_PRINCIPAL "current-user-principal"
        CURRENT_USER_PRIVILEGE_SET "current-user-privilege-set"
        DISPLAY_NAME "displayname"
        GET_CONTENT_LANGUAGE "getcontentlanguage"
        GET_CONTENT_LENGTH "getcontentlength"
        GET_CONTENT_TYPE "getcontenttype"
        GET_ETAG "getetag"
        GET_LAST_MODIFIED "getlastmodified"
        GROUP_MEMBER_SET "group-member-set"
        GROUP_MEMBERSHIP "group-membership"
        OWNER "owner"
        PRINCIPAL_COLLECTION_SET "principal-collection-set"
        PRINCIPAL_URL "principal-URL"
        QUOTA_AVAILABLE_BYTES "quota-available-bytes"
        QUOTA_USED_BYTES "quota-used-bytes"
        RESOURCE_ID "resource-id"
        RESOURCE_TYPE "resourcetype"
        SUPPORTED_PRIVILEGE_SET "supported-privilege-set"
        SUPPORTED_REPORT_SET "supported-report-set"
        SYNC_TOKEN "sync-token"
        // Property values.
        HREF "href"
        // Resource types.
        COLLECTION "collection"
        PRINCIPAL "principal"
        // Privileges.
        ALL "all"
        BIND "bind"
        READ "read"
        READ_ACL "read-acl"
        READ_CURRENT_USER_PRIVILEGE_SET "read-current-user-privilege-set"
        UNBIND "unbind"
        WRITE "write"
        WRITE_ACL "write-acl"
        WRITE_CONTENT "write-content"
        WRITE_PROPERTIES "write-properties"
        // Reports.
        ACL_PRINCIPAL_PROP_SET "acl-principal-prop-set"
        EXPAND_PROPERTY "expand-property"
        PRINCIPAL_MATCH "principal-match"
        PRINCIPAL_PROPERTY_SEARCH "principal-property-search"
        PRINCIPAL_SEARCH_PROPERTY_SET "principal-search-property-set"
        SYNC_COLLECTION "sync-collection"
        // Preconditions and postconditions.
        CANNOT_MODIFY_PROTECTED_PROPERTY "cannot-modify-protected-property"
        NEED_PRIVILEGES "need-privileges"
        NUMBER_OF_MATCHES_WITHIN_LIMITS "number-of-matches-within-limits"
        PROPFIND_FINITE_DEPTH "propfind-finite-depth"
        QUOTA_NOT_EXCEEDED "quota-not-exceeded"
        RESOURCE_MUST_BE_NULL "resource-must-be-null"
        SUPPORTED_REPORT "supported-report"
        VALID_RESOURCE_TYPE "valid-resourcetype"
        VALID_SYNC_TOKEN "valid-sync-token"
    }
}

/// CalDAV names.
pub mod cal {
    names! { CALDAV:
        // Properties.
        CALENDAR_AVAILABILITY "calendar-availability"
        CALENDAR_DATA "calendar-data"
        CALENDAR_DESCRIPTION "calendar-description"
        CALENDAR_FREE_BUSY_SET "calendar-free-busy-set"
        CALENDAR_HOME_SET "calendar-home-set"
        CALENDAR_TIMEZONE "calendar-timezone"
        CALENDAR_TIMEZONE_ID "calendar-timezone-id"
        CALENDAR_USER_ADDRESS_SET "calendar-user-address-set"
        CALENDAR_USER_TYPE "calendar-user-type"
        DEFAULT_ALARM_DATE "default-alarm-vevent-date"
        DEFAULT_ALARM_DATETIME "default-alarm-vevent-datetime"
        MAX_ATTENDEES_PER_INSTANCE "max-attendees-per-instance"
        MAX_DATE_TIME "max-date-time"
        MAX_INSTANCES "max-instances"
        MAX_RESOURCE_SIZE "max-resource-size"
        MIN_DATE_TIME "min-date-time"
        SCHEDULE_CALENDAR_TRANSP "schedule-calendar-transp"
        SCHEDULE_DEFAULT_CALENDAR_URL "schedule-default-calendar-URL"
        SCHEDULE_INBOX_URL "schedule-inbox-URL"
        SCHEDULE_OUTBOX_URL "schedule-outbox-URL"
        SCHEDULE_TAG "schedule-tag"
        SUPPORTED_CALENDAR_COMPONENT_SET "supported-calendar-component-set"
        SUPPORTED_CALENDAR_COMPONENT_SETS "supported-calendar-component-sets"
        SUPPORTED_CALENDAR_DATA "supported-calendar-data"
        SUPPORTED_COLLATION_SET "supported-collation-set"
        // Resource types and transparency values.
        CALENDAR "calendar"
        OPAQUE "opaque"
        SCHEDULE_INBOX "schedule-inbox"
        SCHEDULE_OUTBOX "schedule-outbox"
        TRANSPARENT "transparent"
        // Privileges.
        READ_FREE_BUSY "read-free-busy"
        SCHEDULE_DELIVER "schedule-deliver"
        SCHEDULE_DELIVER_INVITE "schedule-deliver-invite"
        SCHEDULE_DELIVER_REPLY "schedule-deliver-reply"
        SCHEDULE_QUERY_FREEBUSY "schedule-query-freebusy"
        SCHEDULE_SEND "schedule-send"
        SCHEDULE_SEND_FREEBUSY "schedule-send-freebusy"
        SCHEDULE_SEND_INVITE "schedule-send-invite"
        SCHEDULE_SEND_REPLY "schedule-send-reply"
        // Reports.
        CALENDAR_MULTIGET "calendar-multiget"
        CALENDAR_QUERY "calendar-query"
        FREE_BUSY_QUERY "free-busy-query"
        // Preconditions and postconditions.
        CALENDAR_COLLECTION_LOCATION_OK "calendar-collection-location-ok"
        DEFAULT_CALENDAR_NEEDED "default-calendar-needed"
        NO_UID_CONFLICT "no-uid-conflict"
        ORGANIZER_ALLOWED "organizer-allowed"
        ATTENDEE_ALLOWED "attendee-allowed"
        SUPPORTED_CALENDAR_COMPONENT "supported-calendar-component"
        SUPPORTED_COLLATION "supported-collation"
        SUPPORTED_FILTER "supported-filter"
        VALID_CALENDAR_DATA "valid-calendar-data"
        VALID_CALENDAR_OBJECT_RESOURCE "valid-calendar-object-resource"
        VALID_FILTER "valid-filter"
        VALID_ORGANIZER "valid-organizer"
        VALID_SCHEDULING_MESSAGE "valid-scheduling-message"
        VALID_TIMEZONE "valid-timezone"
    }
}

/// CardDAV names.
pub mod card {
    names! { CARDDAV:
        // Properties.
        ADDRESS_DATA "address-data"
        ADDRESSBOOK_DESCRIPTION "addressbook-description"
        ADDRESSBOOK_HOME_SET "addressbook-home-set"
        MAX_RESOURCE_SIZE "max-resource-size"
        PRINCIPAL_ADDRESS "principal-address"
        SUPPORTED_ADDRESS_DATA "supported-address-data"
        SUPPORTED_COLLATION_SET "supported-collation-set"
        // Resource type.
        ADDRESSBOOK "addressbook"
        // Reports.
        ADDRESSBOOK_MULTIGET "addressbook-multiget"
        ADDRESSBOOK_QUERY "addressbook-query"
        // Preconditions and postconditions.
        ADDRESSBOOK_COLLECTION_LOCATION_OK "addressbook-collection-location-ok"
        NO_UID_CONFLICT "no-uid-conflict"
        SUPPORTED_COLLATION "supported-collation"
        SUPPORTED_FILTER "supported-filter"
        VALID_ADDRESS_DATA "valid-address-data"
    }
}

/// Names of Apple's CalendarServer extensions.
pub mod cs {
    names! { CS:
        ALLOWED_SHARING_MODES "allowed-sharing-modes"
        CALENDAR_AVAILABILITY "calendar-availability"
        CALENDAR_PROXY_READ "calendar-proxy-read"
        CALENDAR_PROXY_READ_FOR "calendar-proxy-read-for"
        CALENDAR_PROXY_WRITE "calendar-proxy-write"
        CALENDAR_PROXY_WRITE_FOR "calendar-proxy-write-for"
        CAN_BE_SHARED "can-be-shared"
        CAN_BE_PUBLISHED "can-be-published"
        DROPBOX_HOME_URL "dropbox-home-URL"
        EMAIL_ADDRESS "email-address"
        EMAIL_ADDRESS_SET "email-address-set"
        GET_CTAG "getctag"
        INVITE "invite"
        NOTIFICATION "notification"
        NOTIFICATION_URL "notification-URL"
        PUBLISH_URL "publish-url"
        PUSH_KEY "pushkey"
        SHARED "shared"
        SHARED_OWNER "shared-owner"
        SOURCE "source"
        SUBSCRIBED "subscribed"
    }
}

/// Names that Apple Calendar defines.
pub mod apple {
    names! { APPLE:
        CALENDAR_COLOR "calendar-color"
        CALENDAR_ORDER "calendar-order"
        REFRESH_RATE "refreshrate"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_compare_and_round_trip() {
        let name = XmlName::new("DAV:", "getetag");
        assert!(matches!(name.parts(), dav::GET_ETAG));
        assert!(name == dav::GET_ETAG && name != cal::SCHEDULE_TAG);
        assert_eq!(name.to_string(), "{DAV:}getetag");
        for name in [name, XmlName::new("", "x"), XmlName::new("urn:{odd}", "größe")] {
            assert_eq!(XmlName::parse(&name.to_string()), Some(name));
        }
        for bad in ["getetag", "{DAV:}", "{DAV:}a b", "{DAV:", ""] {
            assert_eq!(XmlName::parse(bad), None, "{bad}");
        }
    }
}
