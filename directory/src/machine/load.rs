//! Loads the database into the index.

use posthouse_cluster::{MachineError, Timestamp};
use rusqlite::{Connection, OptionalExtension, params};

use super::{context::CommandEffect, context::CommandError, metadata, rows, sync};
use crate::{
    Account, AccountId, DirectoryUpdate, DocumentKey, DocumentSpace,
    index::{DirectoryConfig, Index},
    shared_index::SharedIndex,
};

type Result<T> = std::result::Result<T, MachineError>;

/// Builds the complete index.
pub(super) fn build_index(db: &Connection, shared: &SharedIndex) -> Result<Index> {
    let mut index = Index::new(shared.unreadable.clone());
    index.set_domains(rows::all(db, "domain")?);
    // Documents are loaded first, because accounts are also indexed by their source attributes.
    let mut statement = db.prepare("select space, key, value from document")?;
    let mut found = statement.query([])?;
    while let Some(row) = found.next()? {
        let name: String = row.get(0)?;
        let space = crate::DocumentSpace::from_key(&name).ok_or_else(|| {
            MachineError::Corrupt(format!("found documents in the unknown space {name}"))
        })?;
        index.put_document(space, row.get(1)?, Some(row.get(2)?));
    }
    index.extra_addresses = rows::all_extra_addresses(db)?;
    let mut statement = db.prepare("select data from account order by id")?;
    let mut found = statement.query([])?;
    while let Some(row) = found.next()? {
        let data = row.get_ref(0)?.as_blob().unwrap_or_default();
        index.put_account(super::schema::decode::<Account>("account", data)?);
    }
    index.set_configuration(load_config(db)?);
    index.build_dynamic_groups();
    index.moves =
        rows::all::<crate::MailboxMove>(db, "move")?.into_iter().map(|m| (m.id, m)).collect();
    let mut statement = db.prepare("select space, key, value, expires from ephemeral")?;
    let mut found = statement.query([])?;
    while let Some(row) = found.next()? {
        let value: Vec<u8> = row.get(2)?;
        let expires: i64 = row.get(3)?;
        index.put_ephemeral(row.get(0)?, row.get(1)?, value, Timestamp(expires as u64));
    }
    Ok(index)
}

fn load_config(db: &Connection) -> Result<DirectoryConfig> {
    let texts = |sql: &str| -> Result<Vec<(String, String)>> {
        let mut statement = db.prepare(sql)?;
        let rows = statement.query_map([], |row| Ok((row.get(0)?, row.get(1)?)))?;
        Ok(rows.collect::<rusqlite::Result<_>>()?)
    };
    let mut secrets = Vec::new();
    let mut statement = db.prepare("select name, ciphertext from secret")?;
    let mut found = statement.query([])?;
    while let Some(row) = found.next()? {
        secrets.push((row.get(0)?, row.get::<_, Vec<u8>>(1)?));
    }
    let degraded = sync::load_degraded(db).map_err(|error| match error {
        CommandError::Fatal(error) => error,
        CommandError::Refused(refusal) => MachineError::Corrupt(refusal.to_string()),
    })?;
    Ok(DirectoryConfig {
        settings: texts("select name, value from setting")?.into_iter().collect(),
        secrets: secrets.into_iter().map(|(name, text)| (name, text.into())).collect(),
        sources: rows::all::<crate::SourceSpec>(db, "source")?
            .into_iter()
            .map(Into::into)
            .collect(),
        nodes: rows::all(db, "node")?,
        stores: rows::all(db, "store")?,
        invites: rows::all(db, "invite")?,
        level: metadata::level(db)?,
        cluster: metadata::get(db, metadata::MetadataKey::ClusterId)?,
        wanted_addresses: (degraded.iter())
            .map(|one| (one.collision.account, one.incoming.addresses.clone()))
            .collect(),
        collisions: degraded.into_iter().map(|d| d.collision).collect(),
    })
}

