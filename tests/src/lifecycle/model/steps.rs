//! Applies steps to the model. A step is impossible if a directory would refuse it, or if the
//! manual leaves its result open.

use super::{Address, Entry, FullName, Model, Owner, Person, Standing};
use crate::lifecycle::{
    Credentials,
    script::{Domain, Forest, Mail, Step, Unit, Who},
};

/// What a step means for the list of accounts and for the administrator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    NoNewAccount,
    /// The server must refuse the step.
    Refused,
    /// The person gets an account without any help.
    NewAccount(Who),
    /// The person's new account waits until the administrator dismisses a proposed link.
    Namesake(Who),
    /// The person gets a second account, and the server proposes to link the two.
    Twin(Who),
}

fn require(condition: bool) -> Option<()> {
    condition.then_some(())
}

impl Model {
    /// Applies a step, or changes nothing and returns `None` if it is impossible.
    pub(crate) fn apply(&mut self, step: &Step) -> Option<Effect> {
        let mut next = self.clone();
        let effect = next.perform(step)?;
        next.synchronise();
        *self = next;
        Some(effect)
    }

    pub(super) fn person(&mut self, who: Who) -> &mut Person {
        self.people.get_mut(&who).expect("the person exists")
    }

    fn perform(&mut self, step: &Step) -> Option<Effect> {
        match step.clone() {
            Step::Hire { who, forest, unit, login, given, surname, mail } => {
                let entry = self.new_entry(who, forest, login, FullName { given, surname });
                return self.hire(Entry { unit, ..entry }, mail);
            }
            Step::AddLocal { who, login, given, surname, mail } => {
                return self.add_local(who, &login, FullName { given, surname }, mail);
            }
            Step::Adopt { who, mail } => return self.adopt(who, mail),
            Step::Recreate { who } => return self.recreate(who),
            Step::Migrate { who, login } => return self.migrate(who, login),
            Step::Alias { name, to } => return self.add_alias(&name, to),
            Step::Rules => {
                require(
                    self.people.is_empty() && !self.has_rules && self.is_connected(Forest::Main),
                )?;
                self.has_rules = true;
            }
            Step::MakeLocal { who } => self.make_local(who)?,
            Step::Rename { who, login } => self.rename(Entry { login, ..self.enabled(who)? })?,
            Step::Marry { who, surname, proxy } => self.marry(who, surname, proxy)?,
            Step::Move { who, unit } => self.move_to(who, unit)?,
            Step::JoinGroup { who, group } => {
                self.settled(who)?;
                require(self.entry_mut(who)?.groups.insert(group))?;
            }
            Step::LeaveGroup { who, group } => require(self.entry_mut(who)?.groups.remove(&group))?,
            Step::Disable { who } => require(std::mem::take(&mut self.entry_mut(who)?.is_enabled))?,
            Step::Enable { who } => {
                require(!std::mem::replace(&mut self.entry_mut(who)?.is_enabled, true))?;
            }
            Step::Delete { who } => {
                let id = self.entry_mut(who)?.id;
                self.entries.remove(&id);
            }
            Step::CloseUnit { forest, unit } => {
                self.delete_entries(|entry| entry.forest == forest && entry.unit == unit)?;
            }
            Step::Purge { forest } => self.purge(forest)?,
            Step::LeaveDomain { forest } => {
                require(self.connected.remove(&forest))?;
                self.last_read.insert(forest, self.entries.values().cloned().collect());
            }
            Step::JoinDomain { forest } => self.join(forest)?,
            Step::RenameDomain { domain } => *self.renames.entry(domain).or_default() += 1,
        }
        Some(Effect::NoNewAccount)
    }

    fn new_entry(&mut self, who: Who, forest: Forest, login: String, name: FullName) -> Entry {
        self.serial += 1;
        Entry {
            id: self.serial,
            who,
            forest,
            unit: Unit::Office,
            login,
            name,
            addresses: Vec::new(),
            groups: Default::default(),
            is_enabled: true,
            predecessor: None,
        }
    }

    fn new_local_password(&mut self) -> String {
        self.serial += 1;
        format!("Quiet-Harbour-{}-Lantern", self.serial)
    }

