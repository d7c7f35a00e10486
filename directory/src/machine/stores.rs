//! Applies changes to stores.

use super::{
    context::{CommandContext, CommandResult},
    mailboxes,
    metadata::{self, MetadataKey},
    rows,
};
use crate::{ChangeRefusedError, StoreId, StoreInfo};

fn invalid(text: impl Into<String>) -> ChangeRefusedError {
    ChangeRefusedError::Invalid(text.into())
}

impl CommandContext<'_> {
    /// Returns the store, or refuses the change if it does not exist.
    pub(super) fn require_store(&self, id: StoreId) -> CommandResult<StoreInfo> {
        rows::store(self.db, id)?
            .ok_or_else(|| ChangeRefusedError::NotFound(format!("store {}", id.0)).into())
    }

    /// Returns the store, or refuses the change unless the store accepts mailboxes.
    pub(super) fn require_usable_store(&self, id: StoreId) -> CommandResult<StoreInfo> {
        let store = self.require_store(id)?;
        if !store.accepts_mailboxes() {
            let text = format!("store {} is retired and accepts no mailboxes", id.0);
            return Err(ChangeRefusedError::StoreInUse(text).into());
        }
        Ok(store)
    }

    /// Writes a store without validation or an audit entry.
    pub(super) fn write_store(&mut self, store: &StoreInfo) -> CommandResult<()> {
        self.remember_store_site(store)?;
        metadata::record_id(self.db, MetadataKey::LastStore, store.id.0)?;
        self.effect.configuration = true;
        Ok(rows::put(self.db, "store", mailboxes::store_key(store.id)?, store)?)
    }

    /// Applies [`crate::Change::PutStore`].
    pub(super) fn put_store(&mut self, mut store: StoreInfo) -> CommandResult<()> {
        i64::try_from(store.id.0).map_err(|_| invalid("the store number is too large"))?;
        if store.id.0 == 0 {
            return Err(invalid("store numbers start at 1").into());
        }
        store.replicas.sort_unstable();
        store.replicas.dedup();
        if !store.replicas.contains(&store.home) {
            return Err(invalid("the home node of a store must hold one of its replicas").into());
        }
        if !(1..=StoreInfo::MAX_REPLICAS).contains(&store.wanted) {
            let text = format!("a store must have 1 to {} replicas", StoreInfo::MAX_REPLICAS);
            return Err(invalid(text).into());
        }
        let before = rows::store(self.db, store.id)?;
        if before.as_ref() == Some(&store) {
            return Ok(());
        }
        let present = before.as_ref().map_or(&[][..], |store| &store.replicas);
        for id in &store.replicas {
            // An unknown node is accepted while no nodes are recorded, because in a new cluster the
            // stores may be written before their nodes.
            match rows::node(self.db, *id)? {
                Some(node) if !node.is_member() => {
                    return Err(ChangeRefusedError::NodeRemoved(*id).into());
                }
                None if !present.contains(id) && rows::has_rows(self.db, "node")? => {
                    return Err(ChangeRefusedError::NotFound(format!("node {id}")).into());
                }
                _ => {}
            }
        }
        let id = store.id.0;
        if before.is_some_and(|before| before.retired && !store.retired) {
            self.audit(format!("reactivated store {id}"));
        }
        let replicas: Vec<String> = store.replicas.iter().map(u64::to_string).collect();
        self.audit(format!(
            "store {id} has home node {}, replicas on nodes {} and a replica target of {}",
            store.home,
            replicas.join(", "),
            store.wanted
        ));
        self.write_store(&store)
    }

    /// Applies [`crate::Change::RetireStore`].
    pub(super) fn retire_store(&mut self, id: StoreId) -> CommandResult<()> {
        let mut store = self.require_store(id)?;
        if store.retired {
            return Ok(());
        }
        let others = rows::all::<StoreInfo>(self.db, "store")?;
        if !others.iter().any(|other| other.id != id && !other.retired) {
            let text = format!("store {} is the only store that accepts mailboxes", id.0);
            return Err(ChangeRefusedError::StoreInUse(text).into());
        }
        store.retired = true;
        self.audit(format!("retired store {}", id.0));
        self.write_store(&store)
    }

    /// Applies [`crate::Change::RemoveStore`].
    pub(super) fn remove_store(&mut self, id: StoreId) -> CommandResult<()> {
        let store = self.require_store(id)?;
        let mailboxes = mailboxes::mailbox_count(self.db, id)? + self.retained_in(id)?.len() as u64;
        if !store.retired || mailboxes > 0 {
            let text = match store.retired {
                true => format!("store {} still has {mailboxes} mailboxes", id.0),
                false => format!("store {} is in use; retire it first", id.0),
            };
            return Err(ChangeRefusedError::StoreInUse(text).into());
        }
        metadata::record_id(self.db, MetadataKey::LastStore, id.0)?;
        self.db
            .prepare_cached("delete from store where id = ?")?
            .execute([mailboxes::store_key(id)?])?;
        self.forget_store_site(id)?;
        self.effect.configuration = true;
        self.audit(format!("removed the empty store {}", id.0));
        Ok(())
    }
}
