//! Starts and ends the steps of one departure.

use std::sync::Arc;

use posthouse_api_types::LeaverStepState;
use posthouse_archive::MailboxHolds;
use posthouse_calendar::{CalendarError, CalendarService, ChangedMeetings};
use posthouse_directory::{
    Account, AccountId, AccountOrigin, Change, Departure, DepartureState, Directory,
    LeaverExemption, LeaverMail, LeaverSchedule, LeaverStep, LeaverSteps, Presence, SourceKind,
    SourceState,
};
use posthouse_store::{CallError, StoreError};

use super::{
    record::{Record, commit, preconditions},
    removal,
};
use crate::{AccountError, AdminContext, removal::address_or_name};

/// Returns the name of a step in audit entries and errors.
pub(super) fn label(step: LeaverStep) -> &'static str {
    match step {
        LeaverStep::Reply => "the automatic reply",
        LeaverStep::ManagerAccess => "the manager's access",
        LeaverStep::ManagerForward => "forwarding to the manager",
        LeaverStep::EndShares => "the suspension of shares",
        LeaverStep::Reject => "the rejection of mail",
        LeaverStep::CancelMeetings => "the cancellation of meetings",
        LeaverStep::WipeDevices => "the wipe of devices",
        LeaverStep::Remove => "the removal",
    }
}

pub(super) fn describe(schedule: &LeaverSchedule) -> String {
    let steps = schedule.iter().map(|(step, days)| format!("{} on day {days}", label(*step)));
    if schedule.is_empty() { "none".to_owned() } else { Vec::from_iter(steps).join(", ") }
}

/// Returns what keeps a step from applying to an account.
pub(super) fn obstacle(
    directory: &Directory,
    account: &Account,
    step: LeaverStep,
) -> Option<LeaverStepState> {
    use LeaverStep::{ManagerAccess, ManagerForward, Reject, Remove};
    let id = account.id;
    let is_in_transfer =
        || directory.mailbox_transfers().iter().any(|(from, one)| *from == id || one.to == id);
    Some(match step {
        ManagerForward | Reject if directory.contains::<LeaverMail>(id) => {
            LeaverStepState::Overridden
        }
        ManagerAccess | ManagerForward if directory.leaver_manager(id).is_none() => {
            LeaverStepState::NoManager
        }
        _ if step.is_lasting() && MailboxHolds::for_account(directory, id).any() => {
            LeaverStepState::OnHold
        }
        Remove if is_in_transfer() => LeaverStepState::Transfer,
        Remove if is_provisioned(directory, account) => LeaverStepState::StillProvisioned,
        _ => return None,
    })
}

/// Returns whether an identity provider still manages the account, and would create it again.
fn is_provisioned(directory: &Directory, account: &Account) -> bool {
    let AccountOrigin::Mapped { source, .. } = account.origin else { return false };
    account.state.source_state() != Some(SourceState::Removed)
        && directory.sources().iter().any(|one| one.id == source && one.kind == SourceKind::Scim)
}

fn is_due(directory: &Directory, departure: &Departure, days: u16) -> bool {
    let period = Departure::period(days);
    days == 0 || directory.clock_status().expiry_time_for(period) >= departure.since.after(period)
}

/// Brings an account's departure, if it has one, up to date.
pub(super) async fn follow(
    context: &AdminContext,
    calendar: &Arc<CalendarService>,
    id: AccountId,
) -> Result<(), AccountError> {
    let directory = &context.directory;
    let Some(mut record) = Record::load(directory, id) else { return Ok(()) };
    let Some(account) = directory.replicated_account(id) else {
        return removal::forget_if_obsolete(context, record).await;
    };
    if has_ended(directory, &record) {
        return undo(context, calendar, Arc::new(account), record).await;
    }
    let is_unknown = directory.presence(id, record.departure.since) == Some(Presence::Unknown);
    if is_unknown || record.departure.state == DepartureState::NeverActive {
        return Ok(());
    }
    let policy = directory.leaver_steps(account.domain)?;
    let mut entries = adopt_changes(directory, &account, &mut record.departure, &policy);
    // The steps below depend on the stored manager.
    if !entries.is_empty() {
        commit(context, vec![record.save(entries)]).await?;
        let Some(stored) = Record::load(directory, id) else { return Ok(()) };
        record = stored;
    }
    entries = switch_steps(directory, &account, &mut record.departure);
    if !entries.is_empty() {
        commit(context, vec![record.save(entries)]).await?;
    }
    run_lasting_steps(context, calendar, id).await
}

