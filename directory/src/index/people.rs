//! Counts what the entries of the address book say about the whole company.

use std::{cmp::Reverse, collections::BTreeMap};

use posthouse_telephone::CountryCode;

use crate::AccountView;

#[derive(Default)]
pub(crate) struct PeopleSummary {
    /// The number of users in each country.
    countries: BTreeMap<CountryCode, usize>,
    /// The number of values of each mapped attribute, by its name in lower case.
    attributes: BTreeMap<String, usize>,
}

impl PeopleSummary {
    pub(super) fn add(&mut self, account: &AccountView<'_>) {
        if let Some(country) = country_of(account) {
            *self.countries.entry(country).or_default() += 1;
        }
        for (name, _) in account.details().attributes {
            *self.attributes.entry(name.to_ascii_lowercase()).or_default() += 1;
        }
    }

    pub(super) fn remove(&mut self, account: &AccountView<'_>) {
        if let Some(country) = country_of(account) {
            decrement(&mut self.countries, &country);
        }
        for (name, _) in account.details().attributes {
            decrement(&mut self.attributes, &name.to_ascii_lowercase());
        }
    }

    /// Returns the country of most users. A tie goes to the lowest code, so that all nodes agree.
    pub(crate) fn main_country(&self) -> Option<CountryCode> {
        let most = self.countries.iter().min_by_key(|(_, users)| Reverse(**users));
        most.map(|(country, _)| *country)
    }

    pub(crate) fn has_attribute(&self, name: &str) -> bool {
        self.attributes.contains_key(&name.to_ascii_lowercase())
    }
}

/// Returns the country of a user's address or numbers. Contacts do not count, because they can be
/// anywhere.
fn country_of(account: &AccountView<'_>) -> Option<CountryCode> {
    let person = account.user()?.person;
    CountryCode::of_region(account.details().address.country_code)
        .or_else(|| [person.phone, person.mobile].into_iter().find_map(CountryCode::of_number))
}

fn decrement<K: Ord>(counts: &mut BTreeMap<K, usize>, key: &K) {
    match counts.get_mut(key) {
        Some(count) if *count > 1 => *count -= 1,
        _ => _ = counts.remove(key),
    }
}
