//! Validates and imports user rows. Validation and import apply the same checks, so that a row that
//! validation reports as new can be imported.

use std::collections::{HashMap, HashSet};

use posthouse_accounts::users::{self, GroupCache};
use posthouse_api_types::{ImportInput, RowState, UserInput};
use posthouse_directory::{DomainId, name};
use serde_json::json;

use super::table::{ImportTable, UserRow};
use crate::{Caller, HttpContext, Problem};

/// Processes the user rows of a table in order.
pub(super) struct UserImporter<'a> {
    context: &'a HttpContext,
    caller: &'a Caller,
    input: &'a ImportInput,
    table: &'a ImportTable,
    domain: DomainId,
    group_cache: GroupCache,
    names: HashSet<&'a str>,
    /// The addresses of earlier rows, with their row numbers.
    addresses: HashMap<String, usize>,
}

/// The domain and name under which a user is created.
struct RowName {
    domain: DomainId,
    name: String,
    /// The name as it appears in the response.
    label: String,
}

impl<'a> UserImporter<'a> {
    pub(super) fn new(
        context: &'a HttpContext,
        caller: &'a Caller,
        input: &'a ImportInput,
        table: &'a ImportTable,
        domain: DomainId,
    ) -> Self {
        let (group_cache, names, addresses) =
            (GroupCache::default(), HashSet::new(), HashMap::new());
        Self { context, caller, input, table, domain, group_cache, names, addresses }
    }

    /// Validates a row without importing it. Returns its name, its state and the reason for any
    /// rejection.
    pub(super) async fn validate(&mut self, user: &'a UserRow) -> (String, RowState, String) {
        let resolved = match self.resolve_name(user) {
            Ok(resolved) => resolved,
            Err(problem) => return (user.name.clone(), RowState::Bad, problem),
        };
        if !self.names.insert(&user.name) {
            let column = self.title("name");
            let problem = format!(
                "{column}: {} appears twice in the table: remove one of the lines",
                user.name
            );
            return (resolved.label, RowState::Bad, problem);
        }
        if self.exists(&resolved) {
            return (resolved.label, RowState::Exists, String::new());
        }
        if let Err(problem) = self.check(user, &resolved) {
            return (resolved.label, RowState::Bad, problem);
        }
        let planned = match self.body(user, &resolved, None) {
            Ok(body) => {
                let admin = self.context.admin(self.caller);
                users::plan(&admin, body, &user.groups, &mut self.group_cache)
                    .await
                    .map_err(Problem::from)
            }
            Err(problem) => Err(problem),
        };
        let addresses = match planned {
            Ok((_, addresses)) => addresses,
            Err(problem) => return (resolved.label, RowState::Bad, self.explain(user, &problem)),
        };
        let taken = addresses.iter().find_map(|one| Some((one, *self.addresses.get(one)?)));
        if let Some((address, line)) = taken {
            let column = self.column_of(user, address);
            let problem =
                format!("{column}: {address} is already used in line {line}: remove one of them");
            return (resolved.label, RowState::Bad, problem);
        }
        self.addresses.extend(addresses.into_iter().map(|address| (address, user.line)));
        (resolved.label, RowState::New, String::new())
    }

    /// Creates the user of a row. The last value is the generated password, if any.
    pub(super) async fn create(
        &mut self,
        user: &UserRow,
    ) -> (String, RowState, String, Option<String>) {
        let resolved = match self.resolve_name(user) {
            Ok(resolved) => resolved,
            Err(problem) => return (user.name.clone(), RowState::Bad, problem, None),
        };
        if self.exists(&resolved) {
            return (resolved.label, RowState::Exists, String::new(), None);
        }
        if let Err(problem) = self.check(user, &resolved) {
            return (resolved.label, RowState::Bad, problem, None);
        }
        let generate =
            self.input.generate_passwords && user.password.is_none() && !user.is_disabled;
        let password = generate.then(posthouse_auth::generate_password);
        let created = match self.body(user, &resolved, password.as_ref()) {
            Ok(body) => users::create(&self.context.admin(self.caller), body, &user.groups)
                .await
                .map_err(Problem::from),
            Err(problem) => Err(problem),
        };
        match created {
            Ok(_) => (resolved.label, RowState::Made, String::new(), password),
            Err(problem) => (resolved.label, RowState::Bad, self.explain(user, &problem), None),
        }
    }

    fn exists(&self, resolved: &RowName) -> bool {
        let named = self.context.directory.entries_by_name(resolved.domain, &resolved.name);
        named.iter().any(|entry| entry.view().user().is_some())
    }

