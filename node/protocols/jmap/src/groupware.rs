//! JMAP methods for calendars, tasks, notes and contacts. They use the same calendar service as
//! CalDAV and CardDAV.

mod cards;
mod changes;
mod filter;
mod folders;
mod kind;
mod parse;
mod people;
mod places;
mod query;
mod records;
mod rights;
mod setting;
mod texts;

use posthouse_calendar::{Fault, LONGEST};
use posthouse_directory::Access;
use posthouse_groupware::{MAX_ATTENDEES, js::written_time};
use posthouse_store::Refusal;
use serde_json::{Value, json};

use crate::{
    codec::{MethodError, SetError},
    serve::{Account, Area, Method},
};
use kind::Kind;

const CALENDARS: &str = "urn:ietf:params:jmap:calendars";
const PARSE: &str = "urn:ietf:params:jmap:calendars:parse";
const CONTACTS: &str = "urn:ietf:params:jmap:contacts";
const AVAILABILITY: &str = "urn:ietf:params:jmap:principals:availability";
const OWN: &str = "urn:posthouse:jmap";

macro_rules! method {
    ($name:literal, $capability:expr, $run:path $(, $kind:ident)?) => {
        Method {
            name: $name,
            capability: $capability,
            run: |call, arguments| Box::pin($run(call, arguments $(, Kind::$kind)?)),
        }
    };
}

pub(crate) const AREA: Area = Area {
    capabilities: |_| {
        [CALENDARS, PARSE, CONTACTS, AVAILABILITY].map(|name| (name, json!({}))).into()
    },
    of_account: |_, _, account| of_account(account),
    methods: &[
        method!("Calendar/get", CALENDARS, folders::get, Event),
        method!("Calendar/changes", CALENDARS, folders::changes, Event),
        method!("Calendar/set", CALENDARS, folders::set, Event),
        method!("CalendarEvent/get", CALENDARS, records::get, Event),
        method!("CalendarEvent/changes", CALENDARS, changes::changes, Event),
        method!("CalendarEvent/query", CALENDARS, query::query, Event),
        method!("CalendarEvent/set", CALENDARS, setting::set, Event),
        method!("CalendarEvent/parse", PARSE, parse::parse),
        method!("ParticipantIdentity/get", CALENDARS, people::identities),
        method!("ParticipantIdentity/changes", CALENDARS, people::changes),
        method!("Principal/getAvailability", AVAILABILITY, people::availability),
        method!("TaskList/get", OWN, folders::get, Task),
        method!("TaskList/changes", OWN, folders::changes, Task),
        method!("TaskList/set", OWN, folders::set, Task),
        method!("Task/get", OWN, records::get, Task),
        method!("Task/changes", OWN, changes::changes, Task),
        method!("Task/query", OWN, query::query, Task),
        method!("Task/set", OWN, setting::set, Task),
        method!("Notebook/get", OWN, folders::get, Note),
        method!("Notebook/changes", OWN, folders::changes, Note),
        method!("Notebook/set", OWN, folders::set, Note),
        method!("Note/get", OWN, records::get, Note),
        method!("Note/changes", OWN, changes::changes, Note),
        method!("Note/query", OWN, query::query, Note),
        method!("Note/set", OWN, setting::set, Note),
        method!("AddressBook/get", CONTACTS, folders::get, Card),
        method!("AddressBook/changes", CONTACTS, folders::changes, Card),
        method!("AddressBook/set", CONTACTS, folders::set, Card),
        method!("ContactCard/get", CONTACTS, records::get, Card),
        method!("ContactCard/changes", CONTACTS, changes::changes, Card),
        method!("ContactCard/query", CONTACTS, cards::query),
        method!("ContactCard/set", CONTACTS, setting::set, Card),
    ],
    states: |context, viewer, account, wants| {
        Box::pin(changes::states(context, viewer, account, wants))
    },
    routes: |routes| routes,
};

fn of_account(account: &Account) -> Vec<(&'static str, Value)> {
    let (is_own, longest) = (account.is_own(), format!("P{}D", LONGEST / 86_400));
    let calendars = json!({
        "maxCalendarsPerEvent": 1,
        "minDateTime": "0001-01-01T00:00:00Z",
        "maxDateTime": written_time(i64::MAX) + "Z",
        "maxExpandedQueryDuration": longest,
        "maxParticipantsPerEvent": MAX_ATTENDEES,
        "mayCreateCalendar": is_own,
    });
    let contacts = json!({ "maxAddressBooksPerCard": 1, "mayCreateAddressBook": is_own });
    let mut all = vec![(CALENDARS, calendars), (PARSE, json!({})), (CONTACTS, contacts)];
    all.extend(is_own.then(|| (AVAILABILITY, json!({ "maxAvailabilityDuration": longest }))));
    all
}

impl From<Fault> for MethodError {
    fn from(fault: Fault) -> Self {
        match fault {
            // The folder was deleted concurrently.
            Fault::Refused(Refusal::NoSuchFolder) => Self::new("serverUnavailable", "try again"),
            Fault::Refused(refusal) => refusal.into(),
            Fault::TooMuch => Self::new("requestTooLarge", "the answer would be too large"),
            other => {
                tracing::info!(target: "mail", reason = ?other, "a calendar request has to come again");
                Self::new("serverUnavailable", "the mailbox cannot be reached at the moment")
            }
        }
    }
}

impl From<Fault> for SetError {
    fn from(fault: Fault) -> Self {
        match fault {
            Fault::Refused(Refusal::SameIdent(_)) => {
                Self::invalid("uid", "Another one in this folder has the same UID.")
            }
            Fault::Refused(refusal) => refusal.into(),
            Fault::Invalid(why) if why.condition().starts_with("max-") => {
                Self::new("tooLarge", why.to_string())
            }
            Fault::Invalid(why) => Self::new("invalidProperties", why.to_string()),
            Fault::Meeting(why) => Self::forbidden(why.to_string()),
            Fault::OtherKind => Self::forbidden("This folder keeps other things."),
            Fault::Private(_) => Self::forbidden("Only its owner can change what is private."),
            Fault::NoDeputy => Self::forbidden("You may not write to people in the owner's name."),
            Fault::MayNotWrite(why) | Fault::Taken(why) => Self::forbidden(why),
            Fault::OtherOrganizer => Self::forbidden(Fault::ONLY_OWNER),
            Fault::TooMuch => Self::new("tooLarge", "This is more than is kept here."),
            later @ Fault::Later(_) => MethodError::from(later).into(),
        }
    }
}

impl From<posthouse_groupware::js::Unfit> for SetError {
    fn from(unfit: posthouse_groupware::js::Unfit) -> Self {
        Self::invalid(&unfit.property, unfit.to_string())
    }
}

/// Fails with `forbidden` unless the viewer has at least `access` to the folder.
fn need(place: &posthouse_calendar::Place, access: Access) -> Result<(), SetError> {
    match place.allows(access) {
        true => Ok(()),
        false => Err(SetError::forbidden("The owner of this folder has not given you that right.")),
    }
}
