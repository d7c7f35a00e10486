//! Chooses the domains and addresses that the rules give users.

use std::collections::HashMap;

use super::{AddressPattern, NameParts, RuleOutcome, RuleValue};
use crate::{
    AccountEntry, AccountId, AccountOriginView, AccountView, Directory, DomainId, GeneratedAddress,
    HostedAddress, RuleAddressing, claim::DomainLookup, index::Index, name,
};

impl Directory {
    /// Returns the addressing that each of `users` gets, in the same order. The oldest account
    /// chooses first. Previews and the real run both use this function, so that they agree.
    pub fn plan_addressing(&self, users: &[(AccountEntry, RuleOutcome)]) -> Vec<RuleAddressing> {
        let mut planner = Planner::default();
        let mut queue = Vec::with_capacity(users.len());
        for (position, (entry, outcome)) in users.iter().enumerate() {
            let user = entry.view();
            // A user who moves to another domain takes the username there.
            if let Some(home) = outcome.home.filter(|home| *home != user.domain) {
                planner.reserved.entry((home, user.name.to_owned()).into()).or_insert(user.id);
            }
            queue.push((user.created, user.id, position, entry, outcome));
        }
        queue.sort_unstable_by_key(|(created, id, ..)| (*created, *id));
        let mut planned = Vec::with_capacity(users.len());
        for (_, _, position, entry, outcome) in queue {
            let addressing = self.read(|index| planner.plan(index, &entry.view(), outcome));
            planned.push((position, addressing));
        }
        planned.sort_unstable_by_key(|(position, _)| *position);
        planned.into_iter().map(|(_, addressing)| addressing).collect()
    }
}

#[derive(Default)]
struct Planner {
    /// The addresses that are planned but not stored yet.
    reserved: HashMap<HostedAddress, AccountId>,
    /// The last number that was appended to each taken address, so that many namesakes do not each
    /// try all numbers.
    last_numbers: HashMap<HostedAddress, u32>,
}

impl Planner {
    fn plan(
        &mut self,
        index: &Index,
        user: &AccountView<'_>,
        outcome: &RuleOutcome,
    ) -> RuleAddressing {
        let mut rules = index.addressing(user.id).map(|one| one.rules.clone()).unwrap_or_default();
        rules.generated.retain(|one| is_held_by(index, &one.address, user.id));
        let AccountOriginView::Mapped { source, .. } = user.origin else { return rules };
        let source = index.configuration.sources.iter().find(|one| one.id == source);
        let Some(source) = source.filter(|_| user.user().is_some() && user.state.is_in_use())
        else {
            return rules;
        };
        if !outcome.is_exempt(RuleValue::Domain) {
            rules.domain = outcome.domain.map(|(_, id)| id).filter(|id| *id != source.domain);
        }
        let has_mailbox = index.source_attributes(user.id).is_none_or(|one| !one.without_mailbox);
        if has_mailbox && !outcome.is_exempt(RuleValue::Addresses) {
            let known = std::mem::take(&mut rules.generated);
            for wanted in wanted_addresses(index, user, outcome) {
                let kept = known.iter().find(|one| one.wanted == wanted);
                let kept = kept.map(|one| one.address.clone());
                if let Some(address) = kept.or_else(|| self.choose(index, user, &wanted)) {
                    self.reserved.insert(address.clone(), user.id);
                    rules.generated.push(GeneratedAddress { wanted, address });
                }
            }
        }
        rules
    }

    /// Returns `wanted` if it is available, and otherwise `wanted` with a number: one that the user
    /// has from earlier, or the lowest available one.
    fn choose(
        &mut self,
        index: &Index,
        user: &AccountView<'_>,
        wanted: &HostedAddress,
    ) -> Option<HostedAddress> {
        if self.is_available(index, wanted, user.id) {
            return Some(wanted.clone());
        }
        let mut own = user.addresses().filter_map(|one| index.hosted_address(one, user.domain));
        if let Some(earlier) = own.find(|address| is_numbered(address, wanted)) {
            return Some(earlier);
        }
        let mut number = self.last_numbers.get(wanted).copied().unwrap_or(1);
        loop {
            number = number.checked_add(1)?;
            let local = name::local(&format!("{}{number}", wanted.local))?;
            let address = HostedAddress { domain: wanted.domain, local };
            if self.is_available(index, &address, user.id) {
                self.last_numbers.insert(wanted.clone(), number);
                return Some(address);
            }
        }
    }

    /// An address that somebody else had is not available, because it still receives their mail.
    fn is_available(&self, index: &Index, address: &HostedAddress, user: AccountId) -> bool {
        let is_unused = || {
            let owners = index.past_and_present_owners(&index.full_address(address));
            owners.iter().all(|owner| *owner == user) && index.address_owners(address).is_empty()
        };
        is_held_by(index, address, user)
            || (self.reserved.get(address).is_none_or(|owner| *owner == user) && is_unused())
    }
}

pub(super) fn is_held_by(index: &Index, address: &HostedAddress, user: AccountId) -> bool {
    index.recipients(address.domain, &address.local).any(|owner| owner == user)
}

fn is_numbered(address: &HostedAddress, wanted: &HostedAddress) -> bool {
    let number = address.local.strip_prefix(&wanted.local);
    address.domain == wanted.domain && number.is_some_and(|number| number.parse::<u32>().is_ok())
}

/// Returns the addresses that `patterns` give a user of the domain `home`.
fn expand_patterns(
    index: &Index,
    user: &AccountView<'_>,
    home: DomainId,
    patterns: &[AddressPattern],
) -> Vec<HostedAddress> {
    let person = user.person();
    let parts = NameParts { name: user.name, given: person.given_name, surname: person.surname };
    let expand = |pattern: &AddressPattern| {
        let domain = pattern.domain.unwrap_or(home);
        let local = parts.expand(&pattern.local)?;
        index.has_domain(domain).then_some(HostedAddress { domain, local })
    };
    patterns.iter().filter_map(expand).collect()
}

/// Expands the patterns of the rule, and then those of the template.
fn wanted_addresses(
    index: &Index,
    user: &AccountView<'_>,
    outcome: &RuleOutcome,
) -> Vec<HostedAddress> {
    let home = outcome.home.unwrap_or(user.domain);
    let mut wanted = expand_patterns(index, user, home, outcome.patterns());
    let texts = outcome.template().into_iter().flat_map(|template| &template.addresses);
    let additional =
        texts.filter_map(|text| AddressPattern::parse(text, |host| index.domain_by_name(host)));
    for address in expand_patterns(index, user, home, &Vec::from_iter(additional)) {
        // The username precedes the addresses of a template, so that none of them becomes primary.
        if wanted.is_empty() {
            wanted.push((home, user.name.to_owned()).into());
        }
        wanted.push(address);
    }
    let mut unique = Vec::with_capacity(wanted.len());
    for address in wanted {
        if !unique.contains(&address) {
            unique.push(address);
        }
    }
    unique
}
