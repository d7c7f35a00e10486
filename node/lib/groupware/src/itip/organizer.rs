//! Handles changes by the organizer: determines which attendees receive which REQUEST and CANCEL
//! messages.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use ical::tree::cst::{IcalCst, IcalItem};

use super::{
    Method, Outgoing, Owner, Refused, Scheduled, is_ours,
    meeting::{Item, Meeting},
    object::{
        ANSWERED, exception, exclude, invitation, object, part_at, people_lines, recognised,
        with_people,
    },
};
use crate::{
    calendar::{Calendar, MAX_SIZE},
    lines::{Edit, Property, put_parameter},
    people,
};

/// The maximum number of distinct messages for one change. Attendees who are invited to the same
/// instances share a message.
pub(super) const MAX_MESSAGES: usize = 200;
/// The maximum total size of those messages, which lowers their number for an event with large
/// attachments.
const MAX_BYTES: usize = 5 * MAX_SIZE;
/// The maximum number of instances that one message cancels. The next REQUEST conveys the rest.
const MAX_CALLED_OFF: usize = 100;

/// For each attendee, the indexes of the items that list the attendee.
type Guests = BTreeMap<String, Vec<usize>>;

/// A change that a group of attendees must be notified of.
enum News<'a> {
    /// A REQUEST for the whole event, without the overrides that do not list these attendees.
    Whole(Vec<&'a Item<'a>>),
    /// A REQUEST for individual instances.
    Dates(Vec<&'a Item<'a>>),
    /// A CANCEL for these components, which are cancelled or do not include the attendees any more.
    Off(Vec<&'a Item<'a>>),
    /// A CANCEL for the instances with these recurrence IDs.
    DatesOff(Vec<i64>),
}

pub(super) fn stored(
    old: Option<&Meeting<'_>>,
    new: &Meeting<'_>,
    owner: Owner<'_>,
) -> Result<Scheduled, Refused> {
    let mut changed = new.calendar.editable();
    let is_changed = mend(old, new, &mut changed, owner);
    let instead = is_changed.then(|| changed.to_bytes());
    let messages = match old.is_none_or(|old| old.is_over(owner.now)) && new.is_over(owner.now) {
        true => Vec::new(),
        false => messages(old, Some((new, &changed)), owner)?,
    };
    Ok(Scheduled { instead, messages, only_answers: false })
}

pub(super) fn removed(old: &Meeting<'_>, owner: Owner<'_>) -> Result<Vec<Outgoing>, Refused> {
    if old.is_over(owner.now) { Ok(Vec::new()) } else { messages(Some(old), None, owner) }
}

/// Increments SEQUENCE if the time, location or recurrence rule has changed, resets PARTSTAT if the
/// time has changed, and preserves replies that the client has not seen. Returns whether the object
/// was modified.
fn mend(
    old: Option<&Meeting<'_>>,
    new: &Meeting<'_>,
    changed: &mut Calendar<'_>,
    owner: Owner<'_>,
) -> bool {
    let Some(old) = old else { return false };
    let mut is_changed = false;
    for item in &new.items {
        let Some(before) = old.counterpart(item.id) else { continue };
        let moves = match item.id {
            Some(id) if before.id.is_none() => item.timing.is_moved(id, &before.timing),
            _ => item.moves(before),
        };
        let Some(part) = part_at(&mut changed.tree, item.at) else { continue };
        let named: HashSet<String> = part_people(item);
        let answers: HashMap<String, Property<'_>> = (before.part.all("ATTENDEE"))
            .filter_map(|line| Some((people::address(line)?, line)))
            .collect();
        // SEQUENCE must not decrease, or attendees would treat the update as stale. It must also
        // keep up with the CANCEL that removed attendees receive, or they could not be invited
        // again.
        let is_other =
            moves || item.place != before.place || answers.keys().any(|one| !named.contains(one));
        // The CANCEL carried the next SEQUENCE, so the REQUEST that revokes it must not have a lower one.
        let is_reinstated = before.is_cancelled && !item.is_cancelled;
        let sequence = before.sequence.saturating_add(i64::from(is_other || is_reinstated));
        if item.sequence < sequence {
            part.put("SEQUENCE", &sequence.to_string());
            is_changed = true;
        }
        for line in people_lines(part).filter(|line| Property(line).is("ATTENDEE")) {
            let Some(address) = people::address(Property(line)) else { continue };
            let Some(known) = answers.get(&address) else { continue };
            if owner.addresses.contains(&address) {
                continue;
            }
            let is_open = Property(line)
                .parameter("PARTSTAT")
                .is_none_or(|status| status.eq_ignore_ascii_case("NEEDS-ACTION"));
            let answer = known
                .parameter("PARTSTAT")
                .filter(|answer| !answer.eq_ignore_ascii_case("NEEDS-ACTION"));
            // A client that saves a stale copy must not revert a newer reply.
            let answered = known.parameter(ANSWERED);
            let is_unseen = answered.is_some() && answered != Property(line).parameter(ANSWERED);
            match answer {
                _ if moves && !is_open => {
                    put_parameter(line, "PARTSTAT", "NEEDS-ACTION");
                    put_parameter(line, "RSVP", "TRUE");
                    is_changed = true;
                }
                Some(answer) if !moves && (is_open || is_unseen) => {
                    put_parameter(line, "PARTSTAT", &answer);
                    put_parameter(line, ANSWERED, &answered.unwrap_or_default());
                    is_changed = true;
                }
                _ => {}
            }
        }
    }
    is_changed
}

