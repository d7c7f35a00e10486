//! Reports messages as junk or as wanted.

use posthouse_directory::{Actor, Change, DocumentSpace};
use posthouse_filter::rules::{SenderList, set_sender_list};
use posthouse_store::{FlagChange, Flags, MessageStructure, Uid};

use super::{change_flags, with_structure};
use crate::{ItemError, ItemSession, MailFolder, Result};

/// Removes the keyword of the opposite verdict, and sets that from which the spam filter learns. If
/// the messages are about to move into or out of Junk, the filter learns from the move instead.
pub async fn set_keyword(
    session: &ItemSession,
    folder: &MailFolder,
    uids: &[Uid],
    is_junk: bool,
    will_move: bool,
) -> Result<()> {
    let [old, new] = if is_junk { ["$NotJunk", "$Junk"] } else { ["$Junk", "$NotJunk"] };
    let flags = |keyword: &str| Flags { system: 0, keywords: vec![keyword.to_owned()] };
    change_flags(session, folder, uids, FlagChange::Remove, flags(old)).await?;
    if !will_move {
        change_flags(session, folder, uids, FlagChange::Add, flags(new)).await?;
    }
    Ok(())
}

/// Adds the authors of messages in the user's own mailbox to the user's block list as far as it has
/// room, or removes them. Local addresses are never added, because spam often forges them.
pub async fn block_authors(
    session: &ItemSession,
    folder: &MailFolder,
    uids: &[Uid],
    is_blocked: bool,
) -> Result<()> {
    if !folder.view.is_own() {
        return Ok(());
    }
    let messages = with_structure(session, folder, uids).await?;
    let (directory, user) = (&session.service.directory, session.account());
    let documents = session.documents(user.id);
    let stored = documents.load(DocumentSpace::SenderList).await?;
    let old: SenderList = stored.get(user.id.0).map_err(ItemError::conversion)?.unwrap_or_default();
    let mut list = old.clone();
    for author in messages.iter().filter_map(|(_, structure)| entry_for_author(structure)) {
        if !is_blocked {
            list.block.retain(|entry| *entry != author);
        } else if list.block.len() < SenderList::MAX
            && !list.block.contains(&author)
            && directory.address_owner(&author).is_none()
        {
            list.block.push(author);
        }
    }
    if list != old {
        list.block.sort_unstable();
        let address = directory.address_of(user).unwrap_or_default();
        let text = format!("set the block list of {address}: {} blocked", list.block.len());
        let changes = vec![set_sender_list(user.id.0, &list), Change::Audit(text)];
        documents.change(Actor::Account(user.id), Change::All(changes)).await?;
    }
    Ok(())
}

/// Returns `None` for an author such as `*@example.com`, whose entry would cover a whole domain.
fn entry_for_author(structure: &MessageStructure) -> Option<String> {
    let author = structure.envelope.from.first()?;
    let block = vec![format!("{}@{}", author.mailbox.as_ref()?, author.host.as_ref()?)];
    let entry = SenderList { allow: Vec::new(), block }.normalize(|_| false).ok()?.block.pop();
    entry.filter(|entry| entry.contains('@'))
}