    /// Returns the entry to which a person's account is linked, if it exists.
    fn entry_mut(&mut self, who: Who) -> Option<&mut Entry> {
        let id = self.people.get(&who)?.entry()?.id;
        self.entries.get_mut(&id)
    }

    fn enabled(&self, who: Who) -> Option<Entry> {
        let id = self.people.get(&who)?.entry()?.id;
        self.entries.get(&id).filter(|entry| entry.is_enabled).cloned()
    }

    /// Returns the enabled entry of a person who has the username that the server last read.
    fn settled(&self, who: Who) -> Option<Entry> {
        let entry = self.enabled(who)?;
        let person = &self.people[&who];
        require(person.username == Some(self.wanted_username(person.entry()?)))?;
        Some(entry)
    }

    fn is_listed_by_another(&self, who: Who, address: &Address) -> bool {
        self.entries.values().any(|entry| entry.who != who && entry.addresses.contains(address))
    }

    /// Returns whether an entry may ask for an address. An existing entry must not compete for it,
    /// nor may an account of the other forest. Without a connection, only a free address will do,
    /// because the server later reads all changes at once.
    fn may_want(&self, entry: &Entry, address: &Address) -> bool {
        let is_decided = match self.owner(address) {
            None => true,
            Some(_) if !self.is_connected(entry.forest) => false,
            Some(Owner::Person(holder)) if holder != entry.who => {
                self.people[&holder].entry().is_none_or(|other| other.forest == entry.forest)
            }
            Some(_) => true,
        };
        is_decided && !self.is_listed_by_another(entry.who, address)
    }

    fn may_list(&self, entry: &Entry, address: &Address) -> bool {
        let is_needed_by = |(who, person): (&Who, &Person)| match &person.standing {
            Standing::Mapped(other) if *who != entry.who => {
                person.username.as_ref() == Some(address)
                    || self.pattern_address(other).as_ref() == Some(address)
                    || (other.is_enabled
                        && self.reserved.contains(address)
                        && self.owns(*who, address))
            }
            // Only a decision about the username releases what such an account's entry listed.
            Standing::Deleted { entry: old, is_unproven: true } => {
                old.addresses.contains(address)
                    && self.owns(*who, address)
                    && person.username != Some(self.wanted_username(entry))
            }
            _ => false,
        };
        self.may_want(entry, address) && !self.people.iter().any(is_needed_by)
    }

    /// Checks the login name of a new or changed entry. Returns the standing of the other account
    /// that has the resulting username, if there is one.
    fn check_username(&self, entry: &Entry) -> Option<Option<Standing>> {
        let has_login = |other: &Entry| {
            other.id != entry.id && other.forest == entry.forest && other.login == entry.login
        };
        let wanted = self.wanted_username(entry);
        require(!self.entries.values().any(has_login) && self.may_want(entry, &wanted))?;
        let holder = self.named(&wanted).filter(|holder| *holder != entry.who);
        let standing = holder.map(|holder| self.people[&holder].standing.clone());
        require(!matches!(standing, Some(Standing::Mapped(_))))?;
        Some(standing)
    }

    fn hire(&mut self, mut entry: Entry, mail: Mail) -> Option<Effect> {
        let who = entry.who;
        require(self.people.keys().all(|other| *other < who) && self.is_connected(entry.forest))?;
        let local = match mail {
            Mail::Absent => None,
            Mail::FullName => Some(entry.name.local_part()),
            Mail::Login => Some(entry.login.clone()),
        };
        let domain = entry.forest.domain();
        entry.addresses.extend(local.map(|local| Address { domain, local }));
        require(entry.addresses.iter().all(|address| self.may_list(&entry, address)))?;
        let effect = match self.check_username(&entry)? {
            Some(Standing::Local { .. }) if mail != Mail::Absent => return None,
            Some(Standing::Deleted { entry: old, is_unproven })
                if is_unproven || old.name == entry.name =>
            {
                let username = self.wanted_username(&entry);
                if self.owns(old.who, &username) {
                    self.assigned.remove(&username);
                }
                Effect::Namesake(who)
            }
            _ => Effect::NewAccount(who),
        };
        self.people.insert(who, Person::new(Standing::Mapped(entry.clone())));
        self.entries.insert(entry.id, entry);
        Some(effect)
    }

