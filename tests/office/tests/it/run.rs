//! Runs a script against the model and a new server, and compares them after each step.

mod disclosure;

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    panic::{AssertUnwindSafe, catch_unwind},
    rc::Rc,
};

use crate::{
    client::{self, Client, Ids, Refusal, Wire},
    facts::{Event, Fact, Item, differences},
    markers::Marker,
    model::{Audience, History, Model, Outcome, SETUP},
    script::{self, Action, Folder, Kind, Place, Protocol, Response, Role, Step, Verb, Word},
    server::Server,
};

/// For each kind of folder, its protocols and the number of steps in which each has one turn.
const READERS: [(Kind, &[Protocol], usize); 3] = {
    use Protocol::{ActiveSync, Dav, Ews, Imap, Jmap, Pop3};
    [
        (Kind::Mail, &[Imap, Pop3, Jmap, ActiveSync, Ews], 5),
        (Kind::Calendar, &[Dav, Jmap, ActiveSync, Ews], 4),
        (Kind::Contacts, &[Dav, Jmap, ActiveSync, Ews], 16),
    ]
};

/// The first step after which the server and the model differ.
pub(crate) struct Finding {
    /// The script up to and including that step.
    pub(crate) steps: Vec<Step>,
    /// Each difference, with the clients that show it.
    pub(crate) differences: BTreeMap<String, Vec<String>>,
}

impl Finding {
    /// Returns the last action and the kinds of difference, by which findings are grouped.
    pub(crate) fn signature(&self) -> String {
        let kinds = self.differences.keys().filter_map(|text| text.split(':').next());
        let verb = self.steps.last().map_or("setup".into(), |step| step.action.verb().word());
        format!("{verb}: {}", Vec::from_iter(BTreeSet::from_iter(kinds)).join(", "))
    }

    pub(crate) fn report(&self) -> String {
        let mut text = script::print(&self.steps);
        for (difference, clients) in &self.differences {
            text += &format!("# {difference}\n#     by {}\n", clients.join(", "));
        }
        text
    }
}

/// Returns whether `step` is an edit by a client that has not seen the result of `previous`.
pub(crate) fn misses(step: &Step, previous: &Step) -> bool {
    let Action::Edit { id: edited, field: own, stale: true, .. } = step.action else {
        return false;
    };
    let is_independent = match previous.action {
        Action::Answer { id, .. } | Action::Rsvp { id, .. } => id == edited,
        Action::Edit { id, field, .. } => id == edited && field != own,
        _ => false,
    };
    // An answer from Outlook renames the object. These protocols know it by its name, and so tell
    // the client that it is gone.
    let is_renamed = matches!(previous.action, Action::Answer { .. })
        && matches!(previous.protocol, Protocol::Outlook | Protocol::OutlookMailFirst)
        && matches!(step.protocol, Protocol::Ews | Protocol::ActiveSync | Protocol::ActiveSync14);
    is_independent
        && !is_renamed
        && (step.actor, step.protocol) != (previous.actor, previous.protocol)
}

/// Returns the steps that the model does not skip.
pub(crate) fn applicable(steps: &[Step]) -> Vec<Step> {
    let mut model = Model::after_setup();
    steps.iter().filter(|step| model.apply(step) != Outcome::Inapplicable).cloned().collect()
}

/// The state of the link to the directory's quorum after the setup.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Link {
    Up,
    Down,
}

pub(crate) fn run(steps: &[Step], link: Link) -> Option<Finding> {
    assert_eq!(script::print(&applicable(steps)), script::print(steps), "a step does not apply");
    let mut office = Office {
        server: Rc::new(Server::start(link)),
        model: Model::default(),
        history: History::default(),
        clients: BTreeMap::new(),
        pooled_ids: BTreeMap::new(),
        checked: BTreeMap::new(),
        exported: BTreeMap::new(),
        finding: Finding { steps: Vec::new(), differences: BTreeMap::new() },
    };
    if let Err(panic) = catch_unwind(AssertUnwindSafe(|| office.play(steps, link))) {
        let text = panic.downcast_ref::<String>().map_or("see the output", String::as_str);
        office.note("the test", format!("panic: {text}"));
    }
    Some(office.finding).filter(|finding| !finding.differences.is_empty())
}

struct Office {
    server: Rc<Server>,
    model: Model,
    history: History,
    clients: BTreeMap<(Role, Protocol), Box<dyn Client>>,
    pooled_ids: BTreeMap<Protocol, Rc<RefCell<Ids>>>,
    /// What each client was expected to show when it was last read.
    checked: BTreeMap<(Role, Protocol, Kind), Vec<Fact>>,
    /// What each mailbox under a hold contained when it was last exported.
    exported: BTreeMap<Role, Vec<Marker>>,
    finding: Finding,
}

