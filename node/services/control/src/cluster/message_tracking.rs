//! Cluster-wide message tracking. Each node records the messages that it handled, and queries merge
//! the results of all nodes.

use std::{collections::HashSet, time::Duration};

use bytes::Bytes;
use futures_util::future::join_all;
use posthouse_api_types::{
    Correction, MailCount, MailReport, MessageEvent, MessageList, MessageSearch,
};
use posthouse_filter::{api::MailRuleUse, bayes_training::TrainingContext};
use posthouse_mta::tracking::{MessageTracker, TrackingEvent, TrackingQuery};
use serde::{Serialize, de::DeserializeOwned};

use super::{Cluster, requests::NodeRequest};
use crate::interface::ClusterCounts;

/// The timeout for another node's response. It is short because the web UI is waiting.
const PEER_TIMEOUT: Duration = Duration::from_secs(3);
/// The timeout for requests that make the other node scan mailboxes or its whole tracking log.
const SCAN_TIMEOUT: Duration = Duration::from_secs(20);

/// Converts between two types with the same field names, by way of JSON. Missing fields get their
/// default values.
fn convert<T: DeserializeOwned>(value: impl Serialize) -> Option<T> {
    serde_json::from_value(serde_json::to_value(value).ok()?).ok()
}

impl Cluster {
    /// Searches this node's tracking log.
    pub(super) async fn local_messages(&self, search: &MessageSearch) -> Vec<MessageEvent> {
        let (Some(tracking), Some(search)) =
            (self.tracking.clone(), convert::<TrackingQuery>(search))
        else {
            return Vec::new();
        };
        let found = self.parts.env.blocking(move || tracking.find(&search)).await;
        self.api_events(found.unwrap_or_default())
    }

    /// Returns this node's events of the messages with these log ids.
    pub(super) async fn local_events_of(&self, ids: Vec<String>) -> Vec<MessageEvent> {
        let Some(tracking) = self.tracking.clone() else { return Vec::new() };
        let found = self.parts.env.blocking(move || tracking.events_of(&ids)).await;
        self.api_events(found.unwrap_or_default())
    }

    fn api_events(&self, events: Vec<TrackingEvent>) -> Vec<MessageEvent> {
        let found = events.into_iter().filter_map(convert::<MessageEvent>);
        found.map(|event| MessageEvent { node: self.config.host.clone(), ..event }).collect()
    }

    pub(super) async fn local_counts(&self, since: u64) -> Vec<MailCount> {
        let Some(tracking) = self.tracking.clone() else { return Vec::new() };
        let counts = self.parts.env.blocking(move || tracking.counts(since)).await;
        counts.unwrap_or_default().into_iter().filter_map(convert).collect()
    }

    pub(super) async fn local_rule_use(&self) -> Vec<(String, u64)> {
        let Some(tracking) = self.tracking.clone() else { return Vec::new() };
        self.parts.env.blocking(move || tracking.rule_use()).await.unwrap_or_default()
    }

    pub(crate) async fn rule_use(&self) -> MailRuleUse {
        let request = NodeRequest::MailRuleUse;
        let (own, (others, unresponsive)) =
            tokio::join!(self.local_rule_use(), self.query_peers::<(String, u64)>(&request));
        let mut usage = MailRuleUse { unresponsive, ..MailRuleUse::default() };
        for (name, at) in own.into_iter().chain(others) {
            let latest = usage.last_used.entry(name).or_default();
            *latest = at.max(*latest);
        }
        usage
    }

    pub(super) async fn local_reports(&self, since: u64) -> Vec<MailReport> {
        let Some(tracking) = self.tracking.clone() else { return Vec::new() };
        let rows = self.parts.env.blocking(move || tracking.reports(since)).await;
        rows.unwrap_or_default().into_iter().filter_map(convert).collect()
    }

