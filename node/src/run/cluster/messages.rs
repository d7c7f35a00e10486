//! Cluster-wide message tracking. Each node records the messages that it handled, and queries merge
//! the results of all nodes.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use posthouse_filter::lessons::Learning;
use posthouse_http::{
    Correction, LogLine, LogLines, LogSearch, MailCount, MailReport, MessageEvent, MessageList,
    MessageSearch,
};
use posthouse_smtp::history::{History, Search};
use serde::{Serialize, de::DeserializeOwned};

use super::{Cluster, status::Question};
use crate::logging::RECENT;

/// The timeout for another node's response. It is short because the web UI is waiting.
const PATIENCE: Duration = Duration::from_secs(3);
/// The timeout for requests that make the other node search mailboxes.
const SEARCHING: Duration = Duration::from_secs(20);

/// Converts between two types with the same field names, by way of JSON. Missing fields get their
/// default values.
fn same<T: DeserializeOwned>(value: impl Serialize) -> Option<T> {
    serde_json::from_value(serde_json::to_value(value).ok()?).ok()
}

impl Cluster {
    /// Searches this node's tracking log.
    pub(super) async fn own_messages(&self, search: &MessageSearch) -> Vec<MessageEvent> {
        let (Some(history), Some(search)) = (self.history.clone(), same::<Search>(search)) else {
            return Vec::new();
        };
        let found = self.parts.env.blocking(move || history.find(&search)).await;
        let found = found.unwrap_or_default().into_iter().filter_map(same::<MessageEvent>);
        found.map(|event| MessageEvent { node: self.config.host.clone(), ..event }).collect()
    }

    pub(super) async fn own_counts(&self, since: u64) -> Vec<MailCount> {
        let Some(history) = self.history.clone() else { return Vec::new() };
        let counts = self.parts.env.blocking(move || history.counts(since)).await;
        counts.unwrap_or_default().into_iter().filter_map(same).collect()
    }

    pub(super) async fn own_reports(&self, since: u64) -> Vec<MailReport> {
        let Some(history) = self.history.clone() else { return Vec::new() };
        let rows = self.parts.env.blocking(move || history.reports(since)).await;
        rows.unwrap_or_default().into_iter().filter_map(same).collect()
    }

    pub(in crate::run) async fn reports(&self, since: u64) -> Vec<MailReport> {
        let question = Question::MailReports(since);
        let (mut all, (others, _)) =
            tokio::join!(self.own_reports(since), self.ask_others::<MailReport>(&question));
        for row in others {
            let same = |one: &&mut MailReport| {
                (&one.about, &one.domain, &one.source) == (&row.about, &row.domain, &row.source)
            };
            match all.iter_mut().find(same) {
                Some(one) => {
                    one.right += row.right;
                    one.wrong += row.wrong;
                }
                None => all.push(row),
            }
        }
        all.sort_by_key(|row| std::cmp::Reverse(row.right + row.wrong));
        all
    }

    pub(super) fn own_log(&self, search: &LogSearch) -> Vec<LogLine> {
        let lines = RECENT.find(&search.category, &search.contains, search.limit).into_iter();
        lines.map(|line| LogLine { node: self.config.host.clone(), ..line }).collect()
    }

    pub(in crate::run) async fn log(&self, search: LogSearch) -> LogLines {
        let (others, silent) = self.ask_others(&Question::Log(search.clone())).await;
        let mut items = [self.own_log(&search), others].concat();
        items.sort_by_key(|line| std::cmp::Reverse(line.at));
        items.truncate(search.limit);
        LogLines { items, silent }
    }

    pub(super) async fn own_correction(&self, id: &str, is_spam: bool) -> Option<Correction> {
        let parts = &self.parts;
        let (directory, stores) = (parts.directory.clone(), parts.stores.clone());
        let learning = Learning { directory, stores, env: parts.env.clone() };
        same(self.history.as_ref()?.correct(&learning, id, is_spam).await?)
    }

    /// Trains the spam filter on whichever node filtered the message. If the sender connected to
    /// several nodes, a successful result takes precedence.
    pub(in crate::run) async fn correct(&self, id: String, is_spam: bool) -> Option<Correction> {
        let question = Question::Correct { id: id.clone(), is_spam };
        let (own, (others, _)) =
            tokio::join!(self.own_correction(&id, is_spam), self.ask_others(&question));
        own.into_iter().chain(others).min_by_key(|one| !one.problem.is_empty())
    }

