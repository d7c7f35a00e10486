//! Rewrites the references in aliases, documents and settings. All replicas must rewrite the same
//! fields, so adding one requires a cluster level.
//!
//! Documents are edited as JSON, because most of their types belong to higher layers. An alias or
//! document that the command itself has written is skipped, because it names the new owners.

use std::collections::{BTreeMap, BTreeSet};

use rusqlite::params;
use serde_json::{Value, json};

use super::replacements::Replacements;
use crate::{
    AccountId, AccountKind, DocumentKey, DocumentSpace, DomainId, ListMember,
    former_address::is_placeholder,
    key,
    machine::{
        context::{CommandContext, CommandResult},
        domains::qualified_name,
        rows,
    },
};

/// A step on the path to a field of a document.
#[derive(Clone, Copy)]
enum Step {
    Field(&'static str),
    /// Each element of an array.
    Each,
    /// Continues only if a field has this value, ignoring case.
    Where(&'static str, &'static str),
}

use Step::{Each, Field, Where};

/// The fields that name a recipient or the holder of a right.
const FIELDS: &[(DocumentSpace, &[&[Step]])] = &[
    (DocumentSpace::LeaverPolicy, &[&[Field("to")]]),
    (DocumentSpace::Forwarding, &[&[Field("to"), Each]]),
    (DocumentSpace::MailingList, &[&[Field("moderators"), Each], &[Field("reply_address")]]),
    (DocumentSpace::AlertChannel, &[&[Field("addresses"), Each]]),
    (
        DocumentSpace::CollectionAccount,
        &[
            &[Field("settings"), Field("deliver_to")],
            &[Field("settings"), Field("sorting"), Field("rules"), Each, Field("deliver_to")],
        ],
    ),
    (
        DocumentSpace::Identity,
        &[&[Field("replyTo"), Each, Field("email")], &[Field("bcc"), Each, Field("email")]],
    ),
    (
        DocumentSpace::MailRules,
        &[
            &[Each, Field("conditions"), Each, Where("field", "group"), Field("text")],
            &[Each, Field("address")],
        ],
    ),
];

/// The field of a stored Sieve script that maps addresses in its text to their replacements.
const MOVED_ADDRESSES: &str = "moved_addresses";

/// Knows the new text of the addresses that have changed.
trait AddressChanges {
    fn new_text(&self, text: &str, home: Option<DomainId>) -> CommandResult<Option<String>>;
}

impl AddressChanges for Replacements<'_> {
    fn new_text(&self, text: &str, home: Option<DomainId>) -> CommandResult<Option<String>> {
        self.get(text, home)
    }
}

impl<F: Fn(&str) -> Option<String>> AddressChanges for F {
    fn new_text(&self, text: &str, _: Option<DomainId>) -> CommandResult<Option<String>> {
        Ok(self(text))
    }
}

/// Returns a document of a store as the state machine would have rewritten it, or `None` if it
/// needs no change.
pub(crate) fn updated_document(
    space: DocumentSpace,
    text: &str,
    updated_address: impl Fn(&str) -> Option<String>,
) -> Option<String> {
    let paths = FIELDS.iter().find(|(known, _)| *known == space).map(|(_, paths)| *paths);
    if paths.is_none() && space != DocumentSpace::SieveScript {
        return None;
    }
    let mut document = serde_json::from_str(text).ok()?;
    let mut edit = Edit::new(&updated_address, None);
    match paths {
        Some(paths) => paths.iter().try_for_each(|path| edit.field(&mut document, path)).ok()?,
        None => edit.script(&mut document).ok()?,
    }
    (!edit.changes.is_empty()).then(|| document.to_string())
}

/// Replaces the addresses of one record, and collects the changes for the audit log.
struct Edit<'a> {
    replacements: &'a dyn AddressChanges,
    /// The domain of unqualified names, if the record can have any.
    home: Option<DomainId>,
    changes: BTreeSet<String>,
}

impl<'a> Edit<'a> {
    fn new(replacements: &'a dyn AddressChanges, home: Option<DomainId>) -> Self {
        Self { replacements, home, changes: BTreeSet::new() }
    }

    fn address(&mut self, text: &mut String) -> CommandResult<()> {
        if let Some(new) = self.replacements.new_text(text, self.home)? {
            self.changes.insert(format!("{text} → {new}"));
            *text = new;
        }
        Ok(())
    }

    fn field(&mut self, value: &mut Value, path: &[Step]) -> CommandResult<()> {
        match (path, value) {
            ([], Value::String(text)) => self.address(text),
            ([Field(name), rest @ ..], Value::Object(fields)) => {
                fields.get_mut(*name).map_or(Ok(()), |field| self.field(field, rest))
            }
            ([Each, rest @ ..], Value::Array(all)) => {
                all.iter_mut().try_for_each(|one| self.field(one, rest))
            }
            ([Where(name, expected), rest @ ..], value) => {
                let found = value.get(*name).and_then(Value::as_str).unwrap_or_default();
                if found.eq_ignore_ascii_case(expected) { self.field(value, rest) } else { Ok(()) }
            }
            _ => Ok(()),
        }
    }

    /// Notes the replacements beside the text of a script. The state machine does not parse Sieve,
    /// so the reader of the script applies them to its forwards.
    fn script(&mut self, document: &mut Value) -> CommandResult<()> {
        let Value::Object(fields) = document else { return Ok(()) };
        let text = fields.get("text").and_then(Value::as_str).unwrap_or_default().to_lowercase();
        let words = text.split(|c: char| c.is_whitespace() || "\"<>".contains(c));
        let mut moved = BTreeMap::new();
        for written in words.filter(|word| word.contains('@')) {
            let known = fields.get(MOVED_ADDRESSES).and_then(|moved| moved.get(written));
            let mut address = known.and_then(Value::as_str).unwrap_or(written).to_owned();
            self.address(&mut address)?;
            if address != written {
                moved.insert(written, address);
            }
        }
        fields.insert(MOVED_ADDRESSES.to_owned(), json!(moved));
        Ok(())
    }
}

