//! Applies the delegates of a source mailbox. Their access to folders comes from the permissions.

use std::collections::{BTreeMap, BTreeSet};

use posthouse_directory::{Account, AccountId};
use posthouse_import::settings::SourceDelegate;
use posthouse_mailbox::AccessUpdate;
use uuid::Uuid;

use crate::{
    MigrationJob, MigrationKind, context::MigrationRun, permissions::resolve_name, scheduler::actor,
};

/// Returns whether each local delegate may see private items, and reports the others.
fn plan(run: &MigrationRun, owner: &Account, all: &[SourceDelegate]) -> BTreeMap<Uuid, bool> {
    let mut wanted = BTreeMap::new();
    for delegate in all {
        let reason = match resolve_name(run, owner, &delegate.name) {
            Some(id) if id == owner.id => continue,
            None => "this server has no such user or group: create it",
            Some(id)
                if owner.is_shared_mailbox()
                    && run.directory.delegates_of(owner.id).contains(&id) =>
            {
                continue;
            }
            // Sending on behalf of such a mailbox implies access to all of its folders here.
            Some(_) if owner.is_shared_mailbox() || owner.user().is_none() => {
                "a member of a shared mailbox or a manager of a room has more rights: add one \
                 manually if appropriate"
            }
            Some(id) => {
                wanted.insert(id.0, delegate.sees_private);
                continue;
            }
        };
        run.tracker.report_missing("", &format!("the delegate {}", delegate.name), reason);
    }
    wanted
}

async fn set(
    run: &MigrationRun,
    owner: &Account,
    id: Uuid,
    wanted: Option<bool>,
) -> Result<(), String> {
    let mut update = AccessUpdate::new(&run.directory, owner.id, AccountId(id));
    let prepared =
        if wanted.is_some() { update.add_delegate(wanted) } else { update.remove_delegate() };
    prepared.map_err(|error| error.to_string())?;
    update.apply(actor(), None).await.map_err(|error| error.to_string())
}

/// Applies the changes that the delegates have had since the last run, except to a delegation that
/// was changed on this server.
pub(super) async fn sync(
    run: &MigrationRun,
    owner: &Account,
    all: &[SourceDelegate],
    applied: &mut BTreeMap<Uuid, bool>,
) {
    let wanted = plan(run, owner, all);
    if run.job == MigrationJob::Copy {
        apply(run, owner, &wanted, applied).await;
    }
    let local = run.directory.delegates_of(owner.id);
    let resolved = all.iter().map(|delegate| resolve_name(run, owner, &delegate.name));
    let others: Vec<_> = resolved.filter(|id| *id != Some(owner.id)).collect();
    let arrived = others.iter().flatten().filter(|id| local.contains(id)).count();
    run.tracker.count(MigrationKind::Delegates, others.len(), arrived);
}

async fn apply(
    run: &MigrationRun,
    owner: &Account,
    wanted: &BTreeMap<Uuid, bool>,
    applied: &mut BTreeMap<Uuid, bool>,
) {
    let local = run.directory.delegates_of(owner.id);
    let with_private = run.directory.private_item_delegates(owner.id);
    for id in BTreeSet::from_iter(applied.keys().chain(wanted.keys()).copied()) {
        let current = local.contains(&AccountId(id)).then(|| with_private.contains(&AccountId(id)));
        let new = wanted.get(&id).copied();
        let what = format!(
            "the delegate {}",
            run.directory.sharee_name(AccountId(id)).unwrap_or_default()
        );
        if current != new && current != applied.get(&id).copied() {
            run.tracker.report_warning("", &what, super::script::KEPT);
            continue;
        }
        if current != new
            && let Err(reason) = set(run, owner, id, new).await
        {
            run.tracker.report_missing("", &what, &reason);
            continue;
        }
        match new {
            Some(sees_private) => applied.insert(id, sees_private),
            None => applied.remove(&id),
        };
    }
}
