//! Keeps the mail of a mailbox on hold that none of its folders receives.

use std::time::Duration;

use posthouse_directory::Directory;
use posthouse_store::{CallError, CallResult, FolderUse, MailboxId, Message, Refusal, Stores};

use crate::mailboxes::create_mailboxes;

/// The timeout for one store, which is longer than a leader election.
const STORE_TIMEOUT: Duration = Duration::from_secs(4);

/// Keeps a message in each of the mailboxes that is on hold. `origin` is Inbox or Sent. A caller
/// that gets an error must neither send nor discard the message.
pub(crate) async fn preserve(
    stores: &Stores,
    directory: &Directory,
    (mailboxes, origin): (Vec<MailboxId>, FolderUse),
    message: &Message,
) -> CallResult<()> {
    for mailbox in mailboxes {
        if !stores.preserves(mailbox) {
            continue;
        }
        let stores = stores.with_timeout(STORE_TIMEOUT);
        let client = stores.mailbox(mailbox);
        match client.preserve(origin, message.clone()).await {
            Err(CallError::Refused(Refusal::NoSuchMailbox(_))) => {
                create_mailboxes(&stores, directory, std::iter::once(mailbox)).await?;
                client.preserve(origin, message.clone()).await?;
            }
            result => result?,
        }
    }
    Ok(())
}
