//! The rules of the office, stated without any code of the server. This file has accounts and rights.

mod contacts;
mod folders;
mod mail;
mod meetings;
mod retention;
mod secrets;

use std::collections::{BTreeMap, BTreeSet};

pub(crate) use self::secrets::{Audience, History};
use self::{
    Outcome::{Accepted, Inapplicable, NoEffect, Refused, Reported},
    contacts::Card,
    folders::Subfolder,
    mail::{Message, Rule},
    meetings::Meeting,
    retention::Backup,
};
use crate::{
    facts::{Fact, Item, Topic},
    markers::Marker,
    script::{self, Access, Action, Folder, Kind, Place, Protocol, Role, Step, Verb},
};

/// The steps that precede every script.
pub(crate) const SETUP: &str = include_str!("setup.txt");

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Outcome {
    Accepted,
    Refused,
    /// A message is sent, and its sender gets a report about the recipients that are refused.
    Reported,
    /// The item is hidden from the actor. A protocol may report success, as for a deleted item.
    NoEffect,
    /// The step makes no sense in this state, and is skipped.
    Inapplicable,
}

/// An error leaves the model unchanged.
type Result<T = ()> = std::result::Result<T, Outcome>;

fn applies(condition: bool) -> Result {
    if condition { Ok(()) } else { Err(Inapplicable) }
}

fn allowed(condition: bool) -> Result {
    if condition { Ok(()) } else { Err(Refused) }
}

#[derive(Clone, Default)]
pub(crate) struct Model {
    /// The names of each existing account, with the primary one first.
    pub(crate) names: BTreeMap<Role, Vec<String>>,
    disabled: BTreeSet<Role>,
    /// Pairs of the shared mailbox, a group, the list, the alias or the room, and a direct member.
    members: BTreeSet<(Role, Role)>,
    /// For each owner and delegate, whether the delegate may see private items.
    delegates: BTreeMap<(Role, Role), bool>,
    folders: BTreeSet<Place>,
    subfolders: BTreeMap<Role, Subfolder>,
    shares: BTreeMap<(Place, Role), Access>,
    rules: BTreeMap<Role, Rule>,
    /// The list's inbox stands for held posts, and the outsider's for the outgoing queue.
    messages: Vec<Message>,
    /// The messages that have left a folder of the shared mailbox, whose activity log names them.
    logged: BTreeSet<u32>,
    /// The invitations that users have in Trash, which the model does not have as a folder.
    trash: BTreeSet<(Role, u32)>,
    last_serial: u32,
    meetings: BTreeMap<u32, Meeting>,
    /// For each published calendar, whether it shows titles.
    publications: BTreeMap<Place, bool>,
    cards: BTreeMap<u32, Card>,
    holds: BTreeSet<Role>,
    /// What a mailbox has sent, discarded or stored in the last step, beyond the topics of its items.
    passing: Vec<(Role, Marker)>,
    /// The messages that the administrator has removed from all mailboxes.
    recalled: BTreeSet<u32>,
    backup: Backup,
}

impl Model {
    pub(crate) fn after_setup() -> Self {
        let mut model = Self::default();
        script::parse(SETUP).iter().for_each(|step| assert_eq!(model.apply(step), Accepted));
        model
    }

    pub(crate) fn apply(&mut self, step: &Step) -> Outcome {
        let mut next = self.clone();
        next.passing.clear();
        let reduced = next.report_refusals(step);
        let step = reduced.as_ref().unwrap_or(step);
        match next.check_client(step).and_then(|()| next.perform(step)) {
            Err(outcome) => outcome,
            Ok(()) if self.disabled.contains(&step.actor) => Refused,
            Ok(()) => {
                *self = next;
                if reduced.is_some() { Reported } else { Accepted }
            }
        }
    }

    /// Checks that the actor has such a client, and that its protocol can express the action.
    fn check_client(&self, &Step { actor, protocol, ref action }: &Step) -> Result {
        applies(action.verb().protocols().contains(&protocol))?;
        applies(match actor {
            Role::Admin => protocol == Protocol::Api,
            Role::Outsider => protocol == Protocol::Smtp,
            _ => self.is_user(actor) && action.verb() < Verb::Rename,
        })?;
        applies(match (protocol, action) {
            (Protocol::Pop3, Action::Delete { at, .. }) => *at == actor.at(Folder::Inbox),
            (Protocol::Jmap, Action::File { at, to, .. }) => at.mailbox == to.mailbox,
            (_, Action::Share { at, .. }) if at.kind() == Kind::Contacts => {
                protocol == Protocol::Api
            }
            (Protocol::Imap, Action::Share { at, .. }) => at.kind() == Kind::Mail,
            (Protocol::Dav, Action::Share { at, .. }) => at.kind() == Kind::Calendar,
            _ if Protocol::OWN_MAIL.contains(&protocol) => self.can_mail(actor, protocol, action),
            _ => true,
        })
    }

