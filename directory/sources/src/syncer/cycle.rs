//! One sync cycle: decides how much to read, reads it, then plans and proposes the changes.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
    time::Duration,
};

use posthouse_directory::{
    Account, AccountEntry, AccountId, AccountKind, AccountOrigin, AccountOriginView, Feature,
    SourceSpec, SourceState, new_id,
};
use tokio::time::Instant;

use super::{
    SourceStatus, SyncState, SyncerInner, apply::BatchProposer, listing, placement::NewMailboxes,
    units::RuleUnits,
};
use crate::{
    SourceError,
    completion::{ClusterAccounts, Completion},
    entries::{ListedEntry, MemberName, SyncStart},
    entry_access::look_up_users,
    options::EffectiveOptions,
    plan::{
        self, KnownAccounts, MAX_REPLICATION_LAG, PlanConfig, ReadResult, SyncPlan,
        WithheldRemovals,
    },
    reader::SourceReader,
};

/// The interval of full syncs, which catch any missed change.
const FULL_SYNC_INTERVAL: Duration = Duration::from_hours(24);
/// The maximum number of entries that are fetched individually after a key listing. With more, a
/// full sync runs instead.
const MAX_REFETCH: usize = 1_000;
const MAX_WARNINGS: usize = 100;

/// How much of the source a sync reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SyncMode {
    Full,
    Incremental { since: u64, listing: bool },
    Skip,
}