    fn add_local(&mut self, who: Who, login: &str, name: FullName, mail: bool) -> Option<Effect> {
        let username = Address::new(login, Domain::Example);
        let address = mail.then(|| Address::new(&name.local_part(), Domain::Example));
        require(self.people.keys().all(|other| *other < who))?;
        require(address.iter().chain([&username]).all(|one| self.owner(one).is_none()))?;
        require(self.entries.values().all(|entry| entry.login != login))?;
        self.assigned.extend(address.map(|address| (address, Owner::Person(who))));
        let standing = Standing::Local { name, password: self.new_local_password() };
        self.people.insert(who, Person { username: Some(username), ..Person::new(standing) });
        Some(Effect::NewAccount(who))
    }

    /// Changes the origin of an account, which ends its password.
    fn change_standing(&mut self, who: Who, standing: Standing) {
        let access = self.access(who);
        let former = Credentials { login: access.logins[0].clone(), password: access.password };
        let person = self.person(who);
        (person.standing, person.former) = (standing, Some(former));
    }

    /// Adds another entry for a person, who has all the addresses that it lists.
    fn link(&mut self, entry: Entry) -> Option<Effect> {
        let who = entry.who;
        require(self.is_connected(entry.forest) && self.check_username(&entry)?.is_none())?;
        require(entry.addresses.iter().all(|address| self.owns(who, address)))?;
        require(self.addresses_of(who).iter().all(|one| !self.is_listed_by_another(who, one)))?;
        self.change_standing(who, Standing::Mapped(entry.clone()));
        self.entries.insert(entry.id, entry);
        Some(Effect::Twin(who))
    }

    fn adopt(&mut self, who: Who, mail: bool) -> Option<Effect> {
        let person = self.people.get(&who)?.clone();
        let Standing::Local { name, .. } = person.standing else { return None };
        let username = person.username.filter(|name| name.domain == Domain::Example)?;
        let address = mail.then(|| Address::new(&name.local_part(), Domain::Example));
        self.reserved.extend(self.addresses_of(who));
        let entry = self.new_entry(who, Forest::Main, username.local, name);
        self.link(Entry { addresses: Vec::from_iter(address), ..entry })
    }

    fn recreate(&mut self, who: Who) -> Option<Effect> {
        let person = self.people.get(&who)?.clone();
        let Standing::Deleted { entry: old, .. } = person.standing else { return None };
        require(person.username == Some(self.wanted_username(&old)))?;
        let entry = self.new_entry(who, old.forest, old.login, old.name);
        self.link(Entry { unit: old.unit, addresses: old.addresses, ..entry })
    }

    fn migrate(&mut self, who: Who, login: String) -> Option<Effect> {
        let person = self.people.get(&who).filter(|person| !person.has_migrated)?;
        let old = person.entry().filter(|entry| self.is_connected(entry.forest))?.clone();
        let forest = Forest::ALL.into_iter().find(|forest| *forest != old.forest)?;
        let entry = self.new_entry(who, forest, login, old.name);
        require(self.owner(&self.wanted_username(&entry)).is_none())?;
        self.person(who).has_migrated = true;
        self.link(Entry { addresses: old.addresses, predecessor: Some(old.id), ..entry })
    }

    fn make_local(&mut self, who: Who) -> Option<()> {
        let entry = self.settled(who)?;
        require(self.is_connected(entry.forest) && self.owns(who, &self.wanted_username(&entry)))?;
        let password = self.new_local_password();
        self.change_standing(who, Standing::Local { name: entry.name, password });
        Some(())
    }

    /// Stores an entry that has a new login name or unit.
    fn rename(&mut self, entry: Entry) -> Option<()> {
        require(self.entries.get(&entry.id) != Some(&entry))?;
        let has_username = self.people[&entry.who].username.is_some();
        match self.check_username(&entry)? {
            Some(Standing::Deleted { is_unproven, .. }) => require(has_username && !is_unproven)?,
            Some(_) => require(has_username)?,
            None => {}
        }
        self.entries.insert(entry.id, entry);
        Some(())
    }

