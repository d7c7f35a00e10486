//! The task that serves one subscription. Its positions advance only after a message has been
//! posted, so a retry sends what is pending at that time and no queue is needed.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use posthouse_auth::Identity;
use posthouse_cluster::{Backoff, Timestamp};
use posthouse_directory::AccountId;
use posthouse_mailbox::MailboxView;
use posthouse_store::{CallError, ChangeCursor, Refusal};
use tokio::{
    sync::Notify,
    time::{sleep, timeout},
};

use crate::{
    CALENDAR_ALERT, NEW_EMAIL, PushMessage, PushProtocol, PushService, Subscription,
    SubscriptionKey, TASK_ALERT, TypeStates, endpoint::Failure, new_mail, reminders::Schedule,
};

/// The delay that combines a burst of changes into one message. It also limits the rate of
/// verification messages, because a subscription that is destroyed earlier sends none.
const COALESCE_DELAY: Duration = Duration::from_millis(500);
const MAILBOX_RETRY_DELAY: Duration = Duration::from_secs(60);
const BACKOFF: Backoff = Backoff::from_secs(5, 15 * 60);
/// The maximum time in seconds for which a push service stores a message for an offline device.
const MAX_TTL: i64 = 86_400;

pub(crate) struct Watcher {
    service: Arc<PushService>,
    protocol: Arc<dyn PushProtocol>,
    key: SubscriptionKey,
    is_started: bool,
    /// The states that need not be sent.
    states: BTreeMap<AccountId, TypeStates>,
    /// The position up to which the new mail of each mailbox has been announced.
    mail_cursors: BTreeMap<AccountId, ChangeCursor>,
    /// Whether the last attempt to read another mailbox failed.
    has_unavailable_mailbox: bool,
    schedule: Schedule,
}

impl Watcher {
    pub(crate) fn new(
        service: Arc<PushService>,
        protocol: Arc<dyn PushProtocol>,
        key: SubscriptionKey,
    ) -> Self {
        let (schedule, states) = (Schedule::new(service.calendar.now()), BTreeMap::new());
        Self {
            service,
            protocol,
            key,
            is_started: false,
            states,
            mail_cursors: BTreeMap::new(),
            has_unavailable_mailbox: false,
            schedule,
        }
    }

    /// Runs until the dispatcher aborts the task, or the mailbox is removed.
    pub(crate) async fn run(mut self, wake: Arc<Notify>) {
        let mut retries = 0_u32;
        loop {
            sleep(COALESCE_DELAY).await;
            let mut delay = BACKOFF.delay(retries);
            match self.push_pending().await {
                Ok(next) => {
                    retries = 0;
                    let _ = timeout(next.since(self.service.now()), wake.notified()).await;
                    continue;
                }
                Err(Failure::Gone) => match self.service.write(self.key, None).await {
                    Ok(()) => {}
                    // The subscription was removed with its mailbox.
                    Err(CallError::Refused(Refusal::NoSuchMailbox(_))) => return,
                    Err(error) => {
                        self.warn("cannot remove a push subscription", &error.to_string())
                    }
                },
                Err(Failure::Temporary { reason, retry_after }) => {
                    self.warn("cannot send a push message", &reason);
                    delay = delay.max(retry_after);
                }
                Err(Failure::Rejected(reason)) => self.warn("dropped a push message", &reason),
            }
            sleep(delay).await;
            retries = retries.saturating_add(1);
        }
    }

    /// Sends everything that is pending. Returns the time at which to run again without a change.
    async fn push_pending(&mut self) -> Result<Timestamp, Failure> {
        let service = self.service.clone();
        let _permit = service.permits.acquire().await;
        let stored = service.documents(AccountId(self.key.0)).get::<Subscription>(self.key).await;
        let subscription = stored.map_err(Failure::temporary)?.ok_or(Failure::Gone)?;
        let identity = service.identity(&subscription).ok_or(Failure::Gone)?;
        let mut next = subscription.ends_at();
        if !self.is_started {
            self.start(&subscription, &identity).await?;
        } else if subscription.is_verified {
            self.push_new_mail(&subscription, &identity).await?;
            self.push_states(&subscription, &identity).await?;
        }
        if self.has_unavailable_mailbox {
            next = next.min(service.now().after(MAILBOX_RETRY_DELAY));
        }
        let has_alerts = subscription.lists(CALENDAR_ALERT) || subscription.lists(TASK_ALERT);
        if subscription.is_verified && has_alerts {
            next = next.min(self.push_reminders(&subscription).await?);
        }
        Ok(next)
    }

