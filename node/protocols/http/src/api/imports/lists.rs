//! Imports the groups and aliases of a file. They are created after the users, and each group after
//! the groups that it contains.

use std::collections::{HashMap, HashSet};

use posthouse_directory::{Account, AccountId, AliasInfo, DomainId, GroupInfo, Kind, name};
use posthouse_import::people::List;

use super::{RowKind, RowState, table::Table};
use crate::{
    Caller, Context, Problem,
    api::{
        accounts::{self, AccountInput},
        aliases,
    },
};

/// The maximum nesting depth up to which groups are ordered.
const MAX_DEPTH: usize = 20;

/// Sorts groups before the groups that contain them, and aliases last.
pub(super) fn in_order(mut lists: Vec<List>) -> Vec<List> {
    let mut places = HashMap::new();
    for (at, list) in lists.iter().enumerate().filter(|(_, list)| list.is_group) {
        places.extend(list.addresses.iter().chain([&list.name]).map(|name| (name.clone(), at)));
    }
    let mut depths = vec![0; lists.len()];
    for _ in 0..MAX_DEPTH {
        let depth = |list: &List| {
            list.members.iter().filter_map(|one| Some(depths[*places.get(one)?] + 1)).max()
        };
        let deeper: Vec<usize> = lists.iter().map(|list| depth(list).unwrap_or(0)).collect();
        if std::mem::replace(&mut depths, deeper) == depths {
            break;
        }
    }
    lists.sort_by_key(|list| if list.is_group { depths[places[&list.name]] } else { usize::MAX });
    lists
}

/// Adds a list for each group that the users of a table name. The names of groups that do not exist
/// are removed from the users, who become members of the list instead.
pub(super) fn of_column(table: &mut Table, is_there: impl Fn(&str) -> bool) {
    let mut groups = std::collections::BTreeMap::<String, List>::new();
    for user in &mut table.users {
        let domain = user.name.find('@').map_or("", |at| &user.name[at..]);
        user.groups.retain(|group| {
            let name = format!("{}{domain}", group.to_lowercase());
            let new = || List {
                is_group: true,
                name: name.clone(),
                display_name: group.clone(),
                ..List::default()
            };
            groups.entry(name.clone()).or_insert_with(new).members.push(user.name.clone());
            is_there(&name)
        });
    }
    // Existing groups are numbered too, so that row numbers stay stable after some groups have been
    // created.
    let first = table.users.last().map_or(0, |user| user.line) + 1;
    table.lists.extend((first..).zip(groups.into_values()));
}

/// Processes the groups and aliases of a file in order.
pub(super) struct Lists<'a> {
    pub(super) context: &'a Context,
    pub(super) caller: &'a Caller,
    pub(super) domain: DomainId,
    /// The names and addresses of earlier valid rows, and whether each can be a group member.
    pub(super) coming: HashMap<(DomainId, String), bool>,
}

/// What a group member or an alias target refers to.
enum Meant {
    Account(AccountId),
    Coming,
    /// An external address or an alias. It can receive mail but cannot be a group member.
    Address,
}

