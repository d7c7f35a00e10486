//! Decides which saved settings a restore writes. It only reports the saved shares, delegates and
//! forwards, because nothing records whether they were revoked after the backup.

use posthouse_directory::{Account, AccountId, Change, Directory, DocumentSpace, Share};
use posthouse_documents::{MailboxDocuments, is_mailbox_space};
use posthouse_filter::rules::{
    StoredScript, UserRules, computes_forward, forwards, policy_violation, user_scripts,
};
use posthouse_store::{CallResult, FolderId};
use serde_json::{Map, Value};
use uuid::Uuid;

use super::saved_directory::SavedDirectory;

/// Why a right is only reported.
const GRANT_AGAIN: &str = "it may have been revoked since: grant it again if it is needed";
/// Why a setting that sends mail elsewhere is not put into effect.
const SET_AGAIN: &str = "it may have been removed since: turn it on again if it is needed";
/// The properties of a sender identity that name recipients (RFC 8621 §6), with their labels.
const RECIPIENT_PROPERTIES: [(&str, &str); 2] = [("bcc", "automatic Bcc"), ("replyTo", "Reply-To")];

/// A group of settings that is restored in one directory change.
#[derive(Clone, Copy)]
pub(super) enum SettingsScope {
    /// The settings of a saved folder. `current` is `None` if the restore creates the folder. `slug`
    /// is the last part of its path, if that is a UUID. `created` is the id of the folder that the
    /// restore has created, which a preview lacks.
    Folder {
        saved: FolderId,
        current: Option<FolderId>,
        created: Option<FolderId>,
        slug: Option<Uuid>,
    },
    /// The settings of the account.
    Account,
}

/// The settings that the current owner has in the mailbox.
#[derive(Default)]
pub(super) struct LiveSettings {
    scripts: Vec<StoredScript>,
    used_spaces: Vec<DocumentSpace>,
    /// The keys of the folder positions.
    positions: Vec<Vec<u8>>,
}

impl LiveSettings {
    pub(super) async fn read(documents: MailboxDocuments<'_>) -> CallResult<Self> {
        let mut live = Self { scripts: user_scripts(documents).await?, ..Self::default() };
        for space in [
            DocumentSpace::SieveScript,
            DocumentSpace::Identity,
            DocumentSpace::Preferences,
            DocumentSpace::WorkingHours,
            DocumentSpace::TeamSetting,
        ] {
            if !documents.load(space).await?.is_empty() {
                live.used_spaces.push(space);
            }
        }
        Ok(live)
    }

    /// Reads only what the settings of an existing folder depend on.
    pub(super) async fn read_for_folder(documents: MailboxDocuments<'_>) -> CallResult<Self> {
        let stored = documents.load(DocumentSpace::FolderPosition).await?;
        let positions = stored.iter().map(|(key, _)| key.clone()).collect();
        Ok(Self { positions, ..Self::default() })
    }
}

/// The changes for one [`SettingsScope`], with descriptions for the report.
#[derive(Default)]
pub(super) struct SettingsPlan {
    pub(super) changes: Vec<Change>,
    /// Documents about single messages. They may be too many for one change, and writing them again
    /// does no harm.
    pub(super) records: Vec<Change>,
    pub(super) restored: Vec<String>,
    pub(super) skipped: Vec<String>,
}

impl SettingsPlan {
    /// Takes the changes that go to the mailbox, and leaves those for the directory.
    pub(super) fn take_mailbox_changes(&mut self) -> Vec<Change> {
        let is_for_mailbox = |change: &mut Change| matches!(change, Change::PutDocument { space, .. } if is_mailbox_space(*space));
        self.changes.extract_if(.., is_for_mailbox).collect()
    }

    fn add(&mut self, what: &str, outcome: Result<Vec<Change>, String>) {
        match outcome {
            Ok(changes) => {
                self.changes.extend(changes);
                self.restored.push(format!("restore {what}"));
            }
            Err(reason) => self.skipped.push(format!("skip {what}, because {reason}")),
        }
    }
}

/// Maps the saved documents of one account to the account that now owns the mailbox.
pub(super) struct SettingsPlanner<'a> {
    pub(super) directory: &'a Directory,
    pub(super) saved: &'a SavedDirectory,
    /// The owner's id in the restore point.
    pub(super) saved_owner: AccountId,
    pub(super) owner: &'a Account,
    pub(super) live: &'a LiveSettings,
}

