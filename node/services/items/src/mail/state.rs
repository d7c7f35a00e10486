//! The read state, follow-up flag, categories and last verb of a message.

use posthouse_exchange::message::{MessageState, ResponseKind, StatePatch};
use posthouse_mailbox::FlagUpdate;
use posthouse_store::{FlagChange, Flags, Request, RequestId, Uid};

use crate::{ItemSession, MailFolder, Result};

/// The keyword that a message has for a moment when its change is announced.
const CHANGE_MARK: &str = "$PropertiesChanged";

pub fn state_of(flags: &Flags) -> MessageState {
    let has = |bit: u8| flags.system & bit != 0;
    MessageState {
        is_read: has(Flags::SEEN),
        is_flagged: has(Flags::FLAGGED),
        is_answered: has(Flags::ANSWERED),
        keywords: flags.keywords.clone(),
    }
}

/// Converts a state to flags. A category whose keyword is too long for the store is left out, so
/// that the rest of the change takes effect.
pub fn to_flags(state: MessageState) -> Flags {
    let MessageState { is_read, is_flagged, is_answered, mut keywords } = state;
    keywords.retain(|keyword| keyword.len() <= Flags::MAX_KEYWORD_BYTES);
    let bits =
        [(is_read, Flags::SEEN), (is_flagged, Flags::FLAGGED), (is_answered, Flags::ANSWERED)];
    Flags { system: bits.iter().filter(|(is_set, _)| *is_set).map(|(_, bit)| bit).sum(), keywords }
}

/// Returns the flags that a patch sets and those that it clears, on a message with `flags`.
fn flag_changes(patch: &StatePatch, flags: &Flags) -> (Flags, Flags) {
    let change = patch.change(&flags.keywords);
    (to_flags(change.set), to_flags(change.clear))
}

/// Returns `flags` after a patch.
pub fn patched_flags(patch: &StatePatch, mut flags: Flags) -> Flags {
    let (set, clear) = flag_changes(patch, &flags);
    flags.system = (flags.system | set.system) & !clear.system;
    flags.keywords.retain(|keyword| !clear.keywords.contains(keyword));
    flags.keywords.extend(set.keywords);
    flags
}

/// Applies a patch to a stored message. A repeated call does not undo what another client has
/// changed since the first attempt.
pub async fn change_state(
    session: &ItemSession,
    folder: &MailFolder,
    uid: Uid,
    patch: &StatePatch,
    operation: u128,
) -> Result<()> {
    folder.check_writable()?;
    let (set, clear) = flag_changes(patch, &folder.item(session, uid).await?.flags);
    for (step, change, flags) in
        [("clear", FlagChange::Remove, clear), ("set", FlagChange::Add, set)]
    {
        if flags != Flags::default() {
            let request_id = Some(RequestId(session.step_id(operation, step)));
            let update = FlagUpdate { request_id, ..FlagUpdate::new(change, flags) };
            session.mail_writer(&folder.view).change_flags(&folder.folder, &[uid], update).await?;
        }
    }
    Ok(())
}

/// Changes the flags of any number of messages. UIDs that do not exist are ignored.
pub async fn change_flags(
    session: &ItemSession,
    folder: &MailFolder,
    uids: &[Uid],
    change: FlagChange,
    flags: Flags,
) -> Result<()> {
    folder.check_writable()?;
    for batch in uids.chunks(Request::MAX_ITEMS_PER_WRITE) {
        let update = FlagUpdate::new(change, flags.clone());
        session.mail_writer(&folder.view).change_flags(&folder.folder, batch, update).await?;
    }
    Ok(())
}

/// Makes clients read a message again whose [client data](crate::client_data) has changed.
/// Synchronisation reports only changes of flags, and the store ignores a write that changes none.
pub async fn announce_change(session: &ItemSession, folder: &MailFolder, uid: Uid) -> Result<()> {
    for change in [FlagChange::Add, FlagChange::Remove] {
        let flags = Flags { system: 0, keywords: vec![CHANGE_MARK.to_owned()] };
        change_flags(session, folder, &[uid], change, flags).await?;
    }
    Ok(())
}

/// Marks a message as answered or forwarded, unless the user may only read its folder.
pub async fn mark_responded(
    session: &ItemSession,
    folder: &MailFolder,
    uid: Uid,
    kind: ResponseKind,
) -> Result<()> {
    if folder.check_writable().is_err() {
        return Ok(());
    }
    let flags = match kind {
        ResponseKind::Reply => Flags { system: Flags::ANSWERED, keywords: Vec::new() },
        ResponseKind::Forward => {
            Flags { system: 0, keywords: vec![MessageState::FORWARDED.into()] }
        }
    };
    change_flags(session, folder, &[uid], FlagChange::Add, flags).await
}
