//! What the two forests contain, and whom the manual therefore says each address and name belongs to.

mod ownership;
mod steps;

use std::collections::{BTreeMap, BTreeSet};

pub(super) use self::steps::Effect;
use super::{
    Credentials,
    script::{Domain, Forest, Group, Step, Unit, Who},
};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Address {
    pub(super) domain: Domain,
    pub(super) local: String,
}

impl Address {
    pub(super) fn new(local: &str, domain: Domain) -> Self {
        Self { domain, local: local.into() }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct FullName {
    pub(super) given: String,
    pub(super) surname: String,
}

impl FullName {
    /// Returns `given.surname` in ASCII.
    pub(super) fn local_part(&self) -> String {
        let text = format!("{}.{}", self.given, self.surname).to_lowercase();
        let spellings = [("ü", "ue"), ("ß", "ss"), ("é", "e"), ("'", "")];
        spellings.into_iter().fold(text, |text, (letter, ascii)| text.replace(letter, ascii))
    }
}

/// A user's entry in a forest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    /// It stands for the objectGUID.
    pub(super) id: usize,
    pub(super) who: Who,
    pub(super) forest: Forest,
    pub(super) unit: Unit,
    pub(super) login: String,
    pub(super) name: FullName,
    /// The first one is the primary address.
    pub(super) addresses: Vec<Address>,
    pub(super) groups: BTreeSet<Group>,
    pub(super) is_enabled: bool,
    /// The entry whose SID is in `sIDHistory`.
    pub(super) predecessor: Option<usize>,
}

impl Entry {
    pub(super) fn password(&self) -> String {
        format!("Entry-{}-Pass-2026", self.id)
    }

    pub(super) fn principal_name(&self) -> String {
        format!("{}@{}", self.login, self.forest.dns_domain().replace("ad.", "upn."))
    }
}

#[derive(Clone, Debug)]
enum Standing {
    Local {
        name: FullName,
        password: String,
    },
    /// The entry is as the server has last read it.
    Mapped(Entry),
    /// `is_unproven` means that no connection has seen the entry disappear.
    Deleted {
        entry: Entry,
        is_unproven: bool,
    },
}

#[derive(Clone, Debug)]
struct Person {
    standing: Standing,
    /// `None` while the account has a placeholder name.
    username: Option<Address>,
    /// What the person signed in with before the account was last linked or made local.
    former: Option<Credentials>,
    has_migrated: bool,
}

impl Person {
    fn new(standing: Standing) -> Self {
        Self { standing, username: None, former: None, has_migrated: false }
    }

    /// Returns the present or last entry of an account that is not local.
    fn entry(&self) -> Option<&Entry> {
        match &self.standing {
            Standing::Local { .. } => None,
            Standing::Mapped(entry) | Standing::Deleted { entry, .. } => Some(entry),
        }
    }

    fn has_left(&self) -> bool {
        match &self.standing {
            Standing::Local { .. } => false,
            Standing::Mapped(entry) => !entry.is_enabled,
            Standing::Deleted { .. } => true,
        }
    }

    fn is_unproven(&self) -> bool {
        matches!(self.standing, Standing::Deleted { is_unproven: true, .. })
    }

    fn is_deleted(&self) -> bool {
        matches!(self.standing, Standing::Deleted { .. })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Owner {
    Person(Who),
    Alias(Who),
    Group(Forest, Group),
}

/// How a person signs in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Access {
    /// One name of each kind. There is at least one.
    pub(super) logins: Vec<String>,
    pub(super) password: String,
    pub(super) is_admitted: bool,
    /// Credentials that must no longer work.
    pub(super) former: Option<Credentials>,
}

#[derive(Clone, Debug)]
pub(super) struct Model {
    pub(super) has_rules: bool,
    /// The entries that exist now, by id.
    pub(super) entries: BTreeMap<usize, Entry>,
    /// The number of entries and local passwords that have been created.
    serial: usize,
    connected: BTreeSet<Forest>,
    /// The entries of each forest as they were when its connection was last removed.
    last_read: BTreeMap<Forest, Vec<Entry>>,
    renames: BTreeMap<Domain, usize>,
    people: BTreeMap<Who, Person>,
    /// The owner of each address that is not merely formed from a username.
    assigned: BTreeMap<Address, Owner>,
    /// The addresses that came from a pattern or a local account.
    reserved: BTreeSet<Address>,
    /// The people who have at some time had no address, so that an alias may have lost them.
    unreachable: BTreeSet<Who>,
    /// Every address that an account has had.
    pub(super) seen: BTreeSet<Address>,
}

impl Default for Model {
    fn default() -> Self {
        let mut assigned = BTreeMap::new();
        for forest in Forest::ALL {
            for group in Group::ALL {
                let address = Address::new(group.name(), forest.domain());
                assigned.insert(address, Owner::Group(forest, group));
            }
        }
        Self {
            has_rules: false,
            entries: BTreeMap::new(),
            serial: 0,
            connected: Forest::ALL.into(),
            last_read: BTreeMap::new(),
            renames: BTreeMap::new(),
            people: BTreeMap::new(),
            seen: assigned.keys().cloned().collect(),
            assigned,
            reserved: BTreeSet::new(),
            unreachable: BTreeSet::new(),
        }
    }
}

impl Model {
    pub(super) fn people(&self) -> Vec<Who> {
        self.people.keys().copied().collect()
    }