    fn move_to(&mut self, who: Who, unit: Unit) -> Option<()> {
        let entry = Entry { unit, ..self.settled(who)? };
        require(self.is_connected(entry.forest))?;
        require(!matches!(self.check_username(&entry)?, Some(Standing::Local { .. })))?;
        self.rename(entry)
    }

    fn marry(&mut self, who: Who, surname: String, proxy: bool) -> Option<()> {
        let mut entry = self.settled(who).filter(|entry| entry.name.surname != surname)?;
        entry.name.surname = surname;
        if !entry.addresses.is_empty() {
            let address = Address::new(&entry.name.local_part(), entry.forest.domain());
            require(self.may_list(&entry, &address))?;
            if !proxy {
                entry.addresses.remove(0);
            }
            entry.addresses.retain(|other| *other != address);
            entry.addresses.insert(0, address);
        }
        self.entries.insert(entry.id, entry);
        Some(())
    }

    fn delete_entries(&mut self, is_affected: impl Fn(&Entry) -> bool) -> Option<()> {
        require(self.entries.values().any(&is_affected))?;
        self.entries.retain(|_, entry| !is_affected(entry));
        Some(())
    }

    fn purge(&mut self, forest: Forest) -> Option<()> {
        let linked = self.people.values().filter_map(Person::entry);
        let linked: Vec<usize> = linked.map(|entry| entry.id).collect();
        self.delete_entries(|entry| entry.forest == forest && !linked.contains(&entry.id))
    }

    fn join(&mut self, forest: Forest) -> Option<()> {
        require(self.connected.insert(forest))?;
        for person in self.people.values_mut() {
            if let Standing::Mapped(entry) = person.standing.clone()
                && entry.forest == forest
                && !self.entries.contains_key(&entry.id)
            {
                person.standing = Standing::Deleted { entry, is_unproven: true };
            }
        }
        Some(())
    }

    fn add_alias(&mut self, name: &str, to: Who) -> Option<Effect> {
        require(self.people.contains_key(&to) && self.access(to).is_admitted)?;
        require(!self.addresses_of(to).is_empty())?;
        let address = Address::new(name, Domain::Example);
        if self.owner(&address).is_some() {
            return Some(Effect::Refused);
        }
        self.assigned.insert(address, Owner::Alias(to));
        Some(Effect::NoNewAccount)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lifecycle::script;

    const HIRE: &str = "hire forest=main unit=office given=Zoé";

    #[test]
    fn model_follows_the_manual() {
        let first = format!("{HIRE} surname=Weiß who=1 login=emma mail=absent");
        let other = format!("{HIRE} surname=Berg who=2 login=emma");
        let namesake = format!("{HIRE} surname=Weiß who=2 login=finn mail=absent");
        let renamed = format!("{first}; rename who=1 login=ida");
        for (text, address, expected) in [
            (renamed.clone(), "emma@example.test", 1),
            (format!("{renamed}; {other} mail=absent"), "emma@example.test", 1),
            (format!("{renamed}; {other} mail=login"), "emma@example.test", 2),
            (format!("{renamed}; {other} mail=absent; delete who=1"), "emma@example.test", 2),
            (format!("{first}; delete who=1; {other} mail=full-name"), "emma@example.test", 2),
            (
                format!("{first}; alias name=emma to=1; migrate who=1 login=ida"),
                "emma@example.test",
                1,
            ),
            (format!("rules; {first}; {namesake}"), "zoe.weiss2@example.test", 2),
            (format!("rules; {first}; move who=1 unit=branch"), "zoe.weiss@branch.test", 1),
            (format!("{first}; join-group who=1 group=crew"), "company@example.test", 1),
        ] {
            let mut model = Model::default();
            for step in script::parse(&text).unwrap() {
                assert!(model.apply(&step).is_some(), "{text}: {step:?}");
            }
            let recipients = model.recipients(&model.parse(address).unwrap());
            assert_eq!(Vec::from_iter(recipients), [expected], "{text}");
        }
    }
}