fn part_people(item: &Item<'_>) -> HashSet<String> {
    item.part.all("ATTENDEE").filter_map(people::address).collect()
}

/// Returns the attendees for whom the server is the scheduling agent.
fn guests(meeting: &Meeting<'_>, owner: Owner<'_>) -> Guests {
    let mut guests = Guests::new();
    let series: Vec<Property<'_>> =
        meeting.series().map(|item| item.part.all("ATTENDEE").collect()).unwrap_or_default();
    for (index, item) in meeting.items.iter().enumerate() {
        let mut lines: Vec<Property<'_>> = item.part.all("ATTENDEE").collect();
        if lines.is_empty() {
            // An override without attendees inherits those of the master component.
            lines.clone_from(&series);
        }
        for line in lines.into_iter().filter(|line| is_ours(*line)) {
            let Some(address) = people::address(line) else { continue };
            if !owner.addresses.contains(&address) {
                let items = guests.entry(address).or_default();
                if items.last() != Some(&index) {
                    items.push(index);
                }
            }
        }
    }
    guests
}

/// Builds the messages for all former and current attendees. Attendees of the same instances share
/// a message.
fn messages(
    old: Option<&Meeting<'_>>,
    new: New<'_>,
    owner: Owner<'_>,
) -> Result<Vec<Outgoing>, Refused> {
    let new_meeting = new.map(|(new, _)| new);
    let before = old.map(|old| guests(old, owner)).unwrap_or_default();
    let after = new_meeting.map(|new| guests(new, owner)).unwrap_or_default();
    // An attendee who remains but has another scheduling agent gets no message from the server.
    let others: HashSet<String> = (new_meeting.iter().flat_map(|new| &new.items))
        .flat_map(|item| item.part.all("ATTENDEE").filter(|line| !is_ours(*line)))
        .filter_map(people::address)
        .collect();
    let all: BTreeSet<&String> = before.keys().chain(after.keys()).collect();
    let mut alike: BTreeMap<_, Vec<String>> = BTreeMap::new();
    for guest in all.into_iter().filter(|guest| !others.contains(*guest)) {
        let items = (before.get(guest), after.get(guest));
        alike.entry(items).or_default().push(guest.clone());
    }
    let mut messages = Vec::new();
    for ((before, after), to) in alike {
        let was = Invited::new(old, before);
        let is = Invited::new(new_meeting, after);
        for news in news(&was, &is, owner.now) {
            let is_update = !was.items.is_empty();
            let message = message(old, new, news, &to, owner);
            messages.extend(message.map(|message| Outgoing { is_update, ..message }));
            let size = messages.iter().map(|message| message.object.len()).sum::<usize>();
            if messages.len() > MAX_MESSAGES || size > MAX_BYTES {
                return Err(Refused::TooMany);
            }
        }
    }
    Ok(messages)
}

/// The new version of the meeting, and its calendar object with the server's changes.
type New<'a> = Option<(&'a Meeting<'a>, &'a Calendar<'a>)>;

/// The components to which a group of attendees is invited, without cancelled ones.
struct Invited<'a> {
    items: Vec<&'a Item<'a>>,
    /// The recurrence IDs of the instances that do not take place for these attendees.
    out: HashSet<i64>,
}

impl<'a> Invited<'a> {
    fn new(meeting: Option<&'a Meeting<'a>>, items: Option<&Vec<usize>>) -> Self {
        let all = meeting.map(|meeting| &meeting.items[..]).unwrap_or_default();
        let items = items.into_iter().flatten().filter_map(|index| all.get(*index));
        let items: Vec<&Item<'_>> = items.filter(|item| !item.is_cancelled).collect();
        let named: HashSet<i64> = items.iter().filter_map(|item| item.id).collect();
        let others = all.iter().filter_map(|item| item.id).filter(|id| !named.contains(id));
        let series = items.iter().find(|item| item.id.is_none());
        let excluded = series.iter().flat_map(|series| &series.timing.excluded).copied();
        Self { out: others.chain(excluded).collect(), items }
    }

    fn series(&self) -> Option<&'a Item<'a>> {
        self.items.iter().find(|item| item.id.is_none()).copied()
    }
}

