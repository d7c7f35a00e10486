//! Translates the actions of a rule.

use posthouse_filter::rules::{Action, FileIntoTarget, UserRule};
use posthouse_store::Folder;

use super::{Invalid, mailboxes};
use crate::{
    ids::{FolderKey, FolderRef, Opaque},
    lookup::{mailbox_address, special_use},
    session::Session,
    xml::{Element, ElementExt, Xml, t},
};

/// Adds one child of `Actions` to a rule. `folders` are the user's own mail folders.
pub(super) fn parse(
    session: &Session,
    element: &Element,
    folders: &[Folder],
    rule: &mut UserRule,
) -> Result<(), Invalid> {
    let path = format!("Action:{}", element.local_name());
    let folder = || {
        let found = element.children().next().and_then(|id| target(session, id, folders));
        let text = "The folder must be a mail folder in your own mailbox.";
        let found = found.ok_or_else(|| Invalid::new(&path, "FolderDoesNotExist", text));
        found.map(|folder| folder.name.clone())
    };
    match element.local_name() {
        "CopyToFolder" => rule.actions.push(Action::Copy(folder()?)),
        "Delete" => rule.actions.push(Action::Delete),
        "MarkAsRead" => rule.actions.push(Action::Read),
        "MoveToFolder" => rule.actions.push(Action::Move(folder()?)),
        "RedirectToRecipients" => {
            let all = element.children().map(|one| one.text_of("EmailAddress").unwrap_or_default());
            rule.actions.extend(all.map(Action::Forward));
        }
        "StopProcessingRules" => rule.go_on = false,
        "ForwardToRecipients" | "ForwardAsAttachmentToRecipients" => {
            let text = "A rule can pass a message on only unchanged. Choose to redirect it.";
            return Err(Invalid::new(&path, "UnsupportedRule", text));
        }
        _ => return Err(Invalid::unsupported(&path)),
    }
    Ok(())
}

fn target<'a>(session: &Session, id: &Element, folders: &'a [Folder]) -> Option<&'a Folder> {
    let owner = session.account().id;
    if id.local_name() == "DistinguishedFolderId" {
        let purpose = special_use(id.attribute_named("Id")?)?;
        let is_own =
            mailbox_address(id).is_none_or(|one| session.account_named(&one) == Some(owner));
        return folders.iter().find(|one| is_own && one.purpose == purpose);
    }
    let id = FolderRef::of(id).ok().filter(|id| id.owner == owner)?;
    folders.iter().find(|one| id.key == FolderKey::Mail(one.id))
}

/// Returns `Actions`, or `None` if it cannot express the rule.
pub(super) fn render(session: &Session, rule: &UserRule, folders: &[Folder]) -> Option<Xml> {
    let owner = session.account().id;
    let file_into = |element: &'static str, name: &str| {
        let target = FileIntoTarget { name: name.trim().into(), special_use: None, create: true };
        let id = FolderRef { owner, key: FolderKey::Mail(target.find(folders)?.id) };
        Some(t(element).with(t("FolderId").attribute("Id", id.encode())))
    };
    let mut all = Vec::new();
    let mut recipients = Vec::new();
    for action in &rule.actions {
        match action {
            Action::Copy(name) => all.push(file_into("CopyToFolder", name)?),
            Action::Delete => all.push(t("Delete").text(true)),
            Action::Read => all.push(t("MarkAsRead").text(true)),
            Action::Move(name) => all.push(file_into("MoveToFolder", name)?),
            Action::Forward(address) => recipients.push(address.trim()),
            Action::Flag => return None,
        }
    }
    all.extend(mailboxes("RedirectToRecipients", recipients.into_iter()));
    all.extend((!rule.go_on).then(|| t("StopProcessingRules").text(true)));
    // The schema has each of these actions once, in alphabetical order.
    all.sort_by(|one, other| one.name.cmp(&other.name));
    all.is_sorted_by(|one, other| one.name != other.name).then(|| t("Actions").with_all(all))
}
