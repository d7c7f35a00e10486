//! Applies changes to domains.

use rusqlite::{Connection, params};

use super::{
    context::{CommandContext, CommandResult},
    rows,
};
use crate::{Account, ChangeRefusedError, Domain, DomainId, claim::DomainLookup, name};

/// The maximum number of aliases of one domain.
const MAX_ALIASES: usize = 100;

/// Returns the account's name as `name@domain`.
pub(crate) fn qualified_name(db: &Connection, account: &Account) -> CommandResult<String> {
    let host = rows::domain(db, account.domain)?.map(|d| d.name).unwrap_or_default();
    Ok(format!("{}@{host}", account.name))
}

fn normalise_domain(text: &str) -> Result<String, ChangeRefusedError> {
    name::domain(text).ok_or_else(|| ChangeRefusedError::BadName(text.to_owned()))
}

impl CommandContext<'_> {
    /// Applies [`crate::Change::PutDomain`].
    pub(super) fn put_domain(&mut self, mut domain: Domain) -> CommandResult<()> {
        domain.name = normalise_domain(&domain.name)?;
        let mut aliases = Vec::new();
        let before = rows::domain(self.db, domain.id)?;
        if let Some(before) = &before
            && before.name != domain.name
        {
            aliases.push(before.name.clone());
        }
        for alias in &domain.aliases {
            aliases.push(normalise_domain(alias)?);
        }
        aliases.sort_unstable();
        aliases.dedup();
        aliases.retain(|a| *a != domain.name);
        if aliases.len() > MAX_ALIASES {
            let text = format!("a domain can have at most {MAX_ALIASES} domain aliases");
            return Err(ChangeRefusedError::Invalid(text).into());
        }
        domain.aliases = aliases;
        self.choose_primary(before.as_ref(), &mut domain)?;
        self.effect.is_altered |= before.as_ref() != Some(&domain);
        self.put_domain_names(&domain)?;
        if let Some(before) = &before {
            self.note_domain_names(before, Some(&domain))?;
        }
        rows::put(self.db, "domain", domain.id.0.as_bytes(), &domain)?;
        if let Some(before) = &before {
            self.follow_domain(before, &domain)?;
        }
        self.effect.domains = true;
        self.effect.claims_released = true;
        let text = match &before {
            None => format!("created domain {}", domain.name),
            Some(old) if old.name != domain.name => {
                format!("renamed domain {} to {}", old.name, domain.name)
            }
            Some(_) => format!("changed domain {}", domain.name),
        };
        self.audit_object(text, &domain.name, [before.as_ref(), Some(&domain)])
    }

    /// Ensures that exactly one domain is primary. The first domain becomes primary automatically.
    fn choose_primary(
        &mut self,
        before: Option<&Domain>,
        domain: &mut Domain,
    ) -> CommandResult<()> {
        let others: Vec<Domain> = rows::all::<Domain>(self.db, "domain")?;
        let former = others.into_iter().find(|d| d.primary && d.id != domain.id);
        match former {
            Some(mut former) if domain.primary => {
                former.primary = false;
                rows::put(self.db, "domain", former.id.0.as_bytes(), &former)?;
                self.audit(format!("domain {} is no longer primary", former.name));
            }
            Some(_) => {}
            None if domain.primary || before.is_none() => domain.primary = true,
            None => return Err(ChangeRefusedError::PrimaryDomain.into()),
        }
        Ok(())
    }

    fn put_domain_names(&mut self, domain: &Domain) -> CommandResult<()> {
        let id = domain.id.0;
        self.db.execute("delete from domain_name where domain = ?", [id.as_bytes()])?;
        for name in std::iter::once(&domain.name).chain(&domain.aliases) {
            if self.db.domain_by_name(name).is_some() {
                return Err(ChangeRefusedError::DomainTaken(name.clone()).into());
            }
            let sql = "insert into domain_name (name, domain) values (?, ?)";
            self.db.execute(sql, params![name, id.as_bytes()])?;
        }
        Ok(())
    }

    /// Applies [`crate::Change::IfUsersAtMost`].
    pub(super) fn check_user_count(&self, id: DomainId, max: u32) -> CommandResult<()> {
        if rows::count_users(self.db, id)? <= i64::from(max) {
            return Ok(());
        }
        let name = rows::domain(self.db, id)?.map(|domain| domain.name).unwrap_or_default();
        let text = format!(
            "the domain {name} has reached its user limit of {max}; remove a user, or ask a full \
             administrator to raise the limit"
        );
        Err(ChangeRefusedError::Invalid(text).into())
    }

    /// Applies [`crate::Change::RemoveDomain`].
    pub(super) fn remove_domain(&mut self, id: DomainId) -> CommandResult<()> {
        let Some(domain) = rows::domain(self.db, id)? else {
            return Err(ChangeRefusedError::NotFound("domain".into()).into());
        };
        if domain.primary {
            return Err(ChangeRefusedError::PrimaryDomain.into());
        }
        let count = |sql: &str, key: &dyn rusqlite::ToSql| -> CommandResult<i64> {
            Ok(self.db.query_row(sql, [key], |row| row.get(0))?)
        };
        let accounts = count("select count(*) from account where domain = ?", id.0.as_bytes())?;
        if accounts > 0 {
            return Err(ChangeRefusedError::DomainInUse(accounts.unsigned_abs()).into());
        }
        let prefix = crate::claim::mail_key(id, "%");
        if count("select count(*) from claim where space in (1, 2) and key like ?", &prefix)? > 0 {
            let text = "accounts of other domains have addresses in this domain";
            return Err(ChangeRefusedError::Invalid(text.into()).into());
        }
        let sources: Vec<crate::SourceSpec> = rows::all(self.db, "source")?;
        if let Some(source) = sources.iter().find(|s| s.domain == id) {
            let text =
                format!("the directory connection {} maps accounts into this domain", source.name);
            return Err(ChangeRefusedError::Invalid(text).into());
        }
        self.db.execute("delete from domain_name where domain = ?", [id.0.as_bytes()])?;
        self.db.execute("delete from domain where id = ?", [id.0.as_bytes()])?;
        self.note_domain_names(&domain, None)?;
        self.delete_bayes_table(id)?;
        self.drop_documents(|space| space == crate::DocumentSpace::Appearance, id.0.as_bytes())?;
        self.drop_documents(|space| space == crate::DocumentSpace::Disclaimer, id.0.as_bytes())?;
        self.drop_documents(|space| space == crate::DocumentSpace::DomainLimits, id.0.as_bytes())?;
        self.effect.domains = true;
        let text = format!("removed domain {}", domain.name);
        self.audit_object(text, &domain.name, [Some(&domain), None])
    }
}
