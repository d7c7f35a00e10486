//! One sync cycle: decides how much to read, reads it, then plans and proposes the changes.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
    time::Duration,
};

use posthouse_directory::{
    Account, AccountId, Kind, Origin, OriginView, PersonEntry, SourceSpec, fresh_id,
};
use tokio::time::Instant;

use super::{Inner, Memory, SourceStatus, apply::Proposer, listing};
use crate::{
    SourceError,
    options::Options,
    plan::{self, Mapping, Plan, Previous, REPLICATION, Reading, Withheld},
    reader::{Entries, Listed, MemberName, Reader, Start},
};

/// The interval of full syncs, which catch any missed change.
const FULL_EVERY: Duration = Duration::from_hours(24);
/// The maximum number of entries that are fetched individually after a key listing. With more, a
/// full sync runs instead.
const MAX_UNREAD: usize = 1_000;
const MAX_WARNINGS: usize = 100;

/// How much of the source a sync reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Extent {
    Full,
    Since { mark: u64, listing: bool },
    Nothing,
}

impl Inner {
    /// Reads the source and proposes the changes. No account change is proposed until all entries
    /// have been read.
    pub(super) async fn read(
        self: &Arc<Self>,
        spec: &SourceSpec,
        password: &str,
        memory: &mut Memory,
    ) -> Result<SourceStatus, SourceError> {
        let started = Instant::now();
        let options = Options::stored(&self.directory, spec.id, spec.kind)?;
        let preferred = memory.controller.as_ref();
        let mut reader = Reader::open(spec, &options, password, preferred).await?;
        memory.controller = Some(reader.controller().clone());
        let mut status = SourceStatus {
            controller: reader.controller().to_string(),
            withheld: memory.withheld,
            warnings: memory.warnings.clone(),
            ..SourceStatus::default()
        };
        let start = reader.start(spec.watermark.as_deref()).await?;
        // Once a lagging server has caught up, a full sync picks up the changes that it lacked.
        let caught_up = memory.another_since.is_some_and(|since| since.elapsed() >= REPLICATION);
        let extent = match caught_up {
            true => Extent::Full,
            false => memory.extent(start, options.needs_everything()),
        };
        if extent == Extent::Nothing {
            return Ok(status);
        }
        if reader.has_changed() {
            memory.another_since = Some(Instant::now());
        }
        let choosing = options.needs_everything();
        let known = self.directory.accounts_of(spec.id);
        reader.know(listing::keys(&known));
        let (mut reading, mut warnings) =
            gather(&mut reader, extent, memory, (&known, choosing)).await?;
        drop(known);
        let extent = if reading.whole { Extent::Full } else { extent };
        status.full = extent == Extent::Full;
        let mut mapping = self.mapping(spec, &options, &reader, memory);
        let mut plan = self.plan(&mapping, spec, &reading);
        let names = if status.full { Vec::new() } else { self.new_names(&mapping, &plan) };
        if !names.is_empty() {
            let groups = reader.groups_of(&names).await?;
            merge(&mut reading, groups);
            plan = self.plan(&mapping, spec, &reading);
        }
        if !plan.doubtful.is_empty() {
            let gone = self.gone(spec, &options, password, &mut reader, &plan.doubtful).await;
            if !gone.is_empty() {
                mapping.proven_gone = gone;
                plan = self.plan(&mapping, spec, &reading);
            }
        }
        // A competitor may have competitors of its own for its other addresses. Each account is
        // requested once, so the loop ends.
        let mut requested = HashSet::new();
        loop {
            let mut rivals = std::mem::take(&mut plan.rivals);
            rivals.retain(|rival| requested.insert(rival.key.clone()));
            if rivals.is_empty() {
                break;
            }
            merge(&mut reading, reader.some(&rivals).await?);
            reading.unread.append(&mut rivals);
            plan = self.plan(&mapping, spec, &reading);
        }
        warnings.extend(reader.elsewhere());
        warnings.append(&mut plan.warnings);
        warnings.truncate(MAX_WARNINGS);
        // An incremental sync cannot tell which accounts are no longer selected, so withheld
        // removals remain until the next full sync.
        let asked = memory.withheld.is_some() || memory.removals_confirmed;
        let open = memory.withheld.filter(|_| !status.full && options.needs_everything());
        memory.withheld = plan.withheld.or(open);
        status.withheld = memory.withheld;
        status.problem = memory.withheld.map(question).unwrap_or_default();
        status.changed = plan.changed.len();
        status.disabled = plan.disables.len();
        if status.full {
            memory.warnings.clone_from(&warnings);
            status.warnings.clear();
        }
        status.warnings.append(&mut warnings);
        let unread = std::mem::take(&mut reading.unread);
        // Free these early: for a large directory they use as much memory as the accounts
        // themselves.
        drop((reading, mapping));
        let incomplete = std::mem::take(&mut plan.incomplete);
        let came = !plan.new.is_empty();
        let one_by_one = if status.full { &[][..] } else { &unread[..] };
        self.propose(spec, &mut reader, (extent, one_by_one), plan, &status.problem).await?;
        self.pass(spec.id, &unread, &mut memory.passed);
        memory.remember_incomplete(incomplete, came, status.full, &unread);
        memory.always_whole = status.full && reader.watermark().is_none();
        if status.full {
            memory.last_full = Some(Instant::now());
            memory.full_took = started.elapsed();
            memory.owes_whole = false;
            memory.another_since.take_if(|since| since.elapsed() >= REPLICATION);
        }
        // This flag is cleared only after the write, because unwritten changes must be detected
        // again.
        memory.owes_listing =
            matches!(extent, Extent::Since { listing: false, .. }) || memory.has_to_read();
        if asked && memory.withheld.is_none() {
            // The new accounts that were withheld together with the removals can now be created.
            memory.passed.forget();
            memory.owes_listing = true;
        }
        memory.removals_confirmed = false;
        Ok(status)
    }

