//! Lists the groups of a user, and the other mailboxes in which the user has rights.

use std::collections::BTreeSet;

use posthouse_api_types::{MailboxRightsView, Memberships, UserGroupView};
use posthouse_directory::{AccountId, AccountKind, Share};
use uuid::Uuid;

use crate::{AccountError, AdminContext, account};

pub fn of_user(context: &AdminContext, id: Uuid) -> Result<Memberships, AccountError> {
    let user = account::find(context, "user", id)?.id;
    Ok(Memberships { groups: groups(context, user), mailboxes: mailboxes(context, user) })
}

fn groups(context: &AdminContext, user: AccountId) -> Vec<UserGroupView> {
    let view = |id: AccountId| {
        let group = account::find(context, "group", id.0).ok()?;
        let AccountKind::Group(info) = &group.kind else { return None };
        Some(UserGroupView {
            id: id.0,
            name: group.display_name_or_login().to_owned(),
            mail: context.directory.address_of(&group).unwrap_or_default(),
            nested: !info.members.contains(&user),
            rights: info.rights.into(),
        })
    };
    let mut all: Vec<_> =
        context.directory.memberships(user).into_iter().filter_map(view).collect();
    all.sort_by_cached_key(|group| group.name.to_lowercase());
    all
}

fn mailboxes(context: &AdminContext, user: AccountId) -> Vec<MailboxRightsView> {
    let directory = &context.directory;
    let view = |id: AccountId| {
        let owner = directory.account(id).filter(|owner| context.caller.can_see(owner.domain))?;
        let access = directory.mailbox_access(user, id);
        Some(MailboxRightsView {
            id: id.0,
            name: owner.display_name_or_login().to_owned(),
            mail: directory.address_of(&owner).unwrap_or_default(),
            can_open: access.is_some(),
            all_folders: access.and_then(|access| access.access(Share::ALL)).map(Into::into),
            acts_for: directory.acts_for(user, id),
        })
    };
    let shared = directory.shared_with(user).into_iter().map(|access| access.owner);
    let owners: BTreeSet<_> = shared.chain(directory.delegators_of(user)).collect();
    let mut all: Vec<_> = owners.into_iter().filter_map(view).collect();
    all.sort_by_cached_key(|mailbox| mailbox.name.to_lowercase());
    all
}
