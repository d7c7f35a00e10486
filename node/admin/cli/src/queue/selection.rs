//! Lists and deletes the queued messages of a sender or for a domain.

use anyhow::{Result, bail, ensure};
use clap::Args;
use posthouse_api_types::{
    QueueAction, QueueBatch, QueueBatchResult, QueueEntry, ScheduledMessageList,
};
use posthouse_directory::name;

use super::QUEUE;
use crate::CliSession;

/// The limits of the API for one request.
const PAGE_SIZE: usize = 1_000;
const BATCH_SIZE: usize = 100;

#[derive(Debug, Args)]
pub struct QueueFilter {
    /// Only mail from this address or domain; `<>` selects bounces.
    #[arg(long)]
    sender: Option<String>,
    /// Only mail that waits for this domain. A message that also waits for another one is listed,
    /// but not deleted.
    #[arg(long)]
    domain: Option<String>,
}

fn is_in(address: &str, domain: &str) -> bool {
    let domain = domain.trim_start_matches('@');
    address.rsplit_once('@').is_some_and(|(_, host)| name::is_same(host, domain))
}

impl QueueFilter {
    fn matches(&self, entry: &QueueEntry) -> bool {
        let is_from = |sender: &str| {
            name::is_same(&entry.sender, sender.trim_matches(['<', '>']))
                || is_in(&entry.sender, sender)
        };
        let is_for = |domain| entry.recipients.iter().any(|to| is_in(&to.address, domain));
        self.sender.as_deref().is_none_or(is_from) && self.domain.as_deref().is_none_or(is_for)
    }

    fn covers_all_recipients(&self, entry: &QueueEntry) -> bool {
        let is_for = |domain| entry.recipients.iter().all(|to| is_in(&to.address, domain));
        self.domain.as_deref().is_none_or(is_for)
    }
}

/// Returns the matching messages and the length of the queue. With `complete`, all stores must respond.
async fn find(
    session: &CliSession,
    filter: &QueueFilter,
    complete: bool,
) -> Result<(Vec<QueueEntry>, usize)> {
    let (mut found, mut total, mut after) = (Vec::new(), 0, 0);
    loop {
        let path = format!("queue?limit={PAGE_SIZE}&after={after}&complete={complete}");
        let page = session.get_as::<Vec<QueueEntry>>(&path).await?.body;
        let next = page.last().map(|entry| entry.id).filter(|_| page.len() == PAGE_SIZE);
        total += page.len();
        found.extend(page.into_iter().filter(|entry| filter.matches(entry)));
        match next {
            Some(id) => after = id,
            None => return Ok((found, total)),
        }
    }
}

pub(super) async fn list(session: &CliSession, filter: &QueueFilter, limit: usize) -> Result<()> {
    let (mut found, total) = match find(session, filter, true).await {
        Ok(all) => all,
        Err(error) => {
            let partial = find(session, filter, false).await?;
            eprintln!("Warning: the list is incomplete: {error}");
            partial
        }
    };
    let matching = found.len();
    found.truncate(limit);
    session.print_rows(&serde_json::to_value(&found)?, &found, None, QUEUE)?;
    if matching > limit {
        eprintln!("Only {limit} of {matching} messages are listed. To see more, use --limit.");
    }
    if session.json {
        return Ok(());
    }
    if total > 0 {
        eprintln!("Messages in the queue: {total}.");
    }
    if let Ok(scheduled) = session.get_as::<ScheduledMessageList>("queue/scheduled").await
        && scheduled.total > 0
    {
        let total = scheduled.total;
        eprintln!("Scheduled messages: {total}. To list them, run: posthouse queue scheduled");
    }
    Ok(())
}

pub(super) async fn remove(
    session: &CliSession,
    mut ids: Vec<u64>,
    filter: &QueueFilter,
) -> Result<()> {
    let is_by_id = !ids.is_empty();
    if !is_by_id {
        let (found, _) = find(session, filter, true).await?;
        let covered = found.iter().filter(|entry| filter.covers_all_recipients(entry));
        ids = covered.map(|entry| entry.id).collect();
        if let kept @ 1.. = found.len() - ids.len() {
            eprintln!("Messages that also wait for other domains were kept: {kept}.");
        }
    }
    let mut all = QueueBatchResult::default();
    for ids in ids.chunks(BATCH_SIZE) {
        let batch = QueueBatch { action: QueueAction::Delete, ids: ids.to_vec() };
        let result = session.post_as::<QueueBatchResult>("queue/batch", &batch).await?.body;
        all.done += result.done;
        all.missing += result.missing;
        if let Some(error) = result.error {
            bail!("the removal stopped after {} messages: {error}", all.done);
        }
    }
    let QueueBatchResult { done, missing, .. } = all;
    ensure!(!is_by_id || missing == 0, "messages not in the queue: {missing}; removed: {done}");
    let text = format!("Messages removed from the queue: {done}.");
    session.override_changed(done > 0);
    session.print_state(&text, &serde_json::to_value(&all)?)
}
