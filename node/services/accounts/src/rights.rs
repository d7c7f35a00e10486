//! Determines which administrative rights someone would gain by controlling an account.

use std::collections::HashSet;

use posthouse_directory::{Account, AccountFilter, AccountId, AccountKind, Directory, Rights};

use crate::AdminContext;

/// The number of groups that are read from the directory at a time.
const GROUPS_PER_PAGE: usize = 1000;

/// Returns the rights that someone would gain by controlling this account. Whoever controls a
/// group's membership gains the rights of all groups that contain it. Proxy authorisation and
/// archive search count as full rights, because they expose the mail of all domains.
pub(crate) fn effective_rights(context: &AdminContext, account: &Account) -> Rights {
    let rights = match account.kind {
        AccountKind::Group(_) => ancestor_groups(&context.directory, account.id).1,
        AccountKind::User(_) => context.directory.rights(account.id),
        _ => return Rights::None,
    };
    // Disabled groups count, because they can be enabled again.
    let groups = context.directory.memberships(account.id);
    let applies = |granted: &AccountId| *granted == account.id || groups.contains(granted);
    let can_impersonate = context.auth.proxies().iter().any(|(granted, _)| applies(granted));
    let can_search_archive =
        posthouse_archive::SearchRight::for_account(&context.directory, account.id).is_some();
    if can_impersonate || can_search_archive { Rights::Full } else { rights }
}

/// Returns the account together with all groups that contain it, including nested and disabled
/// ones, and the highest rights that these groups confer.
pub(crate) fn ancestor_groups(
    directory: &Directory,
    account: AccountId,
) -> (HashSet<AccountId>, Rights) {
    let mut groups = Vec::new();
    loop {
        let listing = AccountFilter {
            kind: Some("group"),
            offset: groups.len(),
            limit: GROUPS_PER_PAGE,
            ..AccountFilter::default()
        };
        let (page, _) = directory.list(&listing);
        if page.is_empty() {
            break;
        }
        groups.extend(page);
    }
    let mut ancestors = HashSet::from([account]);
    let mut rights = Rights::None;
    loop {
        let before = ancestors.len();
        for group in &groups {
            if let AccountKind::Group(info) = &group.kind
                && (ancestors.contains(&group.id)
                    || info.members.iter().any(|id| ancestors.contains(id)))
            {
                ancestors.insert(group.id);
                rights = rights.max(info.rights);
            }
        }
        if ancestors.len() == before {
            return (ancestors, rights);
        }
    }
}
