//! Leaves out the messages and events that an administrator has removed from all mailboxes.

use super::{MailboxContext, write::PendingItem};
use crate::restore::RestoreError;

pub(super) const NOTE: &str = "messages that were removed from all mailboxes are not restored, \
    and neither are their events. Undo the removal to get them back";

/// Fetches the messages that may have been removed, so that a preview need not read all others.
pub(super) async fn fetch_suspects(
    context: &MailboxContext<'_>,
    pending: &mut [PendingItem<'_>],
) -> Result<(), RestoreError> {
    let mut addresses = Vec::new();
    for one in pending.iter().filter(|one| one.current.is_none() && one.saved.object.is_none()) {
        if context.removed.has_similar_message(one.saved.item.received, &one.saved.subject) {
            addresses.push(one.saved.address());
        }
    }
    if !addresses.is_empty() {
        let bodies = context.repository.bodies(&addresses).await?;
        for one in pending {
            one.bytes = bodies.get(&one.saved.address()).cloned();
        }
    }
    Ok(())
}

/// Drops the removed items from `pending`, and returns whether there were any.
pub(super) fn leave_out(context: &MailboxContext<'_>, pending: &mut Vec<PendingItem<'_>>) -> bool {
    let (removed, mailbox) = (&context.removed, context.target.saved.id);
    let count = pending.len();
    pending.retain(|one| match &one.saved.object {
        Some(row) => !removed.has_event(mailbox, &row.facts.ident, one.saved.item.received),
        None => !one.bytes.as_ref().is_some_and(|message| removed.has_message(message)),
    });
    pending.len() < count
}