    async fn propose(
        self: &Arc<Self>,
        spec: &SourceSpec,
        reader: &mut Reader,
        (extent, unread): (Extent, &[Listed]),
        plan: Plan,
        problem: &str,
    ) -> Result<(), SourceError> {
        if !plan.disables.is_empty() {
            let count = plan.disables.len();
            tracing::warn!(target: "operation", source = spec.name, count, "accounts have left the directory");
        }
        let watermark = reader.watermark();
        let mut proposer = Proposer::new(&self.directory, spec);
        let mut mail: HashMap<_, _> = plan.mail.into_iter().map(|m| (m.account, m)).collect();
        for account in plan.changed.drain() {
            let mail = mail.remove(&account.id);
            proposer.upsert(account, mail).await?;
        }
        for mail in mail.into_values() {
            proposer.mail(mail).await?;
        }
        for (id, cause) in plan.disables {
            proposer.disable(id, cause).await?;
        }
        proposer.flush().await?;
        let since = match extent {
            Extent::Since { mark, .. } => Some(mark),
            Extent::Full | Extent::Nothing => None,
        };
        proposer.photos(reader, (since, unread), &plan.mapped).await?;
        proposer.finish(watermark, problem.to_owned()).await
    }

    fn mapping(
        &self,
        spec: &SourceSpec,
        options: &Options,
        reader: &Reader,
        memory: &Memory,
    ) -> Mapping {
        let domains = self.directory.domains();
        let names = domains
            .iter()
            .flat_map(|d| std::iter::once(d.name.clone()).chain(d.aliases.iter().cloned()));
        Mapping {
            source: spec.id,
            domain: spec.domain,
            directory_domain: spec.directory_domain.clone(),
            realm: options.realm(&spec.directory_domain),
            netbios: reader.netbios().to_owned(),
            chosen: options.chosen(),
            proven_gone: HashSet::new(),
            mail_domains: names.collect(),
            domain_aliases: domains
                .iter()
                .flat_map(|d| d.aliases.iter().map(|alias| (alias.clone(), d.name.clone())))
                .collect(),
            store: None,
            removal_threshold_percent: spec.removal_threshold_percent,
            removals_confirmed: memory.removals_confirmed,
            lags: memory
                .another_since
                .map(|since| since.elapsed())
                .filter(|ago| *ago < REPLICATION),
            mail_facts: options.knows_mail_facts(),
            now: self.directory.environment().clock.now(),
        }
    }

