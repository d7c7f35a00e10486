//! Runs the Sieve scripts of the administrator, the domain and the user at local delivery.
//!
//! Every message that a script generates has an id derived from the delivery, so a retry sends
//! nothing twice. Scripts never lose mail: if one fails, the message goes to its default folder and
//! the mailbox owner is notified.

mod actions;
mod duplicate_records;
mod environment;
mod folders;
mod outgoing;
mod rejection;

use std::sync::Arc;

use posthouse_auth::Authenticator;
use posthouse_calendar::Invitation;
use posthouse_cluster::GroupId;
use posthouse_directory::{AccountId, DomainId, key};
use posthouse_documents::MailboxDocuments;
use posthouse_filter::{
    rules::{SieveInput, SieveResult},
    verdict::is_junk,
};
use posthouse_mailbox::MailboxRules;
use posthouse_mime::{Header, privacy};
use posthouse_store::{
    DeliveryId, FolderDelivery, FolderUse, LocalRecipient, MailboxId, Message, SpoolEntry,
};

pub(super) use self::duplicate_records::DuplicateRecords;
pub use self::duplicate_records::Record as DuplicateRecord;
use self::{
    actions::ActionRunner,
    environment::{DuplicateAnswers, SieveEnvironment, active_scripts},
};
use super::{QueueContext, delivery_id::derive_id, dkim::is_locally_submitted};
use crate::{
    message::Instruction,
    notices::{Text, leaver_reply},
    tracking::{DiscardReason, EventKind, TrackingEvent},
};

/// Returns the key that authenticates SRS addresses.
pub(crate) fn srs_key(auth: &Authenticator) -> Option<[u8; 32]> {
    let secret = auth.secret(SRS_SECRET)?;
    secret.get(..32)?.try_into().ok()
}

/// The name of the directory secret that holds the SRS key.
pub const SRS_SECRET: &str = "srs";

/// The maximum number of times that the scripts run for one delivery.
const MAX_RUNS: usize = 16;

type ScriptRun = dyn Fn(&mut SieveEnvironment) -> Result<SieveResult, String> + Send + Sync;

/// A message that is being delivered to one mailbox.
pub(super) struct IncomingMessage<'a> {
    pub(super) store: GroupId,
    pub(super) delivery: DeliveryId,
    pub(super) entry: &'a SpoolEntry,
    pub(super) mailbox: MailboxId,
    /// The recipient address.
    pub(super) address: &'a str,
    /// The address of the RCPT command, which may be an alias or have a subaddress.
    pub(super) rcpt: &'a str,
    pub(super) message: &'a Message,
    /// The scheduling message that it contains.
    pub(super) invitation: Option<&'a Invitation>,
}

impl QueueContext {
    /// Runs the scripts and returns the placements of the message. An empty list means that it is
    /// discarded. An error means that delivery must be retried.
    pub(super) async fn run_sieve(
        &self,
        incoming: &IncomingMessage<'_>,
        default_folder: FolderUse,
    ) -> Result<Vec<FolderDelivery>, String> {
        let owner = AccountId(incoming.mailbox.0);
        let Some(account) = self.directory.account(owner) else {
            return Ok(incoming.default_placement(default_folder));
        };
        let rules = MailboxRules::load(&self.directory, self.documents(owner)).await;
        let rules = rules.map_err(|error| error.to_string())?;
        let scripts = match rules.depends_on_privacy() && self.is_private(incoming).await? {
            true => rules.in_force_for_private_mail(),
            false => rules.in_force(),
        };
        let texts = active_scripts(&self.directory, account.domain, owner, &scripts);
        let leaver_reply = leaver_reply(&self.directory, &self.stores, &account).await;
        if texts.is_empty() && leaver_reply.is_none() {
            return Ok(incoming.default_placement(default_folder));
        }
        let primary = self.directory.address_of(&account).unwrap_or_default();
        let environment = SieveEnvironment {
            directory: self.directory.clone(),
            owner,
            folders: self.folders(incoming.mailbox).await?,
            scripts,
            duplicates: DuplicateAnswers::default(),
            is_own_script: false,
            is_leaver_reply: false,
        };
        let (message, envelope) = (incoming.message.clone(), incoming.entry.envelope.clone());
        let (rcpt, address) = (incoming.rcpt.to_owned(), primary.clone());
        let (host, now) = (self.host.clone(), self.env.clock.now().seconds());
        // The id is the same in a retry, so the reply and its filed copy always agree.
        let reply_id = incoming.derive_id("reply id").0;
        let is_internal = self.is_internal(incoming, account.domain);
        let zone = self.documents(owner).time_zone().await.map_err(|error| error.to_string())?;
        let utc_offset =
            zone.to_offset(jiff::Timestamp::from_second(now as i64).unwrap_or_default()).seconds();
        let run = move |environment: &mut SieveEnvironment| {
            // Scripts see the subject as it was sent, so that a subject tag breaks no rule.
            let untagged = posthouse_filter::subject_tag::restore(&message.0);
            let header = Header::parse(&message.0);
            let provider_addresses = provider_addresses(&header, owner);
            let mail = SieveInput {
                message: untagged.as_deref().unwrap_or(&message.0),
                sender: &envelope.sender,
                recipient: &rcpt,
                envelope_id: envelope.envelope_id.as_deref(),
                return_full: envelope.return_full,
                owner: &address,
                owner_name: &account.display_name,
                host: &host,
                now,
                utc_offset,
                reply_id,
                is_junk: is_junk(&message.0) || default_folder == FolderUse::Junk,
                is_internal,
                is_old: Instruction::collected_late(&header).is_some(),
                provider_addresses: &provider_addresses,
            };
            let mut result = environment.run_scripts(&texts, &mail)?;
            if let Some(text) = &leaver_reply {
                environment.add_leaver_reply(text, &mail, &mut result)?;
            }
            Ok::<_, String>(result)
        };
        match self.interpret(incoming, environment, Arc::new(run)).await? {
            Ok((result, environment)) => {
                ActionRunner::new(self, incoming, &primary, default_folder, environment)
                    .run(result)
                    .await
            }
            Err(error) => {
                self.notify_script_errors(incoming, &primary, Text::RulesFailed, &[error]).await;
                let text = "The mailbox's mail rules failed and were not applied.";
                self.track(incoming, EventKind::Sorted, false, text);
                Ok(incoming.default_placement(default_folder))
            }
        }
    }

