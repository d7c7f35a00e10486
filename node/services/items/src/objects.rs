//! Events, contacts, tasks and notes.

use std::panic::{AssertUnwindSafe, catch_unwind};

use posthouse_calendar::{CalendarError, CalendarService, OnCollision, Transfer};
use posthouse_directory::AccountId;
use posthouse_exchange::appointment::Context;
use posthouse_groupware::{Calendar, TimeZones};
use posthouse_store::{Object, ObjectId, ObjectMetadata, Precondition};

use crate::{ItemError, ItemSession, ObjectFolder, Result};

/// What the item model must know about a folder and its owner.
#[derive(Clone)]
pub struct OwnerContext {
    /// The time zones, with that of the folder as the default.
    pub zones: TimeZones,
    /// The current time in seconds since the Unix epoch.
    pub now: i64,
    /// The addresses of the folder's owner in lower case. The primary one comes first.
    pub owner_addresses: Vec<String>,
    pub owner_name: String,
}

impl OwnerContext {
    pub fn new(session: &ItemSession, folder: &ObjectFolder) -> Self {
        let (service, owner) = (&session.service.calendar, folder.view.owner);
        let name =
            service.directory.account(owner).map(|one| one.display_name_or_login().to_owned());
        Self {
            zones: service.time_zones(&folder.view),
            now: session.now(),
            owner_addresses: service.addresses(owner),
            owner_name: name.unwrap_or_default(),
        }
    }

    /// Adds the aliases and subaddresses by which a meeting names the owner of its calendar.
    pub fn for_object(
        mut self,
        service: &CalendarService,
        owner: AccountId,
        object: &Object,
    ) -> Self {
        let content = object
            .content
            .as_ref()
            .filter(|_| object.row.facts.flags & ObjectMetadata::MEETING != 0);
        if let Some(meeting) = content.and_then(|content| Calendar::parse(content).ok()) {
            self.owner_addresses.extend(service.addresses_in(owner, &[&meeting]));
            // The owner remains the organizer, so that a change is refused instead of being saved
            // without messages.
            let lost_alias = service.lost_alias(&meeting, &self.owner_addresses);
            self.owner_addresses.extend(lost_alias);
        }
        self
    }

    pub fn model(&self) -> Context<'_> {
        let Self { zones, now, owner_addresses, owner_name } = self;
        Context { zones, now: *now, owner_addresses, owner_name }
    }
}

/// Returns the content for a copy of an object, which needs a UID of its own.
pub fn with_new_uid(content: &[u8]) -> Vec<u8> {
    let uid = format!("UID:{}\r\n", posthouse_directory::new_id());
    let (mut out, mut is_in_alarm, mut is_in_uid) = (Vec::new(), false, false);
    for line in content.split_inclusive(|byte| *byte == b'\n') {
        let starts = |text: &str| {
            line.get(..text.len()).is_some_and(|start| start.eq_ignore_ascii_case(text.as_bytes()))
        };
        if !starts(" ") && !starts("\t") {
            is_in_alarm = (is_in_alarm || starts("BEGIN:VALARM")) && !starts("END:VALARM");
            is_in_uid = !is_in_alarm && (starts("UID:") || starts("UID;"));
            if is_in_uid {
                out.extend_from_slice(uid.as_bytes());
            }
        }
        if !is_in_uid {
            out.extend_from_slice(line);
        }
    }
    out
}

/// Runs the conversion of an object, on a blocking thread unless it is cheap.
pub async fn convert<T, E>(
    session: &ItemSession,
    is_cheap: bool,
    work: impl FnOnce(&CalendarService) -> Result<T, E> + Send + 'static,
) -> Result<T, E>
where
    T: Send + 'static,
    E: From<ItemError> + From<CalendarError> + Send + 'static,
{
    // A panic would otherwise be a transient error, and the object would block its folder.
    let guarded = move |service: &CalendarService| {
        let result = catch_unwind(AssertUnwindSafe(|| work(service)));
        result.unwrap_or_else(|_| Err(ItemError::conversion("panic").into()))
    };
    session.service.calendar.compute(is_cheap, guarded).await
}

/// Moves an object or a contact group to another folder of the same class and owner. It keeps its id.
pub async fn move_to(
    session: &ItemSession,
    from: &ObjectFolder,
    id: ObjectId,
    to: &ObjectFolder,
) -> Result<()> {
    // A repeated request does not reach the service, which checks the rights too.
    from.check_writable().and(to.check_writable())?;
    if from.class() != to.class() {
        return Err(ItemError::Malformed);
    }
    let object = match from.object_or_group(session, id).await {
        // A repeated request finds the object in the destination.
        Err(ItemError::NoSuchItem) => return to.object_or_group(session, id).await.map(drop),
        found => found?,
    };
    let transfer = Transfer {
        from: &from.view,
        object: &object,
        to: &to.view,
        name: &object.row.name,
        on_collision: OnCollision::Rename,
    };
    session.service.calendar.move_to(transfer, Precondition::None).await?;
    Ok(())
}
