//! Merges the duplicates that earlier releases allowed. Nobody gains or loses mail or access.

use std::collections::{BTreeMap, BTreeSet};

use rusqlite::params;
use serde_json::Value;
use uuid::Uuid;

use crate::{
    Account, AccountKind, AccountState, AliasInfo, DocumentSpace, SourceSpec,
    machine::{
        context::{CommandContext, CommandResult},
        domains::qualified_name,
        rows,
        unique_names::{NAMED_SPACES, NamedSpace},
        validate::MAX_TARGETS,
    },
    name,
};

/// The length in bytes to which a name is shortened, so that it is still valid with its suffix.
const MAX_STEM_BYTES: usize = 56;

/// Returns the names `stem (2)`, `stem (3)` and so on.
fn numbered(stem: &str) -> impl Iterator<Item = String> {
    (2_u32..).map(move |number| format!("{stem} ({number})"))
}

fn shortened(name: &str) -> &str {
    name.get(..name.floor_char_boundary(MAX_STEM_BYTES)).unwrap_or(name)
}

fn targets(alias: &Account) -> &[String] {
    match &alias.kind {
        AccountKind::Alias(info) => &info.targets,
        _ => &[],
    }
}

impl CommandContext<'_> {
    pub(super) fn merge_duplicates(&mut self) -> CommandResult<()> {
        self.merge_aliases()?;
        self.rename_sources()?;
        NAMED_SPACES.iter().try_for_each(|named| self.merge_documents(named))
    }

    /// Gives the first alias of each name the targets of the others, which are removed.
    fn merge_aliases(&mut self) -> CommandResult<()> {
        let mut by_name: BTreeMap<_, Vec<Account>> = BTreeMap::new();
        for alias in rows::aliases(self.db)? {
            if !self.is_special_alias(&alias)? {
                let is_enabled = alias.state == AccountState::Enabled;
                let key = (alias.domain.0, alias.name.clone(), is_enabled);
                by_name.entry(key).or_default().push(alias);
            }
        }
        for same in by_name.values().filter(|same| same.len() > 1) {
            let Some((first, others)) = same.split_first() else { continue };
            let mut seen = BTreeSet::new();
            let all = same.iter().flat_map(targets).filter(|target| seen.insert(*target));
            let union: Vec<String> = all.cloned().collect();
            if union.len() > MAX_TARGETS {
                continue;
            }
            let kind = AccountKind::Alias(AliasInfo { targets: union });
            self.save_account(Some(first), Account { kind, ..first.clone() })?;
            others.iter().try_for_each(|other| self.remove_account(other.id))?;
            let address = qualified_name(self.db, first)?;
            self.audit(format!("merged the {} aliases of {address}", same.len()));
        }
        Ok(())
    }

    /// Returns whether an alias has a role of its own. It stays among the address conflicts.
    fn is_special_alias(&self, alias: &Account) -> CommandResult<bool> {
        let id = alias.id.0.as_bytes();
        Ok(self.has_document(DocumentSpace::SenderRestrictions, id)?
            || self.is_group_member(alias.id)?)
    }

    /// Sources are never merged, because each has accounts of its own.
    fn rename_sources(&mut self) -> CommandResult<()> {
        let mut sources: Vec<SourceSpec> = rows::all(self.db, "source")?;
        sources.sort_by_key(|source| source.id.0);
        let mut taken: BTreeSet<_> = sources.iter().map(|one| name::fold(&one.name)).collect();
        let mut seen = BTreeSet::new();
        for source in sources.into_iter().filter(|one| !seen.insert(name::fold(&one.name))) {
            let free = numbered(shortened(&source.name)).find(|new| taken.insert(name::fold(new)));
            let Some(name) = free else { continue };
            self.audit(format!("renamed a second directory connection {} to {name}", source.name));
            let renamed = SourceSpec { name, ..source };
            rows::put(self.db, "source", renamed.id.0.as_bytes(), &renamed)?;
        }
        Ok(())
    }

    /// Removes the copies of a document, and renames the other documents that have its name.
    fn merge_documents(&mut self, named: &NamedSpace) -> CommandResult<()> {
        let (space, kind) = (named.space, named.space.label());
        let all = self.objects_in(space)?;
        let mut taken: BTreeSet<_> =
            all.iter().filter_map(|(_, text)| named.name_of(text)).collect();
        let (mut names, mut texts) = (BTreeSet::new(), BTreeSet::new());
        for (key, text) in all {
            let Some(name) = named.name_of(&text) else { continue };
            let is_copy = !texts.insert(text.clone());
            if names.insert(name.clone()) {
                continue;
            }
            if is_copy && !self.is_referenced(space, &key)? {
                self.write_document(space, key, None)?;
                self.audit(format!("removed a copy of the {kind} {name:?}"));
            } else if let Some((label, text)) = renamed(named, &text, &mut taken) {
                self.write_document(space, key, Some(text))?;
                self.audit(format!("renamed a second {kind} {name:?} to {label:?}"));
            }
        }
        Ok(())
    }

    /// Returns whether another document belongs to an object or contains its id.
    fn is_referenced(&self, space: DocumentSpace, key: &[u8]) -> CommandResult<bool> {
        let id = Uuid::from_slice(key).unwrap_or_default().to_string();
        let sql = "select exists (select 1 from document where not (space = ?1 and key = ?2)
                   and (substr(key, 1, 16) = ?2 or instr(value, ?3) > 0))";
        Ok(self.db.query_row(sql, params![space.key(), key, id], |row| row.get(0))?)
    }
}

/// Returns a free label and the document that has it, or `None` if the kind has no label.
fn renamed(
    named: &NamedSpace,
    text: &str,
    taken: &mut BTreeSet<String>,
) -> Option<(String, String)> {
    let field = named.label?;
    let mut document: Value = serde_json::from_str(text).ok()?;
    let old = document.pointer(field)?.as_str()?.to_owned();
    // The reason for a hold is evidence.
    let stem = if named.space == DocumentSpace::Hold { old.as_str() } else { shortened(&old) };
    for label in numbered(stem) {
        *document.pointer_mut(field)? = label.as_str().into();
        let text = document.to_string();
        if taken.insert(named.name_of(&text)?) {
            return Some((label, text));
        }
    }
    None
}
