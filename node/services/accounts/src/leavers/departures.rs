//! Records new departures, and recognises a mass change.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use posthouse_cluster::Timestamp;
use posthouse_directory::{
    Account, AccountEntry, AccountId, AccountOrigin, AccountOriginView, Change, Departure,
    DepartureState, Directory, LeaverSchedule, SourceId,
};

use super::{
    record::{Record, commit},
    steps,
};
use crate::{AccountError, AdminContext, removal::address_or_name};

/// The departures within this time count together. No lasting step is due before it has passed.
const WINDOW: Duration = Duration::from_hours(24);
/// This number of departures is never a mass change.
const MIN_THRESHOLD: usize = 5;

/// Records the departures of those `accounts` that have left.
pub(super) async fn record(
    context: &AdminContext,
    accounts: &BTreeSet<AccountId>,
) -> Result<(), AccountError> {
    let directory = &context.directory;
    let clock = directory.clock_status();
    // While the clock is in doubt, the earlier of the two times decides whether an entry has expired.
    let now = if clock.is_paused() { clock.clock.min(clock.guarded_time()) } else { clock.clock };
    let mut by_source: BTreeMap<SourceId, Vec<(Account, DepartureState)>> = BTreeMap::new();
    for id in accounts.iter().filter(|id| directory.is_new_leaver(**id, now)) {
        let Some(account) = directory.replicated_account(*id) else { continue };
        let AccountOrigin::Mapped { source, .. } = account.origin else { continue };
        let state = classify(&account, now);
        by_source.entry(source).or_default().push((account, state));
    }
    for (source, leavers) in by_source {
        commit(context, changes_for(directory, source, &leavers)).await?;
    }
    Ok(())
}

fn classify(account: &Account, now: Timestamp) -> DepartureState {
    let expiry = account.user().and_then(|user| user.expires).filter(|expires| *expires <= now);
    let is_disabled = !account.state.is_in_use();
    let is_unused = is_disabled || expiry.is_some_and(|expired| expired <= account.created);
    let left = account.changed.max(expiry.unwrap_or_default());
    if is_unused && account.changed == account.created {
        DepartureState::NeverActive
    } else if now.since(left) > WINDOW {
        DepartureState::Earlier
    } else {
        DepartureState::Started
    }
}

fn changes_for(
    directory: &Directory,
    source: SourceId,
    leavers: &[(Account, DepartureState)],
) -> Vec<Change> {
    let new = leavers.iter().filter(|(_, state)| *state == DepartureState::Started).count();
    let recent = if new > 0 { recent_departures(directory, source) } else { Vec::new() };
    let is_mass_change = exceeds_threshold(directory, source, new + recent.len());
    let mut changes = Vec::new();
    if is_mass_change {
        changes.extend(recent.into_iter().filter_map(|id| make_wait(directory, id)));
    }
    for (account, state) in leavers {
        let waits = is_mass_change && *state == DepartureState::Started;
        let state = if waits { DepartureState::Waiting } else { *state };
        changes.push(start(directory, account, state));
    }
    changes
}

/// Returns the departures from a source that count towards a mass change.
fn recent_departures(directory: &Directory, source: SourceId) -> Vec<AccountId> {
    let now = directory.clock_status().stamp();
    let is_of_source = |entry: AccountEntry| match entry.view().origin {
        AccountOriginView::Mapped { source: own, .. } => own == source,
        AccountOriginView::Local => false,
    };
    let mut all = directory.unconfirmed_departures(|since| now.since(since) < WINDOW);
    all.retain(|id| directory.entry(*id).is_some_and(is_of_source));
    all
}

fn exceeds_threshold(directory: &Directory, source: SourceId, departures: usize) -> bool {
    if departures <= MIN_THRESHOLD {
        return false;
    }
    let spec = directory.sources().into_iter().find(|spec| spec.id == source);
    let percent = spec.map_or(0, |spec| usize::from(spec.removal_threshold_percent));
    let now = directory.environment().clock.now();
    let is_present = |entry: &&AccountEntry| {
        let account = entry.view();
        let is_valid = account.user().is_some_and(|user| user.expires.is_none_or(|at| at > now));
        is_valid && account.state.is_in_use()
    };
    let present = directory.accounts_of(source).iter().filter(is_present).count();
    departures > (present + departures) * percent / 100
}

/// Suspends a departure that has turned out to be the beginning of a mass change.
fn make_wait(directory: &Directory, id: AccountId) -> Option<Change> {
    let mut record = Record::load(directory, id)?;
    let departure = &mut record.departure;
    if departure.state != DepartureState::Started {
        return None;
    }
    departure.state = DepartureState::Waiting;
    departure.agreed.clear();
    departure.done.clear();
    let name = address_or_name(directory, &directory.replicated_account(id)?);
    let entry = format!("suspended the leaver policy for {name}, as part of a mass change");
    Some(record.save(vec![entry]))
}

fn start(directory: &Directory, account: &Account, state: DepartureState) -> Change {
    // An unreadable policy agrees to nothing, so its steps will need a confirmation.
    let policy = directory.leaver_steps(account.domain).unwrap_or_default();
    let is_agreed = state == DepartureState::Started;
    let departure = Departure {
        since: directory.clock_status().stamp(),
        state,
        manager: directory.source_attributes(account.id).manager,
        rights: directory.rights(account.id),
        agreed: if is_agreed { policy.days } else { LeaverSchedule::new() },
        done: BTreeMap::new(),
        removal: None,
    };
    let name = address_or_name(directory, account);
    let entry = match state {
        DepartureState::Waiting => format!("recorded that {name} has left, in a mass change"),
        DepartureState::Earlier => format!("recorded that {name} had left earlier"),
        DepartureState::NeverActive => format!("recorded that {name} has never been enabled"),
        DepartureState::Started | DepartureState::Confirmed => {
            format!("recorded that {name} has left; steps: {}", steps::describe(&departure.agreed))
        }
    };
    Record::new(account.id, departure).save(vec![entry])
}
