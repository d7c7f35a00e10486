//! Imports the groups and aliases of a file. They are created after the users, and each group after
//! the groups that it contains.

use std::collections::{HashMap, HashSet};

use posthouse_accounts::{AccountError, AdminContext, account, aliases};
use posthouse_api_types::{AccountInput, RowKind, RowState};
use posthouse_directory::{Account, AccountId, AccountKind, AliasInfo, DomainId, GroupInfo, name};
use posthouse_import::accounts::ImportedList;

use super::{Explain, table::ImportTable};

/// The maximum depth of group nesting that [`sort_by_dependency`] takes into account.
const MAX_DEPTH: usize = 20;

/// Sorts the lists in creation order: each group precedes the groups that contain it, and aliases
/// come last.
pub(super) fn sort_by_dependency(mut lists: Vec<ImportedList>) -> Vec<ImportedList> {
    let mut index_by_name = HashMap::new();
    for (at, list) in lists.iter().enumerate().filter(|(_, list)| list.is_group) {
        index_by_name
            .extend(list.addresses.iter().chain([&list.name]).map(|name| (name.clone(), at)));
    }
    let mut depths = vec![0; lists.len()];
    for _ in 0..MAX_DEPTH {
        let depth = |list: &ImportedList| {
            list.members.iter().filter_map(|one| Some(depths[*index_by_name.get(one)?] + 1)).max()
        };
        let deeper: Vec<usize> = lists.iter().map(|list| depth(list).unwrap_or(0)).collect();
        if std::mem::replace(&mut depths, deeper) == depths {
            break;
        }
    }
    lists.sort_by_key(
        |list| if list.is_group { depths[index_by_name[&list.name]] } else { usize::MAX },
    );
    lists
}

/// Adds an entry to `table.lists` for each group that a user row names, with those users as its
/// members. A group that does not exist yet is removed from the user rows, because the users join
/// it when the entry is imported.
pub(super) fn add_missing_groups(table: &mut ImportTable, exists: impl Fn(&str) -> bool) {
    let mut groups = std::collections::BTreeMap::<String, ImportedList>::new();
    for user in table.users.iter_mut().filter(|user| !user.is_resource()) {
        let domain = user.name.find('@').map_or("", |at| &user.name[at..]);
        user.groups.retain(|group| {
            let name = format!("{}{domain}", group.to_lowercase());
            let new = || ImportedList {
                is_group: true,
                name: name.clone(),
                display_name: group.clone(),
                ..ImportedList::default()
            };
            groups.entry(name.clone()).or_insert_with(new).members.push(user.name.clone());
            exists(&name)
        });
    }
    // Groups that already exist get a row number too, so that the numbers do not shift when the
    // table is submitted again after some groups have been created.
    let first = table.users.last().map_or(0, |user| user.line) + 1;
    table.lists.extend((first..).zip(groups.into_values()));
}

/// Processes the groups and aliases of a file in order.
pub(super) struct ListImporter<'a> {
    pub(super) context: &'a AdminContext,
    pub(super) explain: Explain,
    pub(super) domain: DomainId,
    /// The names and addresses of earlier valid rows, and whether each can be a group member.
    pub(super) pending: HashMap<(DomainId, String), bool>,
    /// The names of all groups and aliases in the file. An alias may refer to a later row.
    pub(super) declared: HashSet<(DomainId, String)>,
}

/// What a group member or an alias target refers to.
enum ResolvedMember {
    Account(AccountId),
    Pending,
    /// An external address or an alias. It can receive mail but cannot be a group member.
    Address,
}

/// Returns a group with those members that exist already.
fn group_of(members: &[ResolvedMember]) -> AccountKind {
    let mut seen = HashSet::new();
    let ids = members.iter().filter_map(|member| match member {
        ResolvedMember::Account(id) => Some(*id),
        _ => None,
    });
    let members = ids.filter(|id| seen.insert(*id)).collect();
    AccountKind::Group(GroupInfo { members, ..GroupInfo::default() })
}

