//! Looks the nodes' public addresses up in the block lists that filter incoming mail.

use std::{net::IpAddr, time::Duration};

use futures_util::future::join_all;
use hickory_resolver::proto::rr::RecordType;
use posthouse_cluster::Timestamp;
use posthouse_filter::{
    dnsbl::{DnsblKind, public_name, reverse_address},
    spam_score::ScoringConfig,
};
use posthouse_net::dns::DnsLookup;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::{Requirement, RequirementCheck, StatusError};
use crate::{DnsRouter, deliverability::shared_entries, inbound::Mta};

/// The ephemeral space with an [`OwnListing`] for each list and address.
const SPACE: &str = "own listings";
/// How long a listing is shown while its list gives no clear answer.
const LIFETIME: Duration = Duration::from_hours(24);
/// The age at which a listing that persists is stored again.
const RENEWAL: Duration = Duration::from_hours(6);
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);
const REMEDY: &str = "Look the address up on the website of the list, remove the cause that it \
                      gives, and request the removal there. Until then, send through a smart host.";

/// A public address of a node that a block list contains.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnListing {
    /// The name of the list, without its access key.
    pub list: String,
    pub address: IpAddr,
    /// When the listing was recorded or last renewed.
    pub confirmed: Timestamp,
}

impl OwnListing {
    /// Describes the problem in one sentence.
    pub fn description(&self) -> String {
        format!("The block list {} lists {}, an address of this server.", self.list, self.address)
    }

    pub fn remedy(&self) -> &'static str {
        REMEDY
    }

    fn key(&self) -> Vec<u8> {
        format!("{} {}", self.list, self.address).into_bytes()
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Answer {
    Listed,
    NotListed,
    /// The list has sent an error code or no response, or fails its health check.
    Unclear,
}

/// One round of lookups.
#[derive(Default)]
struct Survey {
    /// The answer for each possible listing.
    answers: Vec<(OwnListing, Answer)>,
    /// Some lists or addresses could not be determined.
    is_partial: bool,
}

impl Survey {
    fn with_answer(&self, wanted: Answer) -> impl Iterator<Item = &OwnListing> {
        self.answers.iter().filter(move |(_, answer)| *answer == wanted).map(|(one, _)| one)
    }

    /// Returns whether the address is no longer listed or no longer ours, or the list not in use.
    fn has_ended(&self, stored: &OwnListing) -> bool {
        let found = self.answers.iter().find(|(one, _)| one.key() == stored.key());
        found.map_or(!self.is_partial, |(_, answer)| *answer == Answer::NotListed)
    }

    fn to_check(&self) -> RequirementCheck {
        let requirement = Requirement::BlockLists;
        let listed: Vec<_> =
            self.with_answer(Answer::Listed).map(OwnListing::description).collect();
        if !listed.is_empty() {
            return requirement.not_met(listed.join(" "), REMEDY);
        }
        if let Some(OwnListing { list, .. }) = self.with_answer(Answer::Unclear).next() {
            let remedy = "The list may require a valid access key, or refuse public resolvers.";
            return requirement
                .not_checked(format!("The block list {list} gives no usable answer."), remedy);
        }
        if self.is_partial {
            return requirement.without_addresses();
        }
        if self.answers.is_empty() {
            let remedy = "Choose a block list in the settings of the spam filter.";
            return requirement.not_checked("No block list is in use.", remedy);
        }
        requirement.met("No block list that is in use lists an address of this server.")
    }
}

impl Mta {
    /// Returns the listings that the last checks have found.
    pub fn own_listings(&self) -> Vec<OwnListing> {
        let mut listings = shared_entries::all::<OwnListing>(&self.directory, SPACE);
        listings.sort_by_cached_key(OwnListing::key);
        listings
    }

    /// Queries the block lists now, and updates [`Self::own_listings`].
    pub async fn check_block_lists(&self) -> RequirementCheck {
        // The default smart host takes all mail that no other one does, including bounces.
        let is_relayed = matches!(self.directory.configured_relay(None), Ok(Some(_)));
        let survey = if is_relayed { Survey::default() } else { self.survey().await };
        if let Err(error) = self.record_survey(&survey).await {
            tracing::warn!(target: "warning", %error, "cannot record the answers of the block lists");
        }
        if is_relayed { Requirement::BlockLists.left_to_smart_host() } else { survey.to_check() }
    }

    async fn survey(&self) -> Survey {
        let (Some(dns), Ok(scoring)) = (self.dns(), ScoringConfig::load(&self.directory)) else {
            return Survey { answers: Vec::new(), is_partial: true };
        };
        let zones = scoring.enabled_zones(&self.directory, DnsblKind::Addresses);
        if zones.is_empty() {
            return Survey::default();
        }
        let nodes = self.node_hosts(&dns.public()).await;
        let (addresses, confirmed) = (nodes.addresses(), self.env.clock.now());
        let (mut listings, mut queries) = (Vec::new(), Vec::new());
        for zone in &zones {
            for &address in &addresses {
                listings.push(OwnListing {
                    list: public_name(zone).to_owned(),
                    address,
                    confirmed,
                });
                queries.push(self.ask_list(&dns, zone, address));
            }
        }
        let answers = join_all(queries).await;
        let answers = listings.into_iter().zip(answers).collect();
        Survey { answers, is_partial: !nodes.is_complete() }
    }

    async fn ask_list(&self, dns: &DnsRouter, zone: &str, address: IpAddr) -> Answer {
        let resolver = dns.for_name(zone);
        let Some(first) = resolver.first() else { return Answer::Unclear };
        let (lists, zones) = (&self.filter.dnsbl, [zone.to_owned()]);
        let deadline = Instant::now() + LOOKUP_TIMEOUT;
        if !lists.check_address(&first, &zones, address, deadline).await.is_empty() {
            return Answer::Listed;
        }
        // The filter treats an error like an address that is not listed. Here the two differ.
        let is_healthy = lists.is_working(&first, DnsblKind::Addresses, zone, deadline).await;
        let name = format!("{}.{zone}", reverse_address(address));
        if is_healthy && resolver.lookup(&name, RecordType::A).await == DnsLookup::NoRecords {
            Answer::NotListed
        } else {
            Answer::Unclear
        }
    }

    async fn record_survey(&self, survey: &Survey) -> Result<(), StatusError> {
        let now = self.env.clock.now();
        for stored in self.own_listings() {
            if survey.has_ended(&stored) {
                self.put_status_entry(SPACE, stored.key(), None::<OwnListing>, now).await?;
            }
        }
        let listed: Vec<OwnListing> = survey.with_answer(Answer::Listed).cloned().collect();
        for listing in listed {
            let stored = shared_entries::get::<OwnListing>(&self.directory, SPACE, &listing.key());
            if stored.is_none_or(|stored| now.since(stored.confirmed) >= RENEWAL) {
                self.put_status_entry(SPACE, listing.key(), Some(listing), now.after(LIFETIME))
                    .await?;
            }
        }
        Ok(())
    }
}
