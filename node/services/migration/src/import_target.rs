//! Describes the target mailbox to a source.

use std::{collections::HashSet, sync::Arc};

use posthouse_import::ImportTarget;

use crate::{
    context::{SourceRun, folder_key},
    ledger::{Ledger, ShortHash},
};

impl SourceRun<'_> {
    pub(crate) fn import_target(&self, ledger: &Ledger) -> ImportTarget {
        let owner = self.run.owner().filter(|owner| !owner.is_public());
        let addresses = owner.map(|owner| self.run.directory.own_addresses(owner.id));
        let origin = self.origin;
        let imported: HashSet<ShortHash> = ledger.folders.keys().copied().collect();
        ImportTarget {
            addresses: addresses.unwrap_or_default(),
            load_resolver: self.run.load_resolver.clone(),
            is_imported: Arc::new(move |folder| imported.contains(&folder_key(origin, folder))),
        }
    }
}
