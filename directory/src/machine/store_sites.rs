//! Keeps the site of each store, and the number of replicas that an independent branch needs.

use super::{
    context::{CommandContext, CommandResult},
    replay::Rule,
    rows,
};
use crate::{Branch, DocumentKey, DocumentSpace, NodeInfo, StoreId, StoreInfo, StoreSite};

/// Returns the most replicas with which a site of `nodes` nodes has the majority of the voters. Of
/// two replicas, only the home votes.
fn max_independent_replicas(nodes: usize) -> u8 {
    u8::try_from((2 * nodes).saturating_sub(1).max(2)).unwrap_or(u8::MAX)
}

impl CommandContext<'_> {
    fn site_of_node(&self, id: u64) -> CommandResult<Option<String>> {
        Ok(rows::node(self.db, id)?.map(|node| node.site))
    }

    pub(super) fn assigned_site(&self, store: &StoreInfo) -> CommandResult<Option<String>> {
        match self.load_document::<StoreSite>(store.id)? {
            Some(recorded) => Ok(Some(recorded.site)),
            None => self.site_of_node(store.home),
        }
    }

    fn stores_assigned_to(&self, site: &str) -> CommandResult<Vec<StoreInfo>> {
        let mut stores = Vec::new();
        for store in rows::all::<StoreInfo>(self.db, "store")? {
            if self.assigned_site(&store)?.as_deref() == Some(site) {
                stores.push(store);
            }
        }
        Ok(stores)
    }

    fn is_independent_branch(&self, site: &str) -> CommandResult<bool> {
        Ok(self.load_document::<Branch>(site.to_owned())?.is_some_and(|branch| branch.independent))
    }

    fn site_size(&self, site: &str) -> CommandResult<usize> {
        Ok(self.members()?.iter().filter(|node| node.site == site).count())
    }

    /// Records the site of a store that is about to be written with a home in another site.
    pub(super) fn remember_store_site(&mut self, store: &StoreInfo) -> CommandResult<()> {
        if !self.has_rule(Rule::StoreSites)? {
            return Ok(());
        }
        let Some(before) = rows::store(self.db, store.id)? else { return Ok(()) };
        let Some(site) = self.assigned_site(&before)? else { return Ok(()) };
        if before.home != store.home && self.site_of_node(store.home)?.as_ref() != Some(&site) {
            self.save_document(store.id, Some(&StoreSite { site }))?;
        }
        Ok(())
    }

    pub(super) fn forget_store_site(&mut self, store: StoreId) -> CommandResult<()> {
        if self.has_document(DocumentSpace::StoreSite, &store.encode())? {
            self.save_document::<StoreSite>(store, None)?;
        }
        Ok(())
    }

    /// Lets the stores that are at home on `node` follow it from the site `from`. If it was the last
    /// node there, the site was renamed, so its other stores and its declaration follow too.
    pub(super) fn follow_node_to_site(&mut self, node: &NodeInfo, from: &str) -> CommandResult<()> {
        if !self.has_rule(Rule::StoreSites)? {
            return Ok(());
        }
        let was_last = self.site_size(from)? == 0;
        for store in self.stores_assigned_to(from)? {
            if was_last || store.home == node.id {
                self.save_document(store.id, Some(&StoreSite { site: node.site.clone() }))?;
            }
        }
        let was_independent = self.is_independent_branch(from)?;
        if was_last && let Some(branch) = self.load_document::<Branch>(from.to_owned())? {
            self.save_document::<Branch>(from.to_owned(), None)?;
            if self.site_size(&node.site)? == 1 {
                self.save_document(node.site.clone(), Some(&branch))?;
            }
        }
        if was_independent {
            let mut moved = self.stores_assigned_to(&node.site)?;
            moved.retain(|store| store.home == node.id);
            self.resize_stores(moved)?;
        }
        self.resize_independent_branch(from)?;
        self.resize_independent_branch(&node.site)
    }

    /// Adjusts the replicas of a site whose number of nodes has changed.
    pub(super) fn resize_independent_branch(&mut self, site: &str) -> CommandResult<()> {
        if !self.is_independent_branch(site)? {
            return Ok(());
        }
        let stores = self.stores_assigned_to(site)?;
        self.resize_stores(stores)
    }

    /// Returns the stores that become or cease to be independent if this document is written.
    pub(super) fn stores_resized_by(
        &self,
        space: DocumentSpace,
        key: &[u8],
        value: Option<&str>,
    ) -> CommandResult<Vec<StoreInfo>> {
        let text = value.unwrap_or_default();
        if space == DocumentSpace::Branch
            && let Some(site) = String::decode(key)
        {
            let independent = serde_json::from_str::<Branch>(text).is_ok_and(|new| new.independent);
            if independent != self.is_independent_branch(&site)? {
                return self.stores_assigned_to(&site);
            }
        } else if space == DocumentSpace::StoreSite
            && let Some(id) = StoreId::decode(key)
        {
            let store = self.require_store(id)?;
            let new = serde_json::from_str::<StoreSite>(text).ok().map(|new| new.site);
            for site in [self.assigned_site(&store)?, new].into_iter().flatten() {
                if self.is_independent_branch(&site)? {
                    return Ok(vec![store]);
                }
            }
        }
        Ok(Vec::new())
    }

    /// Gives each store the default number of replicas, or fewer if its site needs that.
    pub(super) fn resize_stores(&mut self, stores: Vec<StoreInfo>) -> CommandResult<()> {
        for store in stores {
            let site = self.assigned_site(&store)?.unwrap_or_default();
            let nodes = self.site_size(&site)?;
            let mut wanted = self.default_replicas()?;
            if nodes > 0 && self.is_independent_branch(&site)? {
                wanted = wanted.min(max_independent_replicas(nodes));
            }
            if wanted != store.wanted {
                let id = store.id.0;
                self.effect.is_altered = true;
                self.audit(format!("store {id} in site {site} has a replica target of {wanted}"));
                self.write_store(&StoreInfo { wanted, ..store })?;
            }
        }
        Ok(())
    }
}
