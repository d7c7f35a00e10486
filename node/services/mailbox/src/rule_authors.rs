//! Records who has written the rules of a mailbox, so that a rule runs only while its author has
//! full access, and only on mail that its author may see. The rules of the owner and of
//! administrators always run.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use posthouse_cluster::GroupId;
use posthouse_directory::{AccountId, Change, Directory, Document, DocumentSpace, Feature};
use posthouse_documents::{ConditionalWrite, DocumentSet, MailboxDocuments};
use posthouse_filter::rules::{
    StoredScript, UserRule, UserRules, active_script, forwards, user_scripts,
};
use posthouse_store::{CallResult, MailboxId, Stores};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{MailboxView, private_mail::hides_private_mail};

/// The number of records above which those of removed rules are erased.
const MAX_RECORDS: usize = 2000;

/// Who has written one rule of the rule editor, or a whole hand-written script. The record outlives
/// its rule, so that restoring the rule does not make it the owner's.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RuleAuthor {
    /// The delegate or member, or nobody for the owner or an administrator. There are several if
    /// their rules differ only in the actions. A member to whom a shared mailbox forwards counts too.
    pub managers: BTreeSet<AccountId>,
}

impl Document for RuleAuthor {
    const SPACE: DocumentSpace = DocumentSpace::RuleAuthor;
    type Key = (Uuid, Uuid);
}

fn hashed_key<'a>(texts: impl IntoIterator<Item = &'a str>) -> Uuid {
    let mut hasher = blake3::Hasher::new();
    for text in texts {
        hasher.update(text.as_bytes()).update(&[0]);
    }
    let mut bytes = [0; 16];
    hasher.finalize_xof().fill(&mut bytes);
    Uuid::from_bytes(bytes)
}

/// The actions are left out, because they change when a folder or an account is renamed.
fn rule_key(rule: &UserRule) -> Uuid {
    let conditions = rule.conditions.iter().flat_map(|one| [one.field.as_str(), one.text.as_str()]);
    hashed_key(["rule", rule.name.as_str()].into_iter().chain(conditions))
}

fn script_key(script: &StoredScript) -> Uuid {
    hashed_key(["script", script.name.as_str()])
}

fn enabled_rules(script: &StoredScript) -> Vec<UserRule> {
    let mut rules = UserRules::from_script(&script.text).unwrap_or_default().rules;
    rules.retain(|rule| !rule.disabled);
    rules
}

/// The Sieve scripts of a mailbox, and their authors.
pub struct MailboxRules {
    directory: Directory,
    owner: AccountId,
    stored: Vec<StoredScript>,
    authors: HashMap<Uuid, RuleAuthor>,
}

impl MailboxRules {
    fn new(directory: &Directory, owner: AccountId) -> Self {
        Self { directory: directory.clone(), owner, stored: Vec::new(), authors: HashMap::new() }
    }

    pub async fn load(directory: &Directory, documents: MailboxDocuments<'_>) -> CallResult<Self> {
        let stored = user_scripts(documents).await?;
        let authors = documents.load_cached(RuleAuthor::SPACE).await?.get_all::<RuleAuthor>();
        let authors = authors.into_iter().map(|((_, key), author)| (key, author)).collect();
        Ok(Self { directory: directory.clone(), owner: documents.owner(), stored, authors })
    }

    /// Reads the rules of all mailboxes in a store that have any.
    pub async fn of_store(
        directory: &Directory,
        stores: &Stores,
        store: GroupId,
    ) -> CallResult<BTreeMap<AccountId, Self>> {
        let scripts = DocumentSet::of_store(directory, stores, store, StoredScript::SPACE).await?;
        let authors = DocumentSet::of_store(directory, stores, store, RuleAuthor::SPACE).await?;
        let mut all = BTreeMap::new();
        for (key, script) in scripts.get_all::<StoredScript>() {
            let Some(owner) = key.first_chunk().map(|id| AccountId(Uuid::from_bytes(*id))) else {
                continue;
            };
            all.entry(owner).or_insert_with(|| Self::new(directory, owner)).stored.push(script);
        }
        for ((owner, key), author) in authors.get_all::<RuleAuthor>() {
            if let Some(rules) = all.get_mut(&AccountId(owner)) {
                rules.authors.insert(key, author);
            }
        }
        Ok(all)
    }

    /// Returns the scripts as they are stored.
    pub fn stored(&self) -> &[StoredScript] {
        &self.stored
    }

    /// Returns the scripts as they run. If an author has lost access, a rule is disabled, and a
    /// hand-written script is inactive and empty.
    pub fn in_force(&self) -> Vec<StoredScript> {
        if self.managers().next().is_none() && !self.implies_authors() {
            return self.stored.clone();
        }
        self.stored.iter().map(|script| self.restrict(script, |one| self.has_access(one))).collect()
    }

