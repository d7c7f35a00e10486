//! What an administrator decides about single leavers: confirmations and exemptions.

use std::collections::BTreeSet;

use posthouse_api_types::{LeaverConfirmation, LeaverPage};
use posthouse_directory::{AccountId, Change, DepartureState, LeaverExemption};
use uuid::Uuid;

use super::{
    record::commit,
    steps,
    timeline::{Leaver, page},
};
use crate::{AccountError, AdminContext, account, removal::address_or_name};

/// Agrees to the present policy for the leavers who wait for it, and returns their new timelines.
/// The job then runs the lasting steps that are due.
pub async fn confirm(
    context: &AdminContext,
    input: &LeaverConfirmation,
) -> Result<LeaverPage, AccountError> {
    let directory = &context.directory;
    let mut chosen = BTreeSet::new();
    for id in input.users.iter().flatten() {
        let found = account::find(context, "user", *id);
        chosen.insert(found.map_err(|_| AccountError::unknown("user", "users"))?.id);
    }
    let is_chosen = |id: AccountId| input.users.is_none() || chosen.contains(&id);
    let (mut views, mut changes) = (Vec::new(), Vec::new());
    for mut leaver in Leaver::all(directory) {
        let Leaver { account, .. } = &leaver;
        let is_wanted = is_chosen(account.id) && context.caller.can_see(account.domain);
        if !is_wanted || !leaver.is_unconfirmed(directory) {
            continue;
        }
        let departure = &mut leaver.record.departure;
        departure.state = DepartureState::Confirmed;
        departure.agreed.clone_from(&leaver.policy.days);
        let name = address_or_name(directory, &leaver.account);
        let agreed = steps::describe(&departure.agreed);
        let mut entries = vec![format!("confirmed that {name} has left; steps: {agreed}")];
        if !input.dry_run {
            entries.extend(steps::switch_steps(directory, &leaver.account, departure));
        }
        views.push(leaver.view(directory));
        changes.push(leaver.record.save(entries));
    }
    if !input.dry_run {
        commit(context, changes).await?;
    }
    Ok(page(views, 0))
}

/// Exempts a user from the leaver policy, or ends the exemption.
pub async fn set_exempt(
    context: &AdminContext,
    id: Uuid,
    exempt: bool,
) -> Result<(), AccountError> {
    let directory = &context.directory;
    let user = account::find_modifiable(context, "user", id)?;
    if directory.contains::<LeaverExemption>(user.id) == exempt {
        posthouse_directory::note_write(posthouse_directory::Writes::Unchanged);
        return Ok(());
    }
    let name = address_or_name(directory, &user);
    let entry = match exempt {
        true => format!("exempted {name} from the leaver policy"),
        false => format!("ended the exemption of {name} from the leaver policy"),
    };
    let exemption = exempt.then(|| LeaverExemption { since: context.env.clock.now() });
    commit(context, vec![Change::put_or_remove(user.id, exemption.as_ref()), Change::Audit(entry)])
        .await
}