    pub(super) fn is_connected(&self, forest: Forest) -> bool {
        self.connected.contains(&forest)
    }

    /// Returns all names that a domain has had, beginning with the present one.
    pub(super) fn domain_names(&self, domain: Domain) -> Vec<String> {
        let stem = format!("{domain:?}").to_lowercase();
        let name = |number: usize| match number {
            0 => format!("{stem}.test"),
            _ => format!("{stem}{number}.test"),
        };
        (0..=self.renames.get(&domain).copied().unwrap_or(0)).rev().map(name).collect()
    }

    pub(super) fn text(&self, address: &Address) -> String {
        format!("{}@{}", address.local, self.domain_names(address.domain)[0])
    }

    pub(super) fn parse(&self, text: &str) -> Option<Address> {
        let (local, host) = text.split_once('@')?;
        let has_name = |domain: &Domain| self.domain_names(*domain).iter().any(|name| name == host);
        Some(Address::new(local, Domain::ALL.into_iter().find(has_name)?))
    }

    fn named(&self, username: &Address) -> Option<Who> {
        let has_name = |(_, person): &(&Who, &Person)| person.username.as_ref() == Some(username);
        self.people.iter().find(has_name).map(|(who, _)| *who)
    }

    /// A username gives an address only if nobody else has it.
    fn owner(&self, address: &Address) -> Option<Owner> {
        self.assigned.get(address).copied().or_else(|| self.named(address).map(Owner::Person))
    }

    pub(super) fn owns(&self, who: Who, address: &Address) -> bool {
        self.owner(address) == Some(Owner::Person(who))
    }

    pub(super) fn addresses_of(&self, who: Who) -> BTreeSet<Address> {
        let all = self.assigned.keys().chain(&self.people[&who].username);
        all.filter(|address| self.owns(who, address)).cloned().collect()
    }

    /// Returns the people into whose mailboxes an address delivers. A leaver's mailbox keeps mail,
    /// and a group keeps its members while its connection is removed.
    pub(super) fn recipients(&self, address: &Address) -> BTreeSet<Who> {
        match self.owner(address) {
            Some(Owner::Person(who) | Owner::Alias(who)) => BTreeSet::from([who]),
            Some(Owner::Group(forest, group)) => {
                let is_member = |entry: &&Entry| {
                    entry.forest == forest
                        && (entry.groups.contains(&group) || entry.groups.contains(&Group::Crew))
                };
                let entries: Vec<&Entry> = match self.is_connected(forest) {
                    true => self.entries.values().collect(),
                    false => self.last_read[&forest].iter().collect(),
                };
                entries.into_iter().filter(is_member).map(|entry| entry.who).collect()
            }
            None => BTreeSet::new(),
        }
    }

    /// Returns whether an address may reach nobody instead of its [`Self::recipients`].
    pub(super) fn may_bounce(&self, address: &Address) -> bool {
        matches!(self.owner(address), Some(Owner::Alias(who)) if self.unreachable.contains(&who))
    }

    pub(super) fn access(&self, who: Who) -> Access {
        let person = &self.people[&who];
        let mut logins = Vec::new();
        if let Some(entry) = person.entry() {
            logins.push(format!("{}\\{}", entry.forest.netbios(), entry.login));
            logins.push(format!("{}@{}", entry.login, entry.forest.dns_domain()));
            logins.push(entry.principal_name());
            let primary = entry.addresses.first().filter(|address| self.owns(who, address));
            logins.extend(primary.map(|address| self.text(address)));
        }
        if let Some(username) = person.username.as_ref().filter(|name| self.owns(who, name)) {
            logins.push(self.text(username));
            logins.extend((username.domain == Domain::Example).then(|| username.local.clone()));
        }
        let (password, is_reachable) = match &person.standing {
            Standing::Local { password, .. } => (password.clone(), true),
            Standing::Mapped(entry) | Standing::Deleted { entry, .. } => {
                (entry.password(), self.is_connected(entry.forest))
            }
        };
        let is_admitted = is_reachable && !person.has_left() && person.username.is_some();
        Access { logins, password, is_admitted, former: person.former.clone() }
    }
}

/// Returns those steps that are possible after the possible ones before them.
pub fn applicable(steps: &[Step]) -> Vec<Step> {
    let mut model = Model::default();
    steps.iter().filter(|step| model.apply(step).is_some()).cloned().collect()
}