impl SettingsPlanner<'_> {
    pub(super) fn plan(&self, scope: SettingsScope) -> SettingsPlan {
        let (mut plan, owner) = (SettingsPlan::default(), self.owner.id);
        match scope {
            SettingsScope::Folder { saved, current, created, slug } => {
                self.report_shares(&mut plan, saved.0, current.map(|id| id.0));
                self.add_subscription(&mut plan, slug.filter(|_| current.is_none()));
                plan.changes.extend(current.or(created).and_then(|id| self.position(saved, id)));
            }
            SettingsScope::Account => {
                self.report_shares(&mut plan, Share::ALL, Some(Share::ALL));
                self.report_delegates(&mut plan);
                self.add_scripts(&mut plan);
                self.add_identities(&mut plan);
                self.add_documents(&mut plan, DocumentSpace::Preferences, "webmail preferences");
                self.add_documents(&mut plan, DocumentSpace::WorkingHours, "working hours");
                self.add_documents(&mut plan, DocumentSpace::TeamSetting, "the team's settings");
                self.add_records(&mut plan, DocumentSpace::ConversationNote, "the team's notes");
                self.add_records(&mut plan, DocumentSpace::MessageAuthor, "the authors of replies");
            }
        }
        // An account that existed at the time of the backup is not a recreated one, even if it has
        // taken over the address.
        let is_other_user = owner != self.saved_owner && self.saved.accounts.contains_key(&owner);
        if is_other_user && !plan.restored.is_empty() {
            plan = SettingsPlan::default();
            plan.add("shares and settings", Err("they belonged to another user".into()));
        }
        plan
    }

    /// Names the saved shares of a folder that the folder `live` lacks.
    fn report_shares(&self, plan: &mut SettingsPlan, saved: u64, live: Option<u64>) {
        let prefix = [self.saved_owner.0.as_bytes().as_slice(), &saved.to_be_bytes()].concat();
        let current = live.map(|id| self.directory.folder_shares(self.owner.id, id));
        for (key, text) in self.saved.documents(DocumentSpace::Share, &prefix) {
            let Ok(grantee) = Uuid::from_slice(key).map(AccountId) else { continue };
            if !current.iter().flatten().any(|share| share.grantee == grantee) {
                let what =
                    format!("the share for {} ({})", self.name(grantee), text.trim_matches('"'));
                plan.add(&what, Err(GRANT_AGAIN.into()));
            }
        }
        if live.is_none() && !self.saved.documents(DocumentSpace::Inheritance, &prefix).is_empty() {
            plan.add("the access that it inherited from its parent", Err(GRANT_AGAIN.into()));
        }
    }

    fn report_delegates(&self, plan: &mut SettingsPlan) {
        let current = self.directory.delegates_of(self.owner.id);
        for (key, _) in self.documents(DocumentSpace::Delegate) {
            let Ok(delegate) = Uuid::from_slice(key).map(AccountId) else { continue };
            if !current.contains(&delegate) {
                plan.add(&format!("the delegate {}", self.name(delegate)), Err(GRANT_AGAIN.into()));
            }
        }
    }

    fn name(&self, grantee: AccountId) -> String {
        let saved = || Some(self.saved.accounts.get(&grantee)?.name.clone());
        self.directory.sharee_name(grantee).or_else(saved).unwrap_or_else(|| grantee.0.to_string())
    }

    fn documents(&self, space: DocumentSpace) -> Vec<(&[u8], &str)> {
        self.saved.documents(space, self.saved_owner.0.as_bytes())
    }

    fn check_has_none(&self, space: DocumentSpace) -> Result<(), String> {
        let has_none = !self.live.used_spaces.contains(&space)
            && (is_mailbox_space(space)
                || self.directory.documents(space, self.owner.id.0.as_bytes()).is_empty());
        has_none.then_some(()).ok_or_else(|| "the account already has its own".into())
    }

    /// Returns the change that stores a saved document under the current owner.
    fn copy(&self, space: DocumentSpace, (key, text): (&[u8], &str)) -> Change {
        let owner = self.owner.id.0.as_bytes().as_slice();
        // The identity of a primary address is also stored under the id of its account.
        let key = if key == self.saved_owner.0.as_bytes() { owner } else { key };
        Change::PutDocument { space, key: [owner, key].concat(), value: Some(text.to_owned()) }
    }

    fn add_documents(&self, plan: &mut SettingsPlan, space: DocumentSpace, what: &str) {
        let copies: Vec<_> =
            self.documents(space).into_iter().map(|document| self.copy(space, document)).collect();
        if !copies.is_empty() {
            plan.add(what, self.check_has_none(space).map(|()| copies));
        }
    }

    /// Adds the URL of an Internet calendar, without which it would never be refreshed.
    fn add_subscription(&self, plan: &mut SettingsPlan, slug: Option<Uuid>) {
        let space = DocumentSpace::InternetCalendar;
        let is_own = |(key, _): &(&[u8], &str)| Uuid::from_slice(key).ok() == slug;
        if let Some(document) = self.documents(space).into_iter().find(is_own) {
            plan.add("the subscription", Ok(vec![self.copy(space, document)]));
        }
    }

    /// Returns the change that gives a folder its saved place among its siblings, unless it has one.
    fn position(&self, saved: FolderId, restored: FolderId) -> Option<Change> {
        let space = DocumentSpace::FolderPosition;
        let [saved, restored] = [saved, restored].map(|id| u128::from(id.0).to_be_bytes());
        let prefix = [self.saved_owner.0.into_bytes(), saved].concat();
        let (_, text) = self.saved.documents(space, &prefix).pop()?;
        let has_own = self.live.positions.iter().any(|key| key.ends_with(&restored));
        (!has_own).then(|| self.copy(space, (restored.as_slice(), text)))
    }

    fn add_identities(&self, plan: &mut SettingsPlan) {
        let (space, what) = (DocumentSpace::Identity, "identities and signatures");
        let saved = self.documents(space);
        if saved.is_empty() {
            return;
        }
        if let Err(reason) = self.check_has_none(space) {
            return plan.add(what, Err(reason));
        }
        let mut copies = Vec::new();
        for (key, text) in saved {
            let Ok(mut identity) = serde_json::from_str::<Map<String, Value>>(text) else {
                continue;
            };
            for removed in remove_recipients(&mut identity) {
                plan.add(&removed, Err(SET_AGAIN.into()));
            }
            copies.push(self.copy(space, (key, &Value::Object(identity).to_string())));
        }
        plan.add(what, Ok(copies));
    }

    fn add_records(&self, plan: &mut SettingsPlan, space: DocumentSpace, what: &str) {
        let saved = self.documents(space);
        if !saved.is_empty() {
            plan.add(what, Ok(Vec::new()));
            plan.records.extend(saved.into_iter().map(|document| self.copy(space, document)));
        }
    }

    /// Adds the Sieve scripts, which include the mail rules and the out-of-office reply.
    fn add_scripts(&self, plan: &mut SettingsPlan) {
        let space = DocumentSpace::SieveScript;
        let has_none = self.check_has_none(space);
        if has_none.is_ok() {
            // Without its author, a rule would count as the owner's.
            let authors = self.documents(DocumentSpace::RuleAuthor).into_iter();
            plan.changes.extend(authors.map(|author| self.copy(DocumentSpace::RuleAuthor, author)));
        }
        let saved = self.documents(space).into_iter();
        let mut scripts: Vec<StoredScript> =
            saved.filter_map(|(_, text)| serde_json::from_str(text).ok()).collect();
        if has_none.is_ok() {
            for stopped in stop_forwards(&mut scripts) {
                plan.add(&stopped, Err(SET_AGAIN.into()));
            }
        }
        for script in scripts {
            let violation =
                policy_violation(self.directory, self.owner.id, &self.live.scripts, &script.text);
            let outcome = has_none.clone().and(violation.map_or(Ok(()), Err));
            let what = format!("the Sieve script \"{}\"", script.name);
            plan.add(&what, outcome.map(|()| vec![script.put(self.owner.id.0)]));
        }
    }
}

