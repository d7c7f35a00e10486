//! Adds events to the queues of the alert channels, and removes those that were delivered.

use uuid::Uuid;

use super::{
    context::{CommandContext, CommandResult},
    rows,
};
use crate::{DocumentKey, DocumentSpace, Event, EventFact, EventQueue, event::EventSubscription};

impl CommandContext<'_> {
    /// Returns the enabled channels that subscribe to events, each with the kinds.
    pub(super) fn subscribers(&self) -> CommandResult<Vec<(Uuid, Vec<String>)>> {
        let channels = rows::documents(self.db, DocumentSpace::AlertChannel)?.into_iter();
        let subscribers = channels.filter_map(|(key, json)| {
            let EventSubscription { events, disabled, .. } = EventSubscription::of_channel(&json);
            (!disabled && !events.is_empty()).then_some((Uuid::decode(&key)?, events))
        });
        Ok(subscribers.collect())
    }

    pub(super) fn queue_events(
        &mut self,
        subscribers: &[(Uuid, Vec<String>)],
        facts: Vec<EventFact>,
    ) -> CommandResult<()> {
        let (proposal, at, actor) = (self.proposal, self.at, self.actor_name());
        let events = facts.into_iter().enumerate().map(|(number, fact)| Event {
            id: format!("evt_{proposal:032x}_{number}"),
            at,
            actor: actor.clone(),
            fact,
        });
        let events = Vec::from_iter(events);
        for (channel, kinds) in subscribers {
            let is_wanted = |event: &&Event| kinds.iter().any(|kind| kind == event.fact.kind());
            self.append_events(*channel, &Vec::from_iter(events.iter().filter(is_wanted)))?;
        }
        Ok(())
    }

    fn append_events(&mut self, channel: Uuid, events: &[&Event]) -> CommandResult<()> {
        if events.is_empty() {
            return Ok(());
        }
        let mut queue = self.load_document::<EventQueue>(channel)?.unwrap_or_default();
        for &event in events {
            queue.last += 1;
            self.save_document::<Event>(Event::key(channel, queue.last), Some(event))?;
        }
        // A receiver that is down must not make the directory refuse a change or grow without limit.
        if queue.waiting() > EventQueue::CAPACITY {
            queue.overflowed = Some(self.at);
        }
        self.advance_queue(channel, queue, queue.last.saturating_sub(EventQueue::CAPACITY))
    }

    /// Applies [`crate::Change::AcknowledgeEvents`].
    pub(super) fn acknowledge_events(&mut self, channel: Uuid, through: u64) -> CommandResult<()> {
        match self.load_document::<EventQueue>(channel)? {
            Some(queue) => self.advance_queue(channel, queue, through),
            None => Ok(()),
        }
    }

    /// Removes the events up to the number `through`, and stores the queue.
    fn advance_queue(
        &mut self,
        channel: Uuid,
        mut queue: EventQueue,
        through: u64,
    ) -> CommandResult<()> {
        while queue.delivered < through.min(queue.last) {
            queue.delivered += 1;
            self.save_document::<Event>(Event::key(channel, queue.delivered), None)?;
        }
        self.save_document::<EventQueue>(channel, Some(&queue))
    }

    /// Discards the events of the channels that the command has removed or unsubscribed. The
    /// numbers of a remaining channel continue, so that a late acknowledgement removes no new event.
    pub(super) fn close_event_queues(&mut self) -> CommandResult<()> {
        let written = self.effect.documents.iter();
        let written = written.filter(|(space, _)| *space == DocumentSpace::AlertChannel);
        let channels = Vec::from_iter(written.filter_map(|(_, key)| Uuid::decode(key)));
        for channel in channels {
            let id = channel.as_bytes();
            match rows::document(self.db, DocumentSpace::AlertChannel, id)? {
                None => self.drop_documents(|space| space == DocumentSpace::EventQueue, id)?,
                Some(json) if EventSubscription::of_channel(&json).events.is_empty() => {
                    self.acknowledge_events(channel, u64::MAX)?;
                }
                Some(_) => {}
            }
        }
        Ok(())
    }
}