impl SyncerInner {
    /// Reads the source and proposes the changes. No account change is proposed until all entries
    /// have been read.
    pub(super) async fn sync_source(
        self: &Arc<Self>,
        spec: &SourceSpec,
        password: &crate::BindPassword,
        state: &mut SyncState,
    ) -> Result<SourceStatus, SourceError> {
        let started = Instant::now();
        let options = EffectiveOptions::load(&self.directory, spec.id, spec.kind)?;
        let preferred = state.controller.as_ref();
        let mut reader = SourceReader::open(spec, &options, password, preferred).await?;
        state.controller = Some(reader.controller().clone());
        let mut status = SourceStatus {
            controller: reader.controller().to_string(),
            withheld: state.withheld,
            warnings: state.warnings.clone(),
            ..SourceStatus::default()
        };
        let mut start = reader.sync_start(spec.watermark.as_deref()).await?;
        if state.indirect.has_gained_domain(&self.directory, spec) {
            start = SyncStart::Full;
        }
        let accounts = ClusterAccounts::of(&self.directory, spec, &options);
        state.needs_listing |= state.indirect.is_stale(&accounts);
        // Once a lagging server has caught up, a full sync picks up the changes that it lacked.
        let caught_up =
            state.failover_at.is_some_and(|since| since.elapsed() >= MAX_REPLICATION_LAG);
        let selective = options.is_selective();
        let has_states = self.directory.supports(Feature::AccountStates);
        let lacks_states = has_states && !state.has_read_states && self.has_unknown_states(spec);
        let mut units = RuleUnits::new(&self.directory, spec);
        let has_renamed_units = units.survey(&mut reader).await?;
        let mode = match caught_up || lacks_states || has_renamed_units {
            true => SyncMode::Full,
            false => state.choose_mode(start, selective),
        };
        state.has_read_states = has_states && !lacks_states;
        if mode == SyncMode::Skip {
            units.store().await?;
            return Ok(status);
        }
        if reader.server_changed() {
            (state.failover_at, state.unseen) = (Some(Instant::now()), None);
        }
        // Only a key listing and a directory with several key attributes need all accounts.
        let needs_all = matches!(mode, SyncMode::Incremental { listing: true, .. })
            || matches!(reader, SourceReader::Ldap(_));
        let known = if needs_all { self.directory.accounts_of(spec.id) } else { Vec::new() };
        reader.set_known_keys(listing::account_keys(&known));
        let (mut result, mut warnings) =
            read_entries(&mut reader, mode, state, (&known, selective)).await?;
        drop(known);
        let unlisted = self.unlisted_former_entries(&result);
        let newly_unlisted = unlisted.iter().flat_map(|keys| keys.difference(&state.unlisted));
        result.deleted.extend(newly_unlisted.cloned());
        // The state is replaced only once the changes have been written.
        let (mut indirect, mut completion) = (state.indirect.clone(), Completion::new(accounts));
        indirect
            .complete((&self.directory, spec), &mut reader, &mut completion, &mut result)
            .await?;
        let mode = if result.is_full { SyncMode::Full } else { mode };
        status.full = mode == SyncMode::Full;
        let mut config = self.plan_config(spec, &options, &reader, state);
        let mut plan = self
            .plan_with_groups(&config, (&mut reader, &mut completion), &mut result, mode)
            .await?;
        if !plan.keys_to_look_up.is_empty() {
            let keys = std::mem::take(&mut plan.keys_to_look_up);
            result.lookups = look_up_users(&mut reader, keys).await?;
            plan = self.plan(&config, &result);
        }
        if !plan.keys_to_verify.is_empty() {
            let deleted = self
                .verify_deleted(spec, &options, password, &mut reader, &plan.keys_to_verify)
                .await;
            if !deleted.is_empty() {
                config.verified_deleted = deleted;
                plan = self.plan(&config, &result);
            }
        }
        self.read_competitors(&config, (&mut reader, &mut completion), &mut result, &mut plan)
            .await?;
        indirect.record(&self.directory, completion, &result, &plan);
        warnings.extend(reader.referral_warnings());
        warnings.append(&mut plan.warnings);
        warnings.truncate(MAX_WARNINGS);
        let has_pending_removals = state.withheld.is_some() || state.removals_confirmed;
        state.report_plan(&plan, warnings, selective, &mut status);
        // Granting the missing permission changes no user, so only a full sync notices it.
        let lacks_permission = plan.unreadable_states.problem().is_some();
        if lacks_permission && let SourceReader::ActiveDirectory(reader) = &mut reader {
            reader.require_full_sync();
        }
        let refetched = std::mem::take(&mut result.refetched);
        // Free these early: for a large directory they use as much memory as the accounts
        // themselves.
        drop((result, config));
        let unresolved = std::mem::take(&mut plan.unresolved);
        let has_new_accounts = !plan.new.is_empty();
        let fetched_individually = if status.full { &[][..] } else { &refetched[..] };
        let scope = (mode, fetched_individually);
        self.propose(spec, (&mut reader, units), scope, plan, &status.problem).await?;
        indirect.publish(&self.directory, spec).await;
        state.indirect = indirect;
        if let Some(unlisted) = unlisted {
            state.unlisted = unlisted;
        }
        self.record_ignored(spec.id, &refetched, &mut state.ignored);
        state.record_unresolved(unresolved, has_new_accounts, status.full, &refetched);
        state.always_full = status.full && (lacks_permission || reader.watermark().is_none());
        state.has_read_states = has_states;
        if state.removals_confirmed {
            state.confirmed_at = Some(self.directory.environment().clock.now());
        }
        state.record_completion(mode, started, has_pending_removals);
        Ok(status)
    }

    /// Returns the keys of the former entries that a listing lacks, or `None` without a listing. Such
    /// an entry has no account whose removal would update its groups.
    fn unlisted_former_entries(&self, result: &ReadResult) -> Option<HashSet<Vec<u8>>> {
        let listed = result.listed_keys.as_ref()?;
        let keys = self.directory.former_entries().into_iter().map(|(_, entry)| entry.key);
        Some(keys.filter(|key| !listed.contains(key)).collect())
    }

    /// Returns whether the source's state of any account is unknown, which a full sync corrects.
    fn has_unknown_states(&self, spec: &SourceSpec) -> bool {
        let known = KnownAccounts::load_all(&self.directory, spec.id);
        let mut accounts = known.accounts.iter().map(AccountEntry::view);
        accounts
            .any(|one| known.states_of(one.id, &one.state.into()).source == SourceState::Unknown)
    }

