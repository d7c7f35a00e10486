//! The SORT command (RFC 5256), with extended results (RFC 5267). The store computes the order.

use std::fmt;

use posthouse_store::SortKey;

use super::{
    CommandError, ImapSession, OkResponse, ResponseOutput, ResponseStream, SessionBackend,
    call_until_complete,
    search::{EsearchResponse, SearchMatches, saved_result, write_numbers},
};
use crate::codec::SearchArgs;

impl<P: SessionBackend> ImapSession<P> {
    pub(super) async fn sort<W: ResponseStream>(
        &mut self,
        tag: &str,
        uid: bool,
        keys: Vec<SortKey>,
        search: SearchArgs,
        out: &mut ResponseOutput<W>,
    ) -> Result<OkResponse, CommandError> {
        let SearchMatches { uids, modseq } = self.find(uid, &search, out).await?;
        let (mailbox, folder) = self.require_selected()?;
        let client = self.client(mailbox);
        let sort = || client.sort(folder, uids.clone().into(), keys.clone());
        let sorted = call_until_complete(sort, out).await??;
        let options = search.options.unwrap_or_default();
        // MIN and MAX are the first and the last message in sort order (RFC 5267 §3.1).
        let min_max = [sorted.first().copied(), sorted.last().copied()];
        let modseq = self.result_modseq(modseq, options, min_max).await?;
        if options.save {
            self.view()?.saved_search = saved_result(&uids, options, min_max);
        }
        let result_numbers = if uid {
            sorted
        } else {
            let seq_map = self.load_seq_map().await?;
            sorted.into_iter().filter_map(|uid| seq_map.seq(uid)).collect()
        };
        if search.options.is_none() {
            out.writer.text("* SORT");
            write_numbers(result_numbers.into_iter(), modseq, out).await?;
        } else {
            let min_max = [result_numbers.first().copied(), result_numbers.last().copied()];
            let result =
                EsearchResponse { tag, uid, min_max, count: result_numbers.len() as u64, modseq };
            result.write(OrderedSequenceSet(&result_numbers), options, out);
        }
        Ok(OkResponse::ok())
    }
}

/// Formats numbers as a sequence set that preserves their order. Only ascending runs become ranges,
/// because clients read `5:3` as `3:5`.
struct OrderedSequenceSet<'a>(&'a [u32]);

impl fmt::Display for OrderedSequenceSet<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let runs = self.0.chunk_by(|a, b| a.checked_add(1) == Some(*b));
        for (at, run) in runs.enumerate() {
            let comma = if at > 0 { "," } else { "" };
            match run {
                [first, .., last] => write!(f, "{comma}{first}:{last}")?,
                _ => run.iter().try_for_each(|only| write!(f, "{comma}{only}"))?,
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ordered_sequence_set_preserves_order() {
        for (numbers, expected) in
            [(&[][..], ""), (&[5, 4, 3], "5,4,3"), (&[7, 1, 2, 3, 9, 8], "7,1:3,9,8")]
        {
            assert_eq!(OrderedSequenceSet(numbers).to_string(), expected);
        }
    }
}
