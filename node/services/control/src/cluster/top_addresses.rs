//! Merges the nodes' rankings of senders and recipients.

use std::{cmp::Reverse, collections::BTreeMap};

use posthouse_api_types::{AddressTotal, TopAddresses};

use super::{Cluster, requests::NodeRequest, run_blocking};

/// The length of the merged rankings.
const SHOWN: usize = 20;
/// The length of a node's rankings. It is greater, because an address can rank low on some nodes.
const PER_NODE: u32 = 1000;

impl Cluster {
    /// Ranks the messages that this node has accepted since `since`.
    pub(super) async fn local_top_addresses(&self, since: u64) -> TopAddresses {
        let missing = TopAddresses { silent: vec![self.config.host.clone()], ..Default::default() };
        let Some(tracking) = self.tracking.clone() else { return missing };
        let ranked = run_blocking(move || {
            let rankings =
                [tracking.top_senders(since, PER_NODE)?, tracking.top_recipients(since, PER_NODE)?];
            let [senders, recipients] = rankings.map(|ranking| {
                let totals = ranking.into_iter().map(|one| AddressTotal {
                    address: one.address,
                    messages: one.messages,
                    bytes: one.bytes,
                });
                totals.collect()
            });
            Ok(TopAddresses { senders, recipients, silent: Vec::new() })
        });
        ranked.await.unwrap_or_else(|error| {
            tracing::warn!(target: "warning", %error, "cannot read the message tracking database");
            missing
        })
    }

    pub(crate) async fn top_addresses(&self, since: u64) -> TopAddresses {
        let request = NodeRequest::TopAddresses(since);
        let (own, (mut nodes, mut silent)) = tokio::join!(
            self.local_top_addresses(since),
            self.query_peers::<TopAddresses>(&request)
        );
        nodes.push(own);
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