    /// Returns the new and renamed accounts. Unchanged groups may already list them as members.
    fn new_names(&self, mapping: &Mapping, plan: &Plan) -> Vec<MemberName> {
        let renamed = |account: &Account| {
            mapping.netbios.is_empty()
                && self.directory.account(account.id).is_some_and(|before| {
                    before.origin != account.origin || before.name != account.name
                })
        };
        plan.changed
            .iter()
            .filter(|account| plan.new.contains(&account.id) || renamed(account))
            .filter_map(|account| match account.origin {
                Origin::Mapped { dn, key, .. } => Some(MemberName {
                    dn,
                    key,
                    login: match account.kind {
                        Kind::User(_) => account.name,
                        _ => String::new(),
                    },
                }),
                Origin::Local => None,
            })
            .collect()
    }

    fn plan(&self, mapping: &Mapping, spec: &SourceSpec, reading: &Reading) -> Plan {
        let collisions = self.directory.collisions().into_iter();
        let previous = Previous {
            accounts: self.directory.accounts_of(spec.id),
            said: self.directory.all_from_source(),
            kept: self.directory.all_kept(),
            collided: collisions.map(|collision| (collision.account, collision.problems)).collect(),
        };
        plan::plan(mapping, &previous, reading, &mut || AccountId(fresh_id()))
    }
}

impl Memory {
    /// Records the accounts with unresolved mail references. When new accounts have appeared, the
    /// previously recorded ones are queued to be read again.
    fn remember_incomplete(
        &mut self,
        keys: Vec<Vec<u8>>,
        came: bool,
        whole: bool,
        read: &[Listed],
    ) {
        if whole {
            self.incomplete.clear();
            self.to_read.clear();
        }
        for one in read {
            self.to_read.remove(&one.key);
        }
        if came {
            self.to_read.extend(self.incomplete.drain());
        }
        self.incomplete.extend(keys);
    }

    fn has_to_read(&self) -> bool {
        !self.to_read.is_empty()
    }

    /// Returns the accounts to read again because their mail references may now resolve.
    fn again(&mut self, known: &[PersonEntry]) -> Vec<Listed> {
        if self.to_read.is_empty() {
            return Vec::new();
        }
        let mut here: HashMap<Vec<u8>, String> = HashMap::new();
        for view in known.iter().map(PersonEntry::view).filter(|view| !plan::is_gone(view)) {
            if let OriginView::Mapped { key, dn, .. } = view.origin
                && self.to_read.contains(key)
            {
                here.insert(key.to_vec(), dn.to_owned());
            }
        }
        self.to_read.retain(|key| here.contains_key(key));
        let all = here.into_iter().map(|(key, dn)| Listed { key, dn });
        all.take(MAX_UNREAD / 2).collect()
    }

    /// Decides how much to read. If `selective` is set, only a full sync determines which accounts
    /// are mapped.
    fn extent(&mut self, start: Start, choosing: bool) -> Extent {
        let (mark, unchanged) = match start {
            Start::Anew => return Extent::Full,
            Start::After(mark) => (mark, false),
            Start::Unchanged(mark) => (mark, true),
        };
        let last_full = *self.last_full.get_or_insert_with(Instant::now);
        if last_full.elapsed() > FULL_EVERY {
            return Extent::Full;
        }
        let asked = self.withheld.is_some() || self.removals_confirmed;
        let listing = asked || self.until_listing().is_zero();
        let whole = choosing && (self.removals_confirmed || self.until_whole().is_zero());
        let due = (self.owes_listing && listing) || (self.owes_whole && whole);
        if unchanged && !asked && !due && self.last_listing.is_some() {
            return Extent::Nothing;
        }
        self.owes_listing = true;
        self.owes_whole = choosing;
        match whole {
            true => Extent::Full,
            false => Extent::Since { mark, listing },
        }
    }
}

