//! Runs the scripts that apply to a mailbox, and answers their queries.

use std::sync::Arc;

use posthouse_directory::{AccountId, Directory, DomainId};
use posthouse_filter::rules::{
    SieveHost, SieveInput, SieveResult, SieveScript, active_script, find_folder, parse_special_use,
    reaches_external, scripts,
};
use posthouse_store::{DeliveryId, Folder};
use uuid::Uuid;

use super::DuplicateRecords;

/// Returns the owners and texts of the active scripts of the administrator, the domain and the user.
pub(super) fn active_scripts(
    directory: &Directory,
    domain: DomainId,
    user: AccountId,
) -> Vec<(Uuid, String)> {
    let script = |owner| Some((owner, active_script(directory, owner)?.text));
    [Uuid::nil(), domain.0, user.0].into_iter().filter_map(script).collect()
}

/// The mailbox state that an owner's scripts can query.
pub(super) struct SieveEnvironment {
    pub(super) directory: Directory,
    pub(super) owner: AccountId,
    pub(super) folders: Vec<Folder>,
    pub(super) delivery: DeliveryId,
    pub(super) records: Arc<DuplicateRecords>,
    /// The script that is running, or that ran last, is the owner's and not an administrator's.
    pub(super) is_own_script: bool,
}

impl SieveEnvironment {
    /// Returns whether the script may not send to this address because its owner has left. An
    /// unreadable leaver policy allows no external mail.
    pub(super) fn is_suspended(&self, to: &str) -> bool {
        let directory = &self.directory;
        let is_confined = directory.account(self.owner).is_none_or(|account| {
            account.has_left(directory.environment().clock.now())
                && !directory.leaver_policy(account.domain).is_ok_and(|policy| policy.outside)
        });
        self.is_own_script && is_confined && self.is_external(to)
    }

    /// Runs the scripts in order, until one does anything other than keep the message.
    pub(super) fn run_scripts(
        &mut self,
        texts: Vec<(Uuid, String)>,
        mail: &SieveInput<'_>,
    ) -> Result<SieveResult, String> {
        let mut result = SieveResult::default();
        for (script_owner, text) in texts {
            self.is_own_script = script_owner == self.owner.0;
            let earlier = result;
            result = SieveScript::compile_stored(&text)?.run(mail, self)?;
            result.duplicate_ids.extend(earlier.duplicate_ids);
            result.spam_redirects.extend(earlier.spam_redirects);
            if self.is_own_script {
                result.apply_policy(&self.directory, self.owner);
            } else {
                log_warnings(mail.owner, &std::mem::take(&mut result.warnings));
            }
            if !result.is_plain_keep() {
                break;
            }
        }
        Ok(result)
    }
}

/// Logs the problems of an administrator's script, which the mailbox owner cannot correct.
pub(super) fn log_warnings(user: &str, warnings: &[String]) {
    for warning in warnings {
        tracing::warn!(target: "warning", user, warning, "an action of a global or domain Sieve script failed");
    }
}

impl SieveHost for SieveEnvironment {
    fn has_folder(&self, name: &str) -> bool {
        find_folder(&self.folders, name).is_some()
    }

    fn has_special_use(&self, folder: Option<&str>, attribute: &str) -> bool {
        let purpose = parse_special_use(attribute);
        let has_use = |folder: &Folder| folder.is_present() && Some(folder.purpose) == purpose;
        match folder {
            Some(name) => find_folder(&self.folders, name).is_some_and(has_use),
            None => self.folders.iter().any(has_use),
        }
    }

    fn is_own_address(&self, address: &str) -> bool {
        // The right to send as a group does not make mail to that group personal.
        self.directory.may_send_as(self.owner, address)
            && self.directory.group_to_send_as(self.owner, address).is_none()
    }

    fn may_send_as(&self, address: &str) -> bool {
        !self.is_own_script || self.directory.may_send_as(self.owner, address)
    }

    fn is_external(&self, address: &str) -> bool {
        reaches_external(&self.directory, address)
    }

    fn is_duplicate(&self, id: &str) -> bool {
        self.records.is_duplicate(self.owner, id, self.delivery)
    }

    fn script(&self, name: &str, global: bool) -> Option<SieveScript> {
        let owner = if global { Uuid::nil() } else { self.owner.0 };
        let found =
            scripts(&self.directory, owner).into_iter().find(|script| script.name == name)?;
        SieveScript::compile_stored(&found.text).ok()
    }
}
