//! The SEARCH command, with plain, extended (RFC 4731) and saved (RFC 5182) results.

use posthouse_store::{CallError, ItemParts, Query, Refusal};

use super::{
    CommandError, ImapSession, OkResponse, ResponseOutput, ResponseStream, SessionBackend,
    call_until_complete, query,
};
use crate::codec::{RangeSet, SearchArgs, SearchOptions};

/// The number of messages in the first batch of a search that reads message content.
const INITIAL_BATCH_SIZE: u32 = 250;
/// The target duration of one batch. Longer batches delay this client and other users.
const TARGET_BATCH_MILLIS: u64 = 1_000;
/// The interval between progress responses to the client.
const PROGRESS_INTERVAL_MILLIS: u64 = 10_000;

pub(super) struct SearchMatches {
    pub(super) uids: RangeSet,
    /// The highest modseq of the matches, if the criteria contain a MODSEQ key.
    pub(super) modseq: Option<u64>,
}

impl<P: SessionBackend> ImapSession<P> {
    pub(super) async fn search<W: ResponseStream>(
        &mut self,
        tag: &str,
        uid: bool,
        search: SearchArgs,
        out: &mut ResponseOutput<W>,
    ) -> Result<OkResponse, CommandError> {
        let SearchMatches { uids, modseq } = self.find(uid, &search, out).await?;
        let options = search.options.unwrap_or_default();
        let min_max = [uids.first(), uids.last()];
        let modseq = self.result_modseq(modseq, options, min_max).await?;
        let result_numbers =
            if uid { uids.clone() } else { self.load_seq_map().await?.seqs_of(&uids) };
        match search.options {
            None if !self.enabled.rev2 => {
                out.writer.text("* SEARCH");
                write_numbers(result_numbers.iter(), modseq, out).await?;
            }
            options => {
                let all = SearchOptions { all: true, ..SearchOptions::default() };
                let min_max = [result_numbers.first(), result_numbers.last()];
                let result =
                    EsearchResponse { tag, uid, min_max, count: result_numbers.count(), modseq };
                result.write(&result_numbers, options.unwrap_or(all), out);
            }
        }
        if options.save {
            self.view()?.saved_search = saved_result(&uids, options, min_max);
        }
        Ok(OkResponse::ok())
    }

    /// Returns the matching UIDs. A failed search with SAVE clears the saved result
    /// (RFC 5182 §2.1).
    pub(super) async fn find<W: ResponseStream>(
        &mut self,
        uid: bool,
        search: &SearchArgs,
        out: &mut ResponseOutput<W>,
    ) -> Result<SearchMatches, CommandError> {
        self.enabled.condstore |= search.uses_modseq;
        let found = self.run_search(search, out).await;
        if found.is_err() && search.options.is_some_and(|options| options.save) {
            self.view()?.saved_search = RangeSet::default();
        }
        let (mut uids, modseq) = found?;
        if !uid {
            // A message that has not been reported to the client yet has no sequence number, so it
            // is left out of the result.
            uids = uids.intersect(self.load_seq_map().await?.uids());
        }
        Ok(SearchMatches {
            uids,
            modseq: Some(modseq).filter(|modseq| search.uses_modseq && *modseq > 0),
        })
    }

    async fn run_search<W: ResponseStream>(
        &mut self,
        search: &SearchArgs,
        out: &mut ResponseOutput<W>,
    ) -> Result<(RangeSet, u64), CommandError> {
        let query = self.build_query(&search.key).await?;
        if query::needs_message_content(&query) || query::is_expensive(&query) {
            return self.search_in_batches(query, out).await;
        }
        let (mailbox, folder) = self.require_selected()?;
        let client = self.client(mailbox);
        let result = call_until_complete(|| client.search(folder, query.clone()), out).await?;
        match result {
            Ok(found) => Ok((found.uids.into(), found.modseq)),
            // The store would have to read too many messages for one request, so the search is
            // split into batches.
            Err(CallError::Refused(Refusal::Limit(_))) => self.search_in_batches(query, out).await,
            Err(error) => Err(error.into()),
        }
    }

