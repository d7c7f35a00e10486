//! Working hours, as the property `calendar-availability` of the scheduling inbox (RFC 7953 §7.2.4).

use std::sync::Arc;

use posthouse_calendar::{CalendarError, WorkingHoursError};
use posthouse_directory::AccountId;
use posthouse_groupware::{filter::TimeRange, free_busy::BusyPeriod, working_hours::WorkingHours};
use uuid::Uuid;

use super::{DavContext, error::DavError, viewer::Viewer};
use crate::codec::{
    PropertyChange, Propfind,
    name::{NameRef, cal, cs},
};

/// Apple Calendar uses the name from a draft of the RFC.
pub(super) fn is_availability(name: NameRef<'_>) -> bool {
    matches!(name, cal::CALENDAR_AVAILABILITY | cs::CALENDAR_AVAILABILITY)
}

/// What a PROPPATCH of the inbox does to the working hours.
pub(super) enum AvailabilityChange {
    None,
    Set(Option<WorkingHours>),
    Invalid,
}

impl DavContext {
    /// Returns the property's value, if it is requested and the owner has working hours.
    pub(super) async fn requested_availability(
        &self,
        owner: Uuid,
        requested: &Propfind,
    ) -> Result<Option<String>, DavError> {
        let (Propfind::Properties(names) | Propfind::All(names)) = requested else {
            return Ok(None);
        };
        if !names.iter().any(|name| is_availability(name.parts())) {
            return Ok(None);
        }
        let hours = self.working_hours(AccountId(owner)).await?;
        Ok(hours.map(|hours| hours.to_vavailability(&owner.to_string(), &self.zones)))
    }

    pub(super) async fn availability_change(
        self: &Arc<Self>,
        changes: &[PropertyChange],
    ) -> Result<AvailabilityChange, DavError> {
        let text = match changes.iter().rfind(|change| is_availability(change.name().parts())) {
            None => return Ok(AvailabilityChange::None),
            Some(PropertyChange::Remove(_)) => return Ok(AvailabilityChange::Set(None)),
            Some(PropertyChange::Set(property)) => property.text().into_owned(),
        };
        let parse = move |context: &Self| {
            let hours = WorkingHours::from_vavailability(&text, &context.zones, context.now());
            Ok(hours.map_or(AvailabilityChange::Invalid, AvailabilityChange::Set))
        };
        self.compute(false, parse).await
    }

    pub(super) async fn set_availability(
        &self,
        viewer: &Viewer,
        hours: Option<WorkingHours>,
    ) -> Result<(), DavError> {
        let user = viewer.account.id;
        self.set_working_hours(user, user, hours).await.map_err(|error| match error {
            WorkingHoursError::Calendar(error) => error.into(),
            WorkingHoursError::Invalid(_) => {
                DavError::RejectedWithReason(cal::VALID_CALENDAR_DATA.into(), error.to_string())
            }
        })
    }

    /// Returns the busy periods of an account together with the time outside its working hours,
    /// which CalDAV clients learn in no other way.
    pub(super) async fn unavailable_time(
        &self,
        account: AccountId,
        span: TimeRange,
    ) -> Result<Vec<BusyPeriod>, CalendarError> {
        let busy = self.account_free_busy(account, span).await?;
        Ok(match self.working_hours(account).await? {
            Some(hours) => hours.apply_to(busy, span, &self.zones),
            None => busy,
        })
    }
}
