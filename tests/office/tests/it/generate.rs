//! Derives a script from a seed. Only the model is consulted, so a seed always gives the same script.

use rand::{
    RngExt, SeedableRng,
    seq::{IndexedRandom, SliceRandom},
};
use rand_chacha::ChaCha8Rng;

use crate::{
    model::{Model, Outcome},
    script::{
        Access, Action, Field, Folder, Protocol, Response,
        Role::{self, *},
        Step, Verb,
    },
};

/// The first free name is taken, so that a name is soon used again.
const NAMES: &[&str] =
    &["anna", "ben", "chen", "dora", "info", "attic", "eva", "finn", "gus", "hana"];
/// Few hours make meetings compete for the room.
const HOURS: &[u32] = &[9, 10];
const ACTORS: &[Role] = &[Owner, Delegate, Delegate, Member1, Member2, Outsider, Admin];
const OWNERS: &[Role] = &[Owner, Owner, Delegate, Member1, Member2, Shared];
const GUESTS: &[Role] = &[Owner, Owner, Delegate, Member1, Member2, Shared, Outsider];
const ADDRESSES: &[Role] = &[Alias, Alias, Group, GroupAlias, Parent, Parent, List, List, Room];
/// The number of random steps that are tried before an action is postponed.
const ATTEMPTS: usize = 200;
/// The number of steps after which the actions in [`Scope::wanted`] are tried again.
const WANTED_INTERVAL: usize = 4;

/// Returns each action with each protocol that supports it.
pub(crate) fn combinations() -> Vec<(Verb, Protocol)> {
    Verb::ALL.iter().flat_map(|verb| verb.protocols().iter().map(|by| (*verb, *by))).collect()
}

fn weight(verb: Verb) -> usize {
    match verb {
        Verb::Send | Verb::Invite | Verb::Edit | Verb::Rename | Verb::Join | Verb::Card => 3,
        Verb::Create | Verb::Enable | Verb::Rsvp | Verb::Hold | Verb::Backup | Verb::Restore => 2,
        _ => 1,
    }
}

/// The actors and actions of a script.
pub(crate) struct Scope {
    actors: Vec<Role>,
    addresses: Vec<Role>,
    pub(crate) actions: Vec<(Verb, Protocol)>,
    /// The actions that are performed once as soon as they are possible.
    pub(crate) wanted: Vec<(Verb, Protocol)>,
}

impl Scope {
    pub(crate) fn all() -> Self {
        Self {
            actors: ACTORS.into(),
            addresses: ADDRESSES.into(),
            actions: combinations(),
            wanted: Vec::new(),
        }
    }

    /// Excludes the clients that mail their own scheduling messages.
    pub(crate) fn server_scheduling() -> Self {
        let mut scope = Self::all();
        scope.actions.retain(|(_, protocol)| !Protocol::OWN_MAIL.contains(protocol));
        scope
    }

    /// Excludes the administrator, all changes of accounts and rights, and the list, whose moderation
    /// needs the directory's quorum.
    pub(crate) fn own_work() -> Self {
        use Verb::*;
        let mail = [Send, Reply, File, Delete, Draft, Revise, Filter, Forward];
        let calendar = [Invite, Edit, Answer, Rsvp, Cancel, AddCalendar, RemoveCalendar];
        let mut scope = Self::server_scheduling();
        scope.actors.retain(|actor| *actor != Admin);
        scope.addresses.retain(|address| *address != List);
        scope.actions.retain(|(verb, _)| mail.contains(verb) || calendar.contains(verb));
        scope
    }
}

pub(crate) fn script(seed: u64, length: usize, scope: Scope) -> Vec<Step> {
    let Scope { actors, addresses, actions, mut wanted } = scope;
    let random = ChaCha8Rng::seed_from_u64(seed);
    let model = Model::after_setup();
    let editors = actions.iter().filter(|one| one.0 == Verb::Edit).map(|one| one.1).collect();
    let mut generator = Generator { random, actors, addresses, editors, model, steps: Vec::new() };
    // Drawing without replacement covers all combinations in far fewer steps.
    let mut deck = Vec::new();
    while generator.steps.len() < length {
        if generator.steps.len().is_multiple_of(WANTED_INTERVAL) {
            wanted.retain(|&(verb, protocol)| !generator.add(verb, protocol));
        }
        deck.shuffle(&mut generator.random);
        match deck.iter().position(|&(verb, protocol)| generator.add(verb, protocol)) {
            Some(index) => drop(deck.swap_remove(index)),
            None => deck.extend(actions.iter().flat_map(|one| vec![*one; weight(one.0)])),
        }
    }
    generator.steps
}