    pub(crate) async fn reports(&self, since: u64) -> Vec<MailReport> {
        let request = NodeRequest::MailReports(since);
        let (mut all, (others, _)) =
            tokio::join!(self.local_reports(since), self.query_peers::<MailReport>(&request));
        for row in others {
            let is_same_row = |one: &&mut MailReport| {
                (&one.about, &one.domain, &one.source) == (&row.about, &row.domain, &row.source)
            };
            match all.iter_mut().find(is_same_row) {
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

    pub(super) async fn reclassify_locally(&self, id: &str, is_spam: bool) -> Option<Correction> {
        let parts = &self.parts;
        let (directory, stores) = (parts.directory.clone(), parts.stores.clone());
        let learning = TrainingContext { directory, stores, env: parts.env.clone() };
        convert(self.tracking.as_ref()?.reclassify(&learning, id, is_spam).await?)
    }

    /// Trains the spam filter on whichever node filtered the message. If the sender connected to
    /// several nodes, a successful result takes precedence.
    pub(crate) async fn reclassify(&self, id: String, is_spam: bool) -> Option<Correction> {
        let request = NodeRequest::Correct { id: id.clone(), is_spam };
        let (own, (others, _)) =
            tokio::join!(self.reclassify_locally(&id, is_spam), self.query_peers(&request));
        own.into_iter().chain(others).min_by_key(|one| !one.problem.is_empty())
    }

    /// Sends a request to all other nodes. Returns the combined results and the host names of the
    /// nodes that did not respond.
    pub(super) async fn query_peers<T: DeserializeOwned>(
        &self,
        request: &NodeRequest,
    ) -> (Vec<T>, Vec<String>) {
        let mut others = self.parts.directory.nodes();
        others.retain(|node| node.is_member() && node.id != self.parts.node);
        let timeout = match request {
            NodeRequest::Correct { .. } | NodeRequest::TopAddresses(_) => SCAN_TIMEOUT,
            _ => PEER_TIMEOUT,
        };
        let requests = others.into_iter().map(|node| async move {
            let response = match self.is_reachable(node.id) {
                true => self.send_request_with_timeout(node.id, request, timeout).await.ok(),
                false => None,
            };
            let found = response.and_then(|bytes| serde_json::from_slice::<Vec<T>>(&bytes).ok());
            (node.host, found)
        });
        let (mut all, mut unresponsive) = (Vec::new(), Vec::new());
        for (host, found) in join_all(requests).await {
            match found {
                Some(found) => all.extend(found),
                None => unresponsive.push(host),
            }
        }
        (all, unresponsive)
    }

    /// Searches the tracking logs of all nodes. Events are grouped by message, with the newest
    /// message first.
    pub(crate) async fn search_messages(&self, search: MessageSearch) -> MessageList {
        let request = NodeRequest::Messages(search.clone());
        let (own, (mut all, unresponsive)) =
            tokio::join!(self.local_messages(&search), self.query_peers::<MessageEvent>(&request));
        all.extend(own);
        let matched = group_by_message(all, search.limit);

        // One node may accept a message and another deliver it, and only one of them may match.
        let mut ids: Vec<String> = matched.iter().map(|event| event.id.clone()).collect();
        ids.dedup();
        let request = NodeRequest::MessageEvents(ids.clone());
        let (own, (mut related, mut partial)) =
            tokio::join!(self.local_events_of(ids), self.query_peers::<MessageEvent>(&request));
        related.extend(own);
        // A node that answers only the first request is too old to search for substrings.
        partial.retain(|host| !unresponsive.contains(host));
        let items = group_by_message(add_related(matched, related), search.limit);
        MessageList { items, silent: unresponsive, partial }
    }

    pub(crate) async fn counts(&self, since: u64) -> ClusterCounts {
        let request = NodeRequest::MailCounts(since);
        let (mut all, (others, silent)) =
            tokio::join!(self.local_counts(since), self.query_peers::<MailCount>(&request));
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
        ClusterCounts { items: all, silent }
    }
}

/// Adds the events of each node that `matched` does not yet have for the same message.
fn add_related(mut matched: Vec<MessageEvent>, related: Vec<MessageEvent>) -> Vec<MessageEvent> {
    let key = |event: &MessageEvent| (event.node.clone(), event.id.clone());
    let known: HashSet<(String, String)> = matched.iter().map(key).collect();
    matched.extend(related.into_iter().filter(|event| !known.contains(&key(event))));
    matched
}

fn group_by_message(mut all: Vec<MessageEvent>, limit: usize) -> Vec<MessageEvent> {
    all.sort_by_key(|event| event.at);
    let mut messages: Vec<Vec<MessageEvent>> = Vec::new();
    let mut indices = std::collections::HashMap::new();
    for event in all {
        let index = *indices.entry(event.id.clone()).or_insert(messages.len());
        match messages.get_mut(index) {
            Some(message) => message.push(event),
            None => messages.push(vec![event]),
        }
    }
    messages.into_iter().rev().take(limit).flatten().collect()
}

pub(super) fn encode_response(value: &impl Serialize) -> Result<Bytes, String> {
    serde_json::to_vec(value).map(Bytes::from).map_err(|error| error.to_string())
}

/// Opens this node's tracking log. A failure is only logged, because mail flow does not depend on
/// tracking.
pub fn open_tracking_log(
    folder: &std::path::Path,
    directory: posthouse_directory::Directory,
) -> Option<MessageTracker> {
    MessageTracker::open(&folder.join("history"), directory)
        .inspect_err(|error| {
            tracing::warn!(target: "warning", error, "cannot record message tracking events");
        })
        .ok()
}

#[cfg(test)]
mod tests {
    use posthouse_mta::tracking::{EventKind, MatchedRule};

    use super::*;

    #[test]
    fn events_from_several_nodes_are_grouped_by_message() {
        let event = |id: &str, at| MessageEvent { id: id.into(), at, ..MessageEvent::default() };
        let all = vec![event("a", 5), event("b", 3), event("a", 1), event("c", 2)];
        let ids = |limit| {
            group_by_message(all.clone(), limit)
                .into_iter()
                .map(|e| (e.id, e.at))
                .collect::<Vec<_>>()
        };
        let (a, b, c) = ("a".to_owned(), "b".to_owned(), "c".to_owned());
        assert_eq!(ids(9), [(b.clone(), 3), (c.clone(), 2), (a.clone(), 1), (a, 5)]);
        assert_eq!(ids(2), [(b, 3), (c, 2)]);
    }

    #[test]
    fn related_events_of_other_nodes_are_added_once() {
        let event = |node: &str| MessageEvent { node: node.into(), ..MessageEvent::default() };
        let all = add_related(vec![event("n1")], vec![event("n1"), event("n2"), event("n2")]);
        let nodes: Vec<&str> = all.iter().map(|event| event.node.as_str()).collect();
        assert_eq!(nodes, ["n1", "n2", "n2"]);
    }

    #[test]
    fn api_event_has_all_fields_of_tracking_event() {
        let because = vec![MatchedRule { name: "n".into(), points: 5, text: "t".into() }];
        let event = TrackingEvent {
            id: "i".into(),
            at: 1,
            what: EventKind::Deferred,
            from: "f".into(),
            to: vec!["t".into()],
            mailboxes: vec!["m".into()],
            groups: vec!["g".into()],
            host: "h".into(),
            user: "u".into(),
            submitted: true,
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
        let mut shown = serde_json::to_value(convert::<MessageEvent>(&event).unwrap()).unwrap();
        shown.as_object_mut().unwrap().remove("node");
        assert_eq!(shown, serde_json::to_value(&event).unwrap());
    }
}
