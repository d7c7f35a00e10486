//! Records delivery results in the spool together with their DSNs.

use std::time::Duration;

use bytes::Bytes;
use posthouse_cluster::Timestamp;
use posthouse_directory::{DeliveryTarget, key};
use posthouse_store::{
    CallError, DsnMessage, LocalRecipient, MailboxId, Message, Refusal, RelayRecipient,
};

use super::{
    QueueContext,
    active::{ActiveEntry, LoadError},
    bounce::{EntryUpdate, QueueLifetime},
    dispatch::is_split_routed,
    retry::RetryLimits,
    return_path::PlannedDsn,
};
use crate::{
    mail_flow::{BounceRoute, may_answer},
    mailboxes::{create_mailboxes, parse_remote},
    message::{DsnAction, DsnRecipient, DsnSpec, ReturnedContent, build_dsn},
    notices::Catalogue,
};

/// The delay before a request to the store is retried.
const STORE_RETRY_DELAY: Duration = Duration::from_secs(2);

/// The route by which a DSN reaches the sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DsnRoute {
    /// The DSN is delivered directly, if the sender's mailbox is in the same store.
    Mailbox,
    /// The DSN is queued in the spool, which can reach any recipient.
    Spool,
    /// No DSN is sent.
    Nowhere,
}

impl ActiveEntry<'_> {
    /// Records the results and queues the DSN atomically. A next hop's acceptance must not be lost
    /// while this process runs, so the update is retried until the store has it, without the DSN if
    /// necessary.
    pub(super) async fn write_update(&self, update: EntryUpdate, due: Timestamp) {
        let Some(original) = self.original(&update).await else { return };
        let dsn = self.plan_dsn(&update, &original);
        let texts = self.report_texts(&dsn).await;
        for route in [DsnRoute::Mailbox, DsnRoute::Spool, DsnRoute::Nowhere] {
            let report = self.build_report(route, &dsn, &texts, &original);
            self.context.create_dsn_mailboxes(report.as_ref()).await;
            let has_report = report.is_some();
            match self.update_until_answered(&update, due, report).await {
                Some(Ok(())) => {
                    if has_report {
                        count_dsn(dsn.recipients);
                    }
                    return self.track_unreturned(&update, &dsn, has_report);
                }
                // `NotFound` means that an administrator has removed the entry.
                Some(Err(Refusal::NotFound)) | None => return,
                // The sender's mailbox is being moved to another store, so the next DSN route is
                // tried.
                Some(Err(refusal)) if refusal.is_transient() => {}
                Some(Err(other)) => {
                    tracing::error!(target: "error", id = self.entry.id.0, ?other, way = ?route, "the store rejected a delivery status update");
                }
            }
        }
    }

    /// Repeats the update until the store responds. Returns `None` if the service shuts down.
    async fn update_until_answered(
        &self,
        update: &EntryUpdate,
        due: Timestamp,
        dsn: Option<DsnMessage>,
    ) -> Option<Result<(), Refusal>> {
        let store = self.context.stores.in_store_once(self.store);
        loop {
            let outcomes = update.outcomes.clone();
            match store.update_spooled(self.entry.id, outcomes, due, dsn.clone()).await {
                Ok(()) => return Some(Ok(())),
                Err(CallError::Refused(refusal)) => return Some(Err(refusal)),
                Err(CallError::Failed(error)) => {
                    tracing::error!(target: "error", %error, "cannot record the delivery status, retrying");
                }
            }
            if !self.context.wait_before_retry().await {
                return None;
            }
        }
    }

    /// Returns the original message for the DSN, which is empty if it is not needed or is damaged.
    /// Returns `None` if the service shuts down while the store is unavailable.
    async fn original(&self, update: &EntryUpdate) -> Option<Bytes> {
        if update.dsn_recipients.is_empty() && update.unreported.is_empty() {
            return Some(Bytes::new());
        }
        loop {
            match self.message().await {
                Ok(message) => return Some(message.0.clone()),
                Err(LoadError::Unavailable) if self.context.wait_before_retry().await => {}
                Err(LoadError::Unavailable) => return None,
                Err(_) => return Some(Bytes::new()),
            }
        }
    }

    async fn report_texts(&self, dsn: &PlannedDsn<'_>) -> Catalogue {
        // Most updates send no report, and must not pay for reading the sender's preferences.
        if dsn.recipients.is_empty() {
            return Catalogue::default();
        }
        Catalogue::for_address(&self.context.directory, &self.context.stores, &dsn.to).await
    }

    fn build_report(
        &self,
        route: DsnRoute,
        dsn: &PlannedDsn<'_>,
        texts: &Catalogue,
        original: &[u8],
    ) -> Option<DsnMessage> {
        let (context, entry) = (self.context, self.entry);
        let sender = &dsn.to;
        if dsn.recipients.is_empty() || sender.is_empty() || route == DsnRoute::Nowhere {
            return None;
        }
        if !dsn.is_for_postmaster && !may_answer(&context.directory, sender, original) {
            return None;
        }
        let (mut local, mut relay) = self.dsn_targets(route, sender);
        if local.is_empty() && relay.is_empty() {
            tracing::warn!(target: "mail", id = entry.id.0, ?sender, "no recipient for the delivery status notification");
            return None;
        }
        let returns_message = dsn.returned != ReturnedContent::Header
            && dsn.recipients.iter().any(|to| to.action == DsnAction::Failed);
        match BounceRoute::new(&context.directory, sender, returns_message) {
            BounceRoute::Screened(directive) => (local, relay) = (Vec::new(), vec![directive]),
            BounceRoute::Direct(journal) => relay.extend(journal),
        }
        let id = format!("{:016x}.{}", context.env.random.u64(), entry.id.0);
        let recipients = match dsn.is_for_postmaster {
            true => dsn.recipients.to_vec(),
            false => DsnRecipient::for_sender(dsn.recipients),
        };
        let bytes = build_dsn(&DsnSpec {
            host: &context.host,
            to: sender,
            texts,
            envelope_id: entry.envelope.envelope_id.as_deref(),
            arrival: entry.accepted,
            expires: context.queue_lifetime().retry_until(entry.accepted, context.env.clock.now()),
            at: context.env.clock.now(),
            id: &id,
            returned: dsn.returned,
            original,
            recipients: &recipients,
        });
        metrics::counter!("posthouse_smtp_reports_total").increment(1);
        Some(DsnMessage { local, relay, message: Message(Bytes::from(bytes)) })
    }

    /// Returns the recipients of a DSN: mailboxes in the same store, and addresses that go through
    /// the spool.
    fn dsn_targets(
        &self,
        route: DsnRoute,
        sender: &str,
    ) -> (Vec<LocalRecipient>, Vec<RelayRecipient>) {
        let to = |address: &str| {
            let address = parse_remote(address).map(|_| address.to_owned());
            address.map(|address| RelayRecipient::new(address, None, 0))
        };
        let resolution = self.context.directory.resolve(sender);
        let (mut local, mut relay) = (Vec::new(), Vec::new());
        for target in resolution.targets {
            match self.context.redirect_if_unmigrated(target) {
                DeliveryTarget::Mailbox(account) => local.push(LocalRecipient {
                    mailbox: MailboxId(account.0),
                    address: sender.to_owned(),
                }),
                DeliveryTarget::Remote(address) => relay.extend(to(&address)),
            }
        }
        let is_same_store =
            |to: &LocalRecipient| self.context.stores.store_of(to.mailbox) == self.store;
        let by_spool = route == DsnRoute::Spool && !local.is_empty();
        let is_on_other_server = !resolution.local_domain
            || to(sender).is_some_and(|to| is_split_routed(&self.context.directory, &to));
        if is_on_other_server || by_spool || !local.iter().all(is_same_store) {
            return (Vec::new(), to(sender).into_iter().collect());
        }
        (local, relay)
    }
}

