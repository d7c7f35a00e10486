//! Decides which saved shares and settings a restore writes.

use posthouse_directory::{
    Account, AccountId, Change, Delegate, DelegateOptions, Directory, DocumentSpace, Share,
    ShareAccess, ShareeScope,
};
use posthouse_documents::{MailboxDocuments, is_mailbox_space};
use posthouse_filter::rules::{StoredScript, policy_violation, user_scripts};
use posthouse_store::{CallResult, FolderId};
use uuid::Uuid;

use super::saved_directory::SavedDirectory;

/// A group of shares or settings that is restored in one directory change.
#[derive(Clone, Copy)]
pub(super) enum SettingsScope {
    /// The shares of a saved folder that the restore creates. `new` is `None` in a preview.
    NewFolder { saved: FolderId, new: Option<FolderId> },
    /// The shares of a saved folder that already exists. They are only reported.
    ExistingFolder { saved: FolderId, current: FolderId },
    /// The settings of the account.
    Account,
}

/// The settings that the current owner has in the mailbox.
#[derive(Default)]
pub(super) struct LiveSettings {
    scripts: Vec<StoredScript>,
    used_spaces: Vec<DocumentSpace>,
}

impl LiveSettings {
    pub(super) async fn read(documents: MailboxDocuments<'_>) -> CallResult<Self> {
        let mut live = Self { scripts: user_scripts(documents).await?, used_spaces: Vec::new() };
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
            SettingsScope::NewFolder { saved, new } => {
                for (grantee, access, what) in self.shares(saved.0) {
                    let share = new.map(|new| Share::set(owner, new.0, grantee, Some(access)));
                    plan.add(&what, self.check_grantee(grantee).map(|()| Vec::from_iter(share)));
                }
            }
            SettingsScope::ExistingFolder { saved, current } => {
                self.report_missing_shares(&mut plan, saved.0, current.0, "the folder exists");
            }
            SettingsScope::Account => {
                let reason = "it would apply to all folders, including existing ones";
                self.report_missing_shares(&mut plan, Share::ALL, Share::ALL, reason);
                self.add_delegates(&mut plan);
                self.add_scripts(&mut plan);
                self.add_documents(&mut plan, DocumentSpace::Identity, "identities and signatures");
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

    /// Returns the saved shares of a folder, each with a description.
    fn shares(&self, folder: u64) -> Vec<(AccountId, ShareAccess, String)> {
        let prefix = [self.saved_owner.0.as_bytes().as_slice(), &folder.to_be_bytes()].concat();
        let share = |(key, text): (&[u8], &str)| {
            let grantee = AccountId(Uuid::from_slice(key).ok()?);
            let what = format!("the share for {} ({})", self.name(grantee), text.trim_matches('"'));
            Some((grantee, serde_json::from_str(text).ok()?, what))
        };
        self.saved.documents(DocumentSpace::Share, &prefix).into_iter().filter_map(share).collect()
    }

    fn report_missing_shares(&self, plan: &mut SettingsPlan, saved: u64, live: u64, reason: &str) {
        let current = self.directory.folder_shares(self.owner.id, live);
        for (grantee, _, what) in self.shares(saved) {
            if !current.iter().any(|share| share.grantee == grantee) {
                plan.add(&what, Err(reason.into()));
            }
        }
    }

    fn name(&self, grantee: AccountId) -> String {
        let saved = || Some(self.saved.accounts.get(&grantee)?.name.clone());
        self.directory.sharee_name(grantee).or_else(saved).unwrap_or_else(|| grantee.0.to_string())
    }

    /// Checks that the grantee still exists and that an administrator could select it now.
    fn check_grantee(&self, grantee: AccountId) -> Result<(), String> {
        // An account that was attached to a retained mailbox has the id of the deleted account, but
        // it may belong to a different person. Its creation time tells them apart.
        let then = self.saved.accounts.get(&grantee).map(|account| account.created);
        let now = self.directory.account(grantee).map(|account| account.created);
        if then != now || self.directory.sharee_name(grantee).is_none() {
            return Err("the user, group or domain was deleted".into());
        }
        let scope = self.directory.sharee_scope(self.owner.domain);
        let scope = ShareeScope { include_hidden: true, ..scope };
        match self.directory.resolve_sharee(&grantee.0.to_string(), scope) {
            Ok(found) if found == grantee => Ok(()),
            _ => Err("sharing with this user, group or domain is not allowed".into()),
        }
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

    fn add_records(&self, plan: &mut SettingsPlan, space: DocumentSpace, what: &str) {
        let saved = self.documents(space);
        if !saved.is_empty() {
            plan.add(what, Ok(Vec::new()));
            plan.records.extend(saved.into_iter().map(|document| self.copy(space, document)));
        }
    }

    fn add_delegates(&self, plan: &mut SettingsPlan) {
        let was = self.saved.accounts.get(&self.saved_owner).map(Account::is_shared_mailbox);
        // A delegate of a person may only send, whereas one of a shared mailbox has full access.
        let is_allowed = match was == Some(self.owner.is_shared_mailbox()) {
            true => self.check_has_none(DocumentSpace::Delegate),
            false => Err("the account type has changed".to_owned()),
        };
        for (key, text) in self.documents(DocumentSpace::Delegate) {
            let Ok(delegate) = Uuid::from_slice(key).map(AccountId) else { continue };
            let options = DelegateOptions::from_document(text);
            let change = Delegate { owner: self.owner.id, delegate }.grant_with(options);
            let outcome = self.check_grantee(delegate).and(is_allowed.clone());
            let what = format!("the delegate {}", self.name(delegate));
            plan.add(&what, outcome.map(|()| vec![change]));
        }
    }

    /// Adds the Sieve scripts, which include the mail rules and the out-of-office reply.
    fn add_scripts(&self, plan: &mut SettingsPlan) {
        let space = DocumentSpace::SieveScript;
        let has_none = self.check_has_none(space);
        for (key, text) in self.documents(space) {
            let Ok(script) = serde_json::from_str::<StoredScript>(text) else { continue };
            let violation =
                policy_violation(self.directory, self.owner.id, &self.live.scripts, &script.text);
            let outcome = has_none.clone().and(violation.map_or(Ok(()), Err));
            let what = format!("the Sieve script \"{}\"", script.name);
            plan.add(&what, outcome.map(|()| vec![self.copy(space, (key, text))]));
        }
    }
}
