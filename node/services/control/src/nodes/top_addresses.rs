//! Merges the nodes' rankings of senders and recipients.

use std::{cmp::Reverse, collections::BTreeMap, time::Duration};

use anyhow::Result;
use posthouse_api_types::{AddressTotal, TopAddresses};
use serde::{Deserialize, Serialize};

use super::{Answers, Nodes, Query, SCAN_TIMEOUT};

/// The length of the merged rankings.
const SHOWN: usize = 20;
/// The length of a node's rankings. It is greater, because an address can rank low on some nodes.
const PER_NODE: u32 = 1000;

/// Ranks the messages that a node has accepted since this time.
#[derive(Serialize, Deserialize)]
pub(super) struct Ranking(u64);

impl Query for Ranking {
    type Item = TopAddresses;
    const NAME: &'static str = "TopAddresses";
    const TIMEOUT: Duration = SCAN_TIMEOUT;

    async fn answer(&self, node: &Nodes) -> Result<Vec<TopAddresses>> {
        let since = self.0;
        let rankings = node.read_tracking(move |log| {
            Ok([log.top_senders(since, PER_NODE)?, log.top_recipients(since, PER_NODE)?])
        });
        let [senders, recipients] = rankings.await?.map(|ranking| {
            let totals = ranking.into_iter().map(|one| AddressTotal {
                address: one.address,
                messages: one.messages,
                bytes: one.bytes,
            });
            totals.collect()
        });
        Ok(vec![TopAddresses { senders, recipients, silent: Vec::new() }])
    }
}

impl Nodes {
    /// Ranks the addresses of the messages since `since`, in milliseconds since the Unix epoch.
    pub async fn top_addresses(&self, since: u64) -> TopAddresses {
        let Answers { items: nodes, mut silent } = self.ask_all(Ranking(since)).await;
        silent.extend(nodes.iter().flat_map(|node| node.silent.clone()));
        TopAddresses {
            senders: merge(nodes.iter().flat_map(|node| &node.senders)),
            recipients: merge(nodes.iter().flat_map(|node| &node.recipients)),
            silent,
        }
    }
}

fn merge<'a>(totals: impl Iterator<Item = &'a AddressTotal>) -> Vec<AddressTotal> {
    let mut by_address = BTreeMap::<&str, AddressTotal>::new();
    for total in totals {
        let add = |sum: &mut AddressTotal| {
            sum.messages += total.messages;
            sum.bytes += total.bytes;
        };
        by_address.entry(&total.address).and_modify(add).or_insert_with(|| total.clone());
    }
    let mut merged: Vec<_> = by_address.into_values().collect();
    merged.sort_by_key(|total| Reverse(total.messages));
    merged.truncate(SHOWN);
    merged
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn totals_of_several_nodes_are_added_before_they_are_ranked() {
        let total = |address: &str, messages| AddressTotal {
            address: address.into(),
            messages,
            bytes: messages,
        };
        let merged = merge([total("a", 3), total("b", 2), total("b", 2)].iter());
        assert_eq!(merged, [total("b", 4), total("a", 3)]);
    }
}
