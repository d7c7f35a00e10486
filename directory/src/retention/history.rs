//! Keeps mail from expiring sooner as a side effect.
//!
//! The periods that a user inherits depend on the account rules and on the domain, and both can
//! change without a preview: with a group, a unit, a link or a removed connection. The
//! former periods then stay in force beside the new ones, and the longest applies.

use std::{sync::Arc, time::Duration};

use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};

use super::RetentionPolicy;
use crate::{
    Account, AccountId, AccountRules, Actor, Change, ChangeError, Directory, Document,
    DocumentSpace, DomainId, Feature, RetainedMailbox, RuleOutcome, RuleSet, SourceId,
    UnreadableDocument,
};

/// How long former periods stay in force for a user who has not left.
const GRACE_PERIOD: Duration = Duration::from_hours(30 * 24);
/// The number of histories that one directory change writes.
const HISTORIES_PER_CHANGE: usize = 200;

/// Where a user's inherited periods come from. The policy of the domain is not copied, so that an
/// administrator's change to it applies at once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Basis {
    domain: DomainId,
    /// The periods that an account rule sets.
    ruled: RetentionPolicy,
}

impl Basis {
    fn new(domain: DomainId, outcome: &RuleOutcome) -> Self {
        Self { domain, ruled: outcome.retention_over(RetentionPolicy::default()) }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Entry {
    basis: Basis,
    /// Whether the basis has applied while the account was not a shared mailbox.
    was_personal: bool,
    /// `None` for the present basis, and for a former one that stays indefinitely.
    grace_since: Option<Timestamp>,
}

/// The present source of a user's inherited periods, and the former ones that are still in force.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetentionHistory {
    entries: Vec<Entry>,
}

impl Document for RetentionHistory {
    const SPACE: DocumentSpace = DocumentSpace::RetentionHistory;
    type Key = AccountId;
}

/// The rules that an administrator has replaced, oldest first, until the histories of all users
/// reflect that. Only those that set retention periods are kept.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SupersededRules {
    versions: Vec<AccountRules>,
}

impl Document for SupersededRules {
    const SPACE: DocumentSpace = DocumentSpace::SupersededRules;
    type Key = SourceId;
}

impl RetentionHistory {
    /// Makes `present` the basis. The grace period does not run once the person has left, because
    /// offboarding clears the groups and moves the entry.
    fn enter(&mut self, present: Basis, user: &Account, now: Timestamp) {
        let (has_left, is_shared) = (user.has_left(now), user.is_shared_mailbox());
        for entry in &mut self.entries {
            let is_present = entry.basis == present;
            entry.was_personal |= is_present && !is_shared;
            let stays = is_present || has_left || (is_shared && entry.was_personal);
            entry.grace_since = (!stays).then_some(entry.grace_since.unwrap_or(now));
        }
        if self.entries.iter().all(|entry| entry.basis != present) {
            let entry = Entry { basis: present, was_personal: !is_shared, grace_since: None };
            self.entries.push(entry);
        }
    }
}

fn actor() -> Actor {
    Actor::System("retention policy".to_owned())
}

impl Directory {
    /// Returns the policy that a user's own one inherits from at `now`. `of_domain` returns the
    /// effective policy of a domain.
    pub fn inherited_retention(
        &self,
        user: &Account,
        now: Timestamp,
        of_domain: impl Fn(DomainId) -> Result<RetentionPolicy, UnreadableDocument>,
    ) -> Result<RetentionPolicy, UnreadableDocument> {
        let mut policies = Vec::new();
        for Entry { basis, .. } in self.retention_history(user, now)?.entries {
            policies.push(basis.ruled.with_defaults(of_domain(basis.domain)?));
        }
        Ok(policies.into_iter().reduce(RetentionPolicy::longest).unwrap_or_default())
    }

    /// Returns the stored history, continued until `now`.
    fn retention_history(
        &self,
        user: &Account,
        now: Timestamp,
    ) -> Result<RetentionHistory, UnreadableDocument> {
        let mut history = self.get::<RetentionHistory>(user.id)?.unwrap_or_default();
        history.enter(Basis::new(user.domain, &self.rule_outcome(user.id)?), user, now);
        self.end_grace_periods(&mut history, now);
        Ok(history)
    }

    fn end_grace_periods(&self, history: &mut RetentionHistory, now: Timestamp) {
        history.entries.retain(|entry| {
            entry.grace_since.is_none_or(|since| {
                self.clock_status().adjust_for(now, GRACE_PERIOD) < since.after(GRACE_PERIOD)
            })
        });
    }

