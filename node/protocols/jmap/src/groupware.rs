//! JMAP methods for calendars, tasks, notes and contacts. They use the same calendar service as
//! CalDAV and CardDAV.

pub(crate) mod attachments;
mod cards;
mod changes;
mod content;
mod filter;
mod folders;
mod forward;
mod free_busy;
mod kind;
mod lookup;
mod parse;
mod participants;
mod proposals;
mod query;
mod record_set;
mod records;
mod rights;
mod series;

use posthouse_calendar::{CalendarError, MAX_FREE_BUSY_RANGE};
use posthouse_groupware::{MAX_ATTENDEES, js::format_local_time};
use posthouse_store::Refusal;
use serde_json::{Value, json};

use crate::{
    codec::{MethodError, SetError},
    server::{JmapAccount, Method, MethodGroup},
};
pub(crate) use kind::RecordId;
use kind::RecordKind;

const CALENDARS: &str = "urn:ietf:params:jmap:calendars";
const PARSE: &str = "urn:ietf:params:jmap:calendars:parse";
const CONTACTS: &str = "urn:ietf:params:jmap:contacts";
const AVAILABILITY: &str = "urn:ietf:params:jmap:principals:availability";
const POSTHOUSE: &str = "urn:posthouse:jmap";

macro_rules! method {
    ($name:literal, $capability:expr, $run:path $(, $kind:ident)?) => {
        Method {
            name: $name,
            capability: $capability,
            run: |call, arguments| Box::pin($run(call, arguments $(, RecordKind::$kind)?)),
        }
    };
}

pub(crate) const METHOD_GROUP: MethodGroup = MethodGroup {
    capabilities: |_| {
        [CALENDARS, PARSE, CONTACTS, AVAILABILITY].map(|name| (name, json!({}))).into()
    },
    account_capabilities: |_, _, account| account_capabilities(account),
    methods: &[
        method!("Calendar/get", CALENDARS, folders::get, Event),
        method!("Calendar/changes", CALENDARS, folders::changes, Event),
        method!("Calendar/set", CALENDARS, folders::set, Event),
        method!("CalendarEvent/get", CALENDARS, records::get, Event),
        method!("CalendarEvent/changes", CALENDARS, changes::changes, Event),
        method!("CalendarEvent/query", CALENDARS, query::query, Event),
        method!("CalendarEvent/set", CALENDARS, record_set::set, Event),
        method!("CalendarEvent/parse", PARSE, parse::parse),
        method!("CalendarEvent/getFollowing", POSTHOUSE, series::get_following),
        method!("CalendarEvent/expand", POSTHOUSE, series::expand),
        method!("CalendarEvent/proposeTime", POSTHOUSE, proposals::propose),
        method!("CalendarEvent/declineProposal", POSTHOUSE, proposals::decline),
        method!("CalendarEvent/forward", POSTHOUSE, forward::forward),
        method!("ParticipantIdentity/get", CALENDARS, participants::get_identities),
        method!("ParticipantIdentity/changes", CALENDARS, participants::changes),
        method!("Principal/getAvailability", AVAILABILITY, free_busy::get_availability),
        method!("TaskList/get", POSTHOUSE, folders::get, Task),
        method!("TaskList/changes", POSTHOUSE, folders::changes, Task),
        method!("TaskList/set", POSTHOUSE, folders::set, Task),
        method!("Task/get", POSTHOUSE, records::get, Task),
        method!("Task/changes", POSTHOUSE, changes::changes, Task),
        method!("Task/query", POSTHOUSE, query::query, Task),
        method!("Task/set", POSTHOUSE, record_set::set, Task),
        method!("Notebook/get", POSTHOUSE, folders::get, Note),
        method!("Notebook/changes", POSTHOUSE, folders::changes, Note),
        method!("Notebook/set", POSTHOUSE, folders::set, Note),
        method!("Note/get", POSTHOUSE, records::get, Note),
        method!("Note/changes", POSTHOUSE, changes::changes, Note),
        method!("Note/query", POSTHOUSE, query::query, Note),
        method!("Note/set", POSTHOUSE, record_set::set, Note),
        method!("AddressBook/get", CONTACTS, folders::get, Card),
        method!("AddressBook/changes", CONTACTS, folders::changes, Card),
        method!("AddressBook/set", CONTACTS, folders::set, Card),
        method!("ContactCard/get", CONTACTS, records::get, Card),
        method!("ContactCard/changes", CONTACTS, changes::changes, Card),
        method!("ContactCard/query", CONTACTS, cards::query),
        method!("ContactCard/set", CONTACTS, record_set::set, Card),
    ],
    states: |context, viewer, account, wants| {
        Box::pin(changes::states(context, viewer, account, wants))
    },
    routes: |routes| routes,
};