    /// Plans the changes. An incremental sync also reads the groups of new and renamed accounts,
    /// because these groups have not changed in the source.
    async fn plan_with_groups(
        &self,
        config: &PlanConfig,
        (reader, completion): (&mut SourceReader, &mut Completion<'_>),
        result: &mut ReadResult,
        mode: SyncMode,
    ) -> Result<SyncPlan, SourceError> {
        let mut plan = self.plan(config, result);
        let names = if mode == SyncMode::Full {
            Vec::new()
        } else {
            self.new_or_renamed_members(config, &plan)
        };
        if !names.is_empty() {
            let groups = reader.read_groups_of(&names).await?;
            completion.merge(reader, groups, result).await?;
            plan = self.plan(config, result);
        }
        Ok(plan)
    }

    /// Reads the accounts that compete with the plan for an address, and plans again.
    async fn read_competitors(
        &self,
        config: &PlanConfig,
        (reader, completion): (&mut SourceReader, &mut Completion<'_>),
        result: &mut ReadResult,
        plan: &mut SyncPlan,
    ) -> Result<(), SourceError> {
        // A competitor may have competitors of its own for its other addresses. Each account is
        // requested once, so the loop ends.
        let mut requested = HashSet::new();
        loop {
            let mut competitors = std::mem::take(&mut plan.competitors);
            competitors.retain(|competitor| requested.insert(competitor.key.clone()));
            if competitors.is_empty() {
                return Ok(());
            }
            let entries = reader.read_accounts(&competitors).await?;
            completion.merge(reader, entries, result).await?;
            result.refetched.append(&mut competitors);
            *plan = self.plan(config, result);
        }
    }

    async fn propose(
        self: &Arc<Self>,
        spec: &SourceSpec,
        (reader, mut units): (&mut SourceReader, RuleUnits<'_>),
        (mode, refetched): (SyncMode, &[ListedEntry]),
        plan: SyncPlan,
        problem: &str,
    ) -> Result<(), SourceError> {
        if !plan.disables.is_empty() {
            let count = plan.disables.len();
            tracing::warn!(target: "operation", source = spec.name, count, "accounts are no longer in the directory");
        }
        let watermark = reader.watermark();
        let mut proposer = BatchProposer::new(&self.directory, spec);
        let inherited =
            self.directory.inherit_account_rules(spec, plan.changed.iter().map(|one| one.id));
        if let Some(change) = inherited {
            let written = self.directory.change(super::actor(spec), change).await;
            written.map_err(|error| SourceError::WriteFailed(error.to_string()))?;
        }
        // A unit may have been renamed while the entries were being read.
        units.survey(reader).await?;
        let deferred_rules = self.directory.defer_account_rules().await;
        units.store().await?;
        let mut new_mailboxes = NewMailboxes::new(&self.directory, spec.id, &plan);
        let mut mail: HashMap<_, _> = plan.mail.into_iter().map(|m| (m.account, m)).collect();
        for mut account in plan.changed.drain() {
            let mail = mail.remove(&account.id);
            if plan.new.contains(&account.id)
                && let Some(placement) = new_mailboxes.place(&account, mail.as_ref())
            {
                proposer.place(&mut account, placement);
            }
            proposer.upsert(account, mail).await?;
        }
        for mail in mail.into_values() {
            proposer.update_mail(mail).await?;
        }
        for (id, cause) in plan.disables {
            proposer.disable(id, cause).await?;
        }
        proposer.flush().await?;
        if mode == SyncMode::Full {
            units.settle().await?;
        }
        drop(deferred_rules);
        let since = match mode {
            SyncMode::Incremental { since, .. } => Some(since),
            SyncMode::Full | SyncMode::Skip => None,
        };
        proposer.sync_photos(reader, (since, refetched), &plan.mapped).await?;
        proposer.finish(watermark, problem.to_owned()).await
    }

    fn plan_config(
        &self,
        spec: &SourceSpec,
        options: &EffectiveOptions,
        reader: &SourceReader,
        state: &SyncState,
    ) -> PlanConfig {
        let domains = self.directory.domains();
        let names = domains
            .iter()
            .flat_map(|d| std::iter::once(d.name.clone()).chain(d.aliases.iter().cloned()));
        PlanConfig {
            source: spec.id,
            domain: spec.domain,
            directory_domain: spec.directory_domain.clone(),
            realm: options.realm(&spec.directory_domain),
            netbios: reader.netbios().to_owned(),
            selected: options.selected_keys(),
            verified_deleted: HashSet::new(),
            mail_domains: names.collect(),
            domain_aliases: domains
                .iter()
                .flat_map(|d| d.aliases.iter().map(|alias| (alias.clone(), d.name.clone())))
                .collect(),
            renames: self.directory.domain_renames(),
            store: None,
            removal_threshold_percent: spec.removal_threshold_percent,
            removals_confirmed: state.removals_confirmed,
            confirmed_at: state.confirmed_at,
            since_failover: state
                .failover_at
                .map(|since| since.elapsed())
                .filter(|ago| *ago < MAX_REPLICATION_LAG),
            unseen: state.unseen.clone(),
            stores_access: self.directory.supports(Feature::SourceAccess),
            stores_sid_history: self.directory.supports(Feature::AccountLinks),
            now: self.directory.environment().clock.now(),
        }
    }

    /// Returns the new, renamed and restored accounts. Unchanged groups may already list them as members.
    fn new_or_renamed_members(&self, config: &PlanConfig, plan: &SyncPlan) -> Vec<MemberName> {
        let renamed = |account: &Account| {
            config.netbios.is_empty()
                && self.directory.account(account.id).is_some_and(|before| {
                    before.origin != account.origin || before.name != account.name
                })
        };
        let restored = |account: &Account| {
            self.directory.entry(account.id).is_some_and(|before| plan::is_removed(&before.view()))
        };
        plan.changed
            .iter()
            .filter(|one| plan.new.contains(&one.id) || renamed(one) || restored(one))
            .filter_map(|account| match account.origin {
                AccountOrigin::Mapped { dn, key, .. } => Some(MemberName {
                    dn,
                    key,
                    login: match account.kind {
                        AccountKind::User(_) => account.name,
                        _ => String::new(),
                    },
                }),
                AccountOrigin::Local => None,
            })
            .collect()
    }

    fn plan(&self, config: &PlanConfig, result: &ReadResult) -> SyncPlan {
        let known = KnownAccounts::load(&self.directory, config, result);
        plan::plan_sync(config, &known, result, &mut || AccountId(new_id()))
    }
}

impl SyncState {
    /// Records the accounts with unresolved mail references. When new accounts have appeared, the
    /// previously recorded ones are queued to be read again.
    fn record_unresolved(
        &mut self,
        keys: Vec<Vec<u8>>,
        has_new_accounts: bool,
        is_full: bool,
        read: &[ListedEntry],
    ) {
        if is_full {
            self.unresolved.clear();
            self.to_refetch.clear();
        }
        for one in read {
            self.to_refetch.remove(&one.key);
        }
        if has_new_accounts {
            self.to_refetch.extend(self.unresolved.drain());
        }
        self.unresolved.extend(keys);
    }

    fn has_refetches(&self) -> bool {
        !self.to_refetch.is_empty()
    }

    /// Returns the accounts to read again because their mail references may now resolve.
    fn accounts_to_refetch(&mut self, known: &[AccountEntry]) -> Vec<ListedEntry> {
        if self.to_refetch.is_empty() {
            return Vec::new();
        }
        let mut dns: HashMap<Vec<u8>, String> = HashMap::new();
        for view in known.iter().map(AccountEntry::view).filter(|view| !plan::is_removed(view)) {
            if let AccountOriginView::Mapped { key, dn, .. } = view.origin
                && self.to_refetch.contains(key)
            {
                dns.insert(key.to_vec(), dn.to_owned());
            }
        }
        self.to_refetch.retain(|key| dns.contains_key(key));
        let all = dns.into_iter().map(|(key, dn)| ListedEntry { key, dn });
        all.take(MAX_REFETCH / 2).collect()
    }

    /// Decides how much to read. If `selective` is set, only a full sync determines which accounts
    /// are mapped.
    fn choose_mode(&mut self, start: SyncStart, selective: bool) -> SyncMode {
        let (since, unchanged) = match start {
            SyncStart::Full => return SyncMode::Full,
            SyncStart::After(since) => (since, false),
            SyncStart::Unchanged(since) => (since, true),
        };
        let last_full = *self.last_full.get_or_insert_with(Instant::now);
        if last_full.elapsed() > FULL_SYNC_INTERVAL {
            return SyncMode::Full;
        }
        let has_pending_removals = self.withheld.is_some() || self.removals_confirmed;
        let listing = has_pending_removals || self.time_until_listing().is_zero();
        let is_full =
            selective && (self.removals_confirmed || self.time_until_full_sync().is_zero());
        let due = (self.needs_listing && listing) || (self.needs_full_sync && is_full);
        if unchanged && !has_pending_removals && !due && self.last_listing.is_some() {
            return SyncMode::Skip;
        }
        self.needs_listing = true;
        self.needs_full_sync = selective;
        match is_full {
            true => SyncMode::Full,
            false => SyncMode::Incremental { since, listing },
        }
    }

    /// Records the withheld removals and the warnings of a plan, and reports the plan in `status`.
    fn report_plan(
        &mut self,
        plan: &SyncPlan,
        mut warnings: Vec<String>,
        selective: bool,
        status: &mut SourceStatus,
    ) {
        // An incremental sync cannot tell which accounts are no longer selected, so withheld
        // removals remain until the next full sync.
        let still_withheld = self.withheld.filter(|_| !status.full && selective);
        self.withheld = plan.withheld.or(still_withheld);
        status.withheld = self.withheld;
        self.unseen = plan.unseen.clone().or(self.unseen.take());
        let problems = [self.withheld.map(confirmation_message), plan.unreadable_states.problem()];
        status.problem = problems.into_iter().flatten().collect::<Vec<_>>().join(" ");
        status.changed = plan.changed.len();
        status.disabled = plan.disables.len();
        if status.full {
            self.warnings.clone_from(&warnings);
            status.warnings.clear();
        }
        status.warnings.append(&mut warnings);
    }

    /// Records that all changes of a sync have been written.
    fn record_completion(&mut self, mode: SyncMode, started: Instant, had_pending_removals: bool) {
        if mode == SyncMode::Full {
            self.last_full = Some(Instant::now());
            self.full_duration = started.elapsed();
            self.needs_full_sync = false;
            self.failover_at.take_if(|since| since.elapsed() >= MAX_REPLICATION_LAG);
        }
        // `needs_listing` is cleared only after the changes have been written, so that the next
        // sync detects them again if the write fails.
        self.needs_listing =
            matches!(mode, SyncMode::Incremental { listing: false, .. }) || self.has_refetches();
        if had_pending_removals && self.withheld.is_none() {
            // The new accounts that were withheld together with the removals can now be created.
            self.ignored.clear();
            self.needs_listing = true;
        }
        self.removals_confirmed = false;
    }
}

async fn read_entries(
    reader: &mut SourceReader,
    mode: SyncMode,
    state: &mut SyncState,
    (known, selective): (&[AccountEntry], bool),
) -> Result<(ReadResult, Vec<String>), SourceError> {
    let mut result = ReadResult::default();
    let mut entries = match mode {
        SyncMode::Incremental { since, .. } => {
            result.deleted = reader.deleted_keys(since).await?;
            reader.read_changed(since).await?
        }
        SyncMode::Full | SyncMode::Skip => reader.read_all().await?,
    };
    match mode {
        SyncMode::Incremental { listing: false, .. } => {}
        SyncMode::Incremental { .. } => {
            let started = Instant::now();
            let mut listing =
                listing::list_and_compare(reader, known, &state.ignored, selective).await?;
            state.listing_duration = started.elapsed();
            listing.to_fetch.extend(known_restricted_users(reader, known));
            // Do not fetch the entries that the incremental query has already returned, which
            // include most of the new ones.
            let changed_keys: HashSet<Vec<u8>> =
                entries.mapped.iter().map(|entry| entry.key).collect();
            listing.to_fetch.retain(|one| !changed_keys.contains(&one.key));
            listing.to_fetch.extend(state.accounts_to_refetch(known));
            match listing.to_fetch.len() {
                0 => {}
                1..=MAX_REFETCH => {
                    let fetched = reader.read_accounts(&listing.to_fetch).await?;
                    entries.append(fetched);
                }
                _ => {
                    entries = reader.read_all().await?;
                    result.is_full = true;
                }
            }
            result.refetched = listing.to_fetch;
            result.listed_keys = Some(listing.keys);
            state.last_listing = Some(Instant::now());
        }
        SyncMode::Full | SyncMode::Skip => {
            result.is_full = true;
            state.last_listing = Some(Instant::now());
        }
    }
    if result.is_full {
        state.ignored.clear();
    }
    result.entries = entries.mapped;
    Ok((result, entries.warnings))
}

/// Returns the mapped users who must be read with every key listing.
fn known_restricted_users(reader: &mut SourceReader, known: &[AccountEntry]) -> Vec<ListedEntry> {
    let mut users = reader.take_restricted_users();
    if !users.is_empty() {
        let keys = listing::account_keys(known);
        users.retain(|user| keys.contains(&user.key));
    }
    users
}

fn confirmation_message(withheld: WithheldRemovals) -> String {
    format!(
        "{} of {} accounts are missing from the directory. They still receive mail. Users \
         who are disabled there or cannot be found there have lost access. If they were removed \
         intentionally, confirm the removal. Otherwise \
         check the search base, the filter and the permissions of the bind account.",
        withheld.missing, withheld.total
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const WITHOUT_LISTING: SyncMode = SyncMode::Incremental { since: 7, listing: false };
    const WITH_LISTING: SyncMode = SyncMode::Incremental { since: 7, listing: true };

    /// Returns the state after a full sync that ended `ago` seconds ago and took `duration`
    /// seconds.
    fn synced_state(ago: u64, duration: u64) -> SyncState {
        let then = Instant::now().checked_sub(Duration::from_secs(ago));
        let full_duration = Duration::from_secs(duration);
        SyncState { last_full: then, last_listing: then, full_duration, ..SyncState::default() }
    }

    #[test]
    fn deferred_listing_runs_without_further_changes() {
        let mut state = synced_state(1, 600);
        assert_eq!(state.choose_mode(SyncStart::Unchanged(7), false), SyncMode::Skip);
        assert_eq!(
            state.choose_mode(SyncStart::After(7), false),
            WITHOUT_LISTING,
            "somebody may be gone"
        );
        assert!(
            state.next_delay(Duration::from_secs(30), Duration::ZERO) < Duration::from_secs(10)
        );
        assert_eq!(state.choose_mode(SyncStart::Unchanged(7), false), SyncMode::Skip, "not yet");
        state.last_listing = synced_state(10, 0).last_listing;
        for _ in 0..2 {
            assert_eq!(
                state.choose_mode(SyncStart::Unchanged(7), false),
                WITH_LISTING,
                "until it succeeds"
            );
        }
        state.needs_listing = false;
        assert_eq!(state.choose_mode(SyncStart::Unchanged(7), false), SyncMode::Skip);
    }

    #[test]
    fn selective_source_syncs_incrementally_between_full_syncs() {
        let mut state = synced_state(30, 10);
        assert_eq!(state.choose_mode(SyncStart::After(7), true), WITH_LISTING);
        state.needs_listing = false;
        assert_eq!(state.choose_mode(SyncStart::Unchanged(7), true), SyncMode::Skip);
        state.last_full = synced_state(200, 0).last_full;
        assert_eq!(
            state.choose_mode(SyncStart::Unchanged(7), true),
            SyncMode::Full,
            "who is chosen now?"
        );
        assert_eq!(
            synced_state(30, 1).choose_mode(SyncStart::After(7), true),
            SyncMode::Full,
            "that is quick"
        );
    }
}
