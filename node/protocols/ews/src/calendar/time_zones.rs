//! The zones of a request, and the operation GetServerTimeZones.

use std::collections::HashSet;

use posthouse_calendar::CalendarService;
use posthouse_ews_types::time_zones::{UNKNOWN, Zone, definition, identified};
use posthouse_exchange::{
    appointment::Event,
    time_zone::{TimeZoneRule, windows_zones},
};
use posthouse_items::ObjectFolder;

use crate::{
    error::{Error, Result},
    response::{self, batch},
    session::Session,
    xml::{Element, ElementExt, Xml, m, parse_bool},
};

/// Reads the `TimeZoneContext` of the request.
pub(crate) fn header_zone(session: &Session) -> Result<Option<Zone>> {
    let definition = session.header.as_ref().and_then(|all| all.list("TimeZoneContext").next());
    let zone = definition.map(|one| Zone::parse(one, &session.service.calendar.zones));
    zone.transpose().map_err(Error::from)
}

/// The zones in which all-day events begin for a client.
#[derive(Clone)]
pub(super) struct ViewerZone {
    header: Option<Zone>,
    calendar: Zone,
}

impl ViewerZone {
    pub(super) fn new(session: &Session, folder: &ObjectFolder) -> Self {
        let calendar = Zone::Known(session.service.calendar.time_zones(&folder.view));
        Self { header: header_zone(session).ok().flatten(), calendar }
    }

    /// A client that states no zone gets an event in the zone in which it was written.
    pub(super) fn for_event(&self, event: &Event<'_>) -> Zone {
        let own = || event.day_zone().map(Zone::Known);
        self.header.clone().or_else(own).unwrap_or_else(|| self.calendar.clone())
    }
}

pub(crate) async fn get_server_time_zones(session: &Session, request: &Element) -> Result<Xml> {
    let lists_all = request.list("Ids").next().is_none();
    let mut ids: Vec<String> = match lists_all {
        true => windows_zones().map(|(windows, _)| windows.to_owned()).collect(),
        false => batch(request.list("Ids").map(|id| id.text().trim().to_owned()))?,
    };
    let mut seen = HashSet::new();
    ids.retain(|id| seen.insert(id.clone()));
    let is_full = request.attribute_named("ReturnFullTimeZoneData").and_then(parse_bool);
    let describe = move |service: &CalendarService| {
        let one = |name: String| {
            let zone = || Zone::named(&name, &service.zones).ok_or(Error::from(UNKNOWN));
            if is_full == Some(false) && (lists_all || zone().is_ok()) {
                return Ok(identified("TimeZoneDefinition", &name));
            }
            let rule = zone()?.rule(service.now());
            Ok(definition("TimeZoneDefinition", &TimeZoneRule { name, ..rule }))
        };
        ids.into_iter().map(one).collect::<Result<Vec<_>>>()
    };
    let (all, result) = match session.service.calendar.compute(false, describe).await {
        Ok(all) => (all, Ok(Vec::new())),
        Err(error) => (Vec::new(), Err(error)),
    };
    // The schema requires the list in an error, too.
    let message = response::message("GetServerTimeZonesResponseMessage", result);
    Ok(response::wrap("GetServerTimeZones", [message.with(m("TimeZoneDefinitions").with_all(all))]))
}