async fn gather(
    reader: &mut Reader,
    extent: Extent,
    memory: &mut Memory,
    (known, choosing): (&[PersonEntry], bool),
) -> Result<(Reading, Vec<String>), SourceError> {
    let mut reading = Reading::default();
    let mut entries = match extent {
        Extent::Since { mark, .. } => {
            reading.deleted = reader.deleted(mark).await?;
            reader.changed(mark).await?
        }
        Extent::Full | Extent::Nothing => reader.all().await?,
    };
    match extent {
        Extent::Since { listing: false, .. } => {}
        Extent::Since { .. } => {
            let started = Instant::now();
            let mut listing = listing::list(reader, known, &memory.passed, choosing).await?;
            memory.listing_took = started.elapsed();
            // The incremental query has already returned most of the new entries.
            let came: HashSet<Vec<u8>> = entries.mapped.iter().map(|entry| entry.key).collect();
            listing.unread.retain(|one| !came.contains(&one.key));
            listing.unread.extend(memory.again(known));
            match listing.unread.len() {
                0 => {}
                1..=MAX_UNREAD => {
                    let some = reader.some(&listing.unread).await?;
                    entries.add(some);
                }
                _ => {
                    entries = reader.all().await?;
                    reading.whole = true;
                }
            }
            reading.unread = listing.unread;
            reading.present = Some(listing.present);
            memory.last_listing = Some(Instant::now());
        }
        Extent::Full | Extent::Nothing => {
            reading.whole = true;
            memory.last_listing = Some(Instant::now());
        }
    }
    if reading.whole {
        memory.passed.forget();
    }
    reading.entries = entries.mapped;
    Ok((reading, entries.warnings))
}

fn merge(reading: &mut Reading, more: Entries) {
    let have: HashSet<Vec<u8>> = reading.entries.iter().map(|entry| entry.key).collect();
    for entry in more.mapped.drain().filter(|entry| !have.contains(&entry.key)) {
        // This cannot fail, because the entry has already been packed once.
        let _ = reading.entries.push(&entry);
    }
}

fn question(withheld: Withheld) -> String {
    format!(
        "{} of {} accounts are missing in the directory. None of them was disabled: they can still sign on. If they have really left, \
         confirm it; if not, check the base, the filter and the rights of the account for reading.",
        withheld.missing, withheld.of
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const OFTEN: Extent = Extent::Since { mark: 7, listing: false };
    const LISTED: Extent = Extent::Since { mark: 7, listing: true };

    /// Returns the state after a full sync that ended `ago` seconds ago and took `duration`
    /// seconds.
    fn read(ago: u64, took: u64) -> Memory {
        let then = Instant::now().checked_sub(Duration::from_secs(ago));
        let full_took = Duration::from_secs(took);
        Memory { last_full: then, last_listing: then, full_took, ..Memory::default() }
    }

    #[test]
    fn a_list_that_was_put_off_is_read_though_nothing_changes_any_more() {
        let mut memory = read(1, 600);
        assert_eq!(memory.extent(Start::Unchanged(7), false), Extent::Nothing);
        assert_eq!(memory.extent(Start::After(7), false), OFTEN, "somebody may be gone");
        assert!(memory.pause(Duration::from_secs(30), Duration::ZERO) < Duration::from_secs(10));
        assert_eq!(memory.extent(Start::Unchanged(7), false), Extent::Nothing, "not yet");
        memory.last_listing = read(10, 0).last_listing;
        for _ in 0..2 {
            assert_eq!(memory.extent(Start::Unchanged(7), false), LISTED, "until it succeeds");
        }
        memory.owes_listing = false;
        assert_eq!(memory.extent(Start::Unchanged(7), false), Extent::Nothing);
    }

    #[test]
    fn where_some_are_chosen_changes_are_read_between_whole_readings() {
        let mut memory = read(30, 10);
        assert_eq!(memory.extent(Start::After(7), true), LISTED);
        memory.owes_listing = false;
        assert_eq!(memory.extent(Start::Unchanged(7), true), Extent::Nothing);
        memory.last_full = read(200, 0).last_full;
        assert_eq!(memory.extent(Start::Unchanged(7), true), Extent::Full, "who is chosen now?");
        assert_eq!(read(30, 1).extent(Start::After(7), true), Extent::Full, "that is quick");
    }
}