/// Counts a DSN under the most severe action that it reports.
fn count_dsn(recipients: &[DsnRecipient]) {
    let kind = match recipients.iter().map(|recipient| recipient.action).min() {
        Some(DsnAction::Failed) => "failure",
        Some(DsnAction::Delayed) => "delay",
        Some(DsnAction::Relayed | DsnAction::Delivered) | None => "success",
    };
    metrics::counter!("posthouse_smtp_dsn_total", "kind" => kind).increment(1);
}

impl QueueContext {
    pub(super) fn queue_lifetime(&self) -> QueueLifetime {
        let hours = |key| Duration::from_secs(self.directory.integer(key).saturating_mul(3600));
        let minutes = |key| Duration::from_secs(self.directory.integer(key).saturating_mul(60));
        QueueLifetime {
            delay_warning: hours(key::DELAY_WARNING_HOURS),
            max_age: hours(key::QUEUE_LIFETIME_HOURS),
            retry: RetryLimits {
                min: minutes(key::QUEUE_MIN_RETRY_MINUTES),
                max: minutes(key::QUEUE_MAX_RETRY_MINUTES),
            },
        }
    }

    /// Waits for the retry delay. Returns `false` if the service shuts down in the meantime.
    pub(super) async fn wait_before_retry(&self) -> bool {
        tokio::select! {
            () = self.env.clock.sleep(STORE_RETRY_DELAY) => true,
            () = self.abort.cancelled() => false,
        }
    }

    /// Creates the mailboxes that receive a DSN. A sender who has never received mail has no
    /// mailbox, and the store would drop the DSN.
    async fn create_dsn_mailboxes(&self, report: Option<&DsnMessage>) {
        let local = report.iter().flat_map(|report| &report.local);
        let mailboxes = local.map(|recipient| recipient.mailbox);
        let stores = self.stores.with_timeout(STORE_RETRY_DELAY);
        if let Err(error) = create_mailboxes(&stores, &self.directory, mailboxes).await {
            tracing::error!(target: "error", %error, "cannot create a mailbox");
        }
    }
}
