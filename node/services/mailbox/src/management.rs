//! Decides who manages a mailbox as a whole, and which rules such a user may store in it.
//!
//! A rule runs with the rights of the owner. Forwarding is therefore restricted for everybody but
//! the owner.

use posthouse_directory::{DeliveryTarget, Directory};
use posthouse_filter::rules::{
    StoredScript, UserRules, WEB_UI_SCRIPT, added_forwards, reaches_external,
};

use crate::MailboxView;

/// The reason why a user may not store a rule in another mailbox.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum RuleError {
    #[error(
        "rules that forward mail also forward private messages: ask the owner of the mailbox to \
         make this change, or to let you see private items"
    )]
    ForwardsPrivateMail,
    #[error(
        "a Sieve script can disclose private messages: ask the owner of the mailbox to make this \
         change, or to let you see private items"
    )]
    ScriptReadsPrivateMail,
    #[error("only the owner or an administrator can forward the mail of this mailbox to {0}")]
    ForbiddenTarget(String),
    #[error("only the owner can store a script that computes a forwarding address")]
    ComputedTarget,
}

impl MailboxView {
    /// Returns whether the viewer may read and change the automatic reply, the rules and the sender
    /// lists, and may recover deleted items.
    pub fn may_manage_mailbox(&self) -> bool {
        self.is_own() || (self.full_access_manages && self.has_full_access() && self.has_inbox())
    }

    /// Returns whether a manager of the mailbox may recover items into the folder with this name.
    pub fn may_recover_into(&self, folder: &str) -> bool {
        !self.is_activity_log_folder(folder)
    }

    /// Checks that a manager of the mailbox may change Sieve scripts directly.
    pub fn check_script_access(&self) -> Result<(), RuleError> {
        if self.sees_private() { Ok(()) } else { Err(RuleError::ScriptReadsPrivateMail) }
    }

    /// Checks the rules of the web UI that are to replace those in `stored`. The script that is
    /// generated from them must also pass [`Self::check_forwards`].
    pub fn check_rules(&self, stored: &[StoredScript], new: &UserRules) -> Result<(), RuleError> {
        if self.sees_private() || new.forwarding_addresses().is_empty() {
            return Ok(());
        }
        // A change to any rule can alter which messages reach the rule that forwards.
        let script = stored.iter().find(|script| script.name == WEB_UI_SCRIPT);
        match script.and_then(|script| UserRules::from_script(&script.text)) {
            Some(old) if old.rules == new.rules => Ok(()),
            _ => Err(RuleError::ForwardsPrivateMail),
        }
    }

    /// Checks that a script adds only forwards to local addresses to which the viewer may write. The
    /// policy of the owner's domain applies in addition.
    pub fn check_forwards(
        &self,
        directory: &Directory,
        stored: &[StoredScript],
        script: &str,
    ) -> Result<(), RuleError> {
        if self.is_own() {
            return Ok(());
        }
        let is_forbidden = |to: &String| {
            let mut target = vec![DeliveryTarget::Remote(to.clone())];
            let limits = directory.apply_mail_limits(Some(self.viewer), &mut target);
            reaches_external(directory, to) || !limits.is_ok_and(|violations| !violations.any())
        };
        let added = added_forwards(stored, script).ok_or(RuleError::ComputedTarget)?;
        added
            .into_iter()
            .find(is_forbidden)
            .map_or(Ok(()), |to| Err(RuleError::ForbiddenTarget(to)))
    }
}
