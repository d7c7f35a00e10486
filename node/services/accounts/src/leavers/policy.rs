//! Reads, previews and sets the steps for a domain's leavers.

use posthouse_api_types::{
    DomainLeaverPolicy, InvalidField, LeaverPage, LeaverStepKind, ScheduledLeaverStep, validate,
};
use posthouse_directory::{Change, Directory, Domain, DomainId, LeaverStep, LeaverSteps};
use posthouse_mta::notices::check_leaver_reply;

use super::{record::commit, steps, timeline};
use crate::{AccountError, AdminContext};

/// Ten years.
const MAX_DAYS: u16 = 3_650;

pub(super) fn kind_of(step: LeaverStep) -> LeaverStepKind {
    match step {
        LeaverStep::Reply => LeaverStepKind::Reply,
        LeaverStep::ManagerAccess => LeaverStepKind::ManagerAccess,
        LeaverStep::ManagerForward => LeaverStepKind::ManagerForward,
        LeaverStep::EndShares => LeaverStepKind::EndShares,
        LeaverStep::Reject => LeaverStepKind::Reject,
        LeaverStep::CancelMeetings => LeaverStepKind::CancelMeetings,
        LeaverStep::WipeDevices => LeaverStepKind::WipeDevices,
        LeaverStep::Remove => LeaverStepKind::Remove,
    }
}

fn step_of(kind: LeaverStepKind) -> LeaverStep {
    match kind {
        LeaverStepKind::Reply => LeaverStep::Reply,
        LeaverStepKind::ManagerAccess => LeaverStep::ManagerAccess,
        LeaverStepKind::ManagerForward => LeaverStep::ManagerForward,
        LeaverStepKind::EndShares => LeaverStep::EndShares,
        LeaverStepKind::Reject => LeaverStep::Reject,
        LeaverStepKind::CancelMeetings => LeaverStep::CancelMeetings,
        LeaverStepKind::WipeDevices => LeaverStep::WipeDevices,
        LeaverStepKind::Remove => LeaverStep::Remove,
    }
}

pub fn domain_policy(
    directory: &Directory,
    domain: DomainId,
) -> Result<DomainLeaverPolicy, AccountError> {
    let LeaverSteps { days, reply_text } = directory.leaver_steps(domain)?;
    let view = |(step, after_days)| ScheduledLeaverStep { step: kind_of(step), after_days };
    Ok(DomainLeaverPolicy { steps: days.into_iter().map(view).collect(), reply_text })
}

/// Returns the present leavers whose timelines the policy would change, as they would then be.
pub fn preview_policy(
    context: &AdminContext,
    domain: DomainId,
    input: &DomainLeaverPolicy,
) -> Result<LeaverPage, AccountError> {
    Ok(timeline::affected_by(&context.directory, domain, &validate_steps(input)?))
}

pub async fn set_policy(
    context: &AdminContext,
    domain: &Domain,
    input: &DomainLeaverPolicy,
) -> Result<(), AccountError> {
    let policy = validate_steps(input)?;
    let entry =
        format!("set the leaver policy of {}: {}", domain.name, steps::describe(&policy.days));
    commit(context, vec![Change::put_unless_default(domain.id, &policy), Change::Audit(entry)])
        .await
}

fn validate_steps(input: &DomainLeaverPolicy) -> Result<LeaverSteps, InvalidField> {
    let reply_text = validate::text("reply_text", &input.reply_text)?;
    check_leaver_reply(&reply_text).map_err(|error| InvalidField::new("reply_text", error))?;
    let mut policy = LeaverSteps { reply_text, ..LeaverSteps::default() };
    for &ScheduledLeaverStep { step, after_days } in &input.steps {
        let step = step_of(step);
        // The first day is needed to recognise a mass change that arrives gradually.
        let (label, min) = (steps::label(step), u16::from(step.is_lasting()));
        if !(min..=MAX_DAYS).contains(&after_days) {
            let text = format!("{label} needs a period of {min} to {MAX_DAYS} days");
            return Err(InvalidField::new("steps", text));
        }
        if policy.days.insert(step, after_days).is_some() {
            return Err(InvalidField::new("steps", format!("{label} is listed twice")));
        }
    }
    // Nobody could cancel the meetings of a removed user, and each removal wipes the devices.
    if let Some(&removal) = policy.days.get(&LeaverStep::Remove) {
        for step in [LeaverStep::CancelMeetings, LeaverStep::WipeDevices] {
            let days = policy.days.entry(step).or_insert(removal);
            *days = removal.min(*days);
        }
    }
    Ok(policy)
}