/// Updates the index with the effects of the applied commands, then notifies the subscribers.
pub(super) fn update_index(
    db: &Connection,
    shared: &SharedIndex,
    effect: &CommandEffect,
) -> Result<()> {
    let affected = if effect.domains {
        // Domain names affect every entry. Domain changes are rare, so the index is simply rebuilt.
        let fresh = build_index(db, shared)?;
        *shared.index.write() = fresh;
        Vec::new()
    } else {
        update_incrementally(db, shared, effect)?
    };
    let affected = affected.iter().filter(|id| !effect.accounts.contains(id));
    for id in effect.accounts.iter().chain(affected) {
        shared.notify(DirectoryUpdate::Account(*id));
    }
    if effect.domains || effect.configuration {
        shared.notify(DirectoryUpdate::Configuration);
    }
    if !effect.moves.is_empty() {
        shared.notify(DirectoryUpdate::Moves);
    }
    let spaces: std::collections::BTreeSet<&String> =
        effect.ephemerals.iter().map(|(space, _)| space).collect();
    for space in spaces {
        shared.notify(DirectoryUpdate::Ephemeral(space.clone()));
    }
    let spaces: std::collections::BTreeSet<_> =
        effect.documents.iter().map(|(space, _)| *space).collect();
    for space in spaces.into_iter().filter(|space| !space.is_client_state()) {
        shared.notify(DirectoryUpdate::Document(space));
    }
    Ok(())
}

/// Returns the dynamic groups whose members have changed, and the users who have another manager
/// or for whom the account rules may decide differently.
fn update_incrementally(
    db: &Connection,
    shared: &SharedIndex,
    effect: &CommandEffect,
) -> Result<Vec<AccountId>> {
    let mut accounts = Vec::with_capacity(effect.accounts.len());
    for id in &effect.accounts {
        accounts.push((*id, rows::account(db, *id)?, rows::extra_addresses(db, *id)?));
    }
    let mut ephemerals = Vec::with_capacity(effect.ephemerals.len());
    for (space, key) in &effect.ephemerals {
        let sql = "select value, expires from ephemeral where space = ? and key = ?";
        let row: Option<(Vec<u8>, i64)> = db
            .prepare_cached(sql)?
            .query_row(params![space, key], |row| Ok((row.get(0)?, row.get(1)?)))
            .optional()?;
        ephemerals.push((space.clone(), key.clone(), row));
    }
    let mut documents = Vec::with_capacity(effect.documents.len());
    for (space, key) in &effect.documents {
        documents.push((*space, key.clone(), rows::document(db, *space, key)?));
    }
    let is_outdated = effect.configuration || effect.watermark;
    let configuration = is_outdated.then(|| load_config(db)).transpose()?;
    let mut moves = Vec::with_capacity(effect.moves.len());
    for id in &effect.moves {
        moves.push((*id, rows::mailbox_move(db, *id)?));
    }
    let mut index = shared.index.write();
    for (id, account, extra) in accounts {
        match extra.is_empty() {
            true => drop(index.extra_addresses.remove(&id)),
            false => drop(index.extra_addresses.insert(id, extra)),
        }
        match account {
            Some(account) => index.put_account(account),
            None => index.remove_account(id),
        }
    }
    for (space, key, row) in ephemerals {
        match row {
            Some((value, expires)) => {
                index.put_ephemeral(space, key, value, Timestamp(expires as u64));
            }
            None => index.remove_ephemeral(&space, &key),
        }
    }
    let mut affected = Vec::new();
    for (space, key, text) in documents {
        let person = AccountId::decode(&key).filter(|_| space == DocumentSpace::SourceAttributes);
        let manager = |index: &Index| index.source_attributes(person?)?.manager;
        let before = manager(&index);
        let rule_input = index.rule_input(space, &key);
        index.put_document(space, key.clone(), text);
        if index.rule_input(space, &key) != rule_input {
            affected.extend(AccountId::decode(&key));
        }
        affected.extend(person.filter(|_| manager(&index) != before));
    }
    for (id, item) in moves {
        match item {
            Some(item) => drop(index.moves.insert(id, item)),
            None => drop(index.moves.remove(&id)),
        }
    }
    if let Some(configuration) = configuration {
        index.set_configuration(configuration);
    }
    affected.extend(index.refresh_dynamic_groups(&effect.accounts, &effect.documents));
    Ok(affected)
}
