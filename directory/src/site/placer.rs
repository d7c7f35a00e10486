//! Chooses the stores of new and moving mailboxes.

use std::collections::BTreeSet;

use crate::{MembershipState, RuleSet, RuleSubject, StoreId, StoreInfo, index::Index};

/// A snapshot of the stores that accept mailboxes. It counts the mailboxes that it places, so that
/// a batch is spread evenly over the stores of a site.
#[derive(Clone, Debug)]
pub struct MailboxPlacer {
    stores: Vec<Candidate>,
    main_site: Option<String>,
}

#[derive(Clone, Debug)]
struct Candidate {
    id: StoreId,
    site: String,
    /// The number of mailboxes, including those that are being moved to the store.
    mailboxes: u64,
}

impl MailboxPlacer {
    pub(crate) fn new(index: &Index) -> Self {
        let stores = index.configuration.stores.iter();
        let stores: Vec<_> = stores.filter_map(|store| candidate(index, store)).collect();
        // Removed nodes count, so that replacing the first node does not change the main site.
        let nodes = index.configuration.nodes.iter();
        let nodes = nodes.filter(|node| stores.iter().any(|store| store.site == node.site));
        let main_site = nodes.min_by_key(|node| node.id).map(|node| node.site.clone());
        Self { stores, main_site }
    }

    /// Returns the sites that have a store that accepts mailboxes.
    pub fn sites(&self) -> BTreeSet<&str> {
        self.stores.iter().map(|store| store.site.as_str()).collect()
    }

    pub fn has_store_in(&self, site: &str) -> bool {
        self.stores.iter().any(|store| store.site == site)
    }

    /// Returns the site in which the cluster was set up or, if that has no store, the next oldest.
    pub fn main_site(&self) -> Option<&str> {
        self.main_site.as_deref()
    }

    /// Places a mailbox in the store of `site` that has the fewest mailboxes. Returns `None` if the
    /// site has no store.
    pub fn place_in(&mut self, site: &str) -> Option<StoreId> {
        let stores = self.stores.iter_mut().filter(|store| store.site == site);
        let store = stores.min_by_key(|store| (store.mailboxes, store.id))?;
        store.mailboxes += 1;
        Some(store.id)
    }

    /// Places the mailbox of a new mapped account in its site. A sync is never refused, so the
    /// default site and then the main site stand in for a site that has no store.
    pub fn place_mapped(&mut self, rules: &RuleSet, subject: RuleSubject<'_>) -> Option<StoreId> {
        let assigned = rules.site_of(subject).map(|assignment| assignment.site);
        let sites = [assigned, rules.stored().default_site.clone(), self.main_site.clone()];
        sites.into_iter().flatten().find_map(|site| self.place_in(&site))
    }
}

fn candidate(index: &Index, store: &StoreInfo) -> Option<Candidate> {
    let home = index.configuration.nodes.iter().find(|node| node.id == store.home)?;
    if !store.accepts_mailboxes() || home.state != MembershipState::Active {
        return None;
    }
    let present = index.mailbox_counts.get(&store.id).copied().unwrap_or(0);
    let arriving = index.moves.values().filter(|one| one.to == store.id && !one.state.is_final());
    Some(Candidate {
        id: store.id,
        site: index.store_site(store.id)?,
        mailboxes: present + arriving.count() as u64,
    })
}
