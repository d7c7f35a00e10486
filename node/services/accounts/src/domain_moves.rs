//! The rules for moving an account to another mail domain. `address_edits` moves its addresses.

use posthouse_api_types::InvalidField;
use posthouse_directory::{
    Account, AccountKind, AccountOrigin, Change, DomainId, GroupFolder, LeaverMail, MailingList,
    Rights,
};

use crate::{AccountError, AdminContext, account, rights::effective_rights};

/// Checks that the account can move, and returns the changes that follow the move. The caller must
/// see both domains.
pub(crate) fn plan(
    context: &AdminContext,
    account: &Account,
    domain: DomainId,
) -> Result<Vec<Change>, AccountError> {
    check(context, account)?;
    let directory = &context.directory;
    let mut changes = Vec::new();
    // A name without a domain would come to mean somebody else.
    if let Some(LeaverMail::Forward { to, copy }) = directory.leaver_mail(account.id)?
        && !to.contains('@')
    {
        let to = account::qualified(directory, account.domain, &to);
        changes.push(LeaverMail::set(account.id, Some(&LeaverMail::Forward { to, copy })));
    }
    // The directory adds this condition itself for a local user.
    if account.user().is_some() && account.origin != AccountOrigin::Local {
        let max = directory.domain_limits(domain)?.max_users;
        changes.extend(max.map(|max| Change::IfUsersAtMost { domain, max }));
    }
    Ok(changes)
}

fn check(context: &AdminContext, account: &Account) -> Result<(), InvalidField> {
    let directory = &context.directory;
    let refuse = |text: &str, remedy: &str| Err(InvalidField::new("domain", text).remedy(remedy));
    if matches!(account.kind, AccountKind::Alias(_) | AccountKind::Contact(_))
        || account.is_public()
        || directory.contains::<MailingList>(account.id)
    {
        return refuse(
            "only users, shared mailboxes, groups, rooms and equipment can move to another domain",
            "Create it again in the other domain.",
        );
    }
    if directory.contains::<GroupFolder>(account.id) {
        return refuse(
            "the group delivers to a public folder of its domain",
            "Remove the public folder from the group first.",
        );
    }
    if effective_rights(context, account) == Rights::OwnDomain {
        return refuse(
            "the account has the role of a domain administrator, which would move with it",
            "Remove the role, or the membership that confers it, first.",
        );
    }
    Ok(())
}