    fn perform(&mut self, &Step { actor, protocol, ref action }: &Step) -> Result {
        match *action {
            // The claim gives no right to a colleague's address, so the message becomes the actor's.
            Action::Send { id, from, ref to, private, resent: true } => {
                applies(protocol == Protocol::Smtp && actor.is_person() && self.is_user(from))?;
                applies(!self.acts_for(actor, from) && !to.contains(&Role::List))?;
                self.send(actor, actor, to, Message::ordinary(id, private))
            }
            Action::Send { id, from, ref to, private, .. } => {
                self.send(actor, from, to, Message::ordinary(id, private))
            }
            Action::Reply { id, original, at, to } => {
                let mut reply = self.reply(actor, id, original, at)?;
                // A JMAP client composes the whole reply, and this one sets no sensitivity.
                reply.is_private &= protocol != Protocol::Jmap;
                self.send(actor, at.mailbox, &[to], reply)
            }
            Action::File { id, at, to } => self.file(actor, id, at, to),
            Action::Delete { id, at } => self.delete(actor, id, at),
            Action::Draft { id, at } => self.draft(actor, id, at),
            Action::Revise { id, at, version } => self.revise(actor, id, at, version),
            Action::Filter { into } => self.set_rule(actor, Rule::File(into)),
            Action::Forward { to } => self.set_rule(actor, Rule::Forward(Some(to))),
            Action::Discard {} => self.set_rule(actor, Rule::Discard),
            Action::Divert {} => self.divert(actor),
            Action::AddFolder { under } => self.add_folder(actor, under),
            Action::MoveFolder { under } => self.move_folder(actor, under),
            Action::RemoveFolder {} => self.remove_folder(actor),
            Action::Card { id, at, version, private } => self
                .save_card(actor, Card { at, topic: Topic { id, version }, is_private: private }),
            Action::Share { at, with, access } => self.share(actor, at, with, access),
            Action::Appoint { who, private } => {
                applies(actor.is_person() && who != actor && self.is_active(who))?;
                applies(self.delegates.insert((actor, who), private) != Some(private))
            }
            Action::Dismiss { who } => {
                // In EWS, the shares of the default folders are part of the delegation.
                if protocol == Protocol::Ews {
                    for folder in [Folder::Inbox, Folder::Calendar, Folder::Contacts] {
                        self.shares.remove(&(actor.at(folder), who));
                    }
                }
                applies(self.delegates.remove(&(actor, who)).is_some())
            }
            Action::Invite { id, at, ref to, hour, private } => {
                self.invite(actor, at, Meeting::new(id, at, to, hour, private))?;
                if !Protocol::OWN_MAIL.contains(&protocol) {
                    self.passing.push((at.mailbox, Marker::Category(id)));
                }
                applies(protocol != Protocol::OutlookMailFirst || self.keeps_early_reply(id))
            }
            Action::Edit { id, at, field, value, .. } => {
                self.edit((actor, protocol), id, at, field, value)
            }
            Action::Conceal { id, at } => self.conceal(actor, id, at),
            Action::Answer { id, at, response } => self.answer(actor, id, at, response),
            Action::Rsvp { id, at, response } => {
                self.answer_invitation(actor, protocol, id, at, response)
            }
            Action::Cancel { id, at } => self.cancel(actor, protocol, id, at),
            Action::Subscribe { to } => {
                applies(actor.is_person() && self.members.insert((to, actor)))
            }
            Action::AddCalendar { at } => {
                applies(self.manages(actor, at) && self.folders.insert(at))
            }
            Action::RemoveCalendar { at } => self.remove_calendar(actor, at),
            Action::Publish { at, details } => self.publish(actor, at, details),
            Action::Mistype {} => applies(self.is_active(actor)),
            Action::Rename { who, ref name, keep } => self.rename(who, name, keep),
            Action::RenameDomain { .. } => Ok(()),
            Action::Disable { who } => applies(self.is_user(who) && self.disabled.insert(who)),
            Action::Enable { who } => applies(self.disabled.remove(&who)),
            Action::Remove { who } => self.remove(who),
            Action::Create { who, ref name } => self.create(who, name),
            Action::Join { who, of } => {
                let can_join = self.is_active(who) || (who, of) == (Role::Group, Role::Parent);
                applies(can_join && self.members.insert((of, who)))?;
                self.members.retain(|pair| of != Role::Alias || pair.0 != of || pair.1 == who);
                Ok(())
            }
            Action::Leave { who, of } => {
                applies(of != Role::Alias && self.members.remove(&(of, who)))
            }
            Action::Hold { who } => self.hold(who),
            Action::Recall { id } => self.recall(id),
            Action::Backup {} => self.back_up(),
            Action::Restore { at } => self.restore(at),
        }
    }

    fn share(&mut self, actor: Role, at: Place, with: Role, access: Access) -> Result {
        applies(self.manages(actor, at) && self.folders.contains(&at))?;
        let is_group = matches!(with, Role::Group | Role::Parent);
        applies(with != at.mailbox && (is_group || self.is_active(with)))?;
        // The model has no exceptions from an inherited share.
        applies(self.source_of_shares(at) == at)?;
        applies(self.shares.insert((at, with), access).unwrap_or(Access::None) != access)
    }

