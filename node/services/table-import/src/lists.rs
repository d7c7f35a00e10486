//! Imports the groups and aliases of a file. They are created after the users, and each group after
//! the groups that it contains.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use posthouse_accounts::{AccountError, AdminContext, Draft, account, aliases, user_forwarding};
use posthouse_api_types::{
    AccountInput, ImportRow, ImportSettings, RowKind, RowState, UserForwarding,
};
use posthouse_directory::{
    Account, AccountId, AccountKind, AliasInfo, DomainId, GroupInfo, HostedAddress, name,
};
use posthouse_import::accounts::ImportedList;

use super::{
    Explain, explain_line,
    table::{ImportTable, UserRow},
};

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
    /// The names and primary addresses of the users among them.
    pub(super) pending_users: HashSet<(DomainId, String)>,
    /// The names of all groups and aliases in the file. An alias may refer to a later row.
    pub(super) declared: HashSet<(DomainId, String)>,
}

/// What the import of a list does.
enum Plan {
    Nothing,
    Account(Box<Draft>),
    /// The alias names a user, and becomes that user's forwarding.
    Forwarding(Arc<Account>, UserForwarding),
    /// The same for a user who is only being previewed.
    PendingForwarding,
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
    fn add_pending(&mut self, name: &str, addresses: &[String], can_join: bool) {
        let Some((domain, local)) = self.split_name(name, self.domain) else { return };
        let all: Vec<_> = addresses.iter().filter_map(|one| self.split_name(one, domain)).collect();
        self.pending.extend(all.into_iter().chain([(domain, local)]).map(|key| (key, can_join)));
    }

    pub(super) fn add_pending_user(&mut self, user: &UserRow) {
        self.add_pending(&user.name, &user.addresses, true);
        if let Some(name) = self.split_name(&user.name, self.domain).filter(|_| !user.is_resource())
        {
            let primary = user.primary_address().and_then(|one| self.split_name(one, name.0));
            self.pending_users.extend(primary.into_iter().chain([name]));
        }
    }

    /// Merges the lines that spell the name of one alias differently, as with a domain alias.
    pub(super) fn merge_aliases(&self, table: &mut ImportTable) {
        let mut positions = HashMap::new();
        for (line, list) in std::mem::take(&mut table.lists) {
            let key = self.split_name(&list.name, self.domain).filter(|_| !list.is_group);
            let end = table.lists.len();
            let position = key.map_or(end, |key| *positions.entry(key).or_insert(end));
            match table.lists.get_mut(position) {
                Some((_, first)) => {
                    first.members.extend(list.members);
                    first.problem = first.problem.take().or(list.problem);
                }
                None => table.lists.push((line, list)),
            }
        }
    }

