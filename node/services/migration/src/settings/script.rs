//! Stores the rules and the out-of-office reply, which share the Sieve script of the web UI.

use posthouse_directory::{Account, Change};
use posthouse_documents::MailboxDocuments;
use posthouse_filter::rules::{
    MAX_SCRIPTS, OutOfOffice, StoredScript, UserRule, UserRules, WEB_UI_SCRIPT, policy_violation,
    user_scripts,
};
use posthouse_import::settings::{MailboxSettings, SourceReply, SourceRule};
use posthouse_mailbox::MailboxRules;
use serde::Serialize;

use super::{
    AppliedSettings, LocalNames,
    rules::{convert_reply, convert_rule},
};
use crate::{
    MigrationJob, MigrationKind,
    context::MigrationRun,
    ledger::{ShortHash, hash},
    scheduler::actor,
    target::{RunError, split_refusal},
};

pub(super) const KEPT: &str =
    "the setting differs on the source server: the one on this server is kept";
const RULES: &str = "the rules";
pub(super) const REPLY: &str = "the out-of-office reply";

struct ScriptSync<'a> {
    run: &'a MigrationRun,
    owner: &'a Account,
    scripts: Vec<StoredScript>,
}

fn fingerprint(value: &impl Serialize) -> ShortHash {
    hash(&serde_json::to_vec(value).unwrap_or_default())
}

/// Replaces a local value, unless it is neither the initial one nor the one that was last applied.
/// Returns whether it now equals the source's.
fn follow<T: Default + Serialize>(
    local: &mut T,
    wanted: T,
    applied: &mut Option<ShortHash>,
) -> bool {
    let new = fingerprint(&wanted);
    let untouched = applied.unwrap_or_else(|| fingerprint(&T::default()));
    let follows = [untouched, new].contains(&fingerprint(local));
    if follows {
        *local = wanted;
        *applied = Some(new).filter(|new| *new != fingerprint(&T::default()));
    }
    follows
}

/// Like [`follow`], but the forwarding that the import of users has put first stays there.
fn follow_rules(
    local: &mut Vec<UserRule>,
    wanted: Vec<UserRule>,
    applied: &mut Option<ShortHash>,
) -> bool {
    if follow(local, wanted.clone(), applied) {
        return true;
    }
    if !local.first().is_some_and(UserRule::is_forwarding) {
        return false;
    }
    let mut others = local.split_off(1);
    let follows = follow(&mut others, wanted, applied);
    local.extend(others);
    follows
}

pub(super) async fn sync(
    run: &MigrationRun,
    owner: &Account,
    settings: &MailboxSettings,
    names: &LocalNames<'_>,
    applied: &mut AppliedSettings,
) -> Result<(), RunError> {
    let documents = MailboxDocuments::new(&run.directory, &run.target.stores, owner.id);
    let sync = ScriptSync { run, owner, scripts: user_scripts(documents).await? };
    let groups = settings.rules.as_ref().map(|all| sync.usable_rules(all, names));
    let reply = settings.out_of_office.as_ref().and_then(|reply| sync.usable_reply(reply));
    let rules = groups.as_ref().map(|groups| groups.concat());
    let present = sync.apply(documents, rules, reply.clone(), applied).await?;
    let is_present = |group: &&Vec<UserRule>| group.iter().all(|it| present.rules.contains(it));
    let found = settings.rules.iter().flatten().count() + settings.skipped_rules;
    run.tracker.count(
        MigrationKind::Rules,
        found,
        groups.iter().flatten().filter(is_present).count(),
    );
    if settings.out_of_office.as_ref().is_some_and(|reply| reply.is_enabled) {
        let has_arrived = present.away.enabled && reply.as_ref() == Some(&present.away);
        run.tracker.count(MigrationKind::OutOfOffice, 1, has_arrived.into());
    }
    Ok(())
}

