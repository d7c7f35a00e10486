//! Stores a change of a mailbox's rules or Sieve scripts, whichever protocol makes it.
//!
//! An intruder adds a forward to keep reading a mailbox. A new external forward therefore needs a
//! fresh sign-in, and is reported to the user and to the postmaster.

use posthouse_auth::Identity;
use posthouse_directory::{AccountId, Actor, Change, Directory, DocumentSpace};
use posthouse_documents::MailboxDocuments;
use posthouse_filter::rules::{StoredScript, added_forwards, reaches_external};
use posthouse_mailbox::{MailboxRules, MailboxView, RuleError};
use posthouse_smtp_proto::Address;
use posthouse_store::{
    CallError, CallResult, LocalRecipient, MailboxId, NewDelivery, OutgoingMessage, RelayRecipient,
    Stores,
};

use crate::{
    mailboxes::deliver_notice,
    message::Notification,
    notices::{Catalogue, Text},
};

/// The one who changes the rules. The caller has checked that this editor may open them.
#[derive(Clone)]
pub enum RuleEditor {
    /// An administrator, who has the rights of the owner.
    Administrator,
    /// The owner, or a service account that acts as the owner.
    Owner { is_fresh_login: bool },
    /// A delegate or a member, with that user's view of the mailbox.
    Manager(MailboxView),
}

impl RuleEditor {
    /// Returns the editor that a session is in the mailbox of `owner`.
    pub fn of_session(directory: &Directory, identity: &Identity, owner: AccountId) -> Self {
        // A member who signs in to a shared mailbox does not become its owner.
        let is_in_mailbox = identity.account.id == owner;
        let user = if is_in_mailbox { identity.authenticated_user() } else { &identity.account };
        let view = (user.id != owner).then(|| MailboxView::shared(directory, user.id, owner));
        match view.flatten().filter(MailboxView::has_full_access) {
            Some(view) => Self::Manager(view),
            None => {
                let now = directory.environment().clock.now();
                Self::Owner { is_fresh_login: is_in_mailbox && identity.is_fresh_login(now) }
            }
        }
    }
}

/// The reason why rules were not stored.
#[derive(Debug, thiserror::Error)]
pub enum RuleChangeError {
    #[error(transparent)]
    Forbidden(#[from] RuleError),
    #[error(
        "a new or changed forward to an external address needs a fresh sign-in: sign in again \
         without an app password, or use the rules of webmail"
    )]
    StaleLogin,
    #[error(transparent)]
    Store(#[from] CallError),
}

/// A change of the rules of one mailbox.
pub struct RuleChange<'a> {
    pub directory: &'a Directory,
    pub stores: &'a Stores,
    pub owner: AccountId,
    pub editor: RuleEditor,
    /// The actor that the audit log records.
    pub actor: Actor,
}

/// Returns the scripts that a change stores.
fn written_scripts(change: &Change) -> Vec<StoredScript> {
    match change {
        Change::All(changes) => changes.iter().flat_map(written_scripts).collect(),
        Change::PutDocument { space: DocumentSpace::SieveScript, value: Some(json), .. } => {
            serde_json::from_str::<StoredScript>(json).into_iter().collect()
        }
        _ => Vec::new(),
    }
}

impl RuleChange<'_> {
    /// Checks the scripts that `change` stores, and applies it together with their authors.
    pub async fn apply(self, change: Change) -> Result<(), RuleChangeError> {
        let documents = MailboxDocuments::new(self.directory, self.stores, self.owner);
        let rules = MailboxRules::load(self.directory, documents).await?;
        let manager = match &self.editor {
            RuleEditor::Manager(view) => Some(view.viewer()),
            RuleEditor::Administrator | RuleEditor::Owner { .. } => None,
        };
        let scripts = written_scripts(&change);
        let (mut changes, mut reported) = (vec![change], Vec::new());
        for script in &scripts {
            reported.extend(self.check(rules.stored(), script)?);
            changes.extend(rules.attribute(script, manager));
        }
        documents.change(self.actor.clone(), Change::All(changes)).await?;
        for forwards in reported {
            if let Err(error) = self.report(forwards).await {
                tracing::warn!(target: "warning", %error, "cannot report a new external forward");
            }
        }
        Ok(())
    }

    /// Checks the forwards that a script adds, and returns those that must be reported.
    fn check(
        &self,
        stored: &[StoredScript],
        script: &StoredScript,
    ) -> Result<Option<NewForwards>, RuleChangeError> {
        if stored.iter().any(|old| old.text == script.text) {
            return Ok(None);
        }
        match &self.editor {
            RuleEditor::Administrator => Ok(None),
            RuleEditor::Manager(view) => {
                view.check_forwards(self.directory, stored, &script.text)?;
                Ok(None)
            }
            RuleEditor::Owner { is_fresh_login } => {
                match NewForwards::find(self.directory, stored, &script.text) {
                    Some(_) if !is_fresh_login => Err(RuleChangeError::StaleLogin),
                    found => Ok(found),
                }
            }
        }
    }

    /// The user's copy bypasses the rules, which could delete it.
    async fn report(&self, forwards: NewForwards) -> CallResult<()> {
        let Self { directory, stores, owner, .. } = *self;
        let Some(name) = directory.addresses_of(owner).into_iter().next() else { return Ok(()) };
        let texts = Catalogue::for_account(directory, stores, owner).await;
        let addresses = match forwards {
            NewForwards::To(addresses) => addresses.join(", "),
            NewForwards::Computed => texts.get(Text::ComputedAddresses).to_owned(),
        };
        let values = [("name", name.as_str()), ("addresses", addresses.as_str())];
        let subject = texts.format(Text::NewForwardSubject, &values);
        let text = texts.format(Text::NewForward, &values);
        let (env, host) = (directory.environment(), directory.cluster_name());
        let postmaster = Address::postmaster(&host).to_string();
        let notice = |to: &str, local: Vec<LocalRecipient>, relay: Vec<RelayRecipient>| {
            let (id, at) = (env.random.u128(), env.clock.now());
            let (host, from, subject, text) = (&*host, &*postmaster, &*subject, &*text);
            let message = Notification { host, id, at, from, to, subject, text }.build();
            let OutgoingMessage { delivery, envelope, message, .. } =
                OutgoingMessage::new(id, "", &[], message);
            NewDelivery { delivery, envelope, local, relay, message }
        };
        let mailbox = MailboxId(owner.0);
        let relay = vec![RelayRecipient::new(postmaster.clone(), None, 0)];
        let store = stores.in_store(stores.store_of(mailbox));
        store.deliver_once(notice(&postmaster, Vec::new(), relay)).await?;
        let own = vec![LocalRecipient { mailbox, address: name.clone() }];
        deliver_notice(stores, notice(&name, own, Vec::new())).await
    }
}

/// The external forwards that a script adds.
enum NewForwards {
    To(Vec<String>),
    /// The script computes an address, which can be any.
    Computed,
}

impl NewForwards {
    fn find(directory: &Directory, stored: &[StoredScript], script: &str) -> Option<Self> {
        let Some(mut added) = added_forwards(stored, script) else { return Some(Self::Computed) };
        added.retain(|to| reaches_external(directory, to));
        (!added.is_empty()).then_some(Self::To(added))
    }
}