/// Returns the updates for attendees whose invitation changes from `was` to `is`.
fn news<'a>(was: &Invited<'a>, is: &Invited<'a>, now: i64) -> Vec<News<'a>> {
    let before: HashMap<Option<i64>, &Item<'_>> =
        was.items.iter().map(|item| (item.id, *item)).collect();
    let after: HashSet<Option<i64>> = is.items.iter().map(|item| item.id).collect();
    let gone = || before.keys().filter(|id| !after.contains(id)).filter_map(|id| *id);
    let is_known = |item: &Item<'_>| match (before.get(&item.id), was.series()) {
        (Some(before), _) => before.is_like(item),
        (None, Some(series)) => item.is_regular(series),
        (None, None) => false,
    };
    let is_news = |item: &&&Item<'_>| item.timing.end >= now && !is_known(item);
    let changed = || is.items.iter().filter(is_news).copied();
    match (was.series(), is.series()) {
        _ if is.items.is_empty() && was.items.is_empty() => Vec::new(),
        _ if is.items.is_empty() => vec![News::Off(was.items.clone())],
        (None, Some(_)) => vec![News::Whole(is.items.clone())],
        (Some(series), None) => vec![News::Off(vec![series]), News::Dates(is.items.clone())],
        (None, None) => {
            let off = gone().filter(|id| *id >= now);
            vec![News::DatesOff(off.collect()), News::Dates(changed().collect())]
        }
        (Some(before), Some(series)) => {
            // Only a REQUEST for the whole event can restore an excluded instance. Past instances
            // are ignored because clients discard old ones.
            let mut were_out = was.out.iter().copied().chain(gone()).filter(|id| *id >= now);
            if were_out.any(|id| !is.out.contains(&id)) || !before.is_like(series) {
                return vec![News::Whole(is.items.clone())];
            }
            let off = is.out.iter().filter(|id| !was.out.contains(id) && **id >= now);
            vec![News::DatesOff(off.copied().collect()), News::Dates(changed().collect())]
        }
    }
}

fn message(
    old: Option<&Meeting<'_>>,
    new: New<'_>,
    news: News<'_>,
    to: &[String],
    owner: Owner<'_>,
) -> Option<Outgoing> {
    let from = new.and_then(|(new, _)| new.organizer.clone());
    let from = from.or_else(|| old.and_then(|old| old.organizer.clone()))?;
    let (method, object) = match news {
        News::Whole(items) => (Method::Request, invite(new?, &items, owner)?),
        News::Dates(items) => (Method::Request, invite(new?, &items, owner)?),
        News::Off(items) => {
            // The master component covers all instances.
            let series = items.iter().find(|item| item.id.is_none()).copied();
            let items = series.map_or(items, |series| vec![series]);
            (Method::Cancel, cancel(old?, &items, &[], to, owner)?)
        }
        News::DatesOff(mut ids) => {
            ids.sort_unstable();
            (Method::Cancel, cancel(old?, &[], &ids, to, owner)?)
        }
    };
    Some(Outgoing { method, is_update: true, from, by: None, to: to.to_vec(), object })
}

/// Builds a REQUEST object for `items`, or returns `None` if there are none.
fn invite(
    (new, changed): (&Meeting<'_>, &Calendar<'_>),
    items: &[&Item<'_>],
    owner: Owner<'_>,
) -> Option<Vec<u8>> {
    let named: HashSet<i64> = items.iter().filter_map(|item| item.id).collect();
    let part = |item: &Item<'_>| match changed.tree.items.get(item.at) {
        Some(IcalItem::Component(part)) => Some(&**part),
        _ => None,
    };
    let series = new.series().and_then(part);
    let mut parts = Vec::new();
    for item in items {
        let mut part = with_people(invitation(part(item)?, owner.stamp()), series);
        if item.id.is_none() {
            // Overrides that do not include these attendees become EXDATEs.
            let others = new.items.iter().filter_map(|item| item.id);
            exclude(changed, &mut part, others.filter(|id| !named.contains(id)), owner.zones);
        }
        parts.push(part);
    }
    (!parts.is_empty()).then(|| object(changed, Method::Request, parts, owner.zones, owner.now))
}

/// Builds a CANCEL object for whole components or individual instances, or returns `None` if there
/// are none.
fn cancel(
    old: &Meeting<'_>,
    items: &[&Item<'_>],
    ids: &[i64],
    to: &[String],
    owner: Owner<'_>,
) -> Option<Vec<u8>> {
    let series = old.series().map(|series| series.part.0);
    let mut parts: Vec<_> = items.iter().map(|item| known(item, series, to, owner)).collect();
    for id in ids.iter().take(MAX_CALLED_OFF) {
        parts.push(match old.exception(*id) {
            Some(item) => known(item, series, to, owner),
            None => {
                let series = old.series()?;
                let part = exception(old.calendar, series.part.0, *id, owner.zones)?;
                (series.sequence, recognised(&part, to, owner.stamp()))
            }
        });
    }
    let mut off = Vec::new();
    for (sequence, mut part) in parts {
        part.put("SEQUENCE", &sequence.saturating_add(1).to_string());
        part.put("STATUS", "CANCELLED");
        off.push(part);
    }
    (!off.is_empty()).then(|| object(old.calendar, Method::Cancel, off, owner.zones, owner.now))
}

/// Returns the SEQUENCE of an item, and the minimal component by which attendees identify it.
fn known<'c>(
    item: &Item<'c>,
    series: Option<&IcalCst<'c>>,
    to: &[String],
    owner: Owner<'_>,
) -> (i64, IcalCst<'c>) {
    let part = with_people(item.part.copy(), series);
    (item.sequence, recognised(&part, to, owner.stamp()))
}
