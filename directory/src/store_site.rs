//! The sites of stores, and the sites that are branches.

use serde::{Deserialize, Serialize};

use crate::{Directory, Document, DocumentSpace, StoreId, index::Index};

/// The site to which a store belongs. Without this document, it is the site of the store's home.
/// The document is written when the home leaves that site, or when an administrator assigns one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreSite {
    pub site: String,
}

impl Document for StoreSite {
    const SPACE: DocumentSpace = DocumentSpace::StoreSite;
    type Key = StoreId;
}

/// Declares that a site is a branch. The key is the site's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Branch {
    /// Whether the branch must work without its WAN link.
    pub independent: bool,
}

impl Document for Branch {
    const SPACE: DocumentSpace = DocumentSpace::Branch;
    type Key = String;
}

impl Index {
    /// See [`Directory::store_site`].
    pub(crate) fn store_site(&self, store: StoreId) -> Option<String> {
        let home = self.configuration.stores.iter().find(|info| info.id == store)?.home;
        let of_home = || self.configuration.nodes.iter().find(|node| node.id == home);
        let recorded = self.get::<StoreSite>(store).ok().flatten();
        recorded.map(|recorded| recorded.site).or_else(|| Some(of_home()?.site.clone()))
    }
}

impl Directory {
    /// Returns the site to which a store belongs, even while an outage keeps it elsewhere.
    pub fn store_site(&self, store: StoreId) -> Option<String> {
        self.read(|index| index.store_site(store))
    }
}