struct Generator {
    random: ChaCha8Rng,
    actors: Vec<Role>,
    addresses: Vec<Role>,
    editors: Vec<Protocol>,
    model: Model,
    steps: Vec<Step>,
}

impl Generator {
    /// Adds a step that succeeds. A stale edit or a forbidden step may follow it.
    fn add(&mut self, verb: Verb, protocol: Protocol) -> bool {
        let is_accepted = |_: &Step, outcome| outcome == Outcome::Accepted;
        if !self.add_where(verb, protocol, &is_accepted) {
            return false;
        }
        let last = self.steps.last().unwrap().clone();
        if matches!(verb, Verb::Answer | Verb::Rsvp | Verb::Edit) && self.one_in(2) {
            let protocol = self.pick(&self.editors.clone());
            self.add_where(Verb::Edit, protocol, &|step, outcome| {
                outcome == Outcome::Accepted && crate::run::misses(step, &last)
            });
        } else if self.one_in(5) {
            // Most items are hidden from most users, so an unbiased choice would rarely test a reader.
            let is_refused =
                |_: &Step, outcome| matches!(outcome, Outcome::Refused | Outcome::Reported);
            if !self.add_where(verb, protocol, &is_refused) || self.one_in(2) {
                self.add_where(verb, protocol, &|_, outcome| outcome == Outcome::NoEffect);
            }
        }
        true
    }

