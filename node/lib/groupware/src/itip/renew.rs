//! Invites a resource again to a series that it has declined, when the organizer removes an
//! instance. That instance may have been the conflict, and a CANCEL alone cannot book the rest,
//! because the resource keeps no copy of a declined series.

use super::{
    CalendarOwner, is_server_scheduled,
    meeting::{Meeting, MeetingItem},
    merge::reset_reply,
    object::{FORCE_SEND, attendee_lines, component_at},
};
use crate::{
    calendar::Calendar,
    calendar_user::partstat,
    content_line::{Property, set_parameter},
};

/// The two versions of a meeting to pass to [`on_store`](super::on_store) in place of the original
/// ones. Neither has the refusals, so they are not restored as replies that the client has missed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RenewedRequest {
    pub old: Vec<u8>,
    pub new: Vec<u8>,
}

/// Prepares a new REQUEST to the resources that have declined the whole series, if the owner is its
/// organizer and removes a future instance. Returns `None` if no resource is to be asked again.
pub fn renew_declined_request(
    old: &Calendar<'_>,
    new: &Calendar<'_>,
    owner: CalendarOwner<'_>,
    is_resource: impl Fn(&str) -> bool,
) -> Option<RenewedRequest> {
    let before = Meeting::new(old, owner.zones);
    let after = Meeting::new(new, owner.zones);
    let master = after.master().filter(|master| !master.is_cancelled)?;
    if !owner.has_address(before.organizer.as_ref()) {
        return None;
    }
    let is_asked = |(address, line): &(String, Property<'_>)| {
        is_server_scheduled(*line) && has_declined_all(&before, address) && is_resource(address)
    };
    let resources: Vec<String> =
        master.attendees().into_iter().filter(is_asked).map(|(address, _)| address).collect();
    if resources.is_empty() || !removes_instance(&before, &after, owner.now) {
        return None;
    }
    let mut forced = without_replies(&after, &resources);
    for (address, line) in attendee_lines(component_at(&mut forced.tree, master.index)?) {
        if resources.contains(&address) {
            set_parameter(line, FORCE_SEND, "REQUEST");
        }
    }
    let old = without_replies(&before, &resources).to_bytes();
    Some(RenewedRequest { old, new: forced.to_bytes() })
}

/// Returns whether an attendee has declined the series and holds none of its instances. A second
/// refusal would release such an instance.
fn has_declined_all(meeting: &Meeting<'_>, address: &str) -> bool {
    let status = |item: &MeetingItem<'_>| item.attendees().get(address).map(|line| partstat(*line));
    let is_held = |status: String| status == "ACCEPTED" || status == "TENTATIVE";
    meeting.master().and_then(status).is_some_and(|status| status == "DECLINED")
        && !meeting.items.iter().filter(|item| !item.is_cancelled).filter_map(status).any(is_held)
}

fn removes_instance(old: &Meeting<'_>, new: &Meeting<'_>, now: i64) -> bool {
    let excluded = new.master().into_iter().flat_map(|master| &master.timing.excluded).copied();
    let cancelled = new.items.iter().filter(|item| item.is_cancelled);
    let took_place =
        |id: i64| old.generates(id) && !old.find_override(id).is_some_and(|item| item.is_cancelled);
    let mut removed = excluded.chain(cancelled.filter_map(|item| item.recurrence_id));
    removed.any(|id| id >= now && took_place(id))
}

fn without_replies<'c>(meeting: &Meeting<'c>, resources: &[String]) -> Calendar<'c> {
    let mut changed = meeting.calendar.editable();
    for item in &meeting.items {
        let replies = item.attendees();
        let lines =
            component_at(&mut changed.tree, item.index).into_iter().flat_map(attendee_lines);
        for (address, line) in lines.filter(|(address, _)| resources.contains(address)) {
            reset_reply(line, replies.get(&address).copied());
        }
    }
    changed
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        itip::{ItipMethod, on_store},
        time_zone::TimeZones,
    };

    const ROOM: &str = "room@x.test";

    fn series(status: &str, lines: &str) -> String {
        format!(
            "BEGIN:VCALENDAR\nBEGIN:VEVENT\nUID:1\nDTSTART:20900102T090000Z\nDURATION:PT1H\n\
             RRULE:FREQ=DAILY;COUNT=5\nORGANIZER:mailto:anna@x.test\n\
             ATTENDEE;PARTSTAT=DECLINED:mailto:ben@x.test\n\
             ATTENDEE;PARTSTAT={status}:mailto:{ROOM}\n{lines}END:VEVENT\nEND:VCALENDAR\n"
        )
    }

    #[test]
    fn only_a_resource_that_declined_is_asked_again_when_an_instance_is_removed() {
        let zones = TimeZones::default();
        let addresses = ["anna@x.test".to_owned()];
        let owner =
            CalendarOwner { addresses: &addresses, zones: &zones, now: 0, previous_stamp: None };
        let exdate = "EXDATE:20900103T090000Z\n";
        for (status, before, after, is_asked) in [
            ("DECLINED", "", exdate, true),
            ("DECLINED", exdate, exdate, false),
            ("DECLINED", "", "CATEGORIES:Work\n", false),
            ("ACCEPTED", "", exdate, false),
        ] {
            let texts = [series(status, before), series(status, after)];
            let [old, new] = texts.each_ref().map(|text| Calendar::parse(text.as_bytes()).unwrap());
            let renewed = renew_declined_request(&old, &new, owner, |address| address == ROOM);
            assert_eq!(renewed.is_some(), is_asked, "{status} {before} {after}");
            let Some(renewed) = renewed else { continue };
            let [old, new] =
                [&renewed.old, &renewed.new].map(|text| Calendar::parse(text).unwrap());
            let mut messages = on_store(Some(&old), &new, owner).unwrap().messages;
            messages.retain(|message| message.method == ItipMethod::Request);
            assert_eq!(messages.len(), 1);
            assert_eq!(messages[0].to, [ROOM]);
            let request = String::from_utf8_lossy(&messages[0].object);
            assert!(request.contains("NEEDS-ACTION") && request.contains("EXDATE"), "{request}");
        }
    }
}
