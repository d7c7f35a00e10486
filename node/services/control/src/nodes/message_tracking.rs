//! Cluster-wide message tracking. Each node records the messages that it handled, and queries merge
//! the results of all nodes.

mod status;

use std::{collections::HashSet, time::Duration};

use anyhow::Result;
use posthouse_api_types::{
    Correction, MailCount, MailReport, MessageEvent, MessageList, MessageSearch,
};
use posthouse_directory::{DeliveryTarget, Directory};
use posthouse_filter::{api::MailRuleUse, bayes_training::TrainingContext};
use posthouse_jobs::NodeState;
use posthouse_mta::tracking::{MessageTracker, TrackingEvent, TrackingQuery};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use super::{Answers, Nodes, Query, SCAN_TIMEOUT};

/// The folder of the tracking log in the data directory.
pub(super) const FOLDER: &str = "history";

/// Converts between two types with the same field names, by way of JSON. Missing fields get their
/// default values.
fn convert<T: DeserializeOwned>(value: impl Serialize) -> Result<T> {
    Ok(serde_json::from_value(serde_json::to_value(value)?)?)
}

fn api_events(node: &Nodes, events: Vec<TrackingEvent>) -> Result<Vec<MessageEvent>> {
    let events: Vec<MessageEvent> = convert(events)?;
    Ok(events.into_iter().map(|event| MessageEvent { node: node.host.clone(), ..event }).collect())
}

#[derive(Serialize, Deserialize)]
pub(super) struct Search(MessageSearch);

impl Query for Search {
    type Item = MessageEvent;
    const NAME: &'static str = "Messages";

    async fn answer(&self, node: &Nodes) -> Result<Vec<MessageEvent>> {
        let mut search: TrackingQuery = convert(&self.0)?;
        let directory = &node.state.directory;
        if let Some(user) =
            directory.address_owner(search.text.trim()).filter(|it| it.user().is_some())
        {
            let all = directory.own_addresses(user.id);
            search.other_addresses = all.iter().map(|address| address.to_lowercase()).collect();
        }
        api_events(node, node.read_tracking(move |log| log.find(&search)).await?)
    }
}

/// Returns the events of the messages with these log ids.
#[derive(Serialize, Deserialize)]
pub(super) struct EventsOf(Vec<String>);

impl Query for EventsOf {
    type Item = MessageEvent;
    const NAME: &'static str = "MessageEvents";

    async fn answer(&self, node: &Nodes) -> Result<Vec<MessageEvent>> {
        let ids = self.0.clone();
        api_events(node, node.read_tracking(move |log| log.events_of(&ids)).await?)
    }
}

#[derive(Serialize, Deserialize)]
pub(super) struct Counts(u64);

impl Query for Counts {
    type Item = MailCount;
    const NAME: &'static str = "MailCounts";

    async fn answer(&self, node: &Nodes) -> Result<Vec<MailCount>> {
        let since = self.0;
        convert(node.read_tracking(move |log| log.counts(since)).await?)
    }
}

#[derive(Serialize, Deserialize)]
pub(super) struct Reports(u64);

impl Query for Reports {
    type Item = MailReport;
    const NAME: &'static str = "MailReports";

    async fn answer(&self, node: &Nodes) -> Result<Vec<MailReport>> {
        let since = self.0;
        convert(node.read_tracking(move |log| log.reports(since)).await?)
    }
}

#[derive(Serialize, Deserialize)]
pub(super) struct RuleUse;

impl Query for RuleUse {
    type Item = (String, u64);
    const NAME: &'static str = "MailRuleUse";

    async fn answer(&self, node: &Nodes) -> Result<Vec<(String, u64)>> {
        node.read_tracking(MessageTracker::rule_use).await
    }
}

/// Trains the spam filter with a message. Only a node that accepted or rejected it has an item.
#[derive(Serialize, Deserialize)]
pub struct Reclassify {
    /// The id of the message in the logs.
    pub id: String,
    pub is_spam: bool,
}

impl Query for Reclassify {
    type Item = Correction;
    const NAME: &'static str = "Correct";
    const TIMEOUT: Duration = SCAN_TIMEOUT;