    fn add_where(
        &mut self,
        verb: Verb,
        protocol: Protocol,
        is_wanted: &dyn Fn(&Step, Outcome) -> bool,
    ) -> bool {
        for _ in 0..ATTEMPTS {
            let actor = *self.actors.choose(&mut self.random).unwrap();
            let Some(action) = self.action(verb, actor) else { break };
            let step = Step { actor, protocol, action };
            let mut next = self.model.clone();
            if is_wanted(&step, next.apply(&step)) {
                self.model = next;
                self.steps.push(step);
                return true;
            }
        }
        false
    }

    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        *all.choose(&mut self.random).unwrap()
    }

    fn one_in(&mut self, count: u32) -> bool {
        self.random.random_ratio(1, count)
    }

    /// Returns one or two guests, and often one of `special`.
    fn recipients(&mut self, special: &[Role]) -> Vec<Role> {
        let mut all = vec![self.pick(GUESTS)];
        all.extend(self.one_in(2).then(|| self.pick(GUESTS)));
        all.extend((!self.one_in(3)).then(|| self.pick(special)));
        all.dedup();
        all
    }

    fn action(&mut self, verb: Verb, actor: Role) -> Option<Action> {
        let new = self.steps.len() as u32 + 1;
        let mailbox = self.pick(OWNERS);
        let who = self.pick(Role::PEOPLE);
        let of = self.pick(&[Shared, Shared, Group, Parent, List, Alias]);
        let member = if of == Parent && self.one_in(2) { Group } else { who };
        let folder = self.pick(&[Folder::Inbox, Folder::Archive]);
        let mail_folder =
            self.pick(&[Folder::Inbox, Folder::Archive, Folder::Cases, Folder::Cases]);
        let hour = self.pick(HOURS);
        let response = self.pick(&Response::ALL[1..]);
        let private = self.one_in(3);
        let message = self.model.all_messages().choose(&mut self.random).copied();
        let event = self.model.all_events().choose(&mut self.random).copied();
        let name = NAMES.iter().find(|name| self.model.is_free(name)).map(ToString::to_string);
        Some(match verb {
            Verb::Send => {
                let from = self.pick(&[actor, actor, mailbox, Alias]);
                Action::Send {
                    id: new,
                    from,
                    to: self.recipients(&self.addresses.clone()),
                    private,
                    resent: self.one_in(8),
                }
            }
            Verb::Reply => Action::Reply {
                id: new,
                original: message?.0,
                at: message?.1,
                to: self.pick(GUESTS),
            },
            Verb::File => {
                Action::File { id: message?.0, at: message?.1, to: mailbox.at(mail_folder) }
            }
            Verb::Delete => Action::Delete { id: message?.0, at: message?.1 },
            Verb::Draft => Action::Draft { id: new, at: mailbox.at(Folder::Drafts) },
            Verb::Revise => Action::Revise { id: message?.0, at: message?.1, version: new },
            Verb::Filter => Action::Filter { into: folder },
            Verb::Forward => Action::Forward { to: self.pick(GUESTS) },
            Verb::Discard => Action::Discard {},
            Verb::Divert => Action::Divert {},
            Verb::AddFolder => Action::AddFolder { under: folder },
            Verb::MoveFolder => Action::MoveFolder { under: folder },
            Verb::RemoveFolder => Action::RemoveFolder {},
            Verb::Card => {
                let card = self.model.all_cards().choose(&mut self.random).copied();
                let unused = (new, mailbox.at(Folder::Contacts));
                let (id, at) = card.filter(|_| self.one_in(2)).unwrap_or(unused);
                Action::Card { id, at, version: new, private: self.one_in(2) }
            }
            Verb::Share => Action::Share {
                at: mailbox.at(self.pick(Folder::ALL)),
                with: self.pick(&[who, who, who, Group, Parent]),
                access: self.pick(Access::ALL),
            },
            Verb::Appoint if self.one_in(2) => Action::Appoint { who: Delegate, private: true },
            Verb::Appoint => Action::Appoint { who, private },
            Verb::Dismiss => Action::Dismiss { who },
            Verb::Invite => {
                let at =
                    mailbox.at(self.pick(&[Folder::Calendar, Folder::Projects, Folder::Projects]));
                Action::Invite { id: new, at, to: self.recipients(&[Room]), hour, private }
            }
            Verb::Edit => {
                let field = self.pick(Field::ALL);
                let value = if field == Field::Hour { hour } else { new };
                Action::Edit { id: event?.0, at: event?.1, field, value, stale: self.one_in(2) }
            }
            Verb::Conceal => Action::Conceal { id: event?.0, at: event?.1 },
            Verb::Answer => Action::Answer { id: event?.0, at: event?.1, response },
            Verb::Rsvp => {
                let copy = self.model.delegated_invitations().choose(&mut self.random).copied();
                let (id, at) = copy.filter(|_| self.one_in(2)).or(message)?;
                Action::Rsvp { id, at, response }
            }
            Verb::Cancel => Action::Cancel { id: event?.0, at: event?.1 },
            Verb::Subscribe => Action::Subscribe { to: Room },
            Verb::AddCalendar => Action::AddCalendar { at: who.at(Folder::Projects) },
            Verb::RemoveCalendar if self.one_in(20) => {
                Action::RemoveCalendar { at: who.at(Folder::Projects) }
            }
            Verb::RemoveCalendar => Action::RemoveCalendar { at: event?.1 },
            Verb::Publish => Action::Publish { at: event?.1, details: !self.one_in(3) },
            Verb::Mistype => Action::Mistype {},
            Verb::Rename => Action::Rename {
                who: self.pick(Role::MAILBOXES),
                name: name?,
                keep: self.one_in(4),
            },
            Verb::RenameDomain => Action::RenameDomain { name: format!("office{new}.test") },
            Verb::Disable => Action::Disable { who },
            Verb::Enable => Action::Enable { who },
            Verb::Remove => Action::Remove { who },
            Verb::Create => Action::Create { who, name: name? },
            Verb::Join => Action::Join { who: member, of },
            Verb::Leave => Action::Leave { who: member, of },
            Verb::Hold => Action::Hold { who: mailbox },
            Verb::Recall => Action::Recall { id: message?.0 },
            Verb::Backup => Action::Backup {},
            Verb::Restore => Action::Restore { at: mailbox.at(mail_folder) },
        })
    }
}