fn account_capabilities(account: &JmapAccount) -> Vec<(&'static str, Value)> {
    let (is_own, longest) = (account.is_own(), format!("P{}D", MAX_FREE_BUSY_RANGE / 86_400));
    let calendars = json!({
        "maxCalendarsPerEvent": 1,
        "minDateTime": "0001-01-01T00:00:00Z",
        "maxDateTime": format_local_time(i64::MAX) + "Z",
        "maxExpandedQueryDuration": longest,
        "maxParticipantsPerEvent": MAX_ATTENDEES,
        "mayCreateCalendar": is_own,
    });
    let contacts = json!({ "maxAddressBooksPerCard": 1, "mayCreateAddressBook": is_own });
    let mut all = vec![(CALENDARS, calendars), (PARSE, json!({})), (CONTACTS, contacts)];
    all.extend(is_own.then(|| (AVAILABILITY, json!({ "maxAvailabilityDuration": longest }))));
    all
}

impl From<CalendarError> for MethodError {
    fn from(error: CalendarError) -> Self {
        match error {
            // The folder was deleted after it was looked up, so the client is asked to retry.
            CalendarError::Refused(Refusal::NoSuchFolder) => Self::new(
                "serverUnavailable",
                "the folder was deleted during the request; try again",
            ),
            CalendarError::Refused(refusal) => refusal.into(),
            CalendarError::LimitExceeded => {
                Self::new("requestTooLarge", "the response would be too large")
            }
            other => {
                tracing::info!(target: "mail", reason = ?other, "JMAP calendar request failed temporarily");
                Self::new("serverUnavailable", "the mailbox is temporarily unavailable")
            }
        }
    }
}

impl From<CalendarError> for SetError {
    fn from(error: CalendarError) -> Self {
        match error {
            CalendarError::Refused(Refusal::UidConflict(_)) => {
                Self::invalid_property("uid", "Another item in this folder has the same UID.")
            }
            CalendarError::Refused(refusal) => refusal.into(),
            CalendarError::Invalid(reason) if reason.precondition().starts_with("max-") => {
                Self::new("tooLarge", reason.to_string())
            }
            CalendarError::Invalid(reason) => Self::new("invalidProperties", reason.to_string()),
            CalendarError::Scheduling(reason) => Self::forbidden(reason.to_string()),
            CalendarError::UnsupportedKind => {
                Self::forbidden("This folder cannot store this type of item.")
            }
            CalendarError::AccessDenied(_) => {
                Self::forbidden("The owner of this folder has not given you permission to do this.")
            }
            CalendarError::Private(_) => {
                Self::forbidden("Only the owner can change a private item.")
            }
            CalendarError::NotDelegate => Self::forbidden(
                "You are not allowed to send invitations or responses on behalf of the owner.",
            ),
            CalendarError::SendDenied(reason) | CalendarError::BookingConflict(reason) => {
                Self::forbidden(reason)
            }
            CalendarError::OrganizerNotOwner => {
                Self::forbidden(CalendarError::ORGANIZER_NOT_OWNER_TEXT)
            }
            CalendarError::LimitExceeded => {
                Self::new("tooLarge", "The item exceeds a storage limit.")
            }
            later @ (CalendarError::Failed(_)
            | CalendarError::Directory(_)
            | CalendarError::Transient(_)) => MethodError::from(later).into(),
        }
    }
}

impl From<posthouse_groupware::js::PropertyError> for SetError {
    fn from(error: posthouse_groupware::js::PropertyError) -> Self {
        Self::invalid_property(&error.property, error.to_string())
    }
}