    /// Returns the domain and name of a row, or the reason why the row is unusable.
    fn resolve_name(&self, user: &UserRow) -> Result<RowName, String> {
        if let Some(problem) = &user.problem {
            return Err(problem.clone());
        }
        let column = self.title("name");
        let (local, domain) = match user.name.rsplit_once('@') {
            None => (user.name.as_str(), self.domain),
            Some((local, host)) => {
                let found = self.domain_named(host).ok_or_else(|| {
                    format!(
                        "{column}: the domain {host} does not exist on this server: remove \
                        it from the name, or create the domain first"
                    )
                })?;
                (local, found)
            }
        };
        if local.is_empty() || local.len() > name::MAX_LOCAL_PART_LEN {
            let max = name::MAX_LOCAL_PART_LEN;
            return Err(format!("{column}: the name is missing or longer than {max} characters"));
        }
        let normalised = name::local(local)
            .ok_or_else(|| format!("{column}: {}", invalid_characters_message(local, "")))?;
        let label = if domain == self.domain { normalised.clone() } else { user.name.clone() };
        Ok(RowName { domain, name: normalised, label })
    }

    /// Validates the addresses and groups of a row, so that an error can name its column.
    fn check(&mut self, user: &UserRow, resolved: &RowName) -> Result<(), String> {
        for address in &user.addresses {
            self.check_address(address)?;
        }
        for group in &user.groups {
            if self.group_cache.named(&self.context.directory, resolved.domain, group).is_none() {
                let column = self.title("groups");
                return Err(format!(
                    "{column}: there is no local group {group}: create it first, or remove it \
                     from the line"
                ));
            }
        }
        Ok(())
    }

    fn check_address(&self, address: &str) -> Result<(), String> {
        let column = self.title("addresses");
        let host = address.rsplit_once('@').map(|(_, host)| host);
        if let Some(host) = host
            && self.domain_named(host).is_none()
        {
            return Err(format!(
                "{column}: {address} is not in a local domain: remove it, or create the domain \
                 first"
            ));
        }
        // As for all accounts, an address with an explicit domain may have any local part.
        let is_valid = match host {
            Some(_) => name::split(address)
                .is_some_and(|(local, _)| local.len() <= name::MAX_LOCAL_PART_LEN),
            None => name::pattern(address).is_some_and(|local| !name::is_wildcard(&local)),
        };
        match is_valid {
            true => Ok(()),
            false => Err(format!("{column}: {}", invalid_characters_message(address, " + & = '"))),
        }
    }

    /// Looks up a domain that is visible to the caller.
    fn domain_named(&self, host: &str) -> Option<DomainId> {
        let found = self.context.directory.domain_by_name(&name::domain(host)?)?;
        self.caller.can_see(found.id).then_some(found.id)
    }

    fn body(
        &self,
        user: &UserRow,
        resolved: &RowName,
        generated: Option<&String>,
    ) -> Result<UserInput, Problem> {
        let body = json!({
            "name": resolved.name,
            "domain": resolved.domain.0,
            "display_name": user.display_name,
            "description": user.description,
            "addresses": user.addresses,
            "password": user.password.as_ref().or(generated),
            "template": self.input.template,
            "person": user.person,
            "site": user.site,
        });
        serde_json::from_value(body).map_err(|error| Problem::invalid("text", error.to_string()))
    }

    /// Returns the title of the column that fills `field`.
    fn title(&self, field: &str) -> String {
        // Without a name column, names are taken from the addresses.
        let other = || if field == "name" { self.table.title("addresses") } else { None };
        self.table.title(field).or_else(other).unwrap_or(field).to_owned()
    }

    /// Returns the title of the column from which an address comes.
    fn column_of(&self, user: &UserRow, address: &str) -> String {
        let local = address.split('@').next().unwrap_or_default();
        let is_match = |text: &String| {
            let text = text.to_lowercase();
            text == address || text == local
        };
        match (user.addresses.iter().any(is_match), user.name.split('@').next() == Some(local)) {
            (_, true) => self.title("name"),
            (true, false) => self.title("addresses"),
            (false, false) => "from the template".to_owned(),
        }
    }

    /// Formats an error with its column and remedy.
    fn explain(&self, user: &UserRow, problem: &Problem) -> String {
        let column = match (&problem.field, &problem.taken_address) {
            (Some(field), _) if field == "password" => "password".to_owned(),
            (Some(field), _) => self.title(field),
            (None, Some(address)) => self.column_of(user, address),
            (None, None) => return format!("{}. {}", problem.message, problem.remedy),
        };
        format!("{column}: {}. {}", problem.message, problem.remedy)
            .trim_end_matches([' ', '.'])
            .to_owned()
    }
}

/// Formats the error for invalid characters. `extra` lists the characters that are allowed in
/// addition to those of names.
fn invalid_characters_message(text: &str, extra: &str) -> String {
    format!(
        "{text} is invalid: use only the letters a to z, digits and . _ -{extra}, and do not \
         begin or end with a dot"
    )
}
