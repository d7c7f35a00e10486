//! Writes and reads the audit log.

use std::{cell::RefCell, collections::BTreeSet};

use posthouse_cluster::MachineError;
use rusqlite::{Connection, params};
use uuid::Uuid;

use super::{
    context::{CommandContext, CommandResult},
    domains::qualified_name,
    replay::{self, Rule},
    rows, schema,
};
use crate::{
    Account, AccountId, AccountKind, AuditAction, AuditDetails, AuditDraft, AuditEntry,
    DocumentWrite, DomainId, Rights, SourceId,
    account::own_rights,
    audit::{self, Audited, NameOf},
    settings::stored::decode_audit_entry,
};

/// The number of audit entries that are retained.
const MAX_AUDIT_ENTRIES: i64 = 1_000_000;

impl CommandContext<'_> {
    /// Adds an entry with its details.
    pub(super) fn audit_with(&mut self, text: String, details: AuditDetails) -> CommandResult<()> {
        let draft = match self.has_rule(Rule::AuditDetails)? {
            true => AuditDraft::object(AuditAction { text, details }),
            false => AuditDraft::note(text),
        };
        self.effect.audit_entries.push(draft);
        Ok(())
    }

    /// Adds an entry with the differences between the old and the new version of an object.
    pub(super) fn audit_object<T: Audited>(
        &mut self,
        text: String,
        name: &str,
        versions: [Option<&T>; 2],
    ) -> CommandResult<()> {
        let details = self.with_names(|name_of| audit::compare(name, versions, name_of))?;
        self.audit_with(text, details)
    }

    /// Adds the entry for an account that was created or changed.
    pub(super) fn audit_account(
        &mut self,
        before: Option<&Account>,
        account: &Account,
    ) -> CommandResult<()> {
        let name = qualified_name(self.db, account)?;
        let label = format!("{} {name}", audit::kind_name(account));
        let text = match before {
            None => format!("created {label}"),
            Some(before) if !self.has_rule(Rule::AuditDetails)? => {
                format!("changed {label}: {}", replay::describe_changes(before, account))
            }
            Some(_) => match self.granted_rights(account)? {
                Rights::None => format!("changed {label}"),
                rights => format!("changed {label}, which grants the role {}", rights.label()),
            },
        };
        self.audit_object(text, &name, [before, Some(account)])
    }

    /// Returns the strongest rights that a group grants, itself or through the groups it is in.
    pub(super) fn granted_rights(&self, group: &Account) -> CommandResult<Rights> {
        let mut rights = Rights::None;
        let mut seen = BTreeSet::new();
        let mut pending = Vec::new();
        if matches!(group.kind, AccountKind::Group(_)) {
            rights = own_rights(group);
            pending.push(group.id);
        }
        while let Some(id) = pending.pop() {
            let sql = "select grp from member where member = ?";
            for parent in rows::query_ids(self.db, sql, [id.0.as_bytes()])? {
                if seen.insert(parent)
                    && let Some(account) = rows::account(self.db, parent)?
                {
                    rights = rights.max(own_rights(&account));
                    pending.push(parent);
                }
            }
        }
        Ok(rights)
    }

    pub(super) fn audit_write(&mut self, write: DocumentWrite<'_>) -> CommandResult<()> {
        let draft = self.with_names(|name_of| write.describe(name_of))?;
        self.effect.audit_entries.push(draft);
        Ok(())
    }

    /// Runs `describe` with a lookup of names. A failed lookup fails the command, because this
    /// replica would otherwise write a different entry.
    fn with_names<T>(&self, describe: impl FnOnce(NameOf<'_>) -> T) -> CommandResult<T> {
        let failure = RefCell::new(None);
        let described = describe(&|id| {
            self.name_of(id).unwrap_or_else(|error| {
                failure.replace(Some(error));
                None
            })
        });
        failure.into_inner().map_or(Ok(described), Err)
    }

    fn name_of(&self, id: Uuid) -> CommandResult<Option<String>> {
        if let Some(account) = rows::account(self.db, AccountId(id))? {
            return qualified_name(self.db, &account).map(Some);
        }
        if let Some(domain) = rows::domain(self.db, DomainId(id))? {
            return Ok(Some(domain.name));
        }
        Ok(rows::source(self.db, SourceId(id))?.map(|source| source.name))
    }

    /// Returns the actor's name for the server log, or its ID if the account cannot be read.
    pub(super) fn actor_name(&self) -> String {
        self.actor.describe(|id| match rows::account(self.db, id) {
            Ok(Some(account)) => account.name,
            Ok(None) | Err(_) => id.0.to_string(),
        })
    }

    /// Stores the entries of the command.
    pub(super) fn write_audit(&mut self) -> CommandResult<()> {
        let drafts = std::mem::take(&mut self.effect.audit_entries);
        for AuditAction { text, details } in AuditDraft::combine(drafts) {
            let actor = self.actor.clone();
            let mut entry = AuditEntry { sequence: 0, at: self.at, actor, text, details };
            let details = Some(&entry.details).filter(|all| **all != AuditDetails::default());
            let details = details.map(schema::encode).transpose()?;
            self.db
                .prepare_cached("insert into audit (data, details) values (?, ?)")?
                .execute(params![schema::encode(&entry)?, details])?;
            self.db
                .prepare_cached("delete from audit where sequence <= ?")?
                .execute([self.db.last_insert_rowid() - MAX_AUDIT_ENTRIES])?;
            decode_entry(&mut entry);
            tracing::info!(target: "config", actor = self.actor_name(), "{}", entry.line());
        }
        Ok(())
    }
}

/// Translates the stored names and forms in an entry into those that administrators know.
fn decode_entry(entry: &mut AuditEntry) {
    decode_audit_entry(entry);
    audit::proxy_grant::decode(entry);
}

/// Reads audit entries, newest first.
pub(crate) fn read_audit(
    db: &Connection,
    before: Option<u64>,
    limit: usize,
    predicate: impl Fn(&AuditEntry) -> bool,
) -> Result<Vec<AuditEntry>, MachineError> {
    let before = before.and_then(|b| i64::try_from(b).ok()).unwrap_or(i64::MAX);
    // The copy of a diverged replica is not migrated, so it may lack the third column.
    let sql = "select * from audit where sequence < ? order by sequence desc";
    let mut statement = db.prepare_cached(sql)?;
    let mut found = statement.query(params![before])?;
    let mut entries = Vec::new();
    while entries.len() < limit
        && let Some(row) = found.next()?
    {
        let data = row.get_ref(1)?.as_blob().unwrap_or_default();
        let mut entry: AuditEntry = schema::decode("audit", data)?;
        entry.sequence = row.get::<_, i64>(0)?.unsigned_abs();
        if let Some(details) = row.get_ref(2).ok().and_then(|value| value.as_blob().ok()) {
            entry.details = schema::decode("audit", details)?;
        }
        decode_entry(&mut entry);
        if predicate(&entry) {
            entries.push(entry);
        }
    }
    Ok(entries)
}
