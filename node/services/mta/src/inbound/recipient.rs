//! Resolves recipients in the directory and checks their quota.

use std::{net::IpAddr, time::Duration};

use posthouse_directory::{AccountId, AccountKind, DeliveryTarget, Directory, key, name};
use posthouse_smtp_proto::{Address, RcptTo, Reply};
use posthouse_store::{CallError, MailboxId, Quota, QuotaUsage, Refusal, StoreError};

use super::{Mta, dns_records::REPORT_LOCAL_PART, networks::ClientKind, restrictions::SenderKind};
use crate::{
    mailboxes::{
        administrators, create_mailboxes, is_deliverable, is_local, mailbox_quota, parse_remote,
    },
    message::srs,
    queue::srs_key,
    transaction::{Channel, Recipient},
};

const DAY: u64 = 24 * 3_600_000;

/// The timeout for a quota check.
const QUOTA_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns whether an address belongs to a bookable room or piece of equipment.
pub(crate) fn is_room(directory: &Directory, address: &str) -> bool {
    directory.address_owner(address).is_some_and(|one| matches!(one.kind, AccountKind::Resource(_)))
}

fn is_group(directory: &Directory, address: &str) -> bool {
    directory.address_owner(address).is_some_and(|one| matches!(one.kind, AccountKind::Group(_)))
}

