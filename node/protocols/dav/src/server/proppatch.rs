//! Handles PROPPATCH (RFC 4918 §9.2) for calendars and address books.

use std::sync::Arc;

use axum::response::Response;
use posthouse_store::Property;

use super::{
    DavContext, DavRequest,
    address_list::is_address_list,
    error::DavError,
    multistatus,
    working_hours::{AvailabilityChange, is_availability},
};
use crate::codec::{
    DavPath, Element, Multistatus, PropertyChange, PropertyValue, Proppatch, XmlName,
    name::{StaticName, cal, card, cs, dav},
};

/// Returns whether a property is computed by the server and cannot be set.
fn is_protected(name: &XmlName) -> bool {
    [
        dav::GET_ETAG,
        dav::GET_CONTENT_LENGTH,
        dav::GET_CONTENT_TYPE,
        dav::GET_LAST_MODIFIED,
        dav::CREATION_DATE,
        dav::RESOURCE_TYPE,
        dav::RESOURCE_ID,
        dav::SYNC_TOKEN,
        dav::OWNER,
        dav::ACL,
        dav::CURRENT_USER_PRINCIPAL,
        dav::CURRENT_USER_PRIVILEGE_SET,
        dav::PRINCIPAL_COLLECTION_SET,
        dav::SUPPORTED_PRIVILEGE_SET,
        dav::SUPPORTED_REPORT_SET,
        dav::QUOTA_USED_BYTES,
        dav::QUOTA_AVAILABLE_BYTES,
        cs::GET_CTAG,
        cal::SUPPORTED_CALENDAR_DATA,
        cal::SUPPORTED_CALENDAR_COMPONENT_SET,
        cal::SUPPORTED_COLLATION_SET,
        cal::MAX_RESOURCE_SIZE,
        cal::MAX_INSTANCES,
        cal::MAX_ATTENDEES_PER_INSTANCE,
        cal::MIN_DATE_TIME,
        cal::MAX_DATE_TIME,
        card::SUPPORTED_COLLATION_SET,
        card::SUPPORTED_ADDRESS_DATA,
        card::MAX_RESOURCE_SIZE,
    ]
    .contains(&name.parts())
}

/// Converts a property to its stored form: text for the display name, and the client's XML for all
/// others.
pub(super) fn to_stored_property(element: &Element) -> (String, String) {
    match element.name == dav::DISPLAY_NAME {
        true => (Property::NAME.to_owned(), element.text().into_owned()),
        false => (element.name.to_string(), element.to_xml()),
    }
}

fn to_stored_change(change: PropertyChange) -> Property {
    let (name, value) = match change {
        PropertyChange::Set(element) => {
            let (name, value) = to_stored_property(&element);
            (name, Some(value))
        }
        PropertyChange::Remove(name) if name == dav::DISPLAY_NAME => {
            (Property::NAME.to_owned(), None)
        }
        PropertyChange::Remove(name) => (name.to_string(), None),
    };
    Property { viewer: None, name, value }
}

impl DavContext {
    /// Returns the condition that setting a property would violate.
    pub(super) fn violated_condition(&self, property: &Element) -> Option<StaticName> {
        match property.name.parts() {
            cal::CALENDAR_TIMEZONE if !self.is_valid_zone_definition(&property.text()) => {
                Some(cal::VALID_CALENDAR_DATA)
            }
            cal::CALENDAR_TIMEZONE_ID if !self.is_valid_zone_name(&property.text()) => {
                Some(cal::VALID_TIMEZONE)
            }
            _ => is_protected(&property.name).then_some(dav::CANNOT_MODIFY_PROTECTED_PROPERTY),
        }
    }

    /// Handles PROPPATCH. The changes are applied atomically.
    pub(super) async fn proppatch(
        self: &Arc<Self>,
        request: DavRequest,
    ) -> Result<Response, DavError> {
        if let DavPath::ProxyGroup(owner, access) = request.path {
            return self.set_proxies(&request, owner, access).await;
        }
        let Proppatch(changes) = Proppatch::parse(&request.body)?;
        let view = match &request.path {
            DavPath::Collection(home, slug) if is_address_list(*home, slug) => None,
            DavPath::Collection(home, slug) => {
                Some(self.find_collection(&request.viewer, *home, slug).await?)
            }
            path if path.owner().is_some_and(|owner| owner != request.viewer.id()) => {
                return Err(DavError::Status(403));
            }
            // Other changes than that of the working hours are reported as successful but are not
            // stored, because macOS sets arbitrary properties on these and stops if that fails.
            DavPath::Home(_) | DavPath::Principal(_) | DavPath::Inbox(_) | DavPath::Outbox(_) => {
                None
            }
            _ => return Err(DavError::Status(403)),
        };
        let availability = match request.path {
            DavPath::Inbox(_) => self.availability_change(&changes).await?,
            _ => AvailabilityChange::None,
        };
        let is_invalid = matches!(availability, AvailabilityChange::Invalid);
        let violated = |change: &PropertyChange| match change {
            _ if is_invalid && is_availability(change.name().parts()) => {
                Some(cal::VALID_CALENDAR_DATA)
            }
            PropertyChange::Set(property) => self.violated_condition(property),
            PropertyChange::Remove(name) => {
                is_protected(name).then_some(dav::CANNOT_MODIFY_PROTECTED_PROPERTY)
            }
        };
        let checked: Vec<_> =
            changes.iter().map(|change| (change.name().parts(), violated(change))).collect();
        let (href, mut response) =
            (request.path.to_string(), Multistatus::new(request.headers.minimal));
        if checked.iter().any(|(_, condition)| condition.is_some()) {
            response.add_refused(&href, &checked);
        } else {
            let results: Vec<_> =
                checked.iter().map(|(name, _)| (*name, Ok(PropertyValue::Empty))).collect();
            response.add_properties(&href, &results);
            if let AvailabilityChange::Set(hours) = availability {
                self.set_availability(&request.viewer, hours).await?;
            }
            if let Some(view) = view {
                let properties = changes.into_iter().map(to_stored_change).collect();
                self.update_folder(&view, properties).await?;
            }
        }
        Ok(multistatus(response.finish()))
    }
}