    fn create(&mut self, who: Role, name: &str) -> Result {
        applies(!self.exists(who) && self.is_free(name))?;
        self.names.insert(who, vec![name.to_owned()]);
        let has = |folder: &&Folder| match who {
            Role::Room => **folder == Folder::Calendar,
            _ => {
                Role::MAILBOXES.contains(&who)
                    && !matches!(**folder, Folder::Cases | Folder::Projects)
            }
        };
        self.folders.extend(Folder::ALL.iter().filter(has).map(|folder| who.at(*folder)));
        Ok(())
    }

    /// Every reference follows the account, so nothing but the name changes.
    fn rename(&mut self, who: Role, name: &str, keep: bool) -> Result {
        applies(self.is_free(name))?;
        let names = self.names.get_mut(&who).ok_or(Inapplicable)?;
        names.retain(|_| keep);
        names.insert(0, name.to_owned());
        Ok(())
    }

    /// Nothing remains that the next account with this role or name could inherit.
    fn remove(&mut self, who: Role) -> Result {
        applies(self.is_user(who) && !self.holds.contains(&who))?;
        self.call_off_meetings_of(who);
        self.names.remove(&who);
        self.disabled.remove(&who);
        self.members.retain(|pair| pair.1 != who);
        self.delegates.retain(|pair, _| pair.0 != who && pair.1 != who);
        self.folders.retain(|at| at.mailbox != who);
        self.shares.retain(|(at, with), _| at.mailbox != who && *with != who);
        self.subfolders.remove(&who);
        self.publications.retain(|at, _| at.mailbox != who);
        self.cards.retain(|_, card| card.at.mailbox != who);
        self.backup.forget(who);
        self.forget_mail_of(who);
        self.meetings.values_mut().for_each(|meeting| meeting.forget(who));
        Ok(())
    }

    pub(crate) fn is_free(&self, name: &str) -> bool {
        !self.names.values().flatten().any(|other| other == name)
    }

    fn exists(&self, who: Role) -> bool {
        who == Role::Outsider || self.names.contains_key(&who)
    }

    fn is_user(&self, who: Role) -> bool {
        who.is_person() && self.exists(who)
    }

    pub(crate) fn is_active(&self, who: Role) -> bool {
        self.is_user(who) && !self.disabled.contains(&who)
    }

    fn is_member(&self, who: Role, of: Role) -> bool {
        let contains = |of, who| self.members.contains(&(of, who));
        contains(of, who) || contains(of, Role::Group) && contains(Role::Group, who)
    }

    fn manages(&self, actor: Role, at: Place) -> bool {
        self.is_user(at.mailbox) && (actor == at.mailbox || actor == Role::Admin)
    }

    fn has_full_access(&self, user: Role, owner: Role) -> bool {
        user == owner || owner == Role::Shared && self.is_member(user, owner)
    }

    fn acts_for(&self, user: Role, owner: Role) -> bool {
        self.has_full_access(user, owner)
            || self.is_active(owner) && self.delegates.contains_key(&(owner, user))
    }

    fn sees_private(&self, user: Role, owner: Role) -> bool {
        self.has_full_access(user, owner) || self.delegates.get(&(owner, user)) == Some(&true)
    }

    fn access(&self, user: Role, at: Place) -> Access {
        let source = self.source_of_shares(at);
        let share = |with| self.shares.get(&(source, with)).copied().unwrap_or(Access::None);
        let groups = [Role::Group, Role::Parent].into_iter().filter(|of| self.is_member(user, *of));
        match at.mailbox {
            owner if self.has_full_access(user, owner) => Access::Write,
            Role::Room if self.is_member(user, Role::Room) => Access::Read,
            _ => groups.map(share).fold(share(user), Access::max),
        }
    }

    fn check_writable(&self, user: Role, at: Place) -> Result {
        applies(self.folders.contains(&at))?;
        allowed(self.access(user, at) == Access::Write)
    }

    /// Nobody reads the content of the room's bookings.
    fn may_read(&self, user: Role, at: Place, is_private: bool) -> bool {
        at.mailbox != Role::Room
            && self.access(user, at) > Access::None
            && (!is_private || self.sees_private(user, at.mailbox))
    }

    fn check_item(&self, user: Role, at: Place, is_private: bool) -> Result {
        if self.may_read(user, at, is_private) {
            self.check_writable(user, at)
        } else {
            Err(NoEffect)
        }
    }

    /// Returns everything that a user sees in the folders of one kind.
    pub(crate) fn view(&self, user: Role, kind: Kind) -> Vec<Fact> {
        let mut facts = Vec::new();
        for &at in self.folders.iter().filter(|at| at.kind() == kind) {
            if self.access(user, at) > Access::None {
                let items = match kind {
                    Kind::Mail => self.mail_in(user, at),
                    Kind::Calendar => self.events_in(user, at),
                    Kind::Contacts => self.cards_in(user, at),
                };
                facts.push(Fact(at, Item::Folder));
                facts.extend(items.into_iter().map(|item| Fact(at, item)));
            }
        }
        facts
    }
}
