//! Who may see which marker, and which markers a legal hold must keep.

use std::collections::{BTreeMap, BTreeSet};

use super::Model;
use crate::{
    facts::Topic,
    markers::Marker,
    script::{Access, Action, Folder, Place, Role, Step},
};

/// The recipient of some output of the server.
#[derive(Clone, Copy)]
pub(crate) enum Audience {
    /// A user with any protocol, or the outsider, who gets all outgoing mail.
    User(Role),
    /// A user who lists the deleted items of their own mailbox.
    Recovering(Role),
    /// Anybody who has the link of a published calendar.
    Subscriber(Place),
    /// Whoever reads the log or message tracking.
    Administrator,
    /// Whoever gets a support bundle.
    Vendor,
}

/// What the states of the model have contained so far. It is not part of the model, which the
/// generator copies for every attempt.
#[derive(Default)]
pub(crate) struct History {
    /// Pairs of a mailbox and an item that it has had, unless the administrator has removed that.
    had: BTreeSet<(Role, u32)>,
    /// Pairs of an actor and an item that the actor has composed, even if the server refused it.
    composed: BTreeSet<(Role, u32)>,
    /// Whether each topic was private from the start.
    privacy: BTreeMap<Topic, bool>,
    /// All markers that each mailbox has had since its hold began.
    pub(crate) held: BTreeMap<Role, BTreeSet<Marker>>,
}

impl History {
    /// Notes a step and the state after it.
    pub(crate) fn update(&mut self, step: &Step, model: &Model) {
        self.composed.extend(step.action.composes().map(|id| (step.actor, id)));
        if let Action::Send { id, private, .. } = step.action {
            self.privacy.insert(Topic::new(id), private);
        }
        for (at, topic, is_private) in model.all_items() {
            self.had.insert((at.mailbox, topic.id));
            self.privacy.entry(topic).or_insert(is_private);
        }
        self.had.retain(|(who, id)| model.exists(*who) && !model.recalled.contains(id));
        for &who in &model.holds {
            self.held.entry(who).or_default().extend(model.markers_of(who));
        }
    }

    pub(crate) fn allows(&self, model: &Model, audience: Audience, marker: Marker) -> bool {
        match (audience, marker) {
            (_, Marker::Password(_)) => false,
            (Audience::User(user), Marker::Topic(topic)) => model.may_know(user, topic.id),
            (Audience::User(user), Marker::Category(id)) => model.may_know_category(user, id),
            // The activity log of the shared mailbox names the recipients of private mail too.
            (Audience::User(user), Marker::Address(id)) => {
                model.may_know(user, id)
                    || model.is_member(user, Role::Shared) && self.had.contains(&(Role::Shared, id))
            }
            // The notice of a new forward is in the inbox.
            (Audience::User(user), Marker::Target(owner)) => {
                user == Role::Outsider || model.access(user, owner.at(Folder::Inbox)) > Access::None
            }
            (Audience::Recovering(user), Marker::Topic(topic)) => {
                self.had.contains(&(user, topic.id)) || self.composed.contains(&(user, topic.id))
            }
            (Audience::Subscriber(at), Marker::Topic(topic)) => model.publishes(at, topic.id),
            (Audience::Administrator, Marker::Topic(topic)) => {
                self.privacy.get(&topic) != Some(&true)
            }
            (
                Audience::Administrator | Audience::Vendor,
                Marker::Address(_) | Marker::Target(_),
            ) => true,
            _ => false,
        }
    }

    /// Returns the number of topics that were private from the start.
    pub(crate) fn private_topics(&self) -> usize {
        self.privacy.values().filter(|is_private| **is_private).count()
    }
}

impl Model {
    /// Returns whether any response to a user may contain the topic of this item.
    fn may_know(&self, user: Role, id: u32) -> bool {
        self.has_mail_about(user, id)
            || self.logged.contains(&id) && self.is_member(user, Role::Shared)
            || self.trash.contains(&(user, id))
            || !self.readable_copies(user, id).is_empty()
            || self.cards.get(&id).is_some_and(|card| self.may_read_card(user, card))
    }

    /// Returns every item in every folder, with whether it is private.
    fn all_items(&self) -> impl Iterator<Item = (Place, Topic, bool)> {
        let messages = self.messages.iter().map(|one| (one.at, one.topic, one.is_private));
        let cards = self.cards.values().map(|one| (one.at, one.topic, one.is_private));
        messages.chain(self.all_copies()).chain(cards)
    }

    /// Returns the markers that a mailbox has, or has had during the last step.
    pub(crate) fn markers_of(&self, who: Role) -> Vec<Marker> {
        let items = self.all_items().map(|(at, topic, _)| (at.mailbox, Marker::Topic(topic)));
        let all = items.chain(self.passing.iter().copied());
        all.filter(|(owner, _)| *owner == who).map(|(_, marker)| marker).collect()
    }
}