/// Removes the recipients that a sender identity adds to its mail, and describes them.
pub(super) fn remove_recipients(identity: &mut Map<String, Value>) -> Vec<String> {
    let mut removed = Vec::new();
    for (property, label) in RECIPIENT_PROPERTIES {
        let Some(Value::Array(listed)) = identity.remove(property) else { continue };
        let addresses = listed.iter().filter_map(|one| one["email"].as_str());
        removed.extend(addresses.map(|to| format!("the {label} address {to:?}")));
    }
    removed
}

/// Turns off the rules that forward mail, and the active script if it still can. Returns their
/// descriptions.
pub(super) fn stop_forwards(scripts: &mut [StoredScript]) -> Vec<String> {
    let mut stopped: Vec<_> = scripts.iter_mut().flat_map(disable_forwarding_rules).collect();
    let mut targets = forwards(scripts);
    targets.extend(computes_forward(scripts).then(|| "computed addresses".to_owned()));
    if !targets.is_empty() {
        let to = targets.join(", ");
        for script in scripts.iter_mut().filter(|script| script.active) {
            script.active = false;
            let name = &script.name;
            stopped.push(format!("activating the Sieve script {name:?}, which forwards to {to}"));
        }
    }
    stopped
}

/// Also handles an inactive script, which turning on the out-of-office reply would activate.
fn disable_forwarding_rules(script: &mut StoredScript) -> Vec<String> {
    let mut generated = UserRules::from_script(&script.text).unwrap_or_default();
    let mut stopped = Vec::new();
    for rule in generated.rules.iter_mut().filter(|rule| !rule.disabled) {
        let to = rule.forwarding_addresses().join(", ");
        if !to.is_empty() {
            rule.disabled = true;
            stopped.push(format!("enabling the rule {:?}, which forwards to {to}", rule.name));
        }
    }
    match generated.to_script() {
        Ok(text) if !stopped.is_empty() => script.text = text,
        _ => stopped.clear(),
    }
    stopped
}