impl Mta {
    /// Validates and resolves the recipient of a RCPT command.
    pub async fn check_recipient(
        &self,
        channel: Channel,
        client: (IpAddr, SenderKind<'_>),
        rcpt: RcptTo,
        size: u64,
    ) -> Result<Recipient, Reply> {
        if self.directory.is_stale() {
            return Err(Reply::StoreUnavailable);
        }
        match self.look_up_recipient(channel, client, rcpt, size).await {
            // The address may have been created since this node was last in contact with the
            // quorum. Another server retries, whereas a user needs to know about a typing error.
            Err(Reply::NoSuchMailbox) if channel == Channel::Transfer && self.is_cut_off() => {
                Err(Reply::StoreUnavailable)
            }
            result => result,
        }
    }

    fn is_cut_off(&self) -> bool {
        !self.directory.is_single_node() && !self.directory.has_quorum()
    }

    async fn look_up_recipient(
        &self,
        channel: Channel,
        (from, sender): (IpAddr, SenderKind<'_>),
        rcpt: RcptTo,
        size: u64,
    ) -> Result<Recipient, Reply> {
        let now = self.env.clock.monotonic();
        let kind = (channel == Channel::Transfer).then(|| self.client_kind(from));
        // A gateway passes on the mail of others, so its unknown recipients are not counted.
        let is_counted = kind == Some(ClientKind::External);
        if is_counted
            && self.unknown_recipients.count(from, now)
                >= self.directory.integer(key::SMTP_MAX_UNKNOWN_RECIPIENTS)
        {
            return Err(Reply::TooManyUnknownRecipients);
        }
        let may_relay = channel == Channel::Submission || self.may_relay(from);
        let is_external = matches!(kind, Some(ClientKind::External | ClientKind::Gateway));
        let address = rcpt.path.address.clone();
        if is_external && !rcpt.bare_postmaster && self.is_spam_trap(&address.to_string()) {
            let (notify, targets) = (rcpt.parameters.notify, Vec::new());
            return Ok(Recipient {
                address,
                original: None,
                notify,
                targets,
                excluded: Vec::new(),
            });
        }
        if is_report_address(&self.directory, &address) {
            return Ok(Recipient {
                address,
                original: None,
                notify: 0,
                targets: Vec::new(),
                excluded: Vec::new(),
            });
        }
        let result = self.resolve(may_relay, sender, rcpt, size).await;
        if result == Err(Reply::NoSuchMailbox) && is_group(&self.directory, &address.to_string()) {
            return Err(Reply::EmptyGroup);
        }
        if channel == Channel::Transfer && result == Err(Reply::NoSuchMailbox) {
            metrics::counter!("posthouse_smtp_unknown_recipients_total").increment(1);
            if is_counted {
                self.unknown_recipients.increment(from, now);
            }
        }
        result
    }

    async fn resolve(
        &self,
        may_relay: bool,
        sender: SenderKind<'_>,
        rcpt: RcptTo,
        size: u64,
    ) -> Result<Recipient, Reply> {
        let mut address = rcpt.path.address;
        if rcpt.bare_postmaster {
            let primary = self.directory.domains().first().map(|domain| domain.name.clone());
            address = Address::postmaster(&primary.ok_or(Reply::NoSuchMailbox)?);
        }
        if sender == SenderKind::Null
            && let Some(original_sender) = self.decode_srs(&address)
        {
            let (notify, original) = (rcpt.parameters.notify, rcpt.parameters.original);
            return Ok(Recipient {
                address,
                original,
                notify,
                targets: vec![DeliveryTarget::Remote(original_sender)],
                excluded: Vec::new(),
            });
        }
        let targets = match self.targets(may_relay, &address) {
            Err(Reply::NoSuchMailbox) => match self.resolve_split_domain(&address).await {
                Some(found) => found?,
                None => return Err(Reply::NoSuchMailbox),
            },
            found => found?,
        };
        let mut recipient = Recipient {
            address,
            original: rcpt.parameters.original,
            notify: rcpt.parameters.notify,
            targets,
            excluded: Vec::new(),
        };
        self.restrict_recipient(sender, &mut recipient)?;
        self.check_sole_mailbox(&recipient.targets, size).await?;
        Ok(recipient)
    }

    /// Returns the original sender for a bounce that is addressed to an SRS address.
    pub(super) fn decode_srs(&self, address: &Address) -> Option<String> {
        if !srs::is_srs(address.local()) || !is_local(&self.directory, address.domain()) {
            return None;
        }
        let key = srs_key(&self.auth)?;
        let original_sender = srs::decode(&key, self.env.clock.now().0 / DAY, address.local())?;
        parse_remote(&original_sender).map(|_| original_sender)
    }

    pub(super) fn targets(
        &self,
        may_relay: bool,
        address: &Address,
    ) -> Result<Vec<DeliveryTarget>, Reply> {
        if address.is_quoted() {
            // A quoted local part is not resolved in the directory: no account has such a name, and
            // `"a@b"@local` must never be reinterpreted as another address.
            return match (is_local(&self.directory, address.domain()), may_relay) {
                (true, _) => Err(Reply::NoSuchMailbox),
                (false, true) => Ok(vec![DeliveryTarget::Remote(address.to_string())]),
                (false, false) => Err(Reply::RelayDenied),
            };
        }
        // The internal addresses of a group name it by its id, and would bypass its restrictions.
        let names_an_id = |(id, _)| uuid::Uuid::try_parse(id).is_ok();
        if address.local().rsplit_once('-').is_some_and(names_an_id)
            && self.directory.list_address(&address.to_string()).is_some()
        {
            return Err(Reply::NoSuchMailbox);
        }
        let resolution = self.directory.resolve(&address.to_string());
        if !resolution.local_domain {
            return if may_relay {
                Ok(vec![DeliveryTarget::Remote(address.to_string())])
            } else {
                Err(Reply::RelayDenied)
            };
        }
        if let Some(limit) = &resolution.limit {
            tracing::warn!(target: "warning", ?limit, address = %address, "cannot resolve the recipient");
            return Err(Reply::Loop);
        }
        let mut targets = resolution.targets;
        targets.retain(is_deliverable);
        if targets.is_empty() && may_relay && is_room(&self.directory, &address.to_string()) {
            // A room without a manager has no mailbox to deliver to. The message is spooled for the
            // room's address, so that the room still replies to invitations.
            targets.push(DeliveryTarget::Remote(address.to_string()));
        }
        if targets.is_empty() && name::is_role(address.local()) {
            targets = administrators(&self.directory).map(DeliveryTarget::Mailbox).collect();
        }
        match (targets.is_empty(), resolution.left) {
            (false, _) => Ok(targets),
            (true, true) => Err(Reply::RecipientHasLeft),
            (true, false) => Err(Reply::NoSuchMailbox),
        }
    }

    /// Checks the quota if the only target is a mailbox on this server.
    pub(super) async fn check_sole_mailbox(
        &self,
        targets: &[DeliveryTarget],
        size: u64,
    ) -> Result<(), Reply> {
        match targets {
            [DeliveryTarget::Mailbox(account)]
                if self.directory.old_server_address(*account).is_none() =>
            {
                self.check_quota(*account, size).await
            }
            _ => Ok(()),
        }
    }

    /// Rejects the recipient if the mailbox is full, or if a message of the declared size would
    /// exceed its quota. The store is not read for a mailbox without a quota.
    async fn check_quota(&self, account: AccountId, size: u64) -> Result<(), Reply> {
        let mailbox = MailboxId(account.0);
        if !self.stores.is_reachable(self.stores.store_of(mailbox)) {
            // The recipient is accepted while its store is unreachable. The message waits in the
            // spool, and the quota is checked at delivery.
            return Ok(());
        }
        let configured = mailbox_quota(&self.directory, account);
        if configured == Quota::default() {
            return Ok(());
        }
        let stores = self.stores.with_timeout(QUOTA_TIMEOUT);
        match stores.mailbox(mailbox).quota().await {
            Ok(QuotaUsage { usage, quota }) => {
                if quota != configured {
                    let updated = create_mailboxes(&stores, &self.directory, [mailbox].into_iter());
                    updated.await.map_err(|error| store_error_reply(&error))?;
                }
                let bytes = configured
                    .bytes
                    .is_some_and(|max| usage.bytes.saturating_add(size.max(1)) > max);
                let items = configured.items.is_some_and(|max| usage.items >= max);
                if bytes || items { Err(Reply::MailboxFull) } else { Ok(()) }
            }
            Err(
                CallError::Refused(
                    Refusal::NoSuchMailbox(_) | Refusal::Moving(_) | Refusal::Moved { .. },
                )
                | CallError::Failed(StoreError::Unavailable(_) | StoreError::Unreachable(_)),
            ) => Ok(()),
            Err(error) => Err(store_error_reply(&error)),
        }
    }
}

/// Returns whether `address` is the built-in address for DMARC and TLS reports and is not assigned
/// to an account.
pub(super) fn is_report_address(directory: &Directory, address: &Address) -> bool {
    address.local().eq_ignore_ascii_case(REPORT_LOCAL_PART)
        && is_local(directory, address.domain())
        && directory.resolve(&address.to_string()).targets.is_empty()
}

/// Logs a store error and returns the SMTP reply for it.
pub(super) fn store_error_reply(error: &CallError) -> Reply {
    tracing::error!(target: "error", %error, "cannot accept mail: store error");
    match error {
        CallError::Failed(StoreError::Storage(_)) => Reply::DiskFull,
        _ => Reply::StoreUnavailable,
    }
}