    async fn answer(&self, node: &Nodes) -> Result<Vec<Correction>> {
        let NodeState { directory, stores, env, .. } = node.state.clone();
        let training = TrainingContext { directory, stores, env };
        let result = node.tracker()?.reclassify(&training, &self.id, self.is_spam).await;
        convert(result.map_err(anyhow::Error::msg)?.as_slice())
    }
}

impl Nodes {
    /// Searches the tracking logs of all nodes. Events are grouped by message, with the newest
    /// message first.
    pub async fn search_messages(&self, search: MessageSearch) -> MessageList {
        let limit = search.limit;
        let Answers { items, silent } = self.ask_all(Search(search)).await;
        let matched = group_by_message(items, limit);

        // One node may accept a message and another deliver it, and only one of them may match.
        let mut ids: Vec<String> = matched.iter().map(|event| event.id.clone()).collect();
        ids.dedup();
        let Answers { items: related, silent: mut partial } = self.ask_all(EventsOf(ids)).await;
        partial.retain(|host| !silent.contains(host));
        let items = group_by_message(add_related(matched, related), limit);
        let expand = |address: &str| final_addresses(&self.state.directory, address);
        let messages = items.chunk_by(|a, b| a.id == b.id);
        let statuses = messages
            .filter_map(|events| {
                Some((events.first()?.id.clone(), status::status_of(events, expand)))
            })
            .collect();
        MessageList { items, statuses, silent, partial }
    }

    /// Returns the daily counts of all nodes from the day `since` onwards.
    pub async fn mail_counts(&self, since: u64) -> Answers<MailCount> {
        let Answers { mut items, silent } = self.ask_all(Counts(since)).await;
        items.sort_by(|a, b| (a.day, &a.what).cmp(&(b.day, &b.what)));
        items.dedup_by(|count, sum| {
            let is_same = (count.day, &count.what) == (sum.day, &sum.what);
            if is_same {
                sum.messages += count.messages;
                sum.bytes += count.bytes;
            }
            is_same
        });
        Answers { items, silent }
    }

    /// Returns the reports received from other servers since `since`, in seconds since the Unix
    /// epoch.
    pub async fn mail_reports(&self, since: u64) -> Answers<MailReport> {
        let Answers { items: rows, silent } = self.ask_all(Reports(since)).await;
        let mut items: Vec<MailReport> = Vec::new();
        for row in rows {
            let is_same_row = |one: &&mut MailReport| {
                (&one.about, &one.domain, &one.source) == (&row.about, &row.domain, &row.source)
            };
            match items.iter_mut().find(is_same_row) {
                Some(one) => {
                    one.right += row.right;
                    one.wrong += row.wrong;
                }
                None => items.push(row),
            }
        }
        items.sort_by_key(|row| std::cmp::Reverse(row.right + row.wrong));
        Answers { items, silent }
    }

    /// Returns when each mail rule last matched on any node.
    pub async fn rule_use(&self) -> MailRuleUse {
        let Answers { items, silent } = self.ask_all(RuleUse).await;
        let mut usage = MailRuleUse { unresponsive: silent, ..MailRuleUse::default() };
        for (name, at) in items {
            let latest = usage.last_used.entry(name).or_default();
            *latest = at.max(*latest);
        }
        usage
    }
}

/// Returns the primary addresses of the mailboxes and the external addresses behind an address.
fn final_addresses(directory: &Directory, address: &str) -> Vec<String> {
    let address_of = |target: DeliveryTarget| match target {
        DeliveryTarget::Mailbox(id) => directory.address_of(&*directory.account(id)?),
        DeliveryTarget::Remote(address) => Some(address),
    };
    directory.resolve(address).targets.into_iter().filter_map(address_of).collect()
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

/// Opens this node's tracking log. A failure is only logged, because mail flow does not depend on
/// tracking.
pub fn open_tracking_log(folder: &std::path::Path, directory: Directory) -> Option<MessageTracker> {
    MessageTracker::open(&folder.join(FOLDER), directory)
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
