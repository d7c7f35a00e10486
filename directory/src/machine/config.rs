//! Applies changes to settings, sources and secrets.

use rusqlite::params;

use super::{
    context::{CommandContext, CommandResult},
    metadata,
    replay::Rule,
    rows,
};
use crate::{
    AccountId, ChangeRefusedError, SettingChange, SourceId, SourceSpec, SourceState, audit, name,
    settings::stored,
};

/// The maximum size of a secret, in bytes.
const MAX_SECRET_SIZE: usize = 1 << 20;
/// The maximum encoded size of a source definition, including its certificates, in bytes.
const MAX_SOURCE_SIZE: usize = 1 << 20;

fn invalid(text: impl Into<String>) -> ChangeRefusedError {
    ChangeRefusedError::Invalid(text.into())
}

impl CommandContext<'_> {
    /// Applies [`crate::Change::Set`].
    pub(super) fn set_setting(&mut self, change: SettingChange) -> CommandResult<()> {
        let Some(spec) = &stored::spec_at(&change.name, metadata::level(self.db)?) else {
            return Err(ChangeRefusedError::NotFound(format!("setting {}", change.name)).into());
        };
        let key = spec.stored_key;
        self.effect.configuration = true;
        let old = rows::setting(self.db, key)?;
        let new = change.value.map(|value| spec.validate(&value)).transpose();
        let new = new.map_err(ChangeRefusedError::Invalid)?;
        self.effect.is_altered |= old != new;
        let text = match &new {
            None => {
                self.db.execute("delete from setting where name = ?", [key])?;
                format!("reset {key} to its default {}", spec.default)
            }
            Some(value) => {
                let sql = "insert or replace into setting (name, value) values (?, ?)";
                self.db.execute(sql, params![key, value])?;
                match audit::may_be_secret(spec, value) && self.has_rule(Rule::AuditDetails)? {
                    true => format!("set {key}"),
                    false => format!("set {key} to {value}"),
                }
            }
        };
        // An entry without a previous value reverts to the former default, so a new one is recorded.
        let is_new = stored::former_default(spec.name).is_some_and(|former| former != spec.default);
        let recorded = old.as_deref().or(is_new.then_some(spec.default));
        let mut details = audit::compare_setting(spec, [recorded, new.as_deref()]);
        if is_new && stored::is_automatic_by_default(spec.name) && old != new {
            // The JSON value null asks for a reset.
            let value = Some(old.unwrap_or_else(|| "null".to_owned()));
            details.revert = Some(SettingChange { name: spec.name.to_owned(), value });
        }
        self.audit_with(text, details)
    }

    /// Applies [`crate::Change::PutSource`].
    pub(super) fn put_source(&mut self, mut source: SourceSpec) -> CommandResult<()> {
        if rows::domain(self.db, source.domain)?.is_none() {
            return Err(ChangeRefusedError::NotFound("domain".into()).into());
        }
        source.name = source.name.trim().to_owned();
        let printable = !source.name.chars().any(char::is_control);
        if source.name.is_empty() || source.name.len() > 200 || !printable {
            return Err(ChangeRefusedError::BadName(source.name).into());
        }
        source.directory_domain = name::domain(&source.directory_domain)
            .ok_or_else(|| ChangeRefusedError::BadName(source.directory_domain.clone()))?;
        if source.removal_threshold_percent > 100 {
            return Err(invalid("the removal threshold must not exceed 100 percent").into());
        }
        if super::schema::encode(&source)?.len() > MAX_SOURCE_SIZE {
            return Err(invalid(format!(
                "the directory connection settings exceed {MAX_SOURCE_SIZE} bytes"
            ))
            .into());
        }
        let before = rows::source(self.db, source.id)?;
        self.check_source_name(before.as_ref(), &source)?;
        self.effect.is_altered |= before.as_ref() != Some(&source);
        let verb = if before.is_some() { "changed" } else { "created" };
        let text = format!("{verb} directory connection {}", source.name);
        self.audit_object(text, &source.name, [before.as_ref(), Some(&source)])?;
        self.effect.configuration = true;
        Ok(rows::put(self.db, "source", source.id.0.as_bytes(), &source)?)
    }

    /// Applies [`crate::Change::RemoveSource`].
    pub(super) fn remove_source(&mut self, id: SourceId) -> CommandResult<()> {
        let Some(source) = rows::source(self.db, id)? else {
            return Err(ChangeRefusedError::NotFound("source".into()).into());
        };
        let sql = "select id from account where source = ? order by id";
        let accounts = rows::query_ids(self.db, sql, [id.0.as_bytes()])?;
        // The rules stay with the accounts, for the connection that finds them again. Earlier
        // releases, which removed the rules, could store only site rules.
        let rules = self.load_document::<crate::AccountRules>(id)?;
        let rules = rules.filter(|rules| rules.exceed_site_rules() && !accounts.is_empty());
        for account in accounts {
            // No later connection could report the deletion of an entry again.
            let known = self.require_account(account)?.state.source_state();
            let stays_removed = known == Some(SourceState::Removed)
                && self.supports(crate::Feature::AccountLinks)?;
            let state =
                if stays_removed { SourceState::Removed } else { SourceState::Disconnected };
            self.disable_mapped(id, account, state.reason().into())?;
        }
        self.db.execute("delete from source where id = ?", [id.0.as_bytes()])?;
        self.drop_documents(crate::DocumentSpace::is_keyed_by_source, id.0.as_bytes())?;
        if let Some(rules) = rules {
            self.save_document(id, Some(&rules))?;
        }
        self.effect.configuration = true;
        let text = format!("removed directory connection {}", source.name);
        self.audit_object(text, &source.name, [Some(&source), None])
    }

    /// Applies [`crate::Change::IfWatermark`].
    pub(super) fn check_watermark(
        &self,
        id: SourceId,
        watermark: Option<Vec<u8>>,
    ) -> CommandResult<()> {
        match rows::source(self.db, id)? {
            Some(source) if source.watermark == watermark => Ok(()),
            _ => Err(ChangeRefusedError::ConcurrentModification.into()),
        }
    }

    /// Applies [`crate::Change::SourceProgress`].
    pub(super) fn source_progress(
        &mut self,
        id: SourceId,
        watermark: Option<Vec<u8>>,
        problem: String,
    ) -> CommandResult<()> {
        self.sync(crate::SyncBatch {
            source: id,
            upserts: Vec::new(),
            disables: Vec::<(AccountId, String)>::new(),
            watermark,
            problem: Some(problem),
        })
    }

    /// Applies [`crate::Change::PutSecret`].
    pub(super) fn put_secret(&mut self, name: String, ciphertext: &[u8]) -> CommandResult<()> {
        if name.is_empty() || name.len() > 200 || ciphertext.len() > MAX_SECRET_SIZE {
            return Err(invalid(
                "a secret must have a name of 1 to 200 bytes and a value of at most 1 MiB",
            )
            .into());
        }
        let sql = "insert or replace into secret (name, ciphertext) values (?, ?)";
        self.db.execute(sql, params![name, ciphertext])?;
        self.effect.configuration = true;
        self.audit(format!("replaced the secret {name}"));
        Ok(())
    }
}
