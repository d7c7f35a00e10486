//! Records delivery results in the spool together with their DSNs.

use std::time::Duration;

use bytes::Bytes;
use posthouse_cluster::{GroupId, Timestamp};
use posthouse_directory::{Target, key};
use posthouse_store::{
    Call, LocalRecipient, MailboxId, Message, Refusal, RelayRecipient, Report, Request, RequestId,
    Response,
};

use super::{
    SenderContext,
    report::{Patience, Record},
    work::{Unread, Work},
};
use crate::{
    message::{ReportSpec, Reported, build_report},
    serve::{create_mailboxes, parse_remote},
};

/// The delay before a request to the store is retried.
const AGAIN: Duration = Duration::from_secs(2);

/// The route by which a DSN reaches the sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Way {
    /// The DSN is delivered directly, if the sender's mailbox is in the same store.
    Mailbox,
    /// The DSN is queued in the spool, which can reach any recipient.
    Spool,
    /// No DSN is sent.
    Nowhere,
}

impl Work<'_> {
    /// Records the results and queues the DSN atomically. A next hop's acceptance must not be lost
    /// while this process runs, so the update is retried until the store has it, without the DSN if
    /// necessary.
    pub(super) async fn record(&self, record: Record, due: Timestamp) {
        let original =
            if record.reported.is_empty() { Bytes::new() } else { self.original().await };
        for way in [Way::Mailbox, Way::Spool, Way::Nowhere] {
            let report = self.report(way, &record.reported, &original);
            self.context.make_mailboxes(report.as_ref()).await;
            let request = Request::SpoolUpdate {
                id: self.entry.id,
                outcomes: record.outcomes.clone(),
                due,
                report: report.map(Box::new),
            };
            match self.context.insist(self.store, request).await {
                // `NotFound` means that an administrator has removed the entry.
                Some(Response::Done | Response::Refused(Refusal::NotFound)) | None => return,
                // The sender's mailbox is being moved to another store.
                Some(Response::Refused(refusal)) if refusal.is_passing() => {}
                Some(other) => {
                    tracing::error!(target: "error", id = self.entry.id.0, ?other, ?way, "the outcome of a delivery is refused");
                }
            }
        }
    }

    /// Returns the original message for the DSN, or an empty message if it cannot be read.
    async fn original(&self) -> Bytes {
        loop {
            match self.message().await {
                Ok(message) => return message.0.clone(),
                Err(Unread::NotNow) if self.context.pause().await => {}
                Err(_) => return Bytes::new(),
            }
        }
    }

    fn report(&self, way: Way, reported: &[Reported], original: &[u8]) -> Option<Report> {
        let (context, entry) = (self.context, self.entry);
        let sender = &entry.envelope.sender;
        if reported.is_empty() || sender.is_empty() || way == Way::Nowhere {
            return None;
        }
        let (local, relay) = self.addressees(way);
        if local.is_empty() && relay.is_empty() {
            tracing::warn!(target: "mail", id = entry.id.0, ?sender, "nobody to report to");
            return None;
        }
        let id = format!("{:016x}.{}", context.env.random.u64(), entry.id.0);
        let bytes = build_report(&ReportSpec {
            host: &context.host,
            to: sender,
            envelope_id: entry.envelope.envelope_id.as_deref(),
            arrival: entry.accepted,
            give_up: entry.accepted.after(context.patience().give_up),
            at: context.env.clock.now(),
            id: &id,
            return_full: entry.envelope.return_full,
            original,
            recipients: reported,
        });
        metrics::counter!("posthouse_smtp_reports_total").increment(1);
        Some(Report { local, relay, message: Message(Bytes::from(bytes)) })
    }

    /// Returns the recipients of a DSN: mailboxes in the same store, and addresses that go through
    /// the spool.
    fn addressees(&self, way: Way) -> (Vec<LocalRecipient>, Vec<RelayRecipient>) {
        let sender = &self.entry.envelope.sender;
        let to = |address: &str| {
            let address = parse_remote(address).map(|_| address.to_owned());
            address.map(|address| RelayRecipient { address, original: None, notify: 0 })
        };
        let resolution = self.context.directory.resolve(sender);
        let (mut local, mut relay) = (Vec::new(), Vec::new());
        for target in resolution.targets {
            match self.context.or_there(target) {
                Target::Mailbox(account) => local.push(LocalRecipient {
                    mailbox: MailboxId(account.0),
                    address: sender.clone(),
                }),
                Target::Remote(address) => relay.extend(to(&address)),
            }
        }
        let is_here = |to: &LocalRecipient| self.context.stores.store_of(to.mailbox) == self.store;
        let by_spool = way == Way::Spool && !local.is_empty();
        if !resolution.local_domain || by_spool || !local.iter().all(is_here) {
            return (Vec::new(), to(sender).into_iter().collect());
        }
        (local, relay)
    }
}

impl SenderContext {
    pub(super) fn patience(&self) -> Patience {
        let hours = |key| Duration::from_secs(self.directory.integer(key).saturating_mul(3600));
        Patience { delay: hours(key::QUEUE_DELAY_HOURS), give_up: hours(key::QUEUE_GIVE_UP_HOURS) }
    }

    /// Waits for the retry delay. Returns `false` if the service shuts down in the meantime.
    pub(super) async fn pause(&self) -> bool {
        tokio::select! {
            () = self.env.clock.sleep(AGAIN) => true,
            () = self.over.cancelled() => false,
        }
    }

    /// Creates the mailboxes that receive a DSN. A sender who has never received mail has no
    /// mailbox, and the store would drop the DSN.
    async fn make_mailboxes(&self, report: Option<&Report>) {
        let local = report.iter().flat_map(|report| &report.local);
        let mailboxes = local.map(|recipient| recipient.mailbox);
        let stores = self.stores.patient(AGAIN);
        if let Err(error) = create_mailboxes(&stores, &self.directory, mailboxes).await {
            tracing::error!(target: "error", %error, "a mailbox cannot be made");
        }
    }

    /// Retries a request with the same request id until the store responds. Returns `None` if the
    /// service shuts down.
    async fn insist(&self, store: GroupId, request: Request) -> Option<Response> {
        let id = RequestId(self.env.random.u128());
        let call = Call { id, at: self.env.clock.now(), request };
        loop {
            match self.stores.call_in(store, call.clone()).await {
                Ok(response) => return Some(response),
                Err(error) => {
                    tracing::error!(target: "error", %error, "the outcome of a delivery cannot be recorded, trying again");
                }
            }
            if !self.pause().await {
                return None;
            }
        }
    }
}