    /// Searches the folder in batches until the search completes or the client disconnects.
    async fn search_in_batches<W: ResponseStream>(
        &mut self,
        query: Query,
        out: &mut ResponseOutput<W>,
    ) -> Result<(RangeSet, u64), CommandError> {
        let (mailbox, folder) = self.require_selected()?;
        let known = self.load_seq_map().await?.uids().clone();
        let all = known.count().max(1);
        let (mut found, mut highest, mut size) = (RangeSet::default(), 0, INITIAL_BATCH_SIZE);
        let (mut from, mut last_progress) = (1, self.backend.now().0);
        loop {
            if out.stream.is_disconnected().await {
                return Err(CommandError::Closed);
            }
            let started = self.backend.now().0;
            if started.saturating_sub(last_progress) >= PROGRESS_INTERVAL_MILLIS {
                let done = known.intersect(&RangeSet::span(1, from - 1)).count() * 100 / all;
                out.writer.untagged(format_args!("OK still searching, {done} % done"));
                out.flush().await?;
                last_progress = started;
            }
            // The last batch has no upper UID bound, so that it also covers messages that have not
            // been reported to the client yet.
            let last = batch_end_uid(&known, from, size);
            let batch_query = Query::Uids(RangeSet::span(from, last.unwrap_or(u32::MAX)).into());
            let batch_query = Query::And(vec![batch_query, query.clone()]);
            let client = self.client(mailbox);
            let search = || client.search(folder, batch_query.clone());
            let batch = match call_until_complete(search, out).await? {
                // The batch exceeded the store's time limit, so it is retried with fewer messages.
                Err(CallError::Refused(Refusal::Limit(_))) if size > 1 => {
                    size = (size / 8).max(1);
                    continue;
                }
                result => result?,
            };
            found = found.union(&batch.uids.into());
            highest = highest.max(batch.modseq);
            let Some(next) = last.and_then(|last| last.checked_add(1)) else { break };
            from = next;
            size = match self.backend.now().0.saturating_sub(started) {
                elapsed if elapsed < TARGET_BATCH_MILLIS / 16 => size.saturating_mul(8),
                elapsed if elapsed < TARGET_BATCH_MILLIS / 2 => size.saturating_mul(2),
                elapsed if elapsed > TARGET_BATCH_MILLIS * 2 => (size / 2).max(1),
                _ => size,
            };
        }
        Ok((found, highest))
    }

    /// Returns the MODSEQ value of a result. With only MIN or MAX, it is the highest modseq of the
    /// returned messages (RFC 4731 §3.2).
    pub(super) async fn result_modseq(
        &mut self,
        highest: Option<u64>,
        options: SearchOptions,
        [first, last]: [Option<u32>; 2],
    ) -> Result<Option<u64>, CommandError> {
        if highest.is_none() || options.all || options.count || !(options.min || options.max) {
            return Ok(highest);
        }
        let returned = [first.filter(|_| options.min), last.filter(|_| options.max)];
        let mut returned: Vec<u32> = returned.into_iter().flatten().collect();
        returned.sort_unstable();
        let (items, _) =
            self.load_items(returned.into_iter().collect(), ItemParts::default(), 0).await?;
        Ok(items.iter().map(|item| item.modseq).max())
    }
}

/// Returns the UID at which a batch of `size` messages that starts at `from` ends. Returns `None`
/// for the last batch.
fn batch_end_uid(known: &RangeSet, from: u32, size: u32) -> Option<u32> {
    let rest = known.intersect(&RangeSet::span(from, u32::MAX));
    let mut remaining = size.max(1);
    for (first, last) in rest.as_slice() {
        let count = last - first + 1;
        if count >= remaining {
            let end = first + remaining - 1;
            return rest.last().filter(|last| *last > end).map(|_| end);
        }
        remaining -= count;
    }
    None
}

/// Returns the UIDs that SAVE stores as the saved search result, `$` (RFC 5182 §2.4).
pub(super) fn saved_result(
    uids: &RangeSet,
    options: SearchOptions,
    min_max: [Option<u32>; 2],
) -> RangeSet {
    if options.all || options.count || !(options.min || options.max) {
        return uids.clone();
    }
    let [first, last] = min_max;
    let min_max = [first.filter(|_| options.min), last.filter(|_| options.max)];
    RangeSet::new(min_max.into_iter().flatten().map(|uid| (uid, uid)).collect())
}

/// Writes the numbers, the MODSEQ and the line ending of a plain SEARCH or SORT response.
pub(super) async fn write_numbers<W: ResponseStream>(
    found: impl Iterator<Item = u32>,
    modseq: Option<u64>,
    out: &mut ResponseOutput<W>,
) -> Result<(), CommandError> {
    for number in found {
        out.writer.bytes(b" ").number(number);
        out.flush_if_full().await?;
    }
    if let Some(modseq) = modseq {
        out.writer.text(format_args!(" (MODSEQ {modseq})"));
    }
    out.writer.text("\r\n");
    Ok(())
}

/// The data of an ESEARCH response, except for the list of all matches.
pub(super) struct EsearchResponse<'a> {
    pub(super) tag: &'a str,
    pub(super) uid: bool,
    /// The first and the last match.
    pub(super) min_max: [Option<u32>; 2],
    pub(super) count: u64,
    pub(super) modseq: Option<u64>,
}

impl EsearchResponse<'_> {
    pub(super) fn write<W: ResponseStream>(
        &self,
        all: impl std::fmt::Display,
        options: SearchOptions,
        out: &mut ResponseOutput<W>,
    ) {
        if !(options.min || options.max || options.all || options.count) {
            // SAVE alone produces no ESEARCH response.
            return;
        }
        let w = &mut out.writer;
        w.text("* ESEARCH (TAG ");
        w.string(self.tag);
        w.text(if self.uid { ") UID" } else { ")" });
        if let [Some(first), Some(last)] = self.min_max {
            if options.min {
                w.text(" MIN ").text(first);
            }
            if options.max {
                w.text(" MAX ").text(last);
            }
            if options.all {
                w.text(" ALL ").text(all);
            }
        }
        if options.count {
            w.text(" COUNT ").text(self.count);
        }
        if let Some(modseq) = self.modseq {
            w.text(" MODSEQ ").text(modseq);
        }
        w.text("\r\n");
    }
}

#[cfg(test)]
mod tests;