/// Returns whether the user of an existing account has returned, or has been exempted.
pub(super) fn has_ended(directory: &Directory, Record { id, departure, .. }: &Record) -> bool {
    departure.removal.is_some()
        || directory.presence(*id, departure.since) == Some(Presence::Present)
        || directory.contains::<LeaverExemption>(*id)
}

/// Follows a new manager and a milder policy, and returns the audit entries.
fn adopt_changes(
    directory: &Directory,
    account: &Account,
    departure: &mut Departure,
    policy: &LeaverSteps,
) -> Vec<String> {
    let name = address_or_name(directory, account);
    let mut entries = Vec::new();
    let manager = directory.source_attributes(account.id).manager;
    let manager = manager.filter(|id| departure.manager != Some(*id));
    if let Some(manager) = manager.and_then(|id| directory.account(id)) {
        departure.manager = Some(manager.id);
        let manager = address_or_name(directory, &manager);
        entries.push(format!("recorded {manager} as the manager of the leaver {name}"));
    }
    // A step that is turned off and on again thereby needs a confirmation.
    let schedule = departure.schedule(policy);
    if schedule != departure.agreed {
        entries.push(format!("changed the steps for the leaver {name}: {}", describe(&schedule)));
        departure.agreed = schedule;
    }
    entries
}

/// Starts and ends the steps whose effect is derived from the record. Returns the audit entries.
pub(super) fn switch_steps(
    directory: &Directory,
    account: &Account,
    departure: &mut Departure,
) -> Vec<String> {
    let name = address_or_name(directory, account);
    let applies = |step: &LeaverStep, days: u16| {
        // A step that has started stays in force while the clock is in doubt.
        let due = departure.since.after(Departure::period(days));
        let has_started = departure.done.get(step).is_some_and(|at| *at >= due);
        (has_started || is_due(directory, departure, days))
            && obstacle(directory, account, *step).is_none()
    };
    let agreed = departure.agreed.iter().filter(|(step, _)| !step.is_lasting());
    let wanted: Vec<_> =
        agreed.filter(|(step, days)| applies(step, **days)).map(|(step, _)| *step).collect();
    let mut entries = Vec::new();
    departure.done.retain(|step, _| {
        let stays = step.is_lasting() || wanted.contains(step);
        entries.extend((!stays).then(|| format!("ended {} for the leaver {name}", label(*step))));
        stays
    });
    let now = directory.clock_status().stamp();
    let new: Vec<_> =
        wanted.into_iter().filter(|step| !departure.done.contains_key(step)).collect();
    for step in new {
        departure.done.insert(step, now);
        let is_for_manager = matches!(step, LeaverStep::ManagerAccess | LeaverStep::ManagerForward);
        let manager = departure.manager.filter(|_| is_for_manager);
        let manager = manager.and_then(|id| directory.account(id));
        let manager = manager.map(|one| format!(" ({})", address_or_name(directory, &one)));
        let action = format!("started {}{}", label(step), manager.unwrap_or_default());
        entries.push(format!("{action} for the leaver {name}"));
    }
    entries
}

/// A lasting step that is due.
struct DueStep {
    step: LeaverStep,
    account: Arc<Account>,
    record: Record,
    preconditions: Vec<Change>,
}

