//! Resolves recipients in the directory and checks their quota.

use std::{net::IpAddr, time::Duration};

use posthouse_directory::{AccountId, Directory, Kind, Listing, Rights, Target, name};
use posthouse_store::{MailboxId, Quota, Refusal, Request, Response, StoreError, Stores};

use super::{Context, accept::SUCCESS, mail_limits::Sender, networks::is_own, records::REPORTS};
use crate::{
    codec::{Address, RcptTo, Reply},
    message::srs,
    sender::srs_key,
    session::{Mode, Recipient},
};

/// Maximum number of accounts scanned to find the administrators for postmaster and other role
/// addresses.
const MAX_POSTMASTER_SCAN: usize = 1000;

const DAY: u64 = 24 * 3_600_000;

/// The timeout for a quota check.
const PATIENCE: Duration = Duration::from_secs(1);

/// Returns whether an address belongs to a bookable room or piece of equipment.
pub(crate) fn is_room(directory: &Directory, address: &str) -> bool {
    directory.holder_of(address).is_some_and(|one| matches!(one.kind, Kind::Resource(_)))
}

impl Context {
    /// Validates and resolves the recipient of a RCPT command.
    pub(super) async fn recipient(
        &self,
        mode: Mode,
        (from, sender): (IpAddr, Sender),
        rcpt: RcptTo,
        size: u64,
    ) -> Result<Recipient, Reply> {
        let now = self.env.clock.monotonic();
        if !mode.is_submission() && self.harvest.is_blocked(from, now) && !self.is_trusted(from) {
            return Err(Reply::TooManyUnknown);
        }
        let may_relay = mode.is_submission() || self.may_send(from);
        let is_stranger = !may_relay && (!is_own(from) || self.passes_on(from));
        let address = rcpt.path.address.clone();
        if is_stranger && !rcpt.bare_postmaster && self.is_trap(&address.to_string()) {
            let (notify, targets) = (rcpt.parameters.notify, Vec::new());
            return Ok(Recipient { address, original: None, notify, targets });
        }
        if is_for_reports(&self.directory, &address) {
            return Ok(Recipient { address, original: None, notify: 0, targets: Vec::new() });
        }
        let result = self.resolve(may_relay, sender, rcpt, size).await;
        if !mode.is_submission() && result == Err(Reply::NoSuchMailbox) {
            metrics::counter!("posthouse_smtp_unknown_recipients_total").increment(1);
            if !self.is_trusted(from) {
                self.harvest.note(from, now);
            }
        }
        result
    }

    async fn resolve(
        &self,
        may_relay: bool,
        sender: Sender,
        rcpt: RcptTo,
        size: u64,
    ) -> Result<Recipient, Reply> {
        let mut address = rcpt.path.address;
        if rcpt.bare_postmaster {
            let primary = self.directory.domains().first().map(|domain| domain.name.clone());
            address = Address::postmaster(&primary.ok_or(Reply::NoSuchMailbox)?);
        }
        if sender == Sender::Nobody
            && let Some(author) = self.behind(&address)
        {
            let (notify, original) = (rcpt.parameters.notify, rcpt.parameters.original);
            return Ok(Recipient {
                address,
                original,
                notify,
                targets: vec![Target::Remote(author)],
            });
        }
        let mut targets = match self.targets(may_relay, &address) {
            Err(Reply::NoSuchMailbox) => match self.elsewhere(&address).await {
                Some(found) => found?,
                None => return Err(Reply::NoSuchMailbox),
            },
            found => found?,
        };
        let limited = self.within_limits(sender, &address, &mut targets)?;
        if let [Target::Mailbox(account)] = targets.as_slice()
            && self.directory.not_switched(*account).is_none()
        {
            self.check_room(*account, size).await?;
        }
        let (mut notify, original) = (rcpt.parameters.notify, rcpt.parameters.original);
        if limited {
            // To issue a success DSN, the queue would resolve the address again without the
            // restrictions.
            notify &= !SUCCESS;
        }
        Ok(Recipient { address, original, notify, targets })
    }

    /// Returns the original sender for a bounce that is addressed to an SRS address.
    fn behind(&self, address: &Address) -> Option<String> {
        if !srs::is_wrapped(address.local()) || !is_local(&self.directory, address.domain()) {
            return None;
        }
        let key = srs_key(&self.auth)?;
        let author = srs::unwrap(&key, self.env.clock.now().0 / DAY, address.local())?;
        parse_remote(&author).map(|_| author)
    }

