//! Reads and replaces the mail rules that the user also edits in the web UI.

use posthouse_directory::{Actor, Change};
use posthouse_filter::rules::{
    MAX_SCRIPTS, StoredScript, UserRule, UserRules, WEB_UI_SCRIPT, policy_violation,
};
use posthouse_mailbox::MailboxRules;
use posthouse_mta::{RuleChange, RuleChangeError, RuleEditor};
use posthouse_store::CallError;

use crate::{ItemError, ItemSession, Result};

/// The reason why rules are not stored.
#[derive(Debug)]
pub enum RulesError {
    /// The rules are invalid or forbidden. The reason is for the user.
    Refused(String),
    Failed(ItemError),
}

/// The rules of the user's own mailbox.
pub struct InboxRules {
    scripts: Vec<StoredScript>,
    stored: UserRules,
}

impl InboxRules {
    pub async fn load(session: &ItemSession) -> Result<Self> {
        let documents = session.documents(session.account().id);
        let rules = MailboxRules::load(&session.service.directory, documents).await?;
        let (scripts, in_force) = (rules.stored().to_vec(), rules.in_force());
        let script = in_force.iter().find(|script| script.name == WEB_UI_SCRIPT);
        let stored = script.and_then(|script| UserRules::from_script(&script.text));
        let mut stored = stored.unwrap_or_default();
        // Nothing in an inactive script runs, and saving one rule must not start the others.
        if script.is_some_and(|script| !script.active) {
            stored.away.enabled = false;
            stored.rules.iter_mut().for_each(|rule| rule.disabled = true);
        }
        Ok(Self { scripts, stored })
    }

    pub fn rules(&self) -> &[UserRule] {
        &self.stored.rules
    }

    /// Returns a script that was written by hand and that saving would overwrite or deactivate.
    pub fn handwritten_script(&self) -> Option<&StoredScript> {
        self.scripts.iter().find(|script| match script.name == WEB_UI_SCRIPT {
            true => UserRules::from_script(&script.text).is_none(),
            false => script.active,
        })
    }

    /// Replaces the rules, and keeps the out-of-office reply that shares their script.
    pub async fn save(self, session: &ItemSession, rules: Vec<UserRule>) -> Result<(), RulesError> {
        self.check_replaceable().map_err(RulesError::Refused)?;
        let directory = &session.service.directory;
        let user = session.account();
        let new = UserRules { rules, ..self.stored };
        let text = new.to_script().map_err(RulesError::Refused)?;
        if let Some(reason) = policy_violation(directory, user.id, &self.scripts, &text) {
            return Err(RulesError::Refused(reason));
        }
        let active = new != UserRules::default();
        let script = StoredScript { name: WEB_UI_SCRIPT.to_owned(), text, active };
        let mut changes = vec![script.put(user.id.0)];
        let forwards = new.forwarding_addresses().join(", ");
        if !forwards.is_empty() {
            let address = directory.address_of(user).unwrap_or_default();
            let text = format!("the mail rules of {address} forward mail to {forwards}");
            tracing::info!(target: "security", actor = %address, "{text}");
            changes.push(Change::Audit(text));
        }
        let actor = Actor::Account(session.identity.authenticated_user().id);
        let editor = RuleEditor::of_session(directory, &session.identity, user.id);
        let stores = &session.service.stores;
        let change = RuleChange { directory, stores, owner: user.id, editor, actor };
        change.apply(Change::All(changes)).await.map_err(|error| match error {
            RuleChangeError::Store(CallError::Refused(reason)) if !reason.is_transient() => {
                RulesError::Refused(reason.to_string())
            }
            RuleChangeError::Store(error) => RulesError::Failed(error.into()),
            refusal => RulesError::Refused(refusal.to_string()),
        })
    }

    fn check_replaceable(&self) -> Result<(), String> {
        if let Some(script) = self.handwritten_script() {
            let name = &script.name;
            return Err(format!("the script {name:?} was edited manually: add the rule to it"));
        }
        let is_new = self.scripts.iter().all(|script| script.name != WEB_UI_SCRIPT);
        if is_new && self.scripts.len() >= MAX_SCRIPTS {
            return Err(format!("the limit of {MAX_SCRIPTS} Sieve scripts has been reached"));
        }
        Ok(())
    }
}