    /// Returns whether the message is private, or concerns a private event of its recipient.
    async fn is_private(&self, incoming: &IncomingMessage<'_>) -> Result<bool, String> {
        let message = incoming.message.clone();
        if self.env.blocking(move || privacy::is_private(&message.0)).await.unwrap_or(true) {
            return Ok(true);
        }
        let Some(invitation) = incoming.invitation else { return Ok(false) };
        let found = self.itip.is_private_only_in_calendar(incoming.mailbox, invitation).await;
        found.map_err(|error| error.to_string())
    }

    pub(super) fn documents(&self, owner: AccountId) -> MailboxDocuments<'_> {
        MailboxDocuments::new(&self.directory, &self.stores, owner)
    }

    /// Runs the scripts, which cannot wait for the store. They assume that the message is no
    /// duplicate, and run again if a record proves otherwise. The inner error is that of a script.
    async fn interpret(
        &self,
        incoming: &IncomingMessage<'_>,
        mut environment: SieveEnvironment,
        run: Arc<ScriptRun>,
    ) -> Result<Result<(SieveResult, SieveEnvironment), String>, String> {
        let documents = self.documents(environment.owner);
        for _ in 0..MAX_RUNS {
            let run = run.clone();
            let result;
            (result, environment) =
                match self.env.blocking(move || (run(&mut environment), environment)).await {
                    Ok(finished) => finished,
                    Err(error) => return Ok(Err(error)),
                };
            let mut was_right = true;
            for id in environment.duplicates.take_assumed() {
                let found = self.duplicate_records.is_duplicate(documents, &id, incoming.delivery);
                let is_duplicate = found.await.map_err(|error| error.to_string())?;
                environment.duplicates.learn(id, is_duplicate);
                was_right &= !is_duplicate;
            }
            if was_right {
                return Ok(result.map(|result| (result, environment)));
            }
        }
        Ok(Err(format!("more than {MAX_RUNS} duplicate tests depend on each other")))
    }

    /// Returns whether the message is internal for the users in `domain`. The header must show that
    /// it was submitted locally, and the envelope sender, to which an automatic reply goes, must be
    /// in a local domain of the same organisation.
    fn is_internal(&self, incoming: &IncomingMessage<'_>, domain: DomainId) -> bool {
        let sender = incoming.entry.envelope.sender.rsplit_once('@');
        let origin = sender.and_then(|(_, host)| self.directory.domain_by_name(host));
        // With this setting, each domain is a separate organisation, so senders in other local
        // domains are external.
        let are_separate = self.directory.flag(key::LDAP_OWN_DOMAIN_ONLY);
        origin.is_some_and(|origin| origin.id == domain || !are_separate)
            && is_locally_submitted(&Header::parse(&incoming.message.0))
    }

    /// Records a message tracking event.
    fn track(&self, incoming: &IncomingMessage<'_>, kind: EventKind, junk: bool, text: &str) {
        if let Some(tracker) = &self.tracker {
            let delivery_ref = (incoming.delivery, &incoming.entry.envelope, self.env.clock.now());
            let event = TrackingEvent::for_mailbox(&self.directory, incoming.mailbox, delivery_ref);
            let event = TrackingEvent { what: kind, junk, text: text.to_owned(), ..event };
            tracker.record(match kind {
                EventKind::Discarded => event.discarded(DiscardReason::MailRule),
                _ => event,
            });
        }
    }

    /// Records the actions that must happen only once. Returns `false` if another delivery recorded
    /// one of them first.
    async fn claim_once_actions(
        &self,
        incoming: &IncomingMessage<'_>,
        result: &SieveResult,
    ) -> Result<bool, String> {
        let documents = self.documents(AccountId(incoming.mailbox.0));
        let mut is_first = true;
        for id in &result.duplicate_ids {
            let claimed = self.duplicate_records.claim(documents, id, incoming.delivery).await;
            is_first &= claimed.map_err(|error| error.to_string())?;
        }
        Ok(is_first)
    }
}

impl IncomingMessage<'_> {
    fn recipient(&self) -> LocalRecipient {
        LocalRecipient { mailbox: self.mailbox, address: self.address.to_owned() }
    }

    fn default_placement(&self, folder: FolderUse) -> Vec<FolderDelivery> {
        vec![FolderDelivery::without_flags(self.recipient(), folder)]
    }

    fn derive_id(&self, action: &str) -> DeliveryId {
        const LOW: u128 = u64::MAX as u128;
        let whole = derive_id(&format!("{:032x} {} {action}", self.delivery.0, self.mailbox.0));
        // The upper half is kept, so that the log id stays the same.
        DeliveryId((self.delivery.0 & !LOW) | (whole.0 & LOW))
    }
}

/// Returns a user's addresses at the provider from which the message was collected.
fn provider_addresses(header: &Header<'_>, owner: AccountId) -> Vec<String> {
    let own = Instruction::all(header).into_iter().filter_map(|one| match one {
        Instruction::CollectedFor { user, address } if user == owner => Some(address),
        _ => None,
    });
    own.collect()
}