    pub(super) fn targets(&self, may_relay: bool, address: &Address) -> Result<Vec<Target>, Reply> {
        if address.is_quoted() {
            // No account has a quoted name, and `"a@b"@local` must never be reinterpreted as
            // another address.
            return match (is_local(&self.directory, address.domain()), may_relay) {
                (true, _) => Err(Reply::NoSuchMailbox),
                (false, true) => Ok(vec![Target::Remote(address.to_string())]),
                (false, false) => Err(Reply::RelayDenied),
            };
        }
        let resolution = self.directory.resolve(&address.to_string());
        if !resolution.local_domain {
            return if may_relay {
                Ok(vec![Target::Remote(address.to_string())])
            } else {
                Err(Reply::RelayDenied)
            };
        }
        if let Some(limit) = &resolution.limit {
            tracing::warn!(target: "warning", ?limit, address = %address, "recipient cannot be resolved");
            return Err(Reply::Loop);
        }
        let mut targets = resolution.targets;
        targets.retain(|target| match target {
            Target::Mailbox(_) => true,
            Target::Remote(text) => parse_remote(text).is_some(),
        });
        if targets.is_empty()
            && may_relay
            && self.stores.level() >= Request::OBJECTS_LEVEL
            && is_room(&self.directory, &address.to_string())
        {
            // The room has no manager, but it still replies to invitations.
            targets.push(Target::Remote(address.to_string()));
        }
        if targets.is_empty() && name::is_role(address.local()) {
            targets = self.administrators();
        }
        match (targets.is_empty(), resolution.left) {
            (false, _) => Ok(targets),
            (true, true) => Err(Reply::HasLeft),
            (true, false) => Err(Reply::NoSuchMailbox),
        }
    }

    /// Returns the administrators' mailboxes, because postmaster must always exist
    /// (RFC 5321 §4.5.1). They are also used if a configured postmaster address has no usable
    /// target.
    fn administrators(&self) -> Vec<Target> {
        let listing =
            Listing { kind: Some("user"), limit: MAX_POSTMASTER_SCAN, ..Listing::default() };
        let (users, _) = self.directory.list(&listing);
        let full = |id: &AccountId| self.directory.rights(*id) == Rights::Full;
        users.iter().map(|user| user.id).filter(full).map(Target::Mailbox).collect()
    }

    /// Rejects the recipient if the mailbox is full, or if a message of the declared size would
    /// exceed its quota.
    async fn check_room(&self, account: AccountId, size: u64) -> Result<(), Reply> {
        let mailbox = MailboxId(account.0);
        if !self.stores.answers(self.stores.store_of(mailbox)) {
            // The message will wait in the spool, and the quota is checked at delivery.
            return Ok(());
        }
        let wanted = mailbox_quota(&self.directory, account);
        let stores = self.stores.patient(PATIENCE);
        match stores.request(Request::Quota { mailbox }).await {
            Ok(Response::Quota { usage, quota }) => {
                if quota != wanted {
                    let request = Request::CreateMailbox { mailbox, quota: wanted };
                    stores.request(request).await.map_err(|e| unavailable(&e))?;
                }
                let bytes =
                    wanted.bytes.is_some_and(|max| usage.bytes.saturating_add(size.max(1)) > max);
                let items = wanted.items.is_some_and(|max| usage.items >= max);
                if bytes || items { Err(Reply::MailboxFull) } else { Ok(()) }
            }
            Ok(Response::Refused(
                Refusal::NoSuchMailbox(_) | Refusal::Moving(_) | Refusal::Moved { .. },
            ))
            | Err(StoreError::Unavailable(_) | StoreError::OutOfReach(_)) => Ok(()),
            Ok(_) => Err(Reply::StoreUnavailable),
            Err(error) => Err(unavailable(&error)),
        }
    }
}

/// Returns whether `address` is the built-in address for DMARC and TLS reports and is not assigned
/// to an account.
pub(super) fn is_for_reports(directory: &Directory, address: &Address) -> bool {
    address.local().eq_ignore_ascii_case(REPORTS)
        && is_local(directory, address.domain())
        && directory.resolve(&address.to_string()).targets.is_empty()
}

/// Logs a store error and returns the SMTP reply for it.
pub(super) fn unavailable(error: &StoreError) -> Reply {
    tracing::error!(target: "error", %error, "mail cannot be taken");
    match error {
        StoreError::Storage(_) => Reply::DiskFull,
        StoreError::Unavailable(_) | StoreError::OutOfReach(_) | StoreError::Damaged(_) => {
            Reply::StoreUnavailable
        }
    }
}

/// Returns an account's own mailbox quota, or else the default quota.
pub(crate) fn mailbox_quota(directory: &Directory, account: AccountId) -> Quota {
    let limits = directory.account(account).map(|account| directory.quota(&account));
    let (bytes, items) = limits.unwrap_or_default();
    Quota { bytes, items }
}

/// Creates the mailboxes that do not exist yet.
pub(crate) async fn create_mailboxes(
    stores: &Stores,
    directory: &Directory,
    mailboxes: impl Iterator<Item = MailboxId>,
) -> Result<(), StoreError> {
    for mailbox in mailboxes {
        let quota = mailbox_quota(directory, AccountId(mailbox.0));
        stores.request(Request::CreateMailbox { mailbox, quota }).await?;
    }
    Ok(())
}

/// Parses the remote target of an alias. A malformed address is logged and skipped.
pub(crate) fn parse_remote(text: &str) -> Option<Address> {
    let address = Address::parse(text).map(|path| path.address);
    if address.is_none() {
        tracing::warn!(target: "warning", address = ?text, "an alias names an address that cannot be used");
    }
    address
}

pub(crate) fn is_local(directory: &Directory, domain: &str) -> bool {
    directory
        .domains()
        .iter()
        .any(|known| known.name == domain || known.aliases.iter().any(|a| a == domain))
}
