//! Shows what the leaver policy has done and will do for each user.

use std::{cmp::Reverse, collections::BTreeSet};

use posthouse_api_types::{LeaverPage, LeaverStatus, LeaverStepState, LeaverStepView, LeaverView};
use posthouse_directory::{
    Account, AccountId, AccountOrigin, Departure, DepartureState, Directory, DomainId,
    LeaverExemption, LeaverMail, LeaverStep, LeaverSteps, Presence, key, name,
};
use uuid::Uuid;

use super::{
    policy::kind_of,
    record::Record,
    steps::{has_ended, obstacle},
};
use crate::{AccountError, AdminContext, account, removal::address_or_name};

const PAGE_SIZE: usize = 200;

/// A user who has left and has not been removed.
pub(super) struct Leaver {
    pub(super) account: Account,
    pub(super) record: Record,
    pub(super) policy: LeaverSteps,
}

impl Leaver {
    fn load(directory: &Directory, id: AccountId) -> Option<Self> {
        let record = Record::load(directory, id).filter(|record| {
            record.departure.state != DepartureState::NeverActive && !has_ended(directory, record)
        })?;
        let account = directory.replicated_account(id)?;
        let policy = directory.leaver_steps(account.domain).unwrap_or_default();
        Some(Self { account, record, policy })
    }

    pub(super) fn all(directory: &Directory) -> impl Iterator<Item = Self> {
        let ids = directory.get_all::<Departure>().into_iter();
        ids.filter_map(|(id, _)| Self::load(directory, id))
    }

    pub(super) fn is_unconfirmed(&self, directory: &Directory) -> bool {
        is_unconfirmed(self.status(directory))
    }

    fn status(&self, directory: &Directory) -> LeaverStatus {
        let departure = &self.record.departure;
        let lacks_consent = self.policy.days.keys().any(|step| self.lacks_consent(*step));
        if directory.presence(self.account.id, departure.since) == Some(Presence::Unknown) {
            LeaverStatus::Disconnected
        } else if departure.state == DepartureState::Waiting
            && (lacks_consent || self.has_other_actions(directory))
        {
            LeaverStatus::MassChange
        } else if lacks_consent {
            LeaverStatus::Unconfirmed
        } else {
            LeaverStatus::Running
        }
    }

    fn lacks_consent(&self, step: LeaverStep) -> bool {
        let Departure { agreed, done, .. } = &self.record.departure;
        let is_new = |days: &u16| agreed.get(&step).is_none_or(|agreed| agreed > days);
        !done.contains_key(&step) && self.policy.days.get(&step).is_some_and(is_new)
    }

    /// Returns whether a mass change holds back anything other than the steps.
    fn has_other_actions(&self, directory: &Directory) -> bool {
        let own = directory.leaver_mail(self.account.id).ok().flatten();
        let of_domain = || directory.leaver_policy(self.account.domain).unwrap_or_default().mail;
        own.unwrap_or_else(of_domain) != LeaverMail::Keep
            || directory.flag(key::ACTIVESYNC_WIPE_LEAVERS)
    }

    pub(super) fn view(&self, directory: &Directory) -> LeaverView {
        let departure = &self.record.departure;
        let planned =
            self.policy.days.iter().filter(|(step, _)| !departure.done.contains_key(*step));
        let planned = planned.map(|(&step, &after_days)| {
            let state = match self.lacks_consent(step) {
                true => LeaverStepState::Unconfirmed,
                false => LeaverStepState::Planned,
            };
            let state = obstacle(directory, &self.account, step).unwrap_or(state);
            let at = Some(departure.since.after(Departure::period(after_days)).0);
            LeaverStepView { step: kind_of(step), state, after_days, at }
        });
        let applies = |step: LeaverStep| step.is_lasting() || self.policy.days.contains_key(&step);
        let mut steps = done_steps(departure, applies);
        steps.extend(planned);
        steps.sort_by_key(|step| step.at);
        let since = Some(departure.since.0);
        LeaverView { since, ..user_view(directory, &self.account, self.status(directory), steps) }
    }
}

fn is_unconfirmed(status: LeaverStatus) -> bool {
    matches!(status, LeaverStatus::MassChange | LeaverStatus::Unconfirmed)
}

fn done_steps(departure: &Departure, is_shown: impl Fn(LeaverStep) -> bool) -> Vec<LeaverStepView> {
    let done = departure.done.iter().filter(|(step, _)| is_shown(**step));
    let steps = done.map(|(step, at)| LeaverStepView {
        step: kind_of(*step),
        state: LeaverStepState::Done,
        after_days: departure.agreed.get(step).copied().unwrap_or_default(),
        at: Some(at.0),
    });
    steps.collect()
}

