//! The rules by which names and addresses follow the entries.
//!
//! 1. Local users and aliases keep their names and addresses.
//! 2. A deleted user's name passes to an entry that has it. Any other taken name stays taken.
//! 3. An address that an enabled entry lists passes to it from any other synchronised account,
//!    unless a colleague has it from a pattern or a local account. No step asks for such an address.
//! 4. Otherwise an account keeps every address that it has had. The exception is a leaver's
//!    address that is the username of somebody who has no other address.
//! 5. A pattern gives the first free one of `given.surname`, `given.surname2` and so on.

use super::{Address, Entry, Model, Owner, Standing};
use crate::lifecycle::script::{Domain, Forest, Unit, Who};

impl Model {
    /// Reads the connected forests.
    pub(super) fn synchronise(&mut self) {
        let mut present = Vec::new();
        for person in self.people.values_mut() {
            let Standing::Mapped(known) = person.standing.clone() else { continue };
            if !self.connected.contains(&known.forest) {
                continue;
            }
            let entry = self.entries.get(&known.id).cloned();
            present.extend(entry.clone());
            let deleted = Standing::Deleted { entry: known, is_unproven: false };
            person.standing = entry.map_or(deleted, Standing::Mapped);
        }
        for entry in &present {
            self.take_username(entry);
            self.take_listed_addresses(entry);
        }
        for entry in present.iter().filter(|entry| entry.is_enabled) {
            self.succeed_leaver(entry.who);
            if let Some(address) = self.pattern_address(entry) {
                self.reserved.insert(address.clone());
                self.assigned.insert(address, Owner::Person(entry.who));
            }
        }
        for who in self.people() {
            if self.addresses_of(who).is_empty() {
                self.unreachable.insert(who);
            }
            self.seen.extend(self.people[&who].username.clone());
        }
        self.seen.extend(self.assigned.keys().cloned());
    }

    pub(super) fn is_under_rules(&self, entry: &Entry) -> bool {
        self.has_rules && entry.forest == Forest::Main
    }

    pub(super) fn wanted_username(&self, entry: &Entry) -> Address {
        let is_in_branch = self.is_under_rules(entry) && entry.unit == Unit::Branch;
        Address::new(
            &entry.login,
            if is_in_branch { Domain::Branch } else { entry.forest.domain() },
        )
    }

    fn take_username(&mut self, entry: &Entry) {
        let wanted = self.wanted_username(entry);
        match self.named(&wanted) {
            Some(holder) if self.people[&holder].is_deleted() => {
                self.person(holder).username = None
            }
            Some(_) => return,
            None => {}
        }
        if let Some(old) = self.person(entry.who).username.replace(wanted) {
            self.assigned.entry(old).or_insert(Owner::Person(entry.who));
        }
    }

    fn take_listed_addresses(&mut self, entry: &Entry) {
        for address in &entry.addresses {
            let is_available = match self.owner(address) {
                None => true,
                Some(Owner::Person(holder)) if holder == entry.who => true,
                Some(Owner::Person(holder)) => {
                    entry.is_enabled && self.people[&holder].entry().is_some()
                }
                Some(Owner::Alias(_) | Owner::Group(..)) => false,
            };
            if is_available {
                self.assigned.insert(address.clone(), Owner::Person(entry.who));
            }
        }
    }

    fn succeed_leaver(&mut self, who: Who) {
        if let Some(username) = self.people[&who].username.clone()
            && let Some(Owner::Person(holder)) = self.owner(&username)
            && self.people[&holder].has_left()
            && !self.people[&holder].is_unproven()
            && self.addresses_of(who).is_empty()
        {
            self.assigned.remove(&username);
        }
    }

    /// Returns the address that the pattern gives to the account of an entry.
    pub(super) fn pattern_address(&self, entry: &Entry) -> Option<Address> {
        let username = self.people.get(&entry.who)?.username.as_ref();
        let domain = username.filter(|_| self.is_under_rules(entry))?.domain;
        let stem = entry.name.local_part();
        let numbered = (2..).map(|number: u32| format!("{stem}{number}"));
        let mut candidates =
            std::iter::once(stem.clone()).chain(numbered).map(|local| Address { domain, local });
        candidates.find(|address| self.owner(address).is_none() || self.owns(entry.who, address))
    }
}
