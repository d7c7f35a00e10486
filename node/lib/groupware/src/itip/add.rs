//! Applies an ADD, which adds one instance to an event (RFC 5546 §3.2.4).

use ical::tree::cst::IcalItem;

use super::{
    CalendarOwner, IgnoreReason,
    meeting::Meeting,
    object::{DateTimeFormat, component_at},
    receive::apply_request,
    state,
};
use crate::{
    calendar::Calendar, content_line::Component, date_time::TimeReader, time_zone::ZoneTransfer,
};

/// Applies the message as a REQUEST for the new instance, and adds an RDATE for that instance.
pub(super) fn apply_add(
    message: &Meeting<'_>,
    stored: Option<&Meeting<'_>>,
    owner: CalendarOwner<'_>,
) -> Result<Vec<u8>, IgnoreReason> {
    let (stored, zones) = (stored.ok_or(IgnoreReason::UnknownEvent)?, owner.zones);
    let master = stored.master().ok_or(IgnoreReason::UnknownEvent)?;
    let form = DateTimeFormat::new(master.part, &TimeReader::new(stored.calendar, zones));
    let form = form.ok_or(IgnoreReason::UnknownEvent)?;
    let item = message.master().ok_or(IgnoreReason::NoEvent)?;
    let (id, _) = item.timing.start.ok_or(IgnoreReason::NoEvent)?;
    let line = |name| form.line(name, form.local(id, zones));

    let mut request = message.calendar.editable();
    let part = component_at(&mut request.tree, item.index).ok_or(IgnoreReason::NoEvent)?;
    // RECURRENCE-ID is in the time zone of the series, so the request needs the zones of both.
    let transfer = ZoneTransfer::new(message.calendar, stored.calendar, zones);
    transfer.rename(part);
    part.push_line(line("RECURRENCE-ID"));
    request.tree.items.retain(
        |item| !matches!(item, IcalItem::Component(part) if Component(part).is("VTIMEZONE")),
    );
    transfer.define(&mut request);
    ZoneTransfer::from_source(stored.calendar).define(&mut request);
    let (request, agent) = (Meeting::new(&request, zones), state::sender(stored.calendar));
    let merged = apply_request(&request, Some(stored), agent.as_deref(), owner)?;

    let merged = Calendar::parse(&merged).map_err(|_| IgnoreReason::TooManyOverrides)?;
    let mut changed = merged.editable();
    let series = Meeting::new(&merged, zones);
    let master = series.master().filter(|_| !series.generates(id));
    if let Some(part) = master.and_then(|master| component_at(&mut changed.tree, master.index)) {
        part.push_line(line("RDATE"));
    }
    Ok(changed.to_bytes())
}
