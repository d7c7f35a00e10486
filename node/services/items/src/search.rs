//! Searches mail.

pub mod keywords;

use posthouse_store::{CallError, Email, EmailQuery, FolderScope, Item};

use crate::{ItemSession, MailFolder, Result};

/// The maximum number of times that a query is sent while the store reports it as unfinished.
const MAX_ROUNDS: usize = 6;

/// Returns one page of the matching messages, and their total number if the query asks for it. The
/// folders must be in one mailbox. The items have no modseq.
pub async fn run_query(
    session: &ItemSession,
    folders: &[MailFolder],
    query: EmailQuery,
) -> Result<(Vec<(MailFolder, Item)>, u64)> {
    let Some(first) = folders.first() else { return Ok((Vec::new(), 0)) };
    let scope = FolderScope::Only(folders.iter().map(|one| one.folder.id).collect());
    let emails = first.view.emails(&session.service.stores, scope);
    let mut round = 0;
    let found = loop {
        round += 1;
        match emails.query(query.clone()).await {
            Err(CallError::Refused(refusal)) if refusal.is_unfinished() && round < MAX_ROUNDS => {}
            result => break result?.value,
        }
    };
    let ids = found.ids.iter().map(|(id, _)| *id).collect();
    let hit = |Email { folder, uid, flags, received, size, body, .. }| {
        let folder = folders.iter().find(|one| one.folder.id == folder)?.clone();
        Some((folder, Item { uid, modseq: 0, flags, received, size, body, structure: None }))
    };
    let hits = emails.get(ids, false).await?.value.into_iter().filter_map(hit);
    Ok((hits.collect(), found.total.unwrap_or(0)))
}