    /// Gives the groups from position `first` on their name as an address, if it is valid and free.
    pub(super) fn add_group_addresses(&self, table: &mut ImportTable, first: usize) {
        let mut wanted = self.declared.clone();
        for user in &table.users {
            let Some(name) = self.split_name(&user.name, self.domain) else { continue };
            wanted.extend(user.addresses.iter().filter_map(|one| self.split_name(one, name.0)));
            wanted.insert(name);
        }
        for (_, group) in table.lists.iter_mut().skip(first) {
            if let Some(key) = self.split_name(&group.name, self.domain)
                && name::local(&key.1).is_some()
                && !wanted.contains(&key)
                && self.context.directory.address_owners(&key.clone().into()).is_empty()
            {
                group.addresses.push(key.1);
            }
        }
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

    /// Plans an alias that has an address of a user. Returns `None` if the alias cannot stand for
    /// the user's forwarding, because it concerns only an additional address.
    fn plan_forwarding(
        &self,
        list: &ImportedList,
        key: (DomainId, String),
    ) -> Result<Option<Plan>, String> {
        let (context, directory) = (self.context, &self.context.directory);
        let describe = |error: AccountError| explain_line(self.explain, error).text();
        if self.pending_users.contains(&key) {
            aliases::validate_targets(context, key.0, &list.members, None).map_err(describe)?;
            return Ok(Some(Plan::PendingForwarding));
        }
        let host = account::domain_name(directory, key.0);
        let address = HostedAddress::from(key);
        let owners = directory.address_owners(&address);
        let find = |id: AccountId| account::find(context, "user", id.0).ok();
        let Some(user) = owners.iter().find_map(|owner| find(owner.account)) else {
            return Ok(None);
        };
        let qualify =
            |to: &String| if to.contains('@') { to.clone() } else { format!("{to}@{host}") };
        let input = UserForwarding { to: list.members.iter().map(qualify).collect(), copy: false };
        let wanted = user_forwarding::validate(context, &user, &input).map_err(describe)?;
        let primary = directory.address_of(&user).unwrap_or_default();
        let is_main = address.local == user.name
            || directory.hosted_address(&primary, user.domain).is_some_and(|one| one == address);
        match user_forwarding::view(directory, user.id) {
            _ if wanted.to.is_empty() => Ok(Some(Plan::Nothing)),
            Some(stored) if stored == wanted => Ok(Some(Plan::Nothing)),
            _ if !is_main => Ok(None),
            Some(_) => Err(format!("the user {primary} already has another forwarding")),
            None => Ok(Some(Plan::Forwarding(user, wanted))),
        }
    }

    fn plan(&self, list: &ImportedList, kind: &mut RowKind) -> Result<Plan, String> {
        if let Some(problem) = &list.problem {
            return Err(problem.clone());
        }
        let context = self.context;
        let describe = |error: AccountError| explain_line(self.explain, error).text();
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
            return Ok(Plan::Nothing);
        }
        let resolved: Vec<_> = list
            .members
            .iter()
            .map(|one| self.resolve_member(one, list, domain))
            .collect::<Result<_, _>>()?;
        let key = (domain, local.clone());
        if !list.is_group {
            if let Some(plan) = self.plan_forwarding(list, key.clone())? {
                return Ok(plan);
            }
            if self.pending.contains_key(&key) {
                return Err(format!("{local} is already used in another line: remove one of them"));
            }
        }
        let mut input = AccountInput {
            domain: Some(domain.0),
            display_name: list.display_name.clone(),
            addresses: list.addresses.clone(),
            description: list.description.clone(),
            ..AccountInput::named(local)
        };
        let has_address = resolved.iter().any(|one| matches!(one, ResolvedMember::Address));
        let account_kind = if list.is_group && !has_address {
            group_of(&resolved)
        } else {
            *kind = RowKind::Alias;
            input.addresses.retain(|one| self.split_name(one, domain).as_ref() != Some(&key));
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
        let draft = account::build(context, None, &input, account_kind).map_err(describe)?;
        draft.validate_new(&context.directory).map_err(describe)?;
        Ok(Plan::Account(Box::new(draft)))
    }

    async fn store(&self, plan: Plan) -> Result<(), AccountError> {
        match plan {
            Plan::Account(draft) => account::put(self.context, *draft).await.map(drop),
            Plan::Forwarding(user, to) => user_forwarding::store(self.context, &user, to).await,
            Plan::Nothing | Plan::PendingForwarding => Ok(()),
        }
    }

    /// Validates a list and, if `create` is set, creates it.
    pub(super) async fn import(
        &mut self,
        line: usize,
        list: &ImportedList,
        create: bool,
    ) -> ImportRow {
        let mut kind = if list.is_group { RowKind::Group } else { RowKind::Alias };
        let plan = self.plan(list, &mut kind);
        let warning = match &plan {
            Ok(Plan::Forwarding(..) | Plan::PendingForwarding) => {
                Some("it names a user, so it becomes the forwarding of all mail of that user")
            }
            Ok(Plan::Account(_)) if kind == RowKind::Group && list.addresses.is_empty() => {
                Some("the group has no address, so it receives no mail")
            }
            _ => None,
        };
        let (state, problem) = match plan {
            Err(problem) => (RowState::Bad, problem),
            Ok(Plan::Nothing) => (RowState::Exists, String::new()),
            Ok(plan) if create => match self.store(plan).await {
                Ok(()) => (RowState::Made, String::new()),
                Err(error) => (RowState::Bad, (self.explain)(error).message),
            },
            Ok(plan) => {
                if matches!(plan, Plan::Account(_)) {
                    self.add_pending(&list.name, &list.addresses, kind == RowKind::Group);
                }
                (RowState::New, String::new())
            }
        };
        ImportRow {
            line,
            kind,
            name: list.name.clone(),
            display_name: list.display_name.clone(),
            state,
            problem,
            settings: ImportSettings::default(),
            warnings: Vec::from_iter(warning.map(str::to_owned)),
            password: None,
        }
    }
}