    /// Brings the stored histories up to date. That of a user whose rules are unreadable stays as
    /// it is. That of a removed user stays as long as the mailbox, because the user can return.
    pub async fn record_retention(&self, now: Timestamp) -> Result<(), ChangeError> {
        self.accept_retention().await?;
        let continued = |user: Account| {
            let history = self.retention_history(&user, now).ok()?;
            let stored = self.get::<RetentionHistory>(user.id).ok()?;
            (stored.as_ref() != Some(&history)).then(|| Change::put(user.id, &history))
        };
        let mut changes: Vec<_> = self.users().filter_map(continued).collect();
        for (id, _) in self.get_all::<RetentionHistory>() {
            if self.entry(id).is_none() && !self.contains::<RetainedMailbox>(id) {
                changes.push(Change::remove::<RetentionHistory>(id));
            }
        }
        self.store_retention_histories(changes).await
    }

    /// Returns the change that must accompany an administrator's replacement of a source's rules,
    /// so that their periods end without a grace period.
    pub(crate) fn supersede_rules(&self, source: SourceId) -> Option<Change> {
        let mut replaced = self.account_rules(source).ok()?.stored().clone();
        replaced.rules.retain(|rule| rule.retention.is_some());
        let mut superseded = self.get::<SupersededRules>(source).ok().flatten().unwrap_or_default();
        superseded.versions.push(replaced);
        self.supports(Feature::AccountRules).then(|| Change::put(source, &superseded))
    }

    /// Removes the periods of all superseded rules from the histories. Leavers keep theirs. It must
    /// precede the moves to other domains that the new rules cause.
    pub async fn accept_retention(&self) -> Result<(), ChangeError> {
        for source in self.sources() {
            self.accept_retention_of(source.id).await?;
        }
        Ok(())
    }

    /// Works like [`Self::accept_retention`] for one source. It can be interrupted and repeated.
    pub(crate) async fn accept_retention_of(&self, source: SourceId) -> Result<(), ChangeError> {
        let (space, key) = (SupersededRules::SPACE, source.0.as_bytes().to_vec());
        let Some(text) = self.document(space, &key) else { return Ok(()) };
        let directory = self.clone();
        let plan = self.environment().blocking(move || directory.accepted_histories(source));
        self.store_retention_histories(plan.await.map_err(ChangeError::Unavailable)?).await?;
        let unchanged = Change::IfDocument { space, key, value: Some(text.to_string()) };
        let done = Change::All(vec![unchanged, Change::remove::<SupersededRules>(source)]);
        match self.change(actor(), done).await {
            // Another run has finished first, or a further save has left work for the next one.
            Err(ChangeError::Refused(_)) => Ok(()),
            result => result,
        }
    }

    fn accepted_histories(&self, source: SourceId) -> Vec<Change> {
        let (Ok(Some(superseded)), Ok(rules)) =
            (self.get::<SupersededRules>(source), self.account_rules(source))
        else {
            return Vec::new();
        };
        let former: Vec<_> =
            superseded.versions.into_iter().map(|one| Arc::new(RuleSet::from(one))).collect();
        let now = self.clock_status().stamp();
        let accept = |user: Account| {
            let outcome = self.outcome_under(&user, &rules).ok()?;
            let after = Basis::new(outcome.home()?, &outcome);
            let stored = self.get::<RetentionHistory>(user.id).ok()?.unwrap_or_default();
            let mut history = stored.clone();
            for version in &former {
                let before = Basis::new(user.domain, &self.outcome_under(&user, version).ok()?);
                if before != after {
                    history.enter(before.clone(), &user, now);
                    self.end_grace_periods(&mut history, now);
                    history.entries.retain(|entry| entry.basis != before || user.has_left(now));
                    history.enter(after.clone(), &user, now);
                }
            }
            (history != stored).then(|| Change::put(user.id, &history))
        };
        let entries = self.accounts_of(source);
        entries.iter().filter_map(|entry| accept(entry.account()?)).collect()
    }

    /// Commits changes of histories in batches.
    async fn store_retention_histories(&self, changes: Vec<Change>) -> Result<(), ChangeError> {
        if !self.supports(Feature::AccountRules) {
            return Ok(());
        }
        for batch in changes.chunks(HISTORIES_PER_CHANGE) {
            self.change(actor(), Change::All(batch.to_vec())).await?;
        }
        Ok(())
    }
}
