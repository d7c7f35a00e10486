//! Runs the scripts that apply to a mailbox, and answers their queries.

use std::collections::{BTreeSet, HashMap};

use parking_lot::Mutex;
use posthouse_directory::{AccountId, Directory, DomainId};
use posthouse_filter::rules::{
    SieveAction, SieveHost, SieveInput, SieveResult, SieveScript, StoredScript, active_script,
    admin_scripts, find_folder, parse_special_use, reaches_external,
};
use posthouse_store::Folder;
use uuid::Uuid;

/// Returns the owners and texts of the active scripts of the administrator, the domain and the user.
pub(super) fn active_scripts(
    directory: &Directory,
    domain: DomainId,
    user: AccountId,
    own: &[StoredScript],
) -> Vec<(Uuid, String)> {
    let active = |owner, all: &[StoredScript]| Some((owner, active_script(all)?.text.clone()));
    let of_admin = |owner| active(owner, &admin_scripts(directory, owner));
    [of_admin(Uuid::nil()), of_admin(domain.0), active(user.0, own)].into_iter().flatten().collect()
}

/// Whether the ids that scripts have tested are duplicates.
#[derive(Default)]
pub(super) struct DuplicateAnswers {
    known: HashMap<String, bool>,
    /// The ids that the last run took to be new without knowing it.
    assumed: Mutex<BTreeSet<String>>,
}

impl DuplicateAnswers {
    fn answer(&self, id: &str) -> bool {
        self.known.get(id).copied().unwrap_or_else(|| {
            self.assumed.lock().insert(id.to_owned());
            false
        })
    }

    pub(super) fn take_assumed(&mut self) -> BTreeSet<String> {
        std::mem::take(self.assumed.get_mut())
    }

    pub(super) fn learn(&mut self, id: String, is_duplicate: bool) {
        self.known.insert(id, is_duplicate);
    }
}

/// The mailbox state that an owner's scripts can query.
pub(super) struct SieveEnvironment {
    pub(super) directory: Directory,
    pub(super) owner: AccountId,
    pub(super) folders: Vec<Folder>,
    pub(super) scripts: Vec<StoredScript>,
    pub(super) duplicates: DuplicateAnswers,
    /// The script that is running, or that ran last, is the owner's and not an administrator's.
    pub(super) is_own_script: bool,
    /// The automatic reply of the last run is that of the leaver policy.
    pub(super) is_leaver_reply: bool,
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
        texts: &[(Uuid, String)],
        mail: &SieveInput<'_>,
    ) -> Result<SieveResult, String> {
        let actions = vec![SieveAction::Keep { flags: Vec::new() }];
        let mut result = SieveResult { actions, ..SieveResult::default() };
        for (script_owner, text) in texts {
            self.is_own_script = *script_owner == self.owner.0;
            let earlier = result;
            result = SieveScript::compile_stored(text)?.run(mail, self)?;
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

    /// Adds the reply of the leaver policy, unless the scripts reject the message or send a reply
    /// of their own. It runs as a `vacation` command, whose rules prevent loops (RFC 3834).
    pub(super) fn add_leaver_reply(
        &mut self,
        text: &str,
        mail: &SieveInput<'_>,
        result: &mut SieveResult,
    ) -> Result<(), String> {
        let is_reply = |action: &SieveAction| matches!(action, SieveAction::Vacation { .. });
        let is_answered = result.actions.iter().any(|action| match action {
            SieveAction::Vacation { to, .. } => !self.is_suspended(to),
            other => matches!(other, SieveAction::Reject(_)),
        });
        self.is_leaver_reply = !is_answered;
        if is_answered {
            return Ok(());
        }
        let quoted = text.replace('\\', "\\\\").replace('"', "\\\"");
        let script = format!(r#"require "vacation"; vacation :handle "leaver" "{quoted}";"#);
        let reply = SieveScript::compile_stored(&script)?.run(mail, self)?;
        result.actions.retain(|action| !is_reply(action));
        result.actions.extend(reply.actions.into_iter().filter(is_reply));
        result.duplicate_ids.extend(reply.duplicate_ids);
        Ok(())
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
        self.duplicates.answer(id)
    }

    fn script(&self, name: &str, global: bool) -> Option<SieveScript> {
        let all = if global { &admin_scripts(&self.directory, Uuid::nil()) } else { &self.scripts };
        let found = all.iter().find(|script| script.name == name)?;
        SieveScript::compile_stored(&found.text).ok()
    }
}
