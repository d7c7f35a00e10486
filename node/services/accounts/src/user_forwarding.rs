//! The forwarding that an administrator sets for a user.

use std::{collections::BTreeMap, sync::Arc};

use posthouse_api_types::UserForwarding;
use posthouse_directory::{
    Account, AccountId, Change, Directory, Forwarding, Writes, name, note_write,
};
use uuid::Uuid;

use crate::{AccountError, AdminContext, account, aliases};

/// Returns a user's forwarding. While it is unreadable, no mail is forwarded.
pub fn view(directory: &Directory, user: AccountId) -> Option<UserForwarding> {
    let Forwarding { to, copy } = directory.get::<Forwarding>(user).ok()??;
    Some(UserForwarding { to, copy })
}

/// Maps the recipients of a user's forwarding whose accounts were deleted to their former addresses.
pub fn deleted_recipients(directory: &Directory, user: AccountId) -> BTreeMap<String, String> {
    let with_former = |to: String| {
        let former = directory.deleted_recipient(&to)?;
        Some((to, directory.full_address(&former)))
    };
    view(directory, user).unwrap_or_default().to.into_iter().filter_map(with_former).collect()
}

/// Replaces a user's forwarding, or turns it off if there are no recipients.
pub async fn set(
    context: &AdminContext,
    id: Uuid,
    input: &UserForwarding,
) -> Result<Arc<Account>, AccountError> {
    let user = account::find(context, "user", id)?;
    let wanted = validate(context, &user, input)?;
    if wanted.to.is_empty() && !input.to.is_empty() {
        return Err(AccountError::invalid(
            "to",
            "mail cannot be forwarded only to the user's own mailbox",
        ));
    }
    let directory = &context.directory;
    let known = view(directory, user.id).unwrap_or_default().to;
    let is_unknown = |to: &&String| {
        let hosted = directory.hosted_address(to, user.domain);
        hosted.is_some_and(|one| {
            context.caller.can_see(one.domain) && directory.address_owners(&one).is_empty()
        }) && (directory.resolve(to).targets.is_empty()
            || directory.deleted_recipient(to).is_some())
    };
    if let Some(to) = wanted.to.iter().filter(|to| !known.contains(to)).find(is_unknown) {
        return Err(AccountError::invalid("to", format!("no account has the address {to}")));
    }
    store(context, &user, wanted).await?;
    Ok(user)
}

/// Checks the caller's rights and the recipients, and returns the forwarding as it is stored. An
/// address of the user among the recipients stands for a copy.
pub fn validate(
    context: &AdminContext,
    user: &Account,
    input: &UserForwarding,
) -> Result<UserForwarding, AccountError> {
    account::check_can_modify(context, user)?;
    let directory = &context.directory;
    let mut wanted = UserForwarding { to: Vec::new(), copy: input.copy };
    for target in account::normalise_addresses(directory, user.domain, "to", &input.to)? {
        let mut to = account::qualified(directory, user.domain, &target);
        if name::split(&to).is_none() || name::is_wildcard(&to) {
            return Err(AccountError::invalid(
                "to",
                format!("{to:?} is not a valid email address"),
            ));
        }
        if directory.hosted_address(&to, user.domain).is_some() {
            to = name::canonical(&to);
        }
        if directory.is_address_of(user.id, &to) {
            wanted.copy = true;
        } else if !wanted.to.contains(&to) {
            wanted.to.push(to);
        }
    }
    let known = view(directory, user.id).unwrap_or_default().to;
    aliases::check_new_targets(context, "to", &wanted.to, &known)?;
    Ok(wanted)
}

/// Stores a forwarding that [`validate`] has returned.
pub async fn store(
    context: &AdminContext,
    user: &Account,
    wanted: UserForwarding,
) -> Result<(), AccountError> {
    let changes = changes(&context.directory, user, wanted);
    if changes.is_empty() {
        note_write(Writes::Unchanged);
    } else {
        context.directory.change(context.caller.actor.clone(), Change::All(changes)).await?;
    }
    Ok(())
}

/// Returns the changes that set the forwarding and write an audit entry. The list is empty if the
/// forwarding is unchanged.
pub(crate) fn changes(
    directory: &Directory,
    user: &Account,
    UserForwarding { to, copy }: UserForwarding,
) -> Vec<Change> {
    let wanted = (!to.is_empty()).then_some(Forwarding { to, copy });
    if directory.get::<Forwarding>(user.id).is_ok_and(|stored| stored == wanted) {
        return Vec::new();
    }
    let name = account::qualified_name(directory, user);
    let text = match &wanted {
        Some(Forwarding { to, copy }) => {
            let kept = if *copy { "with" } else { "without" };
            format!("forwarded the mail of {name} to {}, {kept} a copy", to.join(", "))
        }
        None => format!("turned off the forwarding of {name}"),
    };
    vec![Change::put_or_remove(user.id, wanted.as_ref()), Change::Audit(text)]
}