impl Office {
    fn play(&mut self, steps: &[Step], link: Link) {
        script::parse(SETUP).iter().for_each(|step| self.perform(step));
        self.check(None);
        if link == Link::Down {
            self.server.cut_off();
        }
        for (index, step) in steps.iter().enumerate() {
            if !self.finding.differences.is_empty() {
                return;
            }
            self.finding.steps.push(step.clone());
            let draft_ids = self.draft_ids(step);
            let private_topics = self.history.private_topics();
            self.perform(step);
            let next = steps.get(index + 1);
            if next.is_none() {
                self.checked.clear();
            }
            self.check(next.filter(|next| misses(next, step) && self.has_copy(next)));
            self.check_other_output(next.is_none() || step.action.verb() == Verb::Recall);
            // Tracking is written with a delay, which makes reading it slow.
            if next.is_none() || self.history.private_topics() > private_topics {
                self.check_tracking();
            }
            if !draft_ids.is_subset(&self.draft_ids(step)) {
                self.note(&step.to_string(), "the draft has a new id".into());
            }
        }
    }

    /// Returns whether the client of an edit has the event. An update can restore a deleted copy.
    fn has_copy(&self, step: &Step) -> bool {
        let Action::Edit { id, at, .. } = step.action else { return false };
        let known = self.checked.get(&(step.actor, step.protocol, Kind::Calendar));
        known.into_iter().flatten().any(|fact| match fact.1 {
            Item::Event(Event { topic: Some(topic), .. }) => (fact.0, topic.id) == (at, id),
            _ => false,
        })
    }

    /// Returns the ids that clients have for a draft, if the step edits it in place.
    fn draft_ids(&self, step: &Step) -> BTreeSet<String> {
        match (step.protocol, &step.action) {
            (Protocol::ActiveSync | Protocol::Ews, &Action::Revise { id, at, .. }) => {
                self.clients.values().filter_map(|client| client.stable_id(at, id)).collect()
            }
            _ => BTreeSet::new(),
        }
    }

    fn note(&mut self, client: &str, difference: String) {
        self.finding.differences.entry(difference).or_default().push(client.to_owned());
    }

    fn wire(&mut self, user: Role, protocol: Protocol) -> Wire {
        let pooled = match protocol {
            // Only these protocols give all users the same ids.
            Protocol::Imap | Protocol::Jmap | Protocol::Ews => {
                self.pooled_ids.entry(protocol).or_default().clone()
            }
            _ => Rc::default(),
        };
        Wire::new(&self.server, &self.model.names, user, pooled)
    }

    fn client(&mut self, user: Role, protocol: Protocol) -> Result<&mut dyn Client, Refusal> {
        let key = (user, protocol);
        let client = match self.clients.remove(&key) {
            Some(client) => client,
            None => client::connect(protocol, self.wire(user, protocol))?,
        };
        Ok(self.clients.entry(key).or_insert(client).as_mut())
    }

    fn perform(&mut self, step: &Step) {
        self.server.trace("step", &step.to_string());
        let Step { actor, protocol, ref action } = *step;
        let result = match action {
            Action::Mistype {} => client::mistype(protocol, self.wire(actor, protocol)),
            _ => self.client(actor, protocol).and_then(|client| client.perform(action)),
        };
        let before = self.model.clone();
        match (self.model.apply(step), result) {
            (Outcome::Accepted | Outcome::Reported, Err(Refusal(why))) => {
                self.note(&step.to_string(), format!("refused: {why}"))
            }
            (Outcome::Refused, Ok(())) => self.note(&step.to_string(), "not refused".into()),
            _ => {}
        }
        self.history.update(step, &self.model);
        self.search_responses_to(step, &before);
        self.checked.retain(|key, _| (key.0, key.1) != (actor, protocol));
        match action.verb() {
            // A client may show a former address until the event changes, so all start afresh.
            Verb::Rename | Verb::RenameDomain | Verb::Remove | Verb::Create => {
                self.clients.clear();
                self.pooled_ids.clear();
                self.checked.clear();
            }
            // These steps can invalidate ids without changing what a user sees.
            Verb::Appoint | Verb::Dismiss | Verb::Disable | Verb::Enable => self.checked.clear(),
            Verb::MoveFolder => self.checked.retain(|key, _| key.2 != Kind::Mail),
            _ => {}
        }
        if let Action::Disable { who } = *action {
            self.check_locked_out(who);
        }
    }

    /// Tries only one protocol, because the server delays each failed sign-in.
    fn check_locked_out(&mut self, user: Role) {
        self.clients.retain(|key, _| key.0 != user);
        let protocol = Protocol::ALL[self.finding.steps.len() % Protocol::ALL.len()];
        if self.client(user, protocol).is_ok() {
            self.note(&protocol.word(), "a disabled user signs in".into());
        }
    }

