//! Stores a message in the quarantine instead of delivering it.

use std::collections::BTreeMap;

use posthouse_directory::Directory;
use posthouse_filter::{
    verdict::{DecidedBy, FilterAction, Verdict},
    verdict_header::StoredVerdict,
};
use posthouse_mime::Header;
use posthouse_smtp_proto::Reply;
use posthouse_store::{
    CallError, DeliveryId, HoldReason, HoldRecord, HoldTarget, MailboxId, Message, NOTIFY_SUCCESS,
    QuarantineHold, Refusal, Stores,
};

use super::{
    Mta,
    commit::{STORE_TIMEOUT, envelope},
    delivery_plan::{DeliveryPlan, MAX_TARGETS},
    mail::InboundMail,
    recipient::store_error_reply,
};
use crate::{
    mailboxes::{create_mailboxes, postmaster_account},
    transaction::AuthenticatedUser,
};

/// Maximum length of the name in a hold reason, in characters. The sender chooses file names.
const MAX_NAME: usize = 100;

/// Returns the reason for holding a message, or `None` if the verdict does not hold it.
pub(super) fn hold_reason(verdict: &Verdict) -> Option<HoldReason> {
    (verdict.action == FilterAction::Hold)
        .then(|| deciding_check(&verdict.decided_by, verdict.points))
}

/// Returns the reason for holding junk mail that has been accepted, which its header records.
pub(super) fn recorded_reason(message: &[u8]) -> HoldReason {
    let verdict = StoredVerdict::from_header(&Header::parse(message));
    verdict.map_or(HoldReason::SpamScore(0), |one| deciding_check(&one.decided_by, one.points))
}

/// Returns the check that determined a verdict, as a reason for holding the message.
pub(super) fn deciding_check(decided_by: &DecidedBy, points: i32) -> HoldReason {
    let short = |name: &str| name.chars().take(MAX_NAME).collect();
    match decided_by {
        DecidedBy::DmarcPolicy(domain) => HoldReason::DmarcPolicy(short(domain)),
        DecidedBy::Spf(domain) => HoldReason::Spf(short(domain)),
        DecidedBy::Rule(name) => HoldReason::MailRule(short(name)),
        DecidedBy::Attachment(name) => HoldReason::Attachment(short(name)),
        DecidedBy::Virus(name) => HoldReason::Virus(short(name)),
        DecidedBy::NotScanned => HoldReason::NotScanned,
        DecidedBy::SpamScore | DecidedBy::SenderList | DecidedBy::SpamTrap => {
            HoldReason::SpamScore(points)
        }
    }
}

/// Derives a delivery id that has the same log id as `delivery`.
pub(crate) fn derive_id(delivery: DeliveryId, purpose: &str) -> DeliveryId {
    const LOW: u128 = u64::MAX as u128;
    let hash = blake3::hash(format!("{:032x} {purpose}", delivery.0).as_bytes());
    let low = hash.as_bytes().first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes));
    DeliveryId((delivery.0 & !LOW) | u128::from(low))
}

impl Mta {
    /// Returns whether the quarantine can take the message. The filter never holds mail from users,
    /// because a rejection tells them at once what is wrong.
    pub(super) fn can_hold(&self, user: Option<&AuthenticatedUser>, plan: &DeliveryPlan) -> bool {
        user.is_none() && plan.len() > 0 && self.custodian(plan).is_some()
    }

    /// Returns the mailbox that stores the copies for addresses without a local mailbox.
    pub(super) fn custodian(&self, plan: &DeliveryPlan) -> Option<MailboxId> {
        let mailbox = postmaster_account(&self.directory).map(|account| MailboxId(account.0));
        mailbox.or_else(|| plan.local.keys().next().copied())
    }

    /// Holds one copy for each destination, and returns when the quorums of their stores have it on
    /// disk. If a store fails, the client retries and the other stores ignore the duplicate.
    pub(super) async fn hold(
        &self,
        mail: &mut InboundMail<'_>,
        reason: HoldReason,
        message: Vec<u8>,
    ) -> Result<(), Reply> {
        let mut by_store: BTreeMap<_, Vec<_>> = BTreeMap::new();
        let envelope = envelope(&mail.transaction, &message);
        for (index, (mailbox, target)) in self.hold_targets(mail)?.into_iter().enumerate() {
            let release = derive_id(mail.delivery, &format!("release {index} {}", mailbox.0));
            let (reason, envelope) = (reason.clone(), envelope.clone());
            let record = HoldRecord { release, reason, envelope, target };
            by_store.entry(self.stores.store_of(mailbox)).or_default().push((mailbox, record));
        }
        // The id differs from that of a normal delivery. Otherwise a message that is sent again
        // after the administrator has changed the rule would be discarded as a duplicate.
        // Collected mail keeps its id, because it must not be both held and delivered.
        let delivery =
            mail.collected.map_or_else(|| derive_id(mail.delivery, "hold"), |_| mail.delivery);
        let message = Message(message.into());
        for copies in by_store.into_values() {
            let hold = QuarantineHold { delivery, copies, message: message.clone() };
            self.hold_in_store(hold).await.map_err(|reply| match reply {
                // Nothing is wrong with such a message, so its sender must keep it.
                Reply::MailboxFull if reason == HoldReason::NotScanned => Reply::ScannerUnavailable,
                other => other,
            })?;
        }
        Ok(())
    }