impl Lists<'_> {
    /// Returns the domain and local part of a name, if the domain is visible to the caller.
    pub(super) fn place(&self, name: &str, within: DomainId) -> Option<(DomainId, String)> {
        let Some((local, host)) = name.rsplit_once('@') else {
            return Some((within, name.to_lowercase()));
        };
        let found = self.context.directory.domain_named(&name::domain(host)?)?;
        self.caller.sees(found.id).then(|| (found.id, local.to_lowercase()))
    }

    /// Records a valid row, so that later rows can refer to it.
    pub(super) fn expect(&mut self, name: &str, addresses: &[String], can_join: bool) {
        let Some((domain, local)) = self.place(name, self.domain) else { return };
        let all: Vec<_> = addresses.iter().filter_map(|one| self.place(one, domain)).collect();
        self.coming.extend(all.into_iter().chain([(domain, local)]).map(|place| (place, can_join)));
    }

    fn named(&self, domain: DomainId, local: &str) -> Vec<Account> {
        self.context
            .directory
            .named(domain, local)
            .iter()
            .filter_map(|entry| entry.account())
            .collect()
    }

    fn meant(&self, member: &str, list: &List, within: DomainId) -> Result<Meant, String> {
        if member.starts_with(['|', '/', ':', '#']) {
            return Err(format!(
                "{member} is a program, a file or a folder: mail goes to addresses only. Take it out"
            ));
        }
        let Some(place) = self.place(member, within) else { return Ok(Meant::Address) };
        let address = format!("{}@{}", place.1, accounts::domain_name(self.context, place.0));
        let holder =
            self.context.directory.holder_of(&address).map(std::sync::Arc::unwrap_or_clone);
        match (holder.or_else(|| self.named(place.0, &place.1).pop()), self.coming.get(&place)) {
            (Some(account), _) if !matches!(account.kind, Kind::Alias(_)) => {
                Ok(Meant::Account(account.id))
            }
            (None, Some(true)) => Ok(Meant::Coming),
            (None, None) if list.is_group => {
                Err(format!("there is no {member}: import that first, or take it out"))
            }
            _ => Ok(Meant::Address),
        }
    }

    /// Builds the account for a list. Returns `None` if the account already exists.
    fn plan(&self, list: &List, kind: &mut RowKind) -> Result<Option<Account>, String> {
        let (context, caller) = (self.context, self.caller);
        let said = |problem: Problem| {
            format!("{}. {}", problem.message, problem.remedy)
                .trim_end_matches([' ', '.'])
                .to_owned()
        };
        let (domain, local) = self
            .place(&list.name, self.domain)
            .ok_or("its domain is none here: make the domain first")?;
        let there = self.named(domain, &local);
        let is_it = |one: &&Account| {
            matches!((&one.kind, list.is_group), (Kind::Alias(_), _) | (Kind::Group(_), true))
        };
        if let Some(same) = there.iter().find(is_it) {
            *kind =
                if matches!(same.kind, Kind::Group(_)) { RowKind::Group } else { RowKind::Alias };
            return Ok(None);
        }
        if !list.is_group
            && (!there.is_empty() || self.coming.contains_key(&(domain, local.clone())))
        {
            return Err(format!(
                "{local} is somebody's name: to send the mail on, set forwarding for that user"
            ));
        }
        let meant: Vec<_> = list
            .members
            .iter()
            .map(|one| self.meant(one, list, domain))
            .collect::<Result<_, _>>()?;
        let mut input = AccountInput {
            domain: Some(domain.0),
            name: local,
            display_name: list.display_name.clone(),
            addresses: list.addresses.clone(),
            published: true,
            description: list.description.clone(),
            changed: None,
        };
        let what = if list.is_group && !meant.iter().any(|one| matches!(one, Meant::Address)) {
            let mut seen = HashSet::new();
            let ids = meant
                .iter()
                .filter_map(|one| if let Meant::Account(id) = one { Some(*id) } else { None });
            Kind::Group(GroupInfo {
                members: ids.filter(|id| seen.insert(*id)).collect(),
                ..GroupInfo::default()
            })
        } else {
            *kind = RowKind::Alias;
            input.addresses.retain(|address| *address != list.name);
            if !input.addresses.is_empty() {
                return Err("it has members outside and several addresses: make contacts of those members first".into());
            }
            Kind::Alias(AliasInfo {
                targets: aliases::targets(context, caller, domain, &list.members, None)
                    .map_err(said)?,
            })
        };
        let account = accounts::build(context, caller, None, &input, what).map_err(said)?;
        context.directory.check_new(&account).map_err(|refusal| said(refusal.into()))?;
        Ok(Some(account))
    }

    /// Validates a list and, if `create` is set, creates it. Returns its kind, its state and the
    /// reason for any rejection.
    pub(super) async fn judge(&mut self, list: &List, make: bool) -> (RowKind, RowState, String) {
        let mut kind = if list.is_group { RowKind::Group } else { RowKind::Alias };
        let (state, problem) = match self.plan(list, &mut kind) {
            Err(problem) => (RowState::Bad, problem),
            Ok(None) => (RowState::Exists, String::new()),
            Ok(Some(account)) if make => {
                match accounts::put(self.context, self.caller, account).await {
                    Ok(_) => (RowState::Made, String::new()),
                    Err(problem) => (RowState::Bad, problem.message),
                }
            }
            Ok(Some(_)) => {
                self.expect(&list.name, &list.addresses, kind == RowKind::Group);
                (RowState::New, String::new())
            }
        };
        (kind, state, problem)
    }
}