    /// Records the current positions, and then sends the verification code to a new subscription.
    /// That request is not retried, because the URL is not yet known to belong to the client.
    async fn start(&mut self, subscription: &Subscription, user: &Identity) -> Result<(), Failure> {
        self.states = self.protocol.states(user, subscription).await;
        // Without a cursor, this call only records the position.
        self.push_new_mail(subscription, user).await?;
        self.is_started = true;
        if subscription.is_verified {
            return Ok(());
        }
        self.send(subscription, PushMessage::Verification(&subscription.verification_code)).await
    }

    /// Announces the new mail of the user's own mailbox and of the chosen other ones. The rights are
    /// read each time, so the messages end with the access.
    async fn push_new_mail(
        &mut self,
        subscription: &Subscription,
        user: &Identity,
    ) -> Result<(), Failure> {
        let chosen = subscription.options.mail_accounts.iter();
        let shared =
            |id: &AccountId| MailboxView::shared(&self.service.directory, user.account.id, *id);
        let mut views = vec![MailboxView::for_owner(user.account.clone())];
        views.extend(chosen.filter_map(shared));
        if !subscription.lists(NEW_EMAIL) {
            views.clear();
        }
        self.mail_cursors.retain(|id, _| views.iter().any(|view| view.owner.id == *id));
        self.has_unavailable_mailbox = false;
        for view in views {
            let known = self.mail_cursors.get(&view.owner.id).copied();
            let stores = &self.service.calendar.stores;
            let (mail, cursor) =
                match new_mail::read(&view, stores, known, self.service.now()).await {
                    Ok(found) => found,
                    Err(error) if view.is_own() => return Err(Failure::temporary(error)),
                    // Another mailbox must not delay the user's own mail and reminders.
                    Err(error) => {
                        self.warn("cannot read a shared mailbox for Web Push", &error.to_string());
                        self.has_unavailable_mailbox = true;
                        continue;
                    }
                };
            if !mail.emails.is_empty() {
                self.send(subscription, PushMessage::NewMail(&view.owner, &mail)).await?;
            }
            self.mail_cursors.insert(view.owner.id, cursor);
        }
        Ok(())
    }

    /// Sends one message per account, because the states of all accounts may not fit into one.
    async fn push_states(
        &mut self,
        subscription: &Subscription,
        user: &Identity,
    ) -> Result<(), Failure> {
        let current = self.protocol.states(user, subscription).await;
        for (account, mut changed) in current {
            if let Some(known) = self.states.get(&account) {
                changed.retain(|name, state| known.get(name) != Some(&*state));
            }
            if !changed.is_empty() {
                self.send(subscription, PushMessage::StateChange(account, &changed)).await?;
                self.states.entry(account).or_default().extend(changed);
            }
        }
        Ok(())
    }

    /// Sends the reminders that are due, and returns the time of the next one.
    async fn push_reminders(&mut self, subscription: &Subscription) -> Result<Timestamp, Failure> {
        let (calendar, owner) = (self.service.calendar.clone(), AccountId(self.key.0));
        let time_zone = subscription.options.time_zone.as_deref();
        let refreshed = self.schedule.refresh(&calendar, owner, time_zone).await;
        refreshed
            .map_err(|error| Failure::temporary(format!("cannot read calendars: {error:?}")))?;
        let now = calendar.now();
        while let Some(reminder) = self.schedule.due(now) {
            if subscription.lists(if reminder.is_task { TASK_ALERT } else { CALENDAR_ALERT }) {
                self.send(subscription, PushMessage::Reminder(&reminder)).await?;
            }
            self.schedule.mark_sent(&reminder);
        }
        Ok(Timestamp(self.schedule.next_time(now).unsigned_abs() * 1000))
    }

    /// Posts a message. A rejected message counts as sent, so that it does not block later ones.
    async fn send(
        &self,
        subscription: &Subscription,
        message: PushMessage<'_>,
    ) -> Result<(), Failure> {
        let (ttl, urgency) = match message {
            PushMessage::StateChange(..) => (MAX_TTL, "normal"),
            PushMessage::Verification(_) | PushMessage::NewMail(..) => (MAX_TTL, "high"),
            PushMessage::Reminder(reminder) => {
                let remaining = reminder.trigger.expires - self.service.calendar.now();
                (remaining.clamp(0, MAX_TTL), "high")
            }
        };
        let endpoint = self.service.endpoint(subscription).ok_or(Failure::Gone)?;
        let text = self.protocol.encode(self.key, &message, subscription.options.include_details);
        match self.service.post(&endpoint, text, ttl, urgency).await {
            Err(Failure::Rejected(reason)) => {
                self.warn("dropped a push message", &reason);
                Ok(())
            }
            outcome => outcome,
        }
    }

    fn warn(&self, event: &str, reason: &str) {
        let account = self.key.0;
        tracing::warn!(target: "warning", %account, reason, "{event}");
    }
}