    /// Reads a folder by all protocols if it should have changed, and otherwise by one of them in
    /// turn. The client of the step `offline` is left out.
    fn check(&mut self, offline: Option<&Step>) {
        self.server.settle();
        let held = self.server.held(&self.model.names[&Role::List][0]);
        for difference in differences(&self.model.held(), held) {
            self.note("the queue", difference);
        }
        self.search("outgoing mail", Audience::User(Role::Outsider));
        let has_cards = !self.model.all_cards().is_empty();
        for &user in Role::PEOPLE {
            for (kind, protocols, period) in READERS {
                if kind == Kind::Contacts && !has_cards {
                    continue;
                }
                let view = self.model.view(user, kind);
                let turn = protocols.get((self.finding.steps.len() + user as usize) % period);
                for &protocol in protocols {
                    let key = (user, protocol, kind);
                    let known = self.checked.get(&key).filter(|_| turn != Some(&protocol));
                    let places = places_to_read(kind, known, &view);
                    let is_offline =
                        offline.is_some_and(|one| (one.actor, one.protocol) == (user, protocol));
                    if !places.is_empty() && !is_offline && self.model.is_active(user) {
                        self.compare(key, &places, view.clone());
                        self.checked.insert(key, view.clone());
                    }
                }
            }
        }
    }

    fn compare(
        &mut self,
        (user, protocol, kind): (Role, Protocol, Kind),
        places: &[Place],
        mut expected: Vec<Fact>,
    ) {
        let name = format!("{} {}", user.word(), protocol.word());
        self.server.trace("check", &name);
        if protocol == Protocol::Pop3 {
            expected = expected.into_iter().filter_map(|fact| in_maildrop(user, fact)).collect();
        }
        if protocol == Protocol::ActiveSync {
            expected.iter_mut().for_each(silence_if_declined);
            expected.iter_mut().for_each(drop_organizer_of_booking);
        }
        // EWS has no folder for free/busy access, and shows the room only in its availability.
        expected.retain(|fact| protocol != Protocol::Ews || fact.0.mailbox != Role::Room);
        expected.retain(|fact| places.contains(&fact.0));
        let found = match self.client(user, protocol).and_then(|client| client.read(kind, places)) {
            Ok(mut actual) => {
                actual.retain(|fact| places.contains(&fact.0));
                [double_bookings(&actual), differences(&expected, actual)].concat()
            }
            Err(Refusal(why)) => vec![format!("unreadable: {why}")],
        };
        found.into_iter().for_each(|difference| self.note(&name, difference));
        self.search(&name, Audience::User(user));
    }
}

/// Returns the folders in which `view` differs from the known one, or all if none is known.
fn places_to_read(kind: Kind, known: Option<&Vec<Fact>>, view: &[Fact]) -> Vec<Place> {
    let differs = |at: &Place| {
        let is_there = |fact: &&Fact| fact.0 == *at;
        known.is_none_or(|known| known.iter().filter(is_there).ne(view.iter().filter(is_there)))
    };
    let all = Role::MAILBOXES.iter().flat_map(|who| Folder::ALL.iter().map(|one| who.at(*one)));
    all.filter(|at| at.kind() == kind).filter(differs).collect()
}

/// POP3 shows only the user's own inbox, without flags or search.
fn in_maildrop(user: Role, Fact(at, item): Fact) -> Option<Fact> {
    let item = match item {
        Item::Message { topic, .. } => Item::Message { topic, is_answered: false },
        Item::Bounce => item,
        _ => return None,
    };
    (at == user.at(Folder::Inbox)).then_some(Fact(at, item))
}

/// A phone is not reminded of a meeting that the calendar's owner has declined.
fn silence_if_declined(Fact(at, item): &mut Fact) {
    if let Item::Event(event) = item
        && event.attendees.get(&at.mailbox) == Some(&Response::Declined)
    {
        event.reminder = None;
    }
}

/// A phone gets the organiser of a booking only as its title, because it has no attendees.
fn drop_organizer_of_booking(Fact(at, item): &mut Fact) {
    if let Item::Event(event) = item
        && at.mailbox == Role::Room
    {
        event.organizer = None;
    }
}

/// Checks the room without the model. A booking that shows no organiser does not count, because its
/// organiser may have been removed.
fn double_bookings(facts: &[Fact]) -> Vec<String> {
    let mut taken = BTreeSet::new();
    let in_room = facts.iter().filter(|fact| fact.0.mailbox == Role::Room);
    let repeated = in_room.filter(|fact| match fact.1 {
        Item::Event(Event { hour, organizer: Some(_), .. }) => !taken.insert(hour),
        _ => false,
    });
    repeated.map(|fact| format!("booked twice: {fact}")).collect()
}
