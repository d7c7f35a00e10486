//! The Move operation, which moves a conversation within the mailbox of the destination.

use posthouse_items::{
    inbox_rules::RulesError,
    mail::{self, conversation, conversation_rule},
};
use posthouse_store::{FolderUse, Item};

use super::{ACTION_NOT_SUPPORTED, mail_folder};
use crate::{
    collection::MailFolder,
    error::{Error, Result},
    items::mail::parse_conversation_id,
    session::Session,
    wbxml::{Element, tags::item_operations as tags},
};

const NO_RULE: Error = Error::Status(ACTION_NOT_SUPPORTED);

/// Sent messages and drafts stay where they are.
pub(super) async fn execute(session: &Session, operation: &Element) -> Result<()> {
    let id = parse_conversation_id(operation.child(tags::ConversationId).ok_or(Error::Malformed)?)?;
    let target = mail_folder(session, operation.text_of(tags::DstFldId)).await?;
    target.check_writable()?;
    let is_target = |folder: &MailFolder| folder.folder.id == target.folder.id;
    let mut found = Vec::new();
    for folder in session.mail_folders(&target.view).await? {
        let stays = matches!(folder.folder.purpose, FolderUse::Sent | FolderUse::Drafts);
        if is_target(&folder) || (!stays && folder.check_writable().is_ok()) {
            let items = conversation::find(session, &folder, id).await?;
            found.push((folder, items));
        }
    }
    let example = found.iter().find_map(|(folder, items)| Some((folder, items.first()?)));
    let (folder, item) = example.ok_or(Error::NoSuchItem)?;
    // The rule comes first, so that nothing has been moved if it is refused.
    if operation.at(&[tags::Options, tags::MoveAlways]).is_some() {
        move_always(session, folder, item, &target).await?;
    }
    for (folder, items) in found.iter().filter(|(folder, _)| !is_target(folder)) {
        let uids: Vec<_> = items.iter().map(|item| item.uid).collect();
        mail::move_to(session, folder, &uids, &target).await?;
    }
    Ok(())
}

/// Makes the future messages in the conversation of `item` go to `target` (MS-ASCON §2.2.2.8).
async fn move_always(
    session: &Session,
    folder: &MailFolder,
    item: &Item,
    target: &MailFolder,
) -> Result<()> {
    if !target.view.is_own() {
        return Err(NO_RULE);
    }
    let rule = conversation_rule::rule_for(session, folder, item, target).await?.ok_or(NO_RULE)?;
    conversation_rule::save(session, rule).await.map_err(|error| match error {
        RulesError::Refused(_) => NO_RULE,
        RulesError::Failed(error) => error.into(),
    })
}