fn next_lasting_step(directory: &Directory, id: AccountId) -> Option<DueStep> {
    let account = directory.replicated_account(id)?;
    let preconditions = preconditions(directory, &account);
    let record = Record::load(directory, id).filter(|record| !has_ended(directory, record))?;
    let departure = &record.departure;
    directory.presence(id, departure.since).filter(|presence| *presence != Presence::Unknown)?;
    let schedule = departure.schedule(&directory.leaver_steps(account.domain).ok()?);
    let step = LeaverStep::LASTING.into_iter().find(|step| {
        !departure.done.contains_key(step)
            && schedule.get(step).is_some_and(|days| is_due(directory, departure, *days))
            && obstacle(directory, &account, *step).is_none()
    })?;
    Some(DueStep { step, account: Arc::new(account), record, preconditions })
}

async fn run_lasting_steps(
    context: &AdminContext,
    calendar: &Arc<CalendarService>,
    id: AccountId,
) -> Result<(), AccountError> {
    let directory = &context.directory;
    for _ in LeaverStep::LASTING {
        if next_lasting_step(directory, id).is_none() {
            break;
        }
        // A former leader may not know of a return or a hold yet.
        posthouse_retention::catch_up(directory).await?;
        let Some(due) = next_lasting_step(directory, id) else { break };
        let DueStep { step, account, mut record, preconditions: mut changes } = due;
        let name = address_or_name(directory, &account);
        record.departure.done.insert(step, directory.clock_status().stamp());
        changes.push(match step {
            LeaverStep::CancelMeetings => {
                let outcome = calendar.suspend_future_meetings(&account).await;
                record.save(vec![describe_meetings("cancelled", &name, outcome)?])
            }
            LeaverStep::Remove => removal::prepare(context, &account, record).await?,
            // The device service derives its requests from the record.
            _ => record.save(vec![format!("started {} for the leaver {name}", label(step))]),
        });
        commit(context, changes).await?;
    }
    Ok(())
}

fn describe_meetings(
    verb: &str,
    name: &str,
    outcome: Result<ChangedMeetings, CalendarError>,
) -> Result<String, AccountError> {
    let ChangedMeetings { changed, refused } = outcome.map_err(|error| {
        let text = format!("the meetings of {name} cannot be {verb} now: {error}");
        CallError::Failed(StoreError::Unavailable(text))
    })?;
    Ok(match refused {
        0 => format!("{verb} {changed} meetings of {name}"),
        _ => format!("{verb} {changed} meetings of {name}; {refused} others could not be {verb}"),
    })
}

/// Undoes the lasting steps and deletes the record. The derived steps have already ended.
async fn undo(
    context: &AdminContext,
    calendar: &Arc<CalendarService>,
    account: Arc<Account>,
    record: Record,
) -> Result<(), AccountError> {
    let directory = &context.directory;
    let (name, departure) = (address_or_name(directory, &account), &record.departure);
    // An administrator who restores a retained mailbox may give it to another person.
    let is_same_person = departure.removal.is_none() || account.origin != AccountOrigin::Local;
    let mut entries = Vec::new();
    // A cancellation can have been interrupted before it was recorded.
    let step = LeaverStep::CancelMeetings;
    let was_due =
        departure.agreed.get(&step).is_some_and(|days| is_due(directory, departure, *days));
    let has_cancelled = was_due || departure.done.contains_key(&step);
    if let Some(removal) = departure.removal.as_ref().filter(|_| is_same_person) {
        removal::restore(context, &account, removal).await?;
    }
    if has_cancelled && is_same_person && !account.is_shared_mailbox() {
        let outcome = calendar.resume_future_meetings(&account).await;
        entries.push(Change::Audit(describe_meetings("restored", &name, outcome)?));
    }
    let is_exempt = directory.contains::<LeaverExemption>(account.id);
    let reason = if is_exempt { "is exempt" } else { "is no longer a leaver" };
    let deletion = record.delete(format!("ended the leaver policy for {name}, who {reason}"));
    commit(context, [vec![deletion], entries].concat()).await
}