impl ScriptSync<'_> {
    /// Applies the settings that the source has. Returns those that are in effect afterwards.
    async fn apply(
        &self,
        documents: MailboxDocuments<'_>,
        rules: Option<Vec<UserRule>>,
        reply: Option<OutOfOffice>,
        applied: &mut AppliedSettings,
    ) -> Result<UserRules, RunError> {
        let tracker = &self.run.tracker;
        let wanted = UserRules {
            rules: rules.clone().unwrap_or_default(),
            away: reply.clone().unwrap_or_default(),
        };
        let stored = match self.stored() {
            Ok(stored) => stored,
            Err(reason) => {
                self.report_missing(&wanted, &reason);
                return Ok(UserRules::default());
            }
        };
        let mut new = stored.clone();
        let mut next = applied.clone();
        if rules.is_some_and(|rules| !follow_rules(&mut new.rules, rules, &mut next.rules)) {
            for rule in wanted.rules.iter().filter(|rule| !stored.rules.contains(rule)) {
                tracker.report_warning("", &format!("the rule \"{}\"", rule.name), KEPT);
            }
        }
        if reply.is_some_and(|reply| !follow(&mut new.away, reply, &mut next.out_of_office))
            && wanted.away.enabled
        {
            tracker.report_warning("", REPLY, KEPT);
        }
        if new != stored
            && let Err(reason) = self.store(documents, &new).await?
        {
            self.report_missing(&wanted, &reason);
            return Ok(stored);
        }
        *applied = next;
        Ok(if self.run.job == MigrationJob::Copy { new } else { stored })
    }

    /// Returns the rules that are in effect, or the reason why the script must not be replaced.
    fn stored(&self) -> Result<UserRules, String> {
        let handwritten =
            |name: &str| format!("the script {name:?} on this server was edited manually");
        if let Some(other) = self.scripts.iter().find(|it| it.active && it.name != WEB_UI_SCRIPT) {
            return Err(handwritten(&other.name));
        }
        let Some(script) = self.scripts.iter().find(|script| script.name == WEB_UI_SCRIPT) else {
            let is_full = self.scripts.len() >= MAX_SCRIPTS;
            let full = || format!("the limit of {MAX_SCRIPTS} Sieve scripts has been reached");
            return (!is_full).then(UserRules::default).ok_or_else(full);
        };
        let mut stored =
            UserRules::from_script(&script.text).ok_or_else(|| handwritten(&script.name))?;
        // Storing one part must not start another that the user has turned off.
        if !script.active {
            stored.away.enabled = false;
            stored.rules.iter_mut().for_each(|rule| rule.disabled = true);
        }
        Ok(stored)
    }

    /// Returns the script, or the reason why it is invalid or forbidden.
    fn generate(&self, rules: &UserRules) -> Result<String, String> {
        let text = rules.to_script()?;
        policy_violation(&self.run.directory, self.owner.id, &self.scripts, &text)
            .map_or(Ok(text), Err)
    }

    /// Returns the local rules for each source rule, and reports those that this server does not
    /// accept.
    fn usable_rules(&self, all: &[SourceRule], names: &LocalNames<'_>) -> Vec<Vec<UserRule>> {
        let mut usable = Vec::<Vec<UserRule>>::new();
        for rule in all {
            let converted = convert_rule(rule, names).and_then(|rules| {
                if usable.iter().flatten().count() + rules.len() > UserRules::MAX {
                    return Err(format!("a mailbox can have at most {} rules", UserRules::MAX));
                }
                // A disabled rule is not part of the script, so generating that would not check it.
                let enabled = rules.iter().map(|rule| UserRule { disabled: false, ..rule.clone() });
                UserRules { rules: enabled.collect(), ..UserRules::default() }.to_script()?;
                self.generate(&UserRules { rules: rules.clone(), ..UserRules::default() })
                    .map(|_| rules)
            });
            match converted {
                Ok(rules) => usable.push(rules),
                Err(reason) => self.run.tracker.report_missing(
                    "",
                    &format!("the rule \"{}\"", rule.name),
                    &reason,
                ),
            }
        }
        usable
    }

    /// Converts the reply with as much formatting as a script can hold.
    fn usable_reply(&self, reply: &SourceReply) -> Option<OutOfOffice> {
        let warn = |reason| self.run.tracker.report_warning("", REPLY, reason);
        let check = |away: OutOfOffice| {
            self.generate(&UserRules { away: away.clone(), ..UserRules::default() }).map(|_| away)
        };
        let formatted = convert_reply(reply);
        match (reply.is_enabled, formatted.enabled) {
            (true, false) => warn("it was turned off, because it has no text"),
            (true, true) if reply.internal.plain.trim().is_empty() => {
                warn("internal senders now receive the text for external ones");
            }
            _ => {}
        }
        let plain = OutOfOffice { html: None, outside_html: None, ..formatted.clone() };
        let usable = check(formatted).or_else(|_| {
            check(plain)
                .inspect(|_| warn("it is now plain text, because its formatting is too large"))
        });
        usable.inspect_err(|reason| self.run.tracker.report_missing("", REPLY, reason)).ok()
    }

    fn report_missing(&self, wanted: &UserRules, reason: &str) {
        for (what, exists) in [(RULES, !wanted.rules.is_empty()), (REPLY, wanted.away.enabled)] {
            if exists {
                self.run.tracker.report_missing("", what, reason);
            }
        }
    }

    /// Stores the script in a copy run. The inner error is the reason why it is refused.
    async fn store(
        &self,
        documents: MailboxDocuments<'_>,
        new: &UserRules,
    ) -> Result<Result<(), String>, RunError> {
        let text = match self.generate(new) {
            Ok(text) if self.run.job == MigrationJob::Copy => text,
            checked => return Ok(checked.map(drop)),
        };
        let active = *new != UserRules::default();
        let script = StoredScript { name: WEB_UI_SCRIPT.to_owned(), text, active };
        let stored = MailboxRules::load(&self.run.directory, documents).await?;
        let mut changes = stored.attribute(&script, None);
        changes.push(script.put(self.owner.id.0));
        let forwards = new.forwarding_addresses().join(", ");
        if !forwards.is_empty() {
            let address = self.run.directory.address_of(self.owner).unwrap_or_default();
            changes.push(Change::Audit(format!(
                "the mail rules of {address} forward mail to {forwards}"
            )));
        }
        let stored = split_refusal(documents.change(actor(), Change::All(changes)).await)?;
        Ok(stored.map_err(|refusal| refusal.to_string()))
    }
}