    /// Like [`Self::in_force`], without the rules of authors who may not see private messages.
    pub fn in_force_for_private_mail(&self) -> Vec<StoredScript> {
        let may_act = |author| self.has_access(author) && self.sees_private(author);
        self.stored.iter().map(|script| self.restrict(script, may_act)).collect()
    }

    /// Returns whether [`Self::in_force_for_private_mail`] can differ from [`Self::in_force`].
    pub fn depends_on_privacy(&self) -> bool {
        self.managers().any(|author| !self.sees_private(author))
    }

    fn managers(&self) -> impl Iterator<Item = AccountId> {
        self.authors.values().flat_map(|author| author.managers.iter().copied())
    }

    /// Turns off what has an author for whom `may_act` is false.
    fn restrict(&self, script: &StoredScript, may_act: impl Fn(AccountId) -> bool) -> StoredScript {
        let suspended = || StoredScript { name: script.name.clone(), ..StoredScript::default() };
        let have_access = |authors: Vec<AccountId>| authors.iter().all(|one| may_act(*one));
        if !have_access(self.script_authors(script)) {
            return suspended();
        }
        let Some(stored) = UserRules::from_script(&script.text) else { return script.clone() };
        let mut rules = stored.clone();
        for rule in rules.rules.iter_mut().filter(|rule| !rule.disabled) {
            rule.disabled = !have_access(self.rule_authors(rule));
        }
        if rules == stored {
            return script.clone();
        }
        rules
            .to_script()
            .map_or_else(|_| suspended(), |text| StoredScript { text, ..script.clone() })
    }

    fn has_access(&self, author: AccountId) -> bool {
        let directory = &self.directory;
        let now = directory.environment().clock.now();
        directory.account(author).is_some_and(|account| !account.has_left(now))
            && MailboxView::shared(directory, author, self.owner)
                .is_some_and(|view| view.has_full_access())
    }

    fn sees_private(&self, author: AccountId) -> bool {
        !hides_private_mail(&self.directory, author, MailboxId(self.owner.0))
    }

    /// Returns the users on whose access a rule depends.
    pub fn rule_authors(&self, rule: &UserRule) -> Vec<AccountId> {
        self.authors_of(rule_key(rule), || rule.forwarding_addresses())
    }

    /// Returns the users on whose access a script depends as a whole.
    pub fn script_authors(&self, script: &StoredScript) -> Vec<AccountId> {
        self.authors_of(script_key(script), || match UserRules::from_script(&script.text) {
            Some(_) => Vec::new(),
            None => forwards(&[StoredScript { active: true, ..script.clone() }]),
        })
    }

    /// Earlier releases recorded no authors. In a shared mailbox, their forwards to a user count as
    /// written by that user.
    fn authors_of(&self, key: Uuid, targets: impl FnOnce() -> Vec<String>) -> Vec<AccountId> {
        if let Some(author) = self.authors.get(&key) {
            return author.managers.iter().copied().collect();
        }
        self.presumed_authors(targets)
    }

    fn presumed_authors(&self, targets: impl FnOnce() -> Vec<String>) -> Vec<AccountId> {
        let targets = if self.implies_authors() { targets() } else { Vec::new() };
        let accounts = targets.iter().filter_map(|to| self.directory.address_owner(to.trim()));
        let users = accounts.filter(|one| one.user().is_some() && !one.is_shared_mailbox());
        users.map(|user| user.id).collect()
    }

    /// Returns the users on whose access a new rule or script with these forwards depends.
    fn dependencies(
        &self,
        manager: Option<AccountId>,
        targets: Vec<String>,
    ) -> BTreeSet<AccountId> {
        let recipients = self.presumed_authors(|| targets).into_iter();
        recipients.filter(|user| self.has_access(*user)).chain(manager).collect()
    }

    fn implies_authors(&self) -> bool {
        self.directory.supports(Feature::RuleAuthors)
            && self.directory.account(self.owner).is_some_and(|owner| owner.is_shared_mailbox())
    }

    /// Returns the keys and targets of the active forwards that have no recorded author.
    fn unrecorded(&self) -> Vec<(Uuid, Vec<String>)> {
        let Some(script) = active_script(&self.stored) else { return Vec::new() };
        let of_rule = |rule: &UserRule| (rule_key(rule), rule.forwarding_addresses());
        let mut all: Vec<_> = enabled_rules(script).iter().map(of_rule).collect();
        if UserRules::from_script(&script.text).is_none() {
            all.push((script_key(script), forwards(std::slice::from_ref(script))));
        }
        all.retain(|(key, targets)| !targets.is_empty() && !self.authors.contains_key(key));
        all
    }

