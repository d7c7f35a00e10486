//! The rules for sending, delivering and changing mail.

use std::collections::BTreeSet;

use super::{Inapplicable, Model, Result, allowed, applies};
use crate::{
    facts::{Fact, Item, Topic},
    markers::Marker,
    script::{Action, Folder, Place, Protocol, Role, Step},
};

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Rule {
    File(Folder),
    /// `None` if the recipient has been removed.
    Forward(Option<Role>),
    Discard,
    /// The shared mailbox forwards to the member who made the rule, while that member has access.
    Divert(Role),
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Content {
    Ordinary,
    Bounce,
    /// The bounce for a forward, which contains the whole message.
    Returned,
    /// The current invitation of this attendee.
    Invitation(Role),
    OtherScheduling,
}

#[derive(Clone, Copy)]
pub(super) struct Message {
    pub(super) at: Place,
    pub(super) topic: Topic,
    pub(super) content: Content,
    /// The id of the message that a reply may quote.
    pub(super) quoted: Option<u32>,
    /// Tells copies apart. A message gets a new number whenever it enters a folder.
    pub(super) serial: u32,
    pub(super) is_private: bool,
    pub(super) is_answered: bool,
}

impl Message {
    pub(super) fn ordinary(id: u32, is_private: bool) -> Self {
        let at = Role::Outsider.at(Folder::Inbox);
        Self {
            at,
            topic: Topic::new(id),
            content: Content::Ordinary,
            quoted: None,
            serial: 0,
            is_private,
            is_answered: false,
        }
    }

    pub(super) fn is_ordinary(&self) -> bool {
        self.content == Content::Ordinary
    }

    fn item(&self) -> Item {
        match self.content {
            Content::Bounce | Content::Returned => Item::Bounce,
            _ => Item::Message { topic: self.topic, is_answered: self.is_answered },
        }
    }
}

/// The model does not decide whose membership counts for mail in another's name.
fn checks_sender(recipient: Role) -> bool {
    matches!(recipient, Role::Group | Role::GroupAlias | Role::Parent | Role::List)
}

impl Model {
    pub(super) fn store(&mut self, at: Place, message: Message) {
        self.last_serial += 1;
        self.messages.push(Message { at, serial: self.last_serial, ..message });
    }

    /// Returns the users who are direct members.
    fn members_of(&self, of: Role) -> Vec<Role> {
        Role::PEOPLE.iter().copied().filter(|who| self.members.contains(&(of, *who))).collect()
    }

    /// The restriction of the inner group also holds for mail to its parent.
    fn reached_through_parent(&self, sender: Role) -> Result<Vec<Role>> {
        let mut reached = self.members_of(Role::Parent);
        applies(!reached.is_empty())?;
        if self.is_member(Role::Group, Role::Parent) && !self.refuses(sender, Role::Group) {
            reached.extend(self.members_of(Role::Group));
        }
        Ok(reached)
    }

    /// ActiveSync cannot name a refused recipient, so the server returns the message by mail. Returns
    /// the step with the other recipients, or `None` if it has no such recipient.
    pub(super) fn report_refusals(&mut self, step: &Step) -> Option<Step> {
        let Action::Send { id, from, ref to, private, resent } = step.action else { return None };
        let others = Vec::from_iter(
            to.iter().copied().filter(|to| !self.exists(*to) || !self.refuses(step.actor, *to)),
        );
        let is_decided = from == step.actor || !to.iter().any(|to| checks_sender(*to));
        if step.protocol != Protocol::ActiveSync || others.len() == to.len() || !is_decided {
            return None;
        }
        let returned = Message { content: Content::Returned, ..Message::ordinary(id, private) };
        self.store(step.actor.at(Folder::Inbox), returned);
        Some(Step {
            action: Action::Send { id, from, to: others, private, resent },
            ..step.clone()
        })
    }

    fn refuses(&self, sender: Role, recipient: Role) -> bool {
        match recipient {
            Role::Group | Role::GroupAlias => !self.is_member(sender, Role::Group),
            Role::Alias => self.members_of(recipient).is_empty(),
            Role::Room | Role::Outsider => sender == Role::Outsider,
            _ => false,
        }
    }

    pub(super) fn send(
        &mut self,
        actor: Role,
        from: Role,
        to: &[Role],
        message: Message,
    ) -> Result {
        applies(self.exists(from) && to.iter().all(|who| self.exists(*who)))?;
        applies(from == actor || actor.is_person() && !to.iter().any(|to| checks_sender(*to)))?;
        let author = if from == Role::Alias { self.members_of(from).pop() } else { Some(from) };
        let author = author.filter(|author| self.acts_for(actor, *author)).ok_or(super::Refused)?;
        // The clients save no copy, but the server saves one for the user in whose name they send.
        if author != actor {
            self.store(author.at(Folder::Sent), message);
        }
        self.passing.push((author, Marker::Topic(message.topic)));
        let mut mailboxes = BTreeSet::new();
        for &recipient in to {
            allowed(!self.refuses(actor, recipient))?;
            match recipient {
                Role::List => self.post(actor, message),
                Role::Group | Role::GroupAlias => mailboxes.extend(self.members_of(Role::Group)),
                Role::Parent => mailboxes.extend(self.reached_through_parent(actor)?),
                Role::Alias => mailboxes.extend(self.members_of(recipient)),
                Role::Room => self.bounce(author, message),
                _ => mailboxes.extend([recipient]),
            }
        }
        let mut reached = BTreeSet::new();
        mailboxes.into_iter().for_each(|mailbox| self.deliver(mailbox, message, &mut reached));
        Ok(())
    }

    /// Distributes a member's post, and holds any other.
    fn post(&mut self, author: Role, message: Message) {
        if !self.is_member(author, Role::List) {
            return self.store(Role::List.at(Folder::Inbox), message);
        }
        let mut reached = BTreeSet::new();
        for member in self.members_of(Role::List) {
            if self.is_active(member) {
                self.deliver(member, message, &mut reached);
            }
        }
    }

    /// A bounce names the subject of the message, so it is as private as the message.
    pub(super) fn bounce(&mut self, to: Role, message: Message) {
        self.store(to.at(Folder::Inbox), Message { content: Content::Bounce, ..message });
    }

    /// One original reaches a local mailbox once, by whatever forwards.
    fn deliver(&mut self, mailbox: Role, message: Message, reached: &mut BTreeSet<Role>) {
        if mailbox != Role::Outsider && !reached.insert(mailbox) {
            return;
        }
        match self.rules.get(&mailbox).copied() {
            Some(Rule::File(folder)) => return self.store(mailbox.at(folder), message),
            Some(Rule::Forward(Some(Role::Outsider))) if !self.is_active(mailbox) => {}
            Some(Rule::Forward(Some(to))) => self.deliver(to, message, reached),
            Some(Rule::Forward(None)) => {
                let returned = Message { content: Content::Returned, ..message };
                self.store(mailbox.at(Folder::Inbox), returned);
            }
            Some(Rule::Discard) => {
                return self.passing.push((mailbox, Marker::Topic(message.topic)));
            }
            Some(Rule::Divert(to)) if self.is_active(to) && self.is_member(to, mailbox) => {
                self.deliver(to, message, reached)
            }
            Some(Rule::Divert(_)) | None => {}
        }
        self.store(mailbox.at(Folder::Inbox), message);
    }

    pub(super) fn set_rule(&mut self, actor: Role, rule: Rule) -> Result {
        if let Rule::Forward(Some(to)) = rule {
            applies(self.exists(to) && to != actor)?;
        }
        self.rules.insert(actor, rule);
        Ok(())
    }

    pub(super) fn divert(&mut self, actor: Role) -> Result {
        applies(actor.is_person())?;
        self.rules.insert(Role::Shared, Rule::Divert(actor));
        allowed(self.is_member(actor, Role::Shared))
    }

    /// Returns the index of a message, if it is the only one with this id in its folder.
    pub(super) fn find_message(&self, id: u32, at: Place) -> Result<usize> {
        let is_wanted = |one: &Message| one.topic.id == id && one.at == at;
        applies(self.messages.iter().filter(|one| is_wanted(one)).count() == 1)?;
        self.messages.iter().position(is_wanted).ok_or(Inapplicable)
    }

    fn writable_message(&self, actor: Role, id: u32, at: Place) -> Result<usize> {
        let index = self.find_message(id, at)?;
        applies(self.messages[index].is_ordinary() && self.folders.contains(&at))?;
        self.check_item(actor, at, self.messages[index].is_private).map(|()| index)
    }

    /// Marks the original as answered, and returns the reply.
    pub(super) fn reply(
        &mut self,
        actor: Role,
        id: u32,
        original: u32,
        at: Place,
    ) -> Result<Message> {
        let index = self.writable_message(actor, original, at).or(Err(Inapplicable))?;
        let found = &mut self.messages[index];
        applies(at.folder != Folder::Drafts && found.quoted.is_none())?;
        found.is_answered = true;
        Ok(Message { quoted: Some(original), ..Message::ordinary(id, found.is_private) })
    }

    pub(super) fn file(&mut self, actor: Role, id: u32, at: Place, to: Place) -> Result {
        applies(at != to && at.folder != Folder::Drafts && self.folders.contains(&to))?;
        let index = self.writable_message(actor, id, at)?;
        let message = self.messages.remove(index);
        self.log(message);
        self.store(to, message);
        self.check_writable(actor, to)
    }

    pub(super) fn delete(&mut self, actor: Role, id: u32, at: Place) -> Result {
        let message = self.messages.remove(self.writable_message(actor, id, at)?);
        self.log(message);
        Ok(())
    }

    pub(super) fn log(&mut self, Message { at, topic, is_private, .. }: Message) {
        if at.mailbox == Role::Shared && at.folder != Folder::Drafts && !is_private {
            self.logged.insert(topic.id);
        }
    }

    pub(super) fn draft(&mut self, actor: Role, id: u32, at: Place) -> Result {
        self.store(at, Message::ordinary(id, false));
        self.check_writable(actor, at)
    }

    pub(super) fn revise(&mut self, actor: Role, id: u32, at: Place, version: u32) -> Result {
        applies(at.folder == Folder::Drafts)?;
        let index = self.writable_message(actor, id, at)?;
        self.messages[index].topic.version = version;
        Ok(())
    }

    pub(super) fn forget_mail_of(&mut self, who: Role) {
        self.messages.retain(|one| one.at.mailbox != who);
        for one in self.messages.iter_mut().filter(|one| one.content == Content::Invitation(who)) {
            one.content = Content::OtherScheduling;
        }
        self.trash.retain(|pair| pair.0 != who);
        self.rules.retain(|mailbox, rule| *mailbox != who && *rule != Rule::Divert(who));
        for rule in self.rules.values_mut().filter(|rule| **rule == Rule::Forward(Some(who))) {
            *rule = Rule::Forward(None);
        }
    }

    fn readable_mail(&self, user: Role) -> impl Iterator<Item = &Message> {
        self.messages.iter().filter(move |one| self.may_read(user, one.at, one.is_private))
    }

    pub(super) fn mail_in(&self, user: Role, at: Place) -> Vec<Item> {
        let messages = || self.readable_mail(user).filter(|one| one.at == at);
        let has_text = |one: &&Message| one.is_ordinary() || one.content == Content::Returned;
        let hits = Item::SearchHits(messages().filter(has_text).count());
        messages().map(Message::item).chain((at.folder == Folder::Inbox).then_some(hits)).collect()
    }

    pub(super) fn has_mail_about(&self, user: Role, id: u32) -> bool {
        self.readable_mail(user).any(|one| one.topic.id == id || one.quoted == Some(id))
    }

    /// Returns the held posts and the mail that waits for the outsider's server.
    pub(crate) fn held(&self) -> Vec<Fact> {
        let held = self.messages.iter().filter(|one| !self.folders.contains(&one.at));
        held.map(|one| Fact(one.at, one.item())).collect()
    }

    /// Returns the current invitations that users have received as delegates.
    pub(crate) fn delegated_invitations(&self) -> Vec<(u32, Place)> {
        let is_copy = |one: &&Message| matches!(one.content, Content::Invitation(who) if who != one.at.mailbox);
        self.messages.iter().filter(is_copy).map(|one| (one.topic.id, one.at)).collect()
    }

    pub(crate) fn all_messages(&self) -> Vec<(u32, Place)> {
        self.messages.iter().map(|one| (one.topic.id, one.at)).collect()
    }
}
