//! Validates and imports user rows. Validation and import apply the same checks, so that a row that
//! validation reports as new can be imported.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use posthouse_accounts::{
    AccountError, AdminContext, Draft, account, resources,
    users::{self, GroupCache},
};
use posthouse_api_types::{
    ImportInput, ImportRow, ImportSettings, ResourceInput, RowKind, RowState, UserInput,
};
use posthouse_directory::{
    Account, AccountKind, Change, ChangeError, ChangeRefusedError, DomainId, name,
};
use posthouse_import::accounts::Forwarding;
use serde_json::json;

use super::{
    Explain,
    existing_users::ExistingUser,
    forwarding, invalid,
    table::{ImportTable, UserRow},
};

/// Processes the user rows of a table in order.
pub(super) struct UserImporter<'a> {
    context: &'a AdminContext,
    explain: Explain,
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

/// Returns the report's row for an account that can be created.
fn new_row(user: &UserRow) -> ImportRow {
    ImportRow {
        line: user.line,
        kind: user.settings.kind,
        name: user.name.clone(),
        display_name: user.display_name.clone(),
        state: RowState::New,
        problem: String::new(),
        settings: ImportSettings::default(),
        warnings: Vec::new(),
        password: None,
    }
}

impl<'a> UserImporter<'a> {
    pub(super) fn new(
        context: &'a AdminContext,
        explain: Explain,
        input: &'a ImportInput,
        table: &'a ImportTable,
        domain: DomainId,
    ) -> Self {
        let (group_cache, names, addresses) =
            (GroupCache::default(), HashSet::new(), HashMap::new());
        Self { context, explain, input, table, domain, group_cache, names, addresses }
    }

    /// Validates a row without importing it.
    pub(super) async fn validate(&mut self, user: &'a UserRow) -> ImportRow {
        let mut row = new_row(user);
        if let Err(problem) = self.try_validate(user, &mut row).await {
            (row.state, row.problem) = (RowState::Bad, problem);
        }
        row
    }

    async fn try_validate(&mut self, user: &'a UserRow, row: &mut ImportRow) -> Result<(), String> {
        let resolved = self.resolve_name(user)?;
        row.name.clone_from(&resolved.label);
        if !self.names.insert(&user.name) {
            let column = self.title("name");
            return Err(format!(
                "{column}: {} appears twice in the table: remove one of the lines",
                user.name
            ));
        }
        if self.exists(user, &resolved) {
            return self.update(user, &resolved, row).await;
        }
        self.check(user, &resolved)?;
        let planned = self.plan(user, &resolved).await;
        let addresses = planned.map_err(|problem| self.explain_row(user, problem))?;
        let taken = addresses.iter().find_map(|one| Some((one, *self.addresses.get(one)?)));
        if let Some((address, line)) = taken {
            let column = self.column_of(user, address);
            return Err(format!(
                "{column}: {address} is already used in line {line}: remove one of them"
            ));
        }
        self.addresses.extend(addresses.into_iter().map(|address| (address, user.line)));
        self.plan_settings(user, resolved.domain, row);
        Ok(())
    }

    /// Returns the addresses that the account will have.
    async fn plan(
        &mut self,
        user: &UserRow,
        resolved: &RowName,
    ) -> Result<Vec<String>, AccountError> {
        let body = self.body(user, resolved, None)?;
        if user.is_resource() {
            return self.plan_resource(user, body)?.0.validate_new(&self.context.directory);
        }
        Ok(users::plan(self.context, body, &user.groups, &mut self.group_cache).await?.1)
    }

    fn plan_resource(
        &self,
        user: &UserRow,
        body: UserInput,
    ) -> Result<(Draft, Vec<Change>), AccountError> {
        let mut account = body.account;
        // Unlike a user's name, that of a resource is not an address by itself.
        if account.addresses.is_empty() {
            account.addresses.push(account.name.clone());
        }
        let input = ResourceInput {
            account,
            room: user.settings.kind == RowKind::Room,
            place: body.person.office,
            site: body.site,
            ..ResourceInput::default()
        };
        resources::plan(self.context, &input)
    }

