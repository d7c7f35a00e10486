//! Validates and imports user rows. Both use the same checks, so that a row that is reported as new
//! can be imported.

use std::collections::{HashMap, HashSet};

use posthouse_directory::{DomainId, name};
use serde_json::json;

use super::{
    ImportInput, RowState,
    table::{Table, User},
};
use crate::{
    Caller, Context, Problem,
    api::users::{self, Joins, UserInput},
};

/// Processes the user rows of a table in order.
pub(super) struct Judge<'a> {
    context: &'a Context,
    caller: &'a Caller,
    input: &'a ImportInput,
    table: &'a Table,
    domain: DomainId,
    joins: Joins,
    names: HashSet<&'a str>,
    /// The addresses of earlier rows, with their row numbers.
    addresses: HashMap<String, usize>,
}

/// The domain and name under which a user is created.
struct Place {
    domain: DomainId,
    name: String,
    /// The name as it appears in the response.
    shown: String,
}

impl<'a> Judge<'a> {
    pub(super) fn new(
        context: &'a Context,
        caller: &'a Caller,
        input: &'a ImportInput,
        table: &'a Table,
        domain: DomainId,
    ) -> Self {
        let (joins, names, addresses) = (Joins::default(), HashSet::new(), HashMap::new());
        Self { context, caller, input, table, domain, joins, names, addresses }
    }

    /// Validates a row without importing it. Returns its name, its state and the reason for any
    /// rejection.
    pub(super) async fn look(&mut self, user: &'a User) -> (String, RowState, String) {
        let place = match self.place(user) {
            Ok(place) => place,
            Err(problem) => return (user.name.clone(), RowState::Bad, problem),
        };
        if !self.names.insert(&user.name) {
            let column = self.title("name");
            let problem = format!(
                "{column}: {} stands in the table twice: leave one of the lines",
                user.name
            );
            return (place.shown, RowState::Bad, problem);
        }
        if self.exists(&place) {
            return (place.shown, RowState::Exists, String::new());
        }
        if let Err(problem) = self.check(user, &place) {
            return (place.shown, RowState::Bad, problem);
        }
        let planned = match self.body(user, &place, None) {
            Ok(body) => {
                let (context, caller) = (self.context, self.caller);
                users::plan(context, caller, body, &user.groups, &mut self.joins).await
            }
            Err(problem) => Err(problem),
        };
        let addresses = match planned {
            Ok((_, addresses)) => addresses,
            Err(problem) => return (place.shown, RowState::Bad, self.explain(user, &problem)),
        };
        let taken = addresses.iter().find_map(|one| Some((one, *self.addresses.get(one)?)));
        if let Some((address, line)) = taken {
            let column = self.column_of(user, address);
            let problem =
                format!("{column}: {address} is in line {line} already: leave one of them");
            return (place.shown, RowState::Bad, problem);
        }
        self.addresses.extend(addresses.into_iter().map(|address| (address, user.line)));
        (place.shown, RowState::New, String::new())
    }

    /// Creates the user of a row. The last value is the generated password, if any.
    pub(super) async fn make(&mut self, user: &User) -> (String, RowState, String, Option<String>) {
        let place = match self.place(user) {
            Ok(place) => place,
            Err(problem) => return (user.name.clone(), RowState::Bad, problem, None),
        };
        if self.exists(&place) {
            return (place.shown, RowState::Exists, String::new(), None);
        }
        if let Err(problem) = self.check(user, &place) {
            return (place.shown, RowState::Bad, problem, None);
        }
        let generate =
            self.input.generate_passwords && user.password.is_none() && !user.is_disabled;
        let password = generate.then(posthouse_auth::generate_password);
        let made = match self.body(user, &place, password.as_ref()) {
            Ok(body) => users::make(self.context, self.caller, body, &user.groups).await,
            Err(problem) => Err(problem),
        };
        match made {
            Ok(_) => (place.shown, RowState::Made, String::new(), password),
            Err(problem) => (place.shown, RowState::Bad, self.explain(user, &problem), None),
        }
    }

    fn exists(&self, place: &Place) -> bool {
        let named = self.context.directory.named(place.domain, &place.name);
        named.iter().any(|entry| entry.view().user().is_some())
    }

    /// Returns the domain and name of a row, or the reason why the row is unusable.
    fn place(&self, user: &User) -> Result<Place, String> {
        if let Some(problem) = &user.problem {
            return Err(problem.clone());
        }
        let column = self.title("name");
        let (local, domain) = match user.name.rsplit_once('@') {
            None => (user.name.as_str(), self.domain),
            Some((local, host)) => {
                let found = self.domain_named(host).ok_or_else(|| {
                    format!("{column}: {host} is no domain here: take it off the name, or make the domain first")
                })?;
                (local, found)
            }
        };
        if local.is_empty() || local.len() > name::MAX_LOCAL {
            let most = name::MAX_LOCAL;
            return Err(format!("{column}: the name is missing or longer than {most} characters"));
        }
        let plain =
            name::local(local).ok_or_else(|| format!("{column}: {}", letters(local, "")))?;
        let shown = if domain == self.domain { plain.clone() } else { user.name.clone() };
        Ok(Place { domain, name: plain, shown })
    }

    /// Validates the addresses and groups of a row, so that an error can name its column.
    fn check(&mut self, user: &User, place: &Place) -> Result<(), String> {
        for address in &user.addresses {
            self.check_address(address)?;
        }
        for group in &user.groups {
            if self.joins.named(self.context, place.domain, group).is_none() {
                let column = self.title("groups");
                return Err(format!(
                    "{column}: there is no local group {group}: make it first, or take it out"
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
                "{column}: {address} is in no domain of ours: take it out, or make the domain first"
            ));
        }
        // As for all accounts, an address with an explicit domain may have any local part.
        let fits = match host {
            Some(_) => {
                name::split(address).is_some_and(|(local, _)| local.len() <= name::MAX_LOCAL)
            }
            None => name::pattern(address).is_some_and(|local| !name::is_wildcard(&local)),
        };
        match fits {
            true => Ok(()),
            false => Err(format!("{column}: {}", letters(address, " + & = '"))),
        }
    }

    /// Looks up a domain that is visible to the caller.
    fn domain_named(&self, host: &str) -> Option<DomainId> {
        let found = self.context.directory.domain_named(&name::domain(host)?)?;
        self.caller.sees(found.id).then_some(found.id)
    }

    fn body(
        &self,
        user: &User,
        place: &Place,
        generated: Option<&String>,
    ) -> Result<UserInput, Problem> {
        let body = json!({
            "name": place.name,
            "domain": place.domain.0,
            "display_name": user.display_name,
            "description": user.description,
            "addresses": user.addresses,
            "password": user.password.as_ref().or(generated),
            "template": self.input.template,
            "person": user.person,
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
    fn column_of(&self, user: &User, address: &str) -> String {
        let local = address.split('@').next().unwrap_or_default();
        let is_it = |text: &String| {
            let text = text.to_lowercase();
            text == address || text == local
        };
        match (user.addresses.iter().any(is_it), user.name.split('@').next() == Some(local)) {
            (_, true) => self.title("name"),
            (true, false) => self.title("addresses"),
            (false, false) => "by the template".to_owned(),
        }
    }

    /// Formats an error with its column and remedy.
    fn explain(&self, user: &User, problem: &Problem) -> String {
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
fn letters(text: &str, more: &str) -> String {
    format!(
        "{text} has other characters than letters from a to z, digits, . _ -{more} (or a dot at an end): write it with these"
    )
}
