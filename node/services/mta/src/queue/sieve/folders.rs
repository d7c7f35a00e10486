//! Finds or creates the folders that scripts name.

use posthouse_filter::rules::{FileIntoTarget, parse_special_use};
use posthouse_store::{
    DeliveryFolder, Flags, Folder, FolderUse, MailboxId, Refusal, Request, Response,
};

use crate::{mailboxes::create_mailboxes, queue::QueueContext};

impl QueueContext {
    pub(super) async fn folders(&self, mailbox: MailboxId) -> Result<Vec<Folder>, String> {
        for _ in 0..2 {
            match self.stores.request(Request::Folders { mailbox }).await {
                Ok(Response::Folders(folders)) => return Ok(folders),
                Ok(Response::Refused(Refusal::NoSuchMailbox(_))) => {
                    let created =
                        create_mailboxes(&self.stores, &self.directory, [mailbox].into_iter());
                    created.await.map_err(|error| error.to_string())?;
                }
                Ok(other) => return Err(format!("cannot read the mailbox: {other:?}")),
                Err(error) => return Err(error.to_string()),
            }
        }
        Err("cannot create the mailbox".to_owned())
    }

    /// Returns the folder and its name, or `None` if it neither exists nor can be created.
    pub(super) async fn resolve_folder(
        &self,
        mailbox: MailboxId,
        folders: &[Folder],
        wanted: &FileIntoTarget,
    ) -> Result<Option<(DeliveryFolder, String)>, String> {
        let existing = find(folders, wanted);
        if existing.is_some() || !wanted.create {
            return Ok(existing);
        }
        let purpose = wanted.special_use.as_deref().and_then(parse_special_use);
        let purpose = purpose.filter(|use_| folders.iter().all(|folder| folder.purpose != *use_));
        let (name, purpose) = (wanted.name.clone(), purpose.unwrap_or(FolderUse::None));
        match self.stores.request(Request::CreateFolder { mailbox, name, purpose }).await {
            Ok(Response::Folder(new)) => Ok(Some((DeliveryFolder::Folder(new.id), new.name))),
            // The name is invalid, or the folder was created concurrently.
            Ok(_) => Ok(find(&self.folders(mailbox).await?, wanted)),
            Err(error) => Err(error.to_string()),
        }
    }
}

fn find(folders: &[Folder], wanted: &FileIntoTarget) -> Option<(DeliveryFolder, String)> {
    let folder = wanted.find(folders)?;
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
