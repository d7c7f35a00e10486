//! Describes the accounts of a plan as they would be stored.

use std::collections::{HashMap, HashSet};

use posthouse_directory::{
    Account, AccountId, AccountKind, AccountOrigin, AccountOriginView, AccountState,
    AccountStateView, PredictedSync, SourceSpec, SyncDryRun, SyncOmissions,
};

use super::{MAX_LISTED, PreviewRow, SyncPreview, preview_row};
use crate::{
    completion::{EntryNotes, omissions_in},
    plan::{self, SyncPlan},
};

/// Collects what a plan leaves out.
pub(super) fn omissions(plan: &SyncPlan, notes: &EntryNotes) -> SyncOmissions {
    let groups = plan.changed.iter().filter(|one| matches!(one.kind, AccountKind::Group(_)));
    let has_address =
        |group: Account| Some((key_of(&group)?.to_vec(), !group.addresses.is_empty()));
    let groups: HashMap<Vec<u8>, bool> = groups.filter_map(has_address).collect();
    SyncOmissions {
        skipped_domains: plan.skipped_domains.clone(),
        ..omissions_in(notes, |key| groups.get(key).copied())
    }
}

impl SyncPreview {
    /// Adds the counts, the first rows and the conflicts.
    pub(super) fn add_accounts(&mut self, spec: &SourceSpec, plan: SyncPlan, dry_run: &SyncDryRun) {
        let predicted = dry_run.predict(spec, || plan.changed.iter()).unwrap_or_else(|error| {
            self.warnings.push(format!("name and address conflicts were not checked: {error}"));
            PredictedSync::default()
        });
        let conflicting: HashSet<AccountId> =
            predicted.conflicts.iter().map(|one| one.account).collect();
        let stored = predicted.accounts.iter().map(|entry| entry.view());
        let stored: HashMap<&[u8], _> = stored
            .filter(|account| conflicting.contains(&account.id))
            .filter_map(|account| match account.origin {
                AccountOriginView::Mapped { key, .. } => Some((key, account)),
                AccountOriginView::Local => None,
            })
            .collect();
        let without_mailbox = plan.mail.iter().filter(|one| one.source_mail.without_mailbox);
        let without_mailbox: HashSet<AccountId> = without_mailbox.map(|one| one.account).collect();
        for account in plan.changed.drain() {
            if let Some(kind) = plan::plural_label(&account.kind) {
                *self.counts.entry(kind).or_default() += 1;
            }
            self.disabled += usize::from(account.state != AccountState::Enabled);
            let mut row = preview_row(&account, &self.mail_domain, spec);
            if let Some(stored) = key_of(&account).and_then(|key| stored.get(key)) {
                row.has_conflict = true;
                row.disabled = stored.state != AccountStateView::Enabled;
                stored.primary_address().clone_into(&mut row.mail);
            }
            if without_mailbox.contains(&account.id) {
                row.mail.clear();
            }
            self.entries.push(row);
            if self.entries.len() >= 10 * MAX_LISTED {
                sort_and_truncate(&mut self.entries);
            }
        }
        sort_and_truncate(&mut self.entries);
        if predicted.conflicts.len() > MAX_LISTED {
            let omitted = predicted.conflicts.len() - MAX_LISTED;
            self.warnings.push(format!("{omitted} more conflicts are not shown"));
        }
        self.conflicts = predicted.conflicts.into_iter().take(MAX_LISTED).collect();
        if !self.counts.contains_key("users") {
            self.warnings.push(
                "no users were found: check the search base, the filter, and that the bind account \
                 may read the users"
                    .into(),
            );
        }
    }
}

fn key_of(account: &Account) -> Option<&[u8]> {
    match &account.origin {
        AccountOrigin::Mapped { key, .. } => Some(key),
        AccountOrigin::Local => None,
    }
}

/// Keeps only the rows that the preview lists.
fn sort_and_truncate(entries: &mut Vec<PreviewRow>) {
    let rank = |row: &PreviewRow| {
        let kind = ["user", "group", "resource", "contact"].iter().position(|one| *one == row.kind);
        (!row.has_conflict, kind)
    };
    entries.sort_by(|a, b| (rank(a), &a.name).cmp(&(rank(b), &b.name)));
    entries.truncate(MAX_LISTED);
}
