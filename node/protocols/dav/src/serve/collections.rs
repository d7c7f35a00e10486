//! Creates calendars and address books, and changes their properties.

use axum::{
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};
use posthouse_directory::Access;
use posthouse_store::{ObjectChange, Property, Request};

use super::{
    Call, Context,
    fault::Fault,
    find::is_company,
    multistatus,
    place::{Place, purpose, shared_number},
};
use crate::codec::{
    Change, Element, Making, Mkcol, Multistatus, Name, Path, Proppatch, Shelf, Value,
    name::{apple, cal, card, cs, dav},
};

/// The properties that each viewer sets separately, even on another user's calendar.
const OF_VIEWER: &[(&str, &str)] = &[
    apple::CALENDAR_COLOR,
    apple::CALENDAR_ORDER,
    cal::SCHEDULE_CALENDAR_TRANSP,
    cal::DEFAULT_ALARM_DATE,
    cal::DEFAULT_ALARM_DATETIME,
];

/// Returns whether a property is computed by the server and cannot be set.
fn is_protected(name: &Name) -> bool {
    [
        dav::GET_ETAG,
        dav::GET_CONTENT_LENGTH,
        dav::GET_LAST_MODIFIED,
        dav::CREATION_DATE,
        dav::RESOURCE_TYPE,
        dav::SYNC_TOKEN,
        dav::OWNER,
        dav::ACL,
        dav::CURRENT_USER_PRINCIPAL,
        dav::CURRENT_USER_PRIVILEGE_SET,
        dav::SUPPORTED_REPORT_SET,
        dav::QUOTA_USED_BYTES,
        dav::QUOTA_AVAILABLE_BYTES,
        cs::GET_CTAG,
        cal::SUPPORTED_CALENDAR_DATA,
        cal::SUPPORTED_CALENDAR_COMPONENT_SET,
        cal::MAX_RESOURCE_SIZE,
        card::SUPPORTED_ADDRESS_DATA,
        card::MAX_RESOURCE_SIZE,
    ]
    .contains(&name.parts())
}

/// Converts a property to its stored form: text for the display name, and the client's XML for all
/// others.
fn property(element: &Element) -> (String, String) {
    match element.name == dav::DISPLAY_NAME {
        true => (Property::NAME.to_owned(), element.text().into_owned()),
        false => (element.name.to_string(), element.to_xml()),
    }
}

impl Context {
    /// Handles MKCALENDAR and MKCOL.
    pub(super) async fn make(&self, call: Call, is_calendar: bool) -> Result<Response, Fault> {
        let Path::Collection(home, slug) = &call.path else { return Err(Fault::Status(403)) };
        // The slugs of the global address list and of shared folders are reserved.
        if is_company(*home, slug) {
            return Err(Fault::Status(405));
        }
        if shared_number(slug).is_some() {
            return Err(Fault::Status(403));
        }
        let wanted = Mkcol::parse(&call.body, is_calendar)?;
        let fits = match (wanted.making, home.shelf) {
            (Making::Calendar, Shelf::Calendars) | (Making::AddressBook, Shelf::Cards) => true,
            // A plain MKCOL creates the kind of collection that the home contains.
            (Making::Folder, _) => !is_calendar,
            _ => false,
        };
        if !fits {
            let name = match home.shelf {
                Shelf::Calendars => cal::CALENDAR_COLLECTION_LOCATION_OK,
                Shelf::Cards => card::ADDRESSBOOK_COLLECTION_LOCATION_OK,
            };
            return Err(crate::codec::Refused::from(name).into());
        }
        let mut properties: Vec<Property> = wanted
            .properties
            .iter()
            .filter(|element| !is_protected(&element.name))
            .map(|element| {
                let (name, value) = property(element);
                Property { viewer: None, name, value: Some(value) }
            })
            .collect();
        if !properties.iter().any(|one| one.name == Property::NAME) {
            let (name, value) = (Property::NAME.to_owned(), Some(slug.clone()));
            properties.push(Property { viewer: None, name, value });
        }
        let mut components: Vec<String> =
            wanted.components.iter().map(|name| name.to_ascii_uppercase()).collect();
        if home.shelf == Shelf::Calendars {
            if components.is_empty() {
                components = ["VEVENT", "VTODO", "VJOURNAL"].map(str::to_owned).to_vec();
            }
            let (name, value) = (Property::COMPONENTS.to_owned(), Some(components.join(",")));
            properties.push(Property { viewer: None, name, value });
        }
        let purpose = purpose(home.shelf, &components)?;
        let change = ObjectChange::Make { purpose, slug: slug.clone(), properties };
        self.ask(Request::ChangeObjects { mailbox: call.viewer.mailbox(), change }).await?;
        Ok((StatusCode::CREATED, [(header::CACHE_CONTROL, "no-cache")]).into_response())
    }

    /// Handles PROPPATCH. The changes are applied atomically.
    pub(super) async fn patch(&self, call: Call) -> Result<Response, Fault> {
        let Proppatch(changes) = Proppatch::parse(&call.body)?;
        let place = match &call.path {
            Path::Collection(home, slug) if is_company(*home, slug) => None,
            Path::Collection(home, slug) => Some(self.place(&call.viewer, *home, slug).await?),
            // macOS sets arbitrary properties on these resources and stops if that fails.
            Path::Home(_) | Path::Principal(_) | Path::Inbox(_) | Path::Outbox(_) => None,
            _ => return Err(Fault::Status(403)),
        };
        let name = |change: &Change| match change {
            Change::Set(element) => element.name.clone(),
            Change::Remove(name) => name.clone(),
        };
        let names: Vec<Name> = changes.iter().map(name).collect();
        let is_refused = names.iter().any(is_protected);
        if let Some(place) = place.filter(|_| !is_refused) {
            self.describe(&call, &place, changes).await?;
        }
        let mut answer = Multistatus::new(call.headers.minimal);
        let answers: Vec<_> = names
            .iter()
            .map(|name| {
                let outcome = match (is_refused, is_protected(name)) {
                    (false, _) => Ok(Value::Empty),
                    (true, true) => Err(403),
                    // The other changes are valid, but fail with the protected one.
                    (true, false) => Err(424),
                };
                (name.parts(), outcome)
            })
            .collect();
        answer.properties(&call.path.to_string(), &answers);
        Ok(multistatus(answer.finish()))
    }

    async fn describe(
        &self,
        call: &Call,
        place: &Place,
        changes: Vec<Change>,
    ) -> Result<(), Fault> {
        let may_own = place.access.is_none_or(|access| access >= Access::Own);
        let viewer = |name: &Name| {
            let is_mine = !may_own || place.access.is_some() && OF_VIEWER.contains(&name.parts());
            is_mine.then(|| call.viewer.mailbox())
        };
        let properties = changes.into_iter().map(|change| match change {
            Change::Set(element) => {
                let (name, value) = property(&element);
                Property { viewer: viewer(&element.name), name, value: Some(value) }
            }
            Change::Remove(name) => {
                let viewer = viewer(&name);
                let name = match name == dav::DISPLAY_NAME {
                    true => Property::NAME.to_owned(),
                    false => name.to_string(),
                };
                Property { viewer, name, value: None }
            }
        });
        let (folder, properties) = (place.folder.id, properties.collect());
        let change = ObjectChange::Describe { folder, properties };
        self.ask(Request::ChangeObjects { mailbox: place.mailbox(), change }).await?;
        Ok(())
    }
}