impl CommandContext<'_> {
    pub(super) fn rewrite_references(&mut self, new: &Replacements<'_>) -> CommandResult<()> {
        self.rewrite_aliases(new)?;
        for (space, paths) in FIELDS {
            self.rewrite_documents(*space, new, |edit, document| {
                paths.iter().try_for_each(|path| edit.field(document, path))
            })?;
        }
        self.rewrite_documents(DocumentSpace::SieveScript, new, |edit, script| {
            edit.script(script)
        })?;
        self.rewrite_list_members(new)?;
        self.rewrite_setting(key::ATTACHMENTS_EXEMPT, new)
    }

    fn rewrite_aliases(&mut self, new: &Replacements<'_>) -> CommandResult<()> {
        for mut alias in rows::aliases(self.db)? {
            let home = Some(alias.domain);
            let own_address = Some((alias.domain, alias.name.clone()));
            let AccountKind::Alias(info) = &mut alias.kind else { continue };
            let mut edit = Edit::new(new, home);
            for target in &mut info.targets {
                // An alias that names itself delivers to whoever has its address. If this target
                // followed the former owner, that account would get all mail of the next one.
                if new.parse(target, home) != own_address || new.has_released_domain(target) {
                    edit.address(target)?;
                }
            }
            if edit.changes.is_empty() || self.effect.accounts.contains(&alias.id) {
                continue;
            }
            let mut seen = BTreeSet::new();
            info.targets.retain(|target| seen.insert(target.clone()));
            alias.changed = self.at;
            rows::put_account(self.db, &alias)?;
            self.effect.accounts.insert(alias.id);
            let name = qualified_name(self.db, &alias)?;
            self.audit_edit(&format!("alias {name}"), edit);
        }
        Ok(())
    }

    fn rewrite_documents(
        &mut self,
        space: DocumentSpace,
        new: &Replacements<'_>,
        apply: impl Fn(&mut Edit<'_>, &mut Value) -> CommandResult<()>,
    ) -> CommandResult<()> {
        for (key, text) in rows::documents(self.db, space)? {
            let Ok(mut document) = serde_json::from_str::<Value>(&text) else { continue };
            let mut edit = Edit::new(new, self.home_domain(space, &key)?);
            apply(&mut edit, &mut document)?;
            if self.accept_edit(space, &key, edit)? {
                self.write_document(space, key, Some(document.to_string()))?;
            }
        }
        Ok(())
    }

    /// Returns the domain of a leaver policy, which is the only document with unqualified names.
    fn home_domain(&self, space: DocumentSpace, key: &[u8]) -> CommandResult<Option<DomainId>> {
        let id = AccountId::decode(key).filter(|_| space == DocumentSpace::LeaverPolicy);
        let Some(id) = id else { return Ok(None) };
        Ok(Some(rows::account(self.db, id)?.map_or(DomainId(id.0), |account| account.domain)))
    }

    /// Moves members to the keys of their new addresses. All are removed first, because two members
    /// may swap their addresses.
    fn rewrite_list_members(&mut self, new: &Replacements<'_>) -> CommandResult<()> {
        const SPACE: DocumentSpace = DocumentSpace::ListMember;
        let mut moved = Vec::new();
        for (key, mut member) in self.load_documents::<ListMember>()? {
            let mut edit = Edit::new(new, None);
            edit.address(&mut member.address)?;
            if self.accept_edit(SPACE, &key.encode(), edit)? {
                self.save_document::<ListMember>(key, None)?;
                moved.push((ListMember::key(AccountId(key.0), &member.address), member));
            }
        }
        for (key, member) in moved {
            if !is_placeholder(&member.address) && !self.has_document(SPACE, &key.encode())? {
                self.save_document(key, Some(&member))?;
            }
        }
        Ok(())
    }

    /// Rewrites a setting that is a comma-separated list.
    fn rewrite_setting(&mut self, name: &str, new: &Replacements<'_>) -> CommandResult<()> {
        let text: String = rows::setting_value(self.db, name)?;
        let mut entries: Vec<_> = text.split(',').map(|entry| entry.trim().to_owned()).collect();
        let mut edit = Edit::new(new, None);
        entries.iter_mut().try_for_each(|entry| edit.address(entry))?;
        if !edit.changes.is_empty() {
            let value = Value::from(entries.join(", ")).to_string();
            self.db.execute("update setting set value = ? where name = ?", params![value, name])?;
            self.effect.configuration = true;
            self.audit_edit(&format!("setting {name}"), edit);
        }
        Ok(())
    }

    /// Returns whether an edited document must be written, and if so adds its audit entry.
    fn accept_edit(
        &mut self,
        space: DocumentSpace,
        key: &[u8],
        edit: Edit<'_>,
    ) -> CommandResult<bool> {
        if edit.changes.is_empty() || self.effect.documents.contains(&(space, key.to_vec())) {
            return Ok(false);
        }
        let owner = self.owner_suffix(space, key)?;
        self.audit_edit(&format!("{}{owner}", space.label()), edit);
        Ok(true)
    }

    fn audit_edit(&mut self, record: &str, edit: Edit<'_>) {
        let changes = Vec::from_iter(edit.changes).join(", ");
        self.audit(format!("updated references in {record}: {changes}"));
    }
}
