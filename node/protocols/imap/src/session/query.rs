//! Converts search keys to store queries.

use posthouse_store::Query;

use super::{CommandError, ImapSession, SessionBackend};
use crate::codec::{ResponseCode, SearchKey};

impl<P: SessionBackend> ImapSession<P> {
    /// Builds the query for a search key and checks it against the store's limits.
    pub(super) async fn build_query(&mut self, key: &SearchKey) -> Result<Query, CommandError> {
        if needs_seq_map(key) {
            self.load_seq_map().await?;
        }
        let query = self.convert_key(key)?;
        let mut nodes = 0;
        if depth(&query, &mut nodes) > Query::MAX_DEPTH || nodes > Query::MAX_NODES {
            return Err(CommandError::no(ResponseCode::Limit, "the search is too complex"));
        }
        Ok(query)
    }

    fn convert_key(&mut self, key: &SearchKey) -> Result<Query, CommandError> {
        Ok(match key {
            SearchKey::All => Query::All,
            SearchKey::And(keys) => {
                let mut all = Vec::new();
                for key in keys {
                    match self.convert_key(key)? {
                        Query::And(inner) => all.extend(inner),
                        query => all.push(query),
                    }
                }
                Query::And(all)
            }
            SearchKey::Or(keys) => {
                let mut any = Vec::new();
                for key in keys {
                    match self.convert_key(key)? {
                        Query::Or(inner) => any.extend(inner),
                        query => any.push(query),
                    }
                }
                Query::Or(any)
            }
            SearchKey::Not(key) => match self.convert_key(key)? {
                Query::Not(inner) => *inner,
                query => Query::Not(Box::new(query)),
            },
            SearchKey::Sequence(set) => {
                let view = self.view()?;
                let uids = match (&view.seq_map, set.resolve(view.exists)) {
                    (Some(seq_map), Some(seqs)) => seq_map.uids_of(&seqs),
                    _ => view.saved_search.clone(),
                };
                Query::Uids(uids.into())
            }
            SearchKey::Uid(set) => {
                let view = self.view()?;
                let last = view.seq_map.as_ref().and_then(|seq_map| seq_map.uids().last());
                let uids =
                    set.resolve(last.unwrap_or(0)).unwrap_or_else(|| view.saved_search.clone());
                Query::Uids(uids.into())
            }
            SearchKey::System(bits) => Query::System(*bits),
            SearchKey::Keyword(name) => Query::Keyword(name.clone()),
            SearchKey::Header(name, text) => Query::Header(name.clone(), text.clone()),
            SearchKey::Body(text) => Query::Body(text.clone()),
            SearchKey::Text(text) => Query::Text(text.clone()),
            SearchKey::Larger(size) => Query::Larger(*size),
            SearchKey::Smaller(size) => Query::Smaller(*size),
            SearchKey::ReceivedSince(at) => Query::ReceivedSince(*at),
            SearchKey::ReceivedBefore(at) => Query::ReceivedBefore(*at),
            SearchKey::SentSince(at) => Query::SentSince(*at),
            SearchKey::SentBefore(at) => Query::SentBefore(*at),
            SearchKey::ModSeq(modseq) => Query::ModSeq(*modseq),
        })
    }
}

/// Returns whether the query must read message content. The store keeps only the envelope fields in
/// memory.
pub(super) fn needs_message_content(query: &Query) -> bool {
    const ENVELOPE_FIELDS: [&str; 7] =
        ["subject", "from", "to", "cc", "bcc", "message-id", "in-reply-to"];
    match query {
        Query::And(all) | Query::Or(all) => all.iter().any(needs_message_content),
        Query::Not(query) => needs_message_content(query),
        Query::Header(name, _) => !ENVELOPE_FIELDS.contains(&name.as_str()),
        Query::Body(_) | Query::Text(_) => true,
        _ => false,
    }
}

/// Returns whether evaluating the query on a large folder would take long enough to delay other
/// users.
pub(super) fn is_expensive(query: &Query) -> bool {
    const MAX_CHEAP_NODES: usize = 64;
    let mut nodes = 0;
    depth(query, &mut nodes);
    nodes > MAX_CHEAP_NODES
}

/// Returns whether the key needs sequence numbers or the highest UID.
fn needs_seq_map(key: &SearchKey) -> bool {
    match key {
        SearchKey::Sequence(_) | SearchKey::Uid(_) => true,
        SearchKey::And(keys) | SearchKey::Or(keys) => keys.iter().any(needs_seq_map),
        SearchKey::Not(key) => needs_seq_map(key),
        _ => false,
    }
}

fn depth(query: &Query, nodes: &mut usize) -> usize {
    *nodes += 1;
    let inner = match query {
        Query::And(all) | Query::Or(all) => {
            all.iter().map(|query| depth(query, nodes)).max().unwrap_or(0)
        }
        Query::Not(query) => depth(query, nodes),
        _ => 0,
    };
    inner + 1
}
