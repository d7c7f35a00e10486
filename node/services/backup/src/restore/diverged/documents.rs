//! Restores the rules and settings of one mailbox.

use std::collections::HashMap;

use posthouse_directory::{AccountId, Change, DocumentSpace};
use posthouse_documents::MailboxDocuments;
use posthouse_filter::rules::{StoredScript, user_scripts};
use posthouse_store::{DocumentKeys, DocumentRow, MailboxId};

use super::{DivergedReport, Restore, Result};
use crate::restore::{
    jobs::system_actor,
    live::LiveMailbox,
    settings::{remove_recipients, stop_forwards},
};

/// What users and teams write. Clients renew their own state. The authors precede the rules, which
/// would otherwise count as the owner's for a moment.
const SPACES: [DocumentSpace; 10] = [
    DocumentSpace::RuleAuthor,
    DocumentSpace::SieveScript,
    DocumentSpace::SenderList,
    DocumentSpace::Identity,
    DocumentSpace::Preferences,
    DocumentSpace::WorkingHours,
    DocumentSpace::InternetCalendar,
    DocumentSpace::TeamSetting,
    DocumentSpace::ConversationNote,
    DocumentSpace::MessageAuthor,
];

/// Returns the rows of a space by their keys without the owner's id.
async fn rows(
    live: &LiveMailbox<'_>,
    space: DocumentSpace,
) -> Result<HashMap<Vec<u8>, DocumentRow>> {
    let owner = live.mailbox.0.as_bytes();
    let rows = live.client().documents(space.key(), &DocumentKeys::Prefix(owner.to_vec())).await?;
    Ok(rows.into_iter().map(|mut row| (row.key.split_off(owner.len()), row)).collect())
}

impl Restore<'_> {
    /// Writes the documents that the current mailbox lacks, or has in an earlier version.
    pub(super) async fn documents(&self, id: MailboxId, report: &mut DivergedReport) -> Result<()> {
        let (source, target) = (LiveMailbox::detached(&self.copy, id), self.target(id).await);
        let owner = AccountId(target.mailbox.0);
        if self.directory.account(owner).is_none() {
            return Ok(());
        }
        let documents = MailboxDocuments::new(self.directory, &self.stores, owner);
        for space in SPACES {
            let current = rows(&target, space).await?;
            let mut saved = Vec::from_iter(rows(&source, space).await?);
            // A script can become active only after the formerly active one has ceased to be.
            saved.sort_by_key(|(_, row)| script_of(space, row).is_some_and(|script| script.active));
            let scripts = Vec::from_iter(saved.iter().filter_map(|(_, row)| script_of(space, row)));
            for (key, row) in saved {
                let Some(text) = row.value else { continue };
                let text = match current.get(&key) {
                    Some(own) if own.written >= row.written => continue,
                    Some(own) if own.value.as_ref() == Some(&text) => continue,
                    Some(_) => text,
                    None => without_recipients(space, text, &scripts),
                };
                let value = Some(keeping_active_script(documents, space, text).await?);
                let key = [owner.0.as_bytes().as_slice(), &key].concat();
                documents.change(system_actor(), Change::PutDocument { space, key, value }).await?;
                report.restored += 1;
            }
        }
        Ok(())
    }
}

fn script_of(space: DocumentSpace, row: &DocumentRow) -> Option<StoredScript> {
    serde_json::from_str(row.value.as_ref().filter(|_| space == DocumentSpace::SieveScript)?).ok()
}

/// A document that the mailbox lacks may have been deleted on purpose, so it must send no mail
/// elsewhere, not even through one of the `scripts` that it includes.
fn without_recipients(space: DocumentSpace, text: String, scripts: &[StoredScript]) -> String {
    let changed = match space {
        DocumentSpace::SieveScript => {
            serde_json::from_str(&text).and_then(|script: StoredScript| {
                let mut all =
                    Vec::from_iter(scripts.iter().filter(|one| one.name != script.name).cloned());
                all.push(script);
                stop_forwards(&mut all);
                serde_json::to_string(&all.last())
            })
        }
        DocumentSpace::Identity => serde_json::from_str(&text).and_then(|mut identity| {
            remove_recipients(&mut identity);
            serde_json::to_string(&identity)
        }),
        _ => return text,
    };
    changed.unwrap_or(text)
}

/// Only one script can be active.
async fn keeping_active_script(
    documents: MailboxDocuments<'_>,
    space: DocumentSpace,
    text: String,
) -> Result<String> {
    let script = serde_json::from_str::<StoredScript>(&text).ok();
    let Some(mut script) = script.filter(|_| space == DocumentSpace::SieveScript) else {
        return Ok(text);
    };
    let others = user_scripts(documents).await?;
    script.active &= !others.iter().any(|other| other.active && other.name != script.name);
    Ok(serde_json::to_string(&script).unwrap_or(text))
}
