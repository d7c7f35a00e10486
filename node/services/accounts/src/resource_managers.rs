//! Finds and ends a user's management of rooms and equipment.

use posthouse_directory::{Account, AccountFilter, AccountId, AccountKind, Change};

use crate::{AdminContext, account};

/// The number of resources that are read from the directory at a time.
const PAGE_SIZE: usize = 1000;

/// Returns each resource that lists the user as a manager, with the changes that end this.
pub(crate) fn revocations(
    context: &AdminContext,
    user: AccountId,
) -> Vec<(AccountId, Vec<Change>)> {
    let mut all = Vec::new();
    let mut filter =
        AccountFilter { kind: Some("resource"), limit: PAGE_SIZE, ..AccountFilter::default() };
    loop {
        let (page, _) = context.directory.list(&filter);
        if page.is_empty() {
            return all;
        }
        filter.offset += page.len();
        all.extend(page.iter().filter_map(|resource| revocation(context, resource, user)));
    }
}

fn revocation(
    context: &AdminContext,
    resource: &Account,
    user: AccountId,
) -> Option<(AccountId, Vec<Change>)> {
    let mut changed = resource.clone();
    let AccountKind::Resource(info) = &mut changed.kind else { return None };
    info.managers.remove(info.managers.iter().position(|manager| *manager == user)?);
    Some((resource.id, account::guarded_changes(context, resource, changed)))
}