    /// Fills in the settings that the account gets, and warns of those that it cannot have.
    fn plan_settings(&self, user: &UserRow, domain: DomainId, row: &mut ImportRow) {
        let wanted = &user.settings;
        row.warnings.clone_from(&user.warnings);
        if user.is_resource() {
            if !user.groups.is_empty() || !wanted.forwarding.targets.is_empty() {
                row.warnings
                    .push("groups and forwarding are not set for rooms and equipment".into());
            }
            return;
        }
        row.settings.disabled = user.is_disabled();
        row.settings.quota_bytes = wanted.quota_bytes;
        row.settings.quota_items = wanted.quota_items;
        if wanted.forwarding.targets.is_empty() {
            return;
        }
        match forwarding::check(&self.context.directory, domain, &wanted.forwarding) {
            Ok(()) => {
                row.settings.forward_to.clone_from(&wanted.forwarding.targets);
                // The rules of a disabled user may not forward, so the mail must stay in the inbox.
                row.settings.forward_only = wanted.forwarding.skips_mailbox && !user.is_disabled();
            }
            Err(reason) => row.warnings.push(format!("forwarding is not set: {reason}")),
        }
    }

    /// Creates the account of a row.
    pub(super) async fn create(&mut self, user: &UserRow) -> ImportRow {
        let mut row = new_row(user);
        if let Err(problem) = self.try_create(user, &mut row).await {
            (row.state, row.problem) = (RowState::Bad, problem);
        }
        row
    }

    async fn try_create(&mut self, user: &UserRow, row: &mut ImportRow) -> Result<(), String> {
        let resolved = self.resolve_name(user)?;
        row.name.clone_from(&resolved.label);
        if self.exists(user, &resolved) {
            return self.update(user, &resolved, row).await;
        }
        self.check(user, &resolved)?;
        let can_sign_in = user.settings.kind == RowKind::User && !user.settings.is_disabled;
        let generate = self.input.generate_passwords && user.password.is_none() && can_sign_in;
        let password = generate.then(posthouse_auth::generate_password);
        let stored = self.store(user, &resolved, password.as_ref()).await;
        let account = stored.map_err(|problem| self.explain_row(user, problem))?;
        row.state = RowState::Made;
        row.password = password;
        self.plan_settings(user, resolved.domain, row);
        self.store_forwarding(&account, row).await;
        Ok(())
    }

    async fn store(
        &self,
        user: &UserRow,
        resolved: &RowName,
        generated: Option<&String>,
    ) -> Result<Arc<Account>, AccountError> {
        let body = self.body(user, resolved, generated)?;
        Ok(match user.settings.kind {
            RowKind::Room | RowKind::Equipment => {
                let (account, changes) = self.plan_resource(user, body)?;
                account::put_with(self.context, account, changes).await?
            }
            RowKind::SharedMailbox => {
                users::create_shared_mailbox(self.context, body, &user.groups).await?
            }
            _ => users::create(self.context, body, &user.groups).await?,
        })
    }

    /// Rules are stored in the mailbox, so they cannot be created atomically with the account.
    async fn store_forwarding(&self, account: &Account, row: &mut ImportRow) {
        let targets = row.settings.forward_to.clone();
        if targets.is_empty() {
            return;
        }
        let skips_mailbox = row.settings.forward_only;
        let rules = forwarding::to_rules(&Forwarding { targets, skips_mailbox });
        if let Err(problem) = forwarding::store(self.context, account, rules).await {
            let targets = std::mem::take(&mut row.settings.forward_to).join(", ");
            row.settings.forward_only = false;
            row.warnings.push(format!(
                "forwarding to {targets} is not set: {}",
                (self.explain)(problem).text()
            ));
        }
    }

    /// Handles the row of an account that exists, which is changed only on request.
    async fn update(
        &self,
        user: &UserRow,
        resolved: &RowName,
        row: &mut ImportRow,
    ) -> Result<(), String> {
        row.state = RowState::Exists;
        if self.input.update_existing != Some(true) || user.is_resource() {
            return Ok(());
        }
        let named = self.context.directory.entries_by_name(resolved.domain, &resolved.name);
        let mut accounts = named.iter().filter_map(|entry| entry.account());
        let Some(account) = accounts.find(|account| account.user().is_some()) else {
            return Ok(());
        };
        self.plan_settings(user, resolved.domain, row);
        let existing = ExistingUser { context: self.context, account: &account };
        existing
            .update(row, self.input.make.is_empty())
            .await
            .map_err(|error| (self.explain)(error).text())
    }

    fn exists(&self, user: &UserRow, resolved: &RowName) -> bool {
        let named = self.context.directory.entries_by_name(resolved.domain, &resolved.name);
        let is_stored_resource =
            |account: Account| matches!(account.kind, AccountKind::Resource(_));
        named.iter().any(|entry| {
            entry.view().user().is_some()
                || (user.is_resource() && entry.account().is_some_and(is_stored_resource))
        })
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
        let normalised = name::local(local).ok_or_else(|| {
            format!("{column}: {}", invalid_characters_message(local, NAME_CHARACTERS))
        })?;
        let label = if domain == self.domain { normalised.clone() } else { user.name.clone() };
        Ok(RowName { domain, name: normalised, label })
    }

