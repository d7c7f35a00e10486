//! Builds the multi-status responses of PROPFIND and REPORT for the objects of a collection.

use std::borrow::Cow;

use posthouse_groupware::{
    Calendar, CalendarDataOptions, Card, ComponentSelection, TimeZones, VCardVersion,
    render_calendar_data,
};
use posthouse_store::Object;

use super::{
    DavContext,
    error::DavError,
    properties::DavResource,
    view::{CollectionView, DavCollection},
    viewer::Viewer,
};
use crate::codec::{
    Multistatus, PropertyValue, Propfind, RecurrenceMode, RequestedProperties,
    name::{CALDAV, CARDDAV, cal},
};

/// The maximum size of a response, in bytes.
const MAX_RESPONSE_SIZE: usize = 64 << 20;

/// The properties that carry object data in reports.
const DATA_PROPERTIES: [(&str, &str); 2] = [(CALDAV, "calendar-data"), (CARDDAV, "address-data")];

/// Builds the multi-status response for the objects of one folder.
pub(super) struct ResponseBuilder {
    pub(super) viewer: Viewer,
    pub(super) view: CollectionView,
    pub(super) requested: RequestedProperties,
    pub(super) zones: TimeZones,
    pub(super) response: Multistatus,
}

/// Fails if the response exceeds [`MAX_RESPONSE_SIZE`].
pub(super) fn check_response_size(response: &Multistatus) -> Result<(), DavError> {
    if response.len() > MAX_RESPONSE_SIZE { Err(DavError::ResponseTooLarge) } else { Ok(()) }
}

/// Returns whether the response needs the content of the objects.
pub(super) fn wants_data(requested: &RequestedProperties) -> bool {
    let names = match &requested.properties {
        Propfind::Properties(names) | Propfind::All(names) => names,
        Propfind::Names => return false,
    };
    names.iter().any(|name| DATA_PROPERTIES.contains(&name.parts()))
}

fn calendar_data_options(requested: &RequestedProperties) -> CalendarDataOptions {
    let (mut expand, mut limit) = (None, None);
    match requested.calendar_data.recurrence {
        RecurrenceMode::Unchanged => {}
        RecurrenceMode::Expanded(span) => expand = Some(span),
        RecurrenceMode::Limited(span) => limit = Some(span),
    }
    CalendarDataOptions { expand, limit, selection: requested.calendar_data.selection.clone() }
}

fn card_selection(requested: &RequestedProperties) -> Option<ComponentSelection> {
    let properties = requested.address_data.properties.clone()?;
    Some(ComponentSelection {
        name: "VCARD".to_owned(),
        properties: Some(properties),
        components: None,
    })
}

impl ResponseBuilder {
    /// Adds an object to the response. `text` is its content as the viewer may see it.
    pub(super) fn add_object(
        &mut self,
        context: &DavContext,
        object: &Object,
        text: Option<&[u8]>,
    ) -> Result<(), DavError> {
        let href = self.view.object_href(&object.row.name);
        let resource = DavResource::Object(&self.view, object);
        let mut results =
            context.property_results(&self.viewer, &resource, &self.requested.properties);
        if let Some(text) = text {
            for (name, value) in
                results.iter_mut().filter(|(name, _)| DATA_PROPERTIES.contains(name))
            {
                *value = match *name {
                    cal::CALENDAR_DATA => Ok(PropertyValue::Text(self.calendar_data(text))),
                    _ => Ok(PropertyValue::Text(Cow::Owned(address_data(&self.requested, text)))),
                };
            }
        }
        self.response.add_properties(&href, &results);
        check_response_size(&self.response)
    }

    /// Adds an object, with its content if that was fetched.
    pub(super) fn add_fetched_object(
        context: &DavContext,
        builder: &mut Self,
        object: Object,
    ) -> Result<(), DavError> {
        let text = object
            .content
            .is_some()
            .then(|| builder.view.content_with_personal_alarms(&object, &builder.zones));
        builder.add_object(context, &object, text.as_deref())
    }

    fn calendar_data<'t>(&self, text: &'t [u8]) -> Cow<'t, str> {
        let options = calendar_data_options(&self.requested);
        if options != CalendarDataOptions::default()
            && let Ok(calendar) = Calendar::parse(text)
        {
            let written = render_calendar_data(&calendar, &self.zones, &options);
            return Cow::Owned(String::from_utf8_lossy(&written).into_owned());
        }
        String::from_utf8_lossy(text)
    }
}

/// Returns a card in the requested vCard version and with the requested properties.
pub(super) fn address_data(requested: &RequestedProperties, text: &[u8]) -> String {
    let version = match requested.address_data.version {
        Some(3) => Some(VCardVersion::V3),
        Some(4) => Some(VCardVersion::V4),
        _ => None,
    };
    let in_version = version.and_then(|version| {
        let card = Card::parse(text).ok()?;
        (card.version() != Some(version)).then(|| card.to_version(version))
    });
    let in_version = in_version.or_else(|| posthouse_groupware::upgrade_vcard_21(text));
    let text = in_version.as_deref().unwrap_or(text);
    let written = card_selection(requested)
        .and_then(|selection| Some(Card::parse(text).ok()?.render_selection(&selection)));
    String::from_utf8_lossy(written.as_deref().unwrap_or(text)).into_owned()
}

impl DavContext {
    pub(super) fn response_builder(
        &self,
        viewer: &Viewer,
        view: &CollectionView,
        requested: RequestedProperties,
        is_minimal: bool,
    ) -> ResponseBuilder {
        let (zones, response) = (self.time_zones(view), Multistatus::new(is_minimal));
        ResponseBuilder { viewer: viewer.clone(), view: view.clone(), requested, zones, response }
    }
}