    /// Sends a request to all other nodes. Returns the combined results and the host names of the
    /// nodes that did not respond.
    async fn ask_others<T: DeserializeOwned>(&self, question: &Question) -> (Vec<T>, Vec<String>) {
        let mut others = self.parts.directory.nodes();
        others.retain(|node| node.is_member() && node.id != self.parts.node);
        let patience =
            if matches!(question, Question::Correct { .. }) { SEARCHING } else { PATIENCE };
        let asked = others.into_iter().map(|node| async move {
            let answer = match self.is_reachable(node.id) {
                true => self.ask_within(node.id, question, patience).await.ok(),
                false => None,
            };
            let found = answer.and_then(|bytes| serde_json::from_slice::<Vec<T>>(&bytes).ok());
            (node.host, found)
        });
        let (mut all, mut silent) = (Vec::new(), Vec::new());
        for (host, found) in join_all(asked).await {
            match found {
                Some(found) => all.extend(found),
                None => silent.push(host),
            }
        }
        (all, silent)
    }

    /// Searches the tracking logs of all nodes. Events are grouped by message, with the newest
    /// message first.
    pub(in crate::run) async fn messages(&self, search: MessageSearch) -> MessageList {
        let question = Question::Messages(search.clone());
        let (own, (mut all, silent)) =
            tokio::join!(self.own_messages(&search), self.ask_others::<MessageEvent>(&question));
        all.extend(own);
        MessageList { items: together(all, search.limit), silent }
    }

    pub(in crate::run) async fn counts(&self, since: u64) -> Vec<MailCount> {
        let question = Question::MailCounts(since);
        let (mut all, (others, _)) =
            tokio::join!(self.own_counts(since), self.ask_others::<MailCount>(&question));
        for count in others {
            match all.iter_mut().find(|one| (one.day, &one.what) == (count.day, &count.what)) {
                Some(one) => {
                    one.messages += count.messages;
                    one.bytes += count.bytes;
                }
                None => all.push(count),
            }
        }
        all.sort_by(|a, b| (a.day, &a.what).cmp(&(b.day, &b.what)));
        all
    }
}

fn together(mut all: Vec<MessageEvent>, limit: usize) -> Vec<MessageEvent> {
    all.sort_by_key(|event| event.at);
    let mut messages: Vec<Vec<MessageEvent>> = Vec::new();
    let mut places = std::collections::HashMap::new();
    for event in all {
        let place = *places.entry(event.id.clone()).or_insert(messages.len());
        match messages.get_mut(place) {
            Some(message) => message.push(event),
            None => messages.push(vec![event]),
        }
    }
    messages.into_iter().rev().take(limit).flatten().collect()
}

pub(super) fn answer(value: &impl Serialize) -> Result<Bytes, String> {
    serde_json::to_vec(value).map(Bytes::from).map_err(|error| error.to_string())
}

/// Opens this node's tracking log. A failure is only logged, because mail flow does not depend on
/// tracking.
pub(in crate::run) fn open(folder: &std::path::Path) -> Option<History> {
    History::open(&folder.join("history"))
        .inspect_err(|error| {
            tracing::warn!(target: "warning", error, "what becomes of messages is not noted");
        })
        .ok()
}

#[cfg(test)]
mod tests {
    use posthouse_smtp::history::{Because, Event, What};

    use super::*;

    #[test]
    fn events_of_several_nodes_come_together_by_message() {
        let event = |id: &str, at| MessageEvent { id: id.into(), at, ..MessageEvent::default() };
        let all = vec![event("a", 5), event("b", 3), event("a", 1), event("c", 2)];
        let ids = |limit| {
            together(all.clone(), limit).into_iter().map(|e| (e.id, e.at)).collect::<Vec<_>>()
        };
        let (a, b, c) = ("a".to_owned(), "b".to_owned(), "c".to_owned());
        assert_eq!(ids(9), [(b.clone(), 3), (c.clone(), 2), (a.clone(), 1), (a, 5)]);
        assert_eq!(ids(2), [(b, 3), (c, 2)]);
    }

    #[test]
    fn the_pages_see_all_that_is_noted() {
        let because = vec![Because { name: "n".into(), points: 5, text: "t".into() }];
        let event = Event {
            id: "i".into(),
            at: 1,
            what: What::Deferred,
            from: "f".into(),
            to: vec!["t".into()],
            host: "h".into(),
            user: "u".into(),
            subject: "s".into(),
            size: 2,
            text: "x".into(),
            junk: true,
            points: 3,
            by: "b".into(),
            cause: "c".into(),
            author: "a".into(),
            because,
        };
        let mut shown = serde_json::to_value(same::<MessageEvent>(&event).unwrap()).unwrap();
        shown.as_object_mut().unwrap().remove("node");
        assert_eq!(shown, serde_json::to_value(&event).unwrap());
    }
}