impl ListImporter<'_> {
    /// Returns the domain and local part of a name, if the domain is visible to the caller.
    pub(super) fn split_name(&self, name: &str, within: DomainId) -> Option<(DomainId, String)> {
        let Some((local, host)) = name.rsplit_once('@') else {
            return Some((within, name.to_lowercase()));
        };
        let found = self.context.directory.domain_by_name(&name::domain(host)?)?;
        self.context.caller.can_see(found.id).then(|| (found.id, local.to_lowercase()))
    }

    /// Records a valid row, so that later rows can refer to it.
    pub(super) fn add_pending(&mut self, name: &str, addresses: &[String], can_join: bool) {
        let Some((domain, local)) = self.split_name(name, self.domain) else { return };
        let all: Vec<_> = addresses.iter().filter_map(|one| self.split_name(one, domain)).collect();
        self.pending.extend(all.into_iter().chain([(domain, local)]).map(|key| (key, can_join)));
    }

    /// Records the names of the file's groups and aliases.
    pub(super) fn declare(&mut self, table: &ImportTable) {
        let names =
            table.lists.iter().filter_map(|(_, list)| self.split_name(&list.name, self.domain));
        self.declared = names.collect();
    }

    /// Returns whether mail to a local address will reach a recipient after the import.
    fn has_recipient(&self, (domain, local): &(DomainId, String), address: &str) -> bool {
        let base = local.split('+').next().unwrap_or_default();
        let is_in_file = |name: &&str| {
            let key = (*domain, (*name).to_owned());
            self.declared.contains(&key) || self.pending.contains_key(&key)
        };
        [local.as_str(), base].iter().any(is_in_file)
            || !self.context.directory.resolve(address).targets.is_empty()
    }

    fn named(&self, domain: DomainId, local: &str) -> Vec<Account> {
        self.context
            .directory
            .entries_by_name(domain, local)
            .iter()
            .filter_map(|entry| entry.account())
            .collect()
    }

    fn resolve_member(
        &self,
        member: &str,
        list: &ImportedList,
        within: DomainId,
    ) -> Result<ResolvedMember, String> {
        if member.starts_with("#public") {
            return Err(format!(
                "{member} is a public folder: add a distribution group with this address, and \
                 enter the folder under \"Also deliver to this public folder\""
            ));
        }
        if member.starts_with(['|', '/', ':', '#']) {
            return Err(format!(
                "{member} is a program, a file or a folder, but mail can be delivered only to \
                 addresses. Remove it"
            ));
        }
        let Some(key) = self.split_name(member, within) else { return Ok(ResolvedMember::Address) };
        let address = format!("{}@{}", key.1, account::domain_name(&self.context.directory, key.0));
        let holder =
            self.context.directory.address_owner(&address).map(std::sync::Arc::unwrap_or_clone);
        match (holder.or_else(|| self.named(key.0, &key.1).pop()), self.pending.get(&key)) {
            (Some(account), _) if !matches!(account.kind, AccountKind::Alias(_)) => {
                Ok(ResolvedMember::Account(account.id))
            }
            (None, Some(true)) => Ok(ResolvedMember::Pending),
            (None, None) if list.is_group || !self.has_recipient(&key, &address) => {
                Err(format!("{member} does not exist: import it first, or remove it from the list"))
            }
            _ => Ok(ResolvedMember::Address),
        }
    }

    /// Builds the account for a list. Returns `None` if the account already exists.
    fn plan(&self, list: &ImportedList, kind: &mut RowKind) -> Result<Option<Account>, String> {
        if let Some(problem) = &list.problem {
            return Err(problem.clone());
        }
        let context = self.context;
        let describe = |error: AccountError| (self.explain)(error).text();
        let (domain, local) = self
            .split_name(&list.name, self.domain)
            .ok_or("its domain does not exist on this server: create the domain first")?;
        let existing = self.named(domain, &local);
        let is_match = |one: &&Account| {
            matches!(
                (&one.kind, list.is_group),
                (AccountKind::Alias(_), _) | (AccountKind::Group(_), true)
            )
        };
        if let Some(same) = existing.iter().find(is_match) {
            let is_group = matches!(same.kind, AccountKind::Group(_));
            *kind = if is_group { RowKind::Group } else { RowKind::Alias };
            return Ok(None);
        }
        if !list.is_group
            && (!existing.is_empty() || self.pending.contains_key(&(domain, local.clone())))
        {
            return Err(format!(
                "{local} is already the name of an account: to forward the mail, set up \
                 forwarding for that user"
            ));
        }
        let resolved: Vec<_> = list
            .members
            .iter()
            .map(|one| self.resolve_member(one, list, domain))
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
        let has_address = resolved.iter().any(|one| matches!(one, ResolvedMember::Address));
        let account_kind = if list.is_group && !has_address {
            group_of(&resolved)
        } else {
            *kind = RowKind::Alias;
            input.addresses.retain(|address| *address != list.name);
            if !input.addresses.is_empty() {
                return Err(
                    "the list has external members and several addresses: create contacts \
                    for those members first"
                        .into(),
                );
            }
            AccountKind::Alias(AliasInfo {
                targets: aliases::validate_targets(context, domain, &list.members, None)
                    .map_err(describe)?,
            })
        };
        let account = account::build(context, None, &input, account_kind).map_err(describe)?;
        context.directory.validate_new_account(&account).map_err(|error| describe(error.into()))?;
        Ok(Some(account))
    }

    /// Validates a list and, if `create` is set, creates it. Returns its kind, its state and the
    /// reason for any rejection.
    pub(super) async fn import(
        &mut self,
        list: &ImportedList,
        create: bool,
    ) -> (RowKind, RowState, String) {
        let mut kind = if list.is_group { RowKind::Group } else { RowKind::Alias };
        let (state, problem) = match self.plan(list, &mut kind) {
            Err(problem) => (RowState::Bad, problem),
            Ok(None) => (RowState::Exists, String::new()),
            Ok(Some(account)) if create => match account::put(self.context, account).await {
                Ok(_) => (RowState::Made, String::new()),
                Err(error) => (RowState::Bad, (self.explain)(error).message),
            },
            Ok(Some(_)) => {
                self.add_pending(&list.name, &list.addresses, kind == RowKind::Group);
                (RowState::New, String::new())
            }
        };
        (kind, state, problem)
    }
}