    /// Returns the addresses to which the rules of an earlier release forward mail.
    pub fn old_forwards(&self) -> BTreeSet<String> {
        self.unrecorded().into_iter().flat_map(|(_, targets)| targets).collect()
    }

    /// Returns whether a forward of an earlier release is suspended for its presumed author.
    pub fn has_suspended_old_forward(&self) -> bool {
        let all = self.unrecorded().into_iter();
        let mut authors = all.flat_map(|(key, targets)| self.authors_of(key, || targets));
        authors.any(|author| !self.has_access(author))
    }

    /// Records the authors of the [`Self::old_forwards`], unless they have got one meanwhile.
    /// `manager_of` returns who has added an address, if that was not the owner. In a shared mailbox,
    /// the other forwards keep their presumed authors.
    pub async fn adopt_old_forwards(
        &self,
        documents: MailboxDocuments<'_>,
        manager_of: impl Fn(&str) -> Option<AccountId>,
    ) -> CallResult<()> {
        for (key, targets) in self.unrecorded() {
            let managers: BTreeSet<_> = targets.iter().filter_map(|to| manager_of(to)).collect();
            if managers.is_empty() && self.implies_authors() {
                continue;
            }
            let write = ConditionalWrite {
                space: RuleAuthor::SPACE,
                key: [self.owner.0.into_bytes(), key.into_bytes()].concat(),
                version: 0,
                value: serde_json::to_string(&RuleAuthor { managers }).ok(),
                expires: None,
            };
            documents.write_if(write).await?;
        }
        Ok(())
    }

    /// Returns whether storing a script neither edits it nor turns on what is suspended in it.
    fn is_unchanged(&self, script: &StoredScript) -> bool {
        let is_same = |old: &&StoredScript| old.name == script.name && old.text == script.text;
        // Suspension is not stored, so turning a rule on again results in the stored text.
        self.stored.iter().find(is_same).is_some_and(|old| {
            !(old.active && script.active) || self.restrict(old, |one| self.has_access(one)) == *old
        })
    }

    /// Returns the changes that make `manager`, or else the owner, the author of all that is new or
    /// edited in a script which is about to be stored.
    pub fn attribute(&self, script: &StoredScript, manager: Option<AccountId>) -> Vec<Change> {
        if !self.directory.supports(Feature::RuleAuthors) || self.is_unchanged(script) {
            return Vec::new();
        }
        let running: Vec<UserRule> = self.in_force().iter().flat_map(enabled_rules).collect();
        let (kept, written): (Vec<_>, Vec<_>) =
            enabled_rules(script).into_iter().partition(|rule| running.contains(rule));
        let mut authors = BTreeMap::<Uuid, BTreeSet<AccountId>>::new();
        for rule in &written {
            let users = self.dependencies(manager, rule.forwarding_addresses());
            authors.entry(rule_key(rule)).or_default().extend(users);
        }
        for rule in &kept {
            if let Some(managers) = authors.get_mut(&rule_key(rule)) {
                managers.extend(self.rule_authors(rule));
            }
        }
        // An uploaded script can look generated, and do more than its rules say.
        let generated = UserRules::from_script(&script.text).and_then(|all| all.to_script().ok());
        let is_by_hand = generated.is_none_or(|text| text != script.text);
        let targets = forwards(&[StoredScript { active: true, ..script.clone() }]);
        let users = is_by_hand.then(|| self.dependencies(manager, targets));
        authors.insert(script_key(script), users.unwrap_or_default());
        let mut changes = self.unused_records();
        // The owner is recorded too, so that only the rules of earlier releases have no record.
        for (key, managers) in authors {
            changes.insert(key, Some(RuleAuthor { managers }));
        }
        let change = |(key, author): (Uuid, Option<RuleAuthor>)| {
            Change::put_or_remove((self.owner.0, key), author.as_ref())
        };
        changes.into_iter().map(change).collect()
    }

    /// Returns the records to erase, so that the space never fills up.
    fn unused_records(&self) -> BTreeMap<Uuid, Option<RuleAuthor>> {
        if self.authors.len() <= MAX_RECORDS {
            return BTreeMap::new();
        }
        let rules = self.stored.iter().flat_map(enabled_rules).map(|rule| rule_key(&rule));
        let used: BTreeSet<Uuid> = rules.chain(self.stored.iter().map(script_key)).collect();
        self.authors.keys().filter(|key| !used.contains(*key)).map(|key| (*key, None)).collect()
    }
}
