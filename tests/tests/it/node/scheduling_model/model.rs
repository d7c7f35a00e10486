//! The actions of the participants, and the model that predicts their effect. The model knows
//! nothing about iCalendar or iTIP.

use std::collections::BTreeSet;

pub(super) const NEEDS_ACTION: &str = "NEEDS-ACTION";
pub(super) const ACCEPTED: &str = "ACCEPTED";
pub(super) const DECLINED: &str = "DECLINED";
pub(super) const PRIVATE: &str = "PRIVATE";

/// The target that denotes the whole series. Occurrences are numbered from 1.
pub(super) const SERIES: usize = 0;
pub(super) const OCCURRENCES: usize = 4;

/// The participants, which are identified by their index. Anna is the organiser.
pub(super) const NAMES: [&str; 4] = ["anna", "bob", "chen", "room"];
pub(super) const ANNA: usize = 0;
pub(super) const BOB: usize = 1;
pub(super) const CHEN: usize = 2;
pub(super) const ROOM: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Change {
    Retitle,
    Move,
    /// Removes the override of a moved occurrence, which returns to the time of the series.
    Revert,
    /// Deletes one occurrence with an EXDATE: the organiser cancels it, an attendee declines it.
    Exclude,
    Restore,
    /// Ends the series before the target.
    Shorten,
    Invite(usize),
    Uninvite(usize),
    Reply(&'static str),
    Delete,
    Alarm,
    Category,
    Private,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Protocol {
    CalDav,
    /// CalDAV with `If-Schedule-Tag-Match`, from the copy that the actor saw after their last action.
    StaleCalDav,
    Jmap,
    /// An iMIP message from a mail client that does not use the calendar on the server.
    Mail,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Action {
    /// A number that is unique within a run. New titles, times and settings are derived from it.
    pub(super) id: usize,
    pub(super) actor: usize,
    pub(super) change: Change,
    pub(super) target: usize,
    pub(super) protocol: Protocol,
}

impl Action {
    /// Returns the iCalendar value of the personal setting that this action adds.
    pub(super) fn setting(&self) -> String {
        match self.change {
            Change::Alarm => format!("-PT{}M", self.id),
            Change::Category => format!("category{}", self.id),
            _ => PRIVATE.to_owned(),
        }
    }
}

/// One participant's relation to the series or to one occurrence.
#[derive(Clone, Default)]
pub(super) struct Participation {
    /// The valid PARTSTAT values. Where the RFCs leave a choice, there are several until the
    /// organiser's copy has been read. All other copies must then agree with it.
    pub(super) partstats: Vec<&'static str>,
    /// The personal settings that the participant's copy must have.
    pub(super) settings: BTreeSet<String>,
    /// Whether the participant has deleted it, so that it may be missing from their copy.
    pub(super) is_deleted: bool,
    /// Whether the occurrence may have stopped following the participant's changes to the series.
    is_detached: bool,
}

/// The series or one of its occurrences.
#[derive(Clone, Default)]
pub(super) struct Entry {
    /// The ids of the actions that set the time and the title.
    pub(super) time: usize,
    pub(super) title: usize,
    pub(super) is_cancelled: bool,
    pub(super) participants: [Participation; 4],
}

impl Entry {
    fn reschedule(&mut self, time: usize) {
        self.time = time;
        self.participants[BOB..=CHEN].iter_mut().for_each(Participation::invite);
    }
}

impl Participation {
    fn invite(&mut self) {
        (self.partstats, self.is_deleted) = (vec![NEEDS_ACTION], false);
    }

    /// Stops requiring the settings that only this occurrence has, because its override is gone.
    fn drop_override(&mut self, series: &Self) {
        self.settings.retain(|setting| series.settings.contains(setting));
    }
}

pub(super) struct Model {
    /// The series, followed by its occurrences. It is empty once the organiser has deleted it.
    pub(super) entries: Vec<Entry>,
    pub(super) is_invited: [bool; 4],
    /// Whether each participant's copy must be private, which one private component ensures.
    pub(super) is_private: [bool; 4],
    /// All settings that each participant has ever made. Any other one has leaked from elsewhere.
    pub(super) own_settings: [BTreeSet<String>; 4],
}

impl Model {
    pub(super) fn new() -> Self {
        let participants = [ACCEPTED, NEEDS_ACTION, NEEDS_ACTION, ACCEPTED]
            .map(|partstat| Participation { partstats: vec![partstat], ..Default::default() });
        Self {
            entries: vec![Entry { participants, ..Entry::default() }; OCCURRENCES + 1],
            is_invited: [true; 4],
            is_private: [false; 4],
            own_settings: Default::default(),
        }
    }

    /// Returns whether a client would offer the action in the present state.
    pub(super) fn allows(&self, &Action { actor, change, target, .. }: &Action) -> bool {
        let Some(entry) = self.entries.get(target) else { return false };
        let (series, own) = (&self.entries[SERIES], &entry.participants[actor]);
        let is_visible = !own.is_deleted && !series.participants[actor].is_deleted;
        let is_applicable = match change {
            Change::Revert => !entry.is_cancelled && entry.time != series.time,
            // An attendee can also clear away an occurrence that the organiser has cancelled.
            Change::Exclude => target > 1 && (actor != ANNA || !entry.is_cancelled),
            Change::Restore => entry.is_cancelled,
            Change::Shorten => target > 2,
            Change::Invite(attendee) => !self.is_invited[attendee],
            Change::Uninvite(attendee) => self.is_invited[attendee],
            Change::Reply(partstat) => !entry.is_cancelled && own.partstats != [partstat],
            _ => !entry.is_cancelled,
        };
        self.is_invited[actor] && is_visible && is_applicable
    }

    pub(super) fn apply(&mut self, action: &Action) {
        let &Action { actor, change, target, .. } = action;
        let series = self.entries[SERIES].clone();
        match change {
            Change::Shorten => self.entries.truncate(target),
            Change::Delete if actor == ANNA => self.entries.clear(),
            Change::Invite(attendee) => self.is_invited[attendee] = true,
            Change::Uninvite(attendee) => self.is_invited[attendee] = false,
            Change::Delete => self.is_private[actor] = false,
            Change::Exclude => {
                self.is_private[actor] = series.participants[actor].settings.contains(PRIVATE);
            }
            Change::Alarm | Change::Category | Change::Private => {
                self.is_private[actor] |= change == Change::Private;
                self.own_settings[actor].insert(action.setting());
            }
            _ => {}
        }
        if target == SERIES {
            self.entries.iter_mut().for_each(|entry| follow_series(entry, &series, action));
        } else if let Some(entry) = self.entries.get_mut(target) {
            change_occurrence(entry, &series, action);
        }
    }
}

/// Applies a change of the whole series to one entry. `series` is the state before the change.
fn follow_series(entry: &mut Entry, series: &Entry, action: &Action) {
    let own = &mut entry.participants[action.actor];
    match action.change {
        Change::Retitle if entry.title == series.title => entry.title = action.id,
        Change::Move => {
            // Every RECURRENCE-ID changes, so the server need not recognise the overrides.
            for (one, in_series) in entry.participants.iter_mut().zip(&series.participants) {
                one.drop_override(in_series);
            }
            if entry.time == series.time {
                entry.reschedule(action.id);
            } else {
                let attendees = &mut entry.participants[BOB..=CHEN];
                attendees.iter_mut().for_each(|one| one.partstats.push(NEEDS_ACTION));
            }
        }
        Change::Invite(attendee) if attendee != ROOM => {
            entry.participants[attendee].invite();
            entry.participants[attendee].drop_override(&series.participants[attendee]);
        }
        Change::Reply(_) if own.is_deleted => {}
        Change::Reply(partstat) if !own.is_detached => own.partstats = vec![partstat],
        Change::Reply(partstat) => {
            let in_series = &series.participants[action.actor].partstats;
            if own.partstats == *in_series || own.partstats == [NEEDS_ACTION] {
                own.partstats.push(partstat);
            }
        }
        Change::Delete => {
            // Deleting an unanswered invitation need not decline it.
            own.partstats.retain(|partstat| *partstat == NEEDS_ACTION);
            own.partstats.push(DECLINED);
            own.settings.clear();
            own.is_deleted = true;
        }
        // In JSCalendar, an override that has its own alerts or keywords does not inherit new ones.
        _ if own.is_detached && action.protocol == Protocol::Jmap => {}
        Change::Alarm | Change::Category | Change::Private => {
            own.settings.insert(action.setting());
        }
        _ => {}
    }
}

fn change_occurrence(entry: &mut Entry, series: &Entry, action: &Action) {
    let &Action { id, actor, change, .. } = action;
    let own = &mut entry.participants[actor];
    own.is_detached |= change != Change::Retitle;
    match change {
        Change::Retitle => entry.title = id,
        Change::Move => entry.reschedule(id),
        Change::Revert => {
            own.drop_override(&series.participants[actor]);
            entry.title = series.title;
            entry.reschedule(series.time);
        }
        Change::Exclude if actor == ANNA => entry.is_cancelled = true,
        Change::Exclude if entry.is_cancelled => {}
        Change::Exclude => {
            own.drop_override(&series.participants[actor]);
            (own.partstats, own.is_deleted) = (vec![DECLINED], true);
        }
        Change::Restore => {
            (entry.time, entry.title, entry.is_cancelled) = (series.time, series.title, false);
            for (one, in_series) in entry.participants.iter_mut().zip(&series.participants) {
                one.drop_override(in_series);
            }
            for attendee in [BOB, CHEN] {
                let inherited = series.participants[attendee].partstats.iter();
                entry.participants[attendee].partstats.extend(inherited.chain(&[NEEDS_ACTION]));
            }
        }
        Change::Reply(partstat) => own.partstats = vec![partstat],
        _ => drop(own.settings.insert(action.setting())),
    }
    if matches!(change, Change::Move | Change::Revert | Change::Restore) {
        entry.participants.iter_mut().for_each(|one| one.is_detached = true);
    }
}