fn user_view(
    directory: &Directory,
    account: &Account,
    status: LeaverStatus,
    steps: Vec<LeaverStepView>,
) -> LeaverView {
    let manager = directory.leaver_manager(account.id).and_then(|id| directory.account(id));
    LeaverView {
        id: account.id.0,
        mail: address_or_name(directory, account),
        display_name: account.display_name.clone(),
        status,
        since: None,
        manager: manager.map(|manager| address_or_name(directory, &manager)),
        steps,
    }
}

/// Returns the timeline of a user. For one who has not left, it shows what would happen.
pub fn timeline(context: &AdminContext, id: Uuid) -> Result<LeaverView, AccountError> {
    let directory = &context.directory;
    let account = account::find(context, "user", id)?;
    if let Some(leaver) = Leaver::load(directory, account.id) {
        return Ok(leaver.view(directory));
    }
    let departure = directory.get::<Departure>(account.id)?;
    let is_person = account.state.reason().is_none() || !account.state.is_in_use();
    let status = if account.origin == AccountOrigin::Local || !is_person {
        LeaverStatus::NotApplicable
    } else if directory.contains::<LeaverExemption>(account.id) {
        LeaverStatus::Exempt
    } else if departure.is_some_and(|one| one.state == DepartureState::NeverActive) {
        LeaverStatus::NotApplicable
    } else {
        LeaverStatus::NotLeft
    };
    let policy = directory.leaver_steps(account.domain)?;
    let steps = policy.days.into_iter().filter(|_| status == LeaverStatus::NotLeft);
    let steps = steps.map(|(step, after_days)| {
        let state = obstacle(directory, &account, step).unwrap_or(LeaverStepState::Planned);
        LeaverStepView { step: kind_of(step), state, after_days, at: None }
    });
    let mut steps: Vec<_> = steps.collect();
    steps.sort_by_key(|step| step.after_days);
    Ok(user_view(directory, &account, status, steps))
}

fn removed_view(
    context: &AdminContext,
    id: AccountId,
    departure: &Departure,
) -> Option<LeaverView> {
    departure.removal.as_ref()?;
    let retained = context.directory.retained_mailbox(id).ok()??;
    retained.domain.filter(|domain| context.caller.can_see(*domain))?;
    let mut steps = done_steps(departure, |_| true);
    steps.sort_by_key(|step| step.at);
    Some(LeaverView {
        id: id.0,
        mail: retained.label(id),
        display_name: retained.display_name,
        status: LeaverStatus::Removed,
        since: Some(departure.since.0),
        manager: None,
        steps,
    })
}

/// Lists the leavers that the caller can see, and whose name or address contains `search`.
pub fn list(context: &AdminContext, search: &str, offset: usize) -> LeaverPage {
    let (directory, search) =
        (&context.directory, name::search_form(&name::search_text(search.trim())));
    let view = |(id, departure): (AccountId, Departure)| match Leaver::load(directory, id) {
        Some(one) => context.caller.can_see(one.account.domain).then(|| one.view(directory)),
        None => removed_view(context, id, &departure),
    };
    let matches = |view: &LeaverView| {
        [&view.mail, &view.display_name]
            .iter()
            .any(|text| name::search_form(text).contains(&search))
    };
    page(directory.get_all().into_iter().filter_map(view).filter(matches).collect(), offset)
}

pub(super) fn page(mut all: Vec<LeaverView>, offset: usize) -> LeaverPage {
    all.sort_by_key(|view| (!is_unconfirmed(view.status), Reverse(view.since)));
    let unconfirmed = all.iter().filter(|view| is_unconfirmed(view.status)).count();
    let total = all.len();
    LeaverPage { items: all.into_iter().skip(offset).take(PAGE_SIZE).collect(), total, unconfirmed }
}

/// Returns the timelines that would change under `policy`.
pub(super) fn affected_by(
    directory: &Directory,
    domain: DomainId,
    policy: &LeaverSteps,
) -> LeaverPage {
    let leavers = Leaver::all(directory).filter(|leaver| leaver.account.domain == domain);
    let changed = leavers.filter_map(|leaver| {
        let before = leaver.view(directory);
        let after = Leaver { policy: policy.clone(), ..leaver }.view(directory);
        (after != before).then_some(after)
    });
    page(changed.collect(), 0)
}

/// Returns the number of leavers who wait for confirmation, and the names of their domains.
pub fn count_unconfirmed(directory: &Directory) -> (usize, BTreeSet<String>) {
    let waiting = Leaver::all(directory).filter(|leaver| leaver.is_unconfirmed(directory));
    let domains: Vec<_> = waiting.map(|leaver| leaver.account.domain).collect();
    let names = BTreeSet::from_iter(&domains).into_iter();
    (domains.len(), names.map(|id| account::domain_name(directory, *id)).collect())
}
