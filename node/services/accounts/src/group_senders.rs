//! Sender restrictions of groups.

use posthouse_api_types::Senders;
use posthouse_directory::{Account, Change, Directory, SenderRestrictions};

use crate::{AccountError, AdminContext, account::qualified_name};

/// Returns who may send mail to a group. A stored restriction that cannot be decoded is reported as
/// [`Senders::Some`], so that it is replaced only if the administrator selects another value.
pub fn for_group(directory: &Directory, group: &Account) -> Senders {
    let restrictions = directory.sender_restrictions(group.id);
    restrictions.map_or(Senders::Some, |restrictions| from_restrictions(group, &restrictions))
}

fn from_restrictions(group: &Account, writers: &SenderRestrictions) -> Senders {
    match (writers.authenticated_only, writers.only.as_deref(), writers.never.as_slice()) {
        (false, None, []) => Senders::Anyone,
        (true, None, []) => Senders::Inside,
        (_, Some([only]), []) if *only == group.id => Senders::Members,
        _ => Senders::Some,
    }
}

/// Returns the changes that set this restriction and write an audit entry. The list is empty if
/// the restriction is unchanged.
pub(crate) fn set(
    senders: Senders,
    context: &AdminContext,
    group: &Account,
) -> Result<Vec<Change>, AccountError> {
    let local_setting = context.directory.local_sender_restrictions(group.id);
    let (writers, text) = match senders {
        Senders::Directory if local_setting == Ok(None) => return Ok(Vec::new()),
        now if now == for_group(&context.directory, group) => return Ok(Vec::new()),
        Senders::Directory => (None, "as defined in the directory"),
        Senders::Anyone => (Some(SenderRestrictions::default()), "everybody"),
        Senders::Inside => (
            Some(SenderRestrictions { authenticated_only: true, ..SenderRestrictions::default() }),
            "authenticated users",
        ),
        Senders::Members => (
            Some(SenderRestrictions {
                only: Some(vec![group.id]),
                ..SenderRestrictions::default()
            }),
            "group members",
        ),
        Senders::Some => {
            let text = "only a directory can define individual senders: use anyone, inside, \
                members or directory";
            return Err(AccountError::invalid("senders", text));
        }
    };
    let text = format!(
        "set the allowed senders of the group {}: {text}",
        qualified_name(&context.directory, group)
    );
    Ok(vec![SenderRestrictions::set(group.id, writers.as_ref()), Change::Audit(text)])
}