    /// Validates the password, addresses and groups of a row, so that an error can name its column.
    fn check(&mut self, user: &UserRow, resolved: &RowName) -> Result<(), String> {
        let depends_on_charset = user.password.as_ref().is_some_and(|text| !text.is_ascii());
        if depends_on_charset && self.input.guessed == Some(true) {
            return Err(format!(
                "{}: the password depends on the character encoding, which was guessed: choose \
                 the encoding (--charset), or save the file as UTF-8",
                self.title("password")
            ));
        }
        for address in &user.addresses {
            self.check_address(user, address)?;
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

    fn check_address(&self, user: &UserRow, address: &str) -> Result<(), String> {
        let column = self.address_title(user, address);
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
            false => Err(format!(
                "{column}: {}",
                invalid_characters_message(address, ADDRESS_CHARACTERS)
            )),
        }
    }

    /// Looks up a domain that is visible to the caller.
    fn domain_named(&self, host: &str) -> Option<DomainId> {
        let found = self.context.directory.domain_by_name(&name::domain(host)?)?;
        self.context.caller.can_see(found.id).then_some(found.id)
    }

    fn body(
        &self,
        user: &UserRow,
        resolved: &RowName,
        generated: Option<&String>,
    ) -> Result<UserInput, AccountError> {
        let is_user = user.settings.kind == RowKind::User;
        let body = json!({
            "name": resolved.name,
            "domain": resolved.domain.0,
            "display_name": user.display_name,
            "description": user.description,
            "primary_address": user.primary_address(),
            "addresses": user.addresses,
            "password": user.password.as_ref().or(generated).filter(|_| is_user),
            "enabled": !user.is_disabled(),
            "quota_bytes": user.settings.quota_bytes,
            "quota_items": user.settings.quota_items,
            "template": self.input.template.filter(|_| is_user),
            "person": user.person,
            "site": user.site,
        });
        serde_json::from_value(body).map_err(|error| invalid("text", error.to_string()))
    }

    /// Returns the title of the column that fills `field`.
    fn title(&self, field: &str) -> String {
        // Without a name column, names are taken from the addresses.
        let other = || if field == "name" { self.table.title("addresses") } else { None };
        self.table.title(field).or_else(other).unwrap_or(field).to_owned()
    }

    /// Returns the title of the column that has an address, as it is written in the row.
    fn address_title(&self, user: &UserRow, address: &str) -> String {
        let column = user.address_columns.get(address).and_then(|at| self.table.columns.get(*at));
        column.map_or_else(|| self.title("addresses"), |(_, title)| title.clone())
    }

    /// Returns the title of the column from which an address comes.
    fn column_of(&self, user: &UserRow, address: &str) -> String {
        let local = address.split('@').next().unwrap_or_default();
        let is_match = |text: &&String| {
            let text = text.to_lowercase();
            text == address || text == local
        };
        match (user.addresses.iter().find(is_match), user.name.split('@').next() == Some(local)) {
            (_, true) => self.title("name"),
            (Some(written), false) => self.address_title(user, written),
            (None, false) => "from the template".to_owned(),
        }
    }

    /// Formats an error with its column and remedy.
    fn explain_row(&self, user: &UserRow, error: AccountError) -> String {
        let problem = super::explain_line(self.explain, error.clone());
        let column = match (&problem.field, error) {
            (_, AccountError::AddressTaken { owners, .. }) => {
                self.column_of(user, owners.first().map_or("", |owner| &owner.address))
            }
            (Some(field), _) if field == "password" => "password".to_owned(),
            (Some(field), _) => self.title(field),
            (None, AccountError::Directory(ChangeError::Refused(refusal))) => match refusal {
                ChangeRefusedError::AddressTaken { address, .. } => self.column_of(user, &address),
                _ => return problem.text(),
            },
            (None, _) => return problem.text(),
        };
        format!("{column}: {}", problem.text())
    }
}

const NAME_CHARACTERS: &str = "the letters a to z, digits and . _ -";
const ADDRESS_CHARACTERS: &str = "letters, digits and . _ - + & = '";

fn invalid_characters_message(text: &str, allowed: &str) -> String {
    format!("{text} is invalid: use only {allowed}, and do not begin or end with a dot")
}