    /// Returns each destination with the mailbox that stores its copy.
    fn hold_targets(
        &self,
        mail: &mut InboundMail<'_>,
    ) -> Result<Vec<(MailboxId, HoldTarget)>, Reply> {
        // A success DSN would confirm the address to a spammer. Without that request, the plan
        // resolves such recipients to their mailboxes.
        mail.transaction.recipients.iter_mut().for_each(|to| to.notify &= !NOTIFY_SUCCESS);
        let mut plan = self.plan(&mail.transaction);
        if plan.len() > MAX_TARGETS {
            return Err(Reply::TooManyRecipients);
        }
        self.assign_delivered_to(&mut plan);
        let custodian = self.custodian(&plan).ok_or(Reply::StoreUnavailable)?;
        let local = plan.local.into_iter().map(|(mailbox, to)| {
            (mailbox, HoldTarget::Mailbox { delivered_to: to.delivered_to, notify: to.notify })
        });
        let remote = plan.relay.into_iter().map(|to| (custodian, HoldTarget::Remote(to)));
        Ok(local.chain(remote).collect())
    }

    pub(super) async fn hold_in_store(&self, hold: QuarantineHold) -> Result<(), Reply> {
        request_hold(&self.stores, &self.directory, hold).await
    }
}

/// Erases the older half of the spam for external addresses, which postmaster's quarantine stores for
/// everybody and which would displace the mail of people. Returns whether there was any.
async fn evict_forwarded_spam(stores: &Stores, full: &[MailboxId]) -> bool {
    let mut has_evicted = false;
    for mailbox in full.iter().filter(|id| !stores.deleted_item_retention(**id).on_hold) {
        let client = stores.mailbox(*mailbox);
        let mut spam = client.held_messages(None).await.unwrap_or_default();
        spam.retain(|held| {
            matches!(
                (&held.record.target, &held.record.reason),
                (HoldTarget::Remote(_), HoldReason::SpamScore(_))
            )
        });
        spam.sort_by_key(|held| held.uid);
        let uids = Vec::from_iter(spam.iter().take(spam.len().div_ceil(2)).map(|held| held.uid));
        if !uids.is_empty()
            && let Ok(erased) = client.remove_held(uids).await
        {
            tracing::warn!(target: "warning", count = erased.count(),
                "a quarantine is full, so its oldest spam for external addresses was erased");
            has_evicted = true;
        }
    }
    has_evicted
}

/// Sends a request that holds a message, and creates its mailboxes if they are missing.
pub(crate) async fn request_hold(
    stores: &Stores,
    directory: &Directory,
    hold: QuarantineHold,
) -> Result<(), Reply> {
    let stores = stores.with_timeout(STORE_TIMEOUT);
    let mut result = stores.by_recipient().hold(hold.clone()).await;
    if matches!(result, Err(CallError::Refused(Refusal::NoSuchMailbox(_)))) {
        let mailboxes: Vec<_> = hold.copies.iter().map(|(mailbox, _)| *mailbox).collect();
        let created = create_mailboxes(&stores, directory, mailboxes.into_iter()).await;
        created.map_err(|error| store_error_reply(&error))?;
        result = stores.by_recipient().hold(hold.clone()).await;
    }
    if let Err(CallError::Refused(Refusal::OverQuota(full))) = &result
        && evict_forwarded_spam(&stores, full).await
    {
        result = stores.by_recipient().hold(hold).await;
    }
    match result {
        Ok(()) => Ok(()),
        Err(CallError::Refused(Refusal::OverQuota(full))) => {
            tracing::warn!(target: "warning", mailboxes = ?full,
                "a message was rejected because the quarantine of a mailbox is full");
            Err(Reply::MailboxFull)
        }
        Err(CallError::Refused(refusal)) => {
            tracing::warn!(target: "warning", %refusal, "cannot hold a message in the quarantine");
            Err(Reply::StoreUnavailable)
        }
        Err(error) => Err(store_error_reply(&error)),
    }
}
