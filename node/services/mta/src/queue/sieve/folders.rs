//! Finds or creates the folders that scripts name.

use posthouse_directory::{AccountId, Actor};
use posthouse_filter::rules::{FileIntoTarget, parse_special_use};
use posthouse_mailbox::{MailboxBackend, MailboxError, MailboxView, MailboxWriter, NewFolder};
use posthouse_store::{CallError, DeliveryFolder, Flags, Folder, FolderUse, MailboxId, Refusal};

use crate::{mailboxes::create_mailboxes, queue::QueueContext};

impl QueueContext {
    pub(super) async fn folders(&self, mailbox: MailboxId) -> Result<Vec<Folder>, String> {
        for _ in 0..2 {
            match self.stores.mailbox(mailbox).folders().await {
                Ok(folders) => return Ok(folders),
                Err(CallError::Refused(Refusal::NoSuchMailbox(_))) => {
                    let created =
                        create_mailboxes(&self.stores, &self.directory, [mailbox].into_iter());
                    created.await.map_err(|error| error.to_string())?;
                }
                Err(error) => return Err(error.to_string()),
            }
        }
        Err("cannot create the mailbox".to_owned())
    }

    /// Returns the folder and its name, or `None` if it is read-only, or if it neither exists nor
    /// can be created.
    pub(super) async fn resolve_folder(
        &self,
        mailbox: MailboxId,
        folders: &[Folder],
        wanted: &FileIntoTarget,
    ) -> Result<Option<(DeliveryFolder, String)>, String> {
        let Some(owner) = self.directory.account(AccountId(mailbox.0)) else { return Ok(None) };
        let view = MailboxView::for_owner(owner);
        let existing = find(&view, folders, wanted);
        if existing.is_some() || !wanted.create {
            return Ok(existing);
        }
        let purpose = wanted.special_use.as_deref().and_then(parse_special_use);
        let purpose = purpose.filter(|use_| folders.iter().all(|folder| folder.purpose != *use_));
        let new = NewFolder { purpose: purpose.unwrap_or(FolderUse::None), ..NewFolder::default() };
        let backend = MailboxBackend::Node { directory: &self.directory, stores: &self.stores };
        let writer = MailboxWriter::new(backend, &view, Actor::System("mail rules".to_owned()));
        match writer.add_folder(&wanted.name, new).await {
            Ok(new) => Ok(Some((DeliveryFolder::Folder(new.folder.id), new.folder.name))),
            Err(MailboxError::Failed(error)) => Err(error.to_string()),
            // The name is not allowed, or the folder was created concurrently.
            Err(_) => Ok(find(&view, &self.folders(mailbox).await?, wanted)),
        }
    }
}

fn find(
    view: &MailboxView,
    folders: &[Folder],
    wanted: &FileIntoTarget,
) -> Option<(DeliveryFolder, String)> {
    let folder = wanted.find(folders).filter(|folder| view.may_write(folder))?;
    // Message tracking and the calendar recognise junk by this destination.
    let destination = match folder.purpose {
        FolderUse::Junk if wanted.special_use.is_some() => {
            DeliveryFolder::SpecialUse(FolderUse::Junk)
        }
        _ => DeliveryFolder::Folder(folder.id),
    };
    Some((destination, folder.name.clone()))
}

/// Parses flag names. Invalid ones are ignored (RFC 5232 §2).
pub(super) fn parse_flags(names: &[String]) -> Flags {
    let is_atom = |c: char| c.is_ascii_graphic() && !"(){%*\"\\]".contains(c);
    let mut flags = Flags::default();
    for name in names.iter().flat_map(|names| names.split_ascii_whitespace()) {
        match name.to_ascii_lowercase().as_str() {
            "\\seen" => flags.system |= Flags::SEEN,
            "\\answered" => flags.system |= Flags::ANSWERED,
            "\\flagged" => flags.system |= Flags::FLAGGED,
            "\\deleted" => flags.system |= Flags::DELETED,
            "\\draft" => flags.system |= Flags::DRAFT,
            keyword
                if !keyword.chars().all(is_atom) || keyword.len() > Flags::MAX_KEYWORD_BYTES => {}
            _ => flags.keywords.push(name.to_owned()),
        }
    }
    flags.keywords.truncate(Flags::MAX_KEYWORDS);
    flags
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_flags_are_ignored() {
        let flags = parse_flags(&["\\seen $Work".into(), "\\Recent a(b Büro x*".into()]);
        assert_eq!(flags, Flags { system: Flags::SEEN, keywords: vec!["$Work".into()] });
    }
}
