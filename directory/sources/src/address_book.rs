//! Maps the address book fields of an entry, for all kinds of directory.

mod certificates;
mod secrets;
#[cfg(test)]
mod tests;

use posthouse_directory::{AddressParts, NumberKind, Person, PersonDetails};

pub(crate) use secrets::is_secret_attribute;

use crate::{
    ad::LdapEntry,
    attributes::{field_text, field_values},
    options::{EffectiveOptions, Field},
};

/// The field of the main number of each kind, and that of its further numbers.
const NUMBER_FIELDS: [(NumberKind, Field, Field); 4] = [
    (NumberKind::Business, Field::Phone, Field::OtherPhones),
    (NumberKind::Mobile, Field::Mobile, Field::OtherMobiles),
    (NumberKind::Fax, Field::Fax, Field::OtherFaxes),
    (NumberKind::Home, Field::HomePhone, Field::OtherHomePhones),
];

/// Returns the address book fields, without the photo.
pub(crate) fn person(entry: &LdapEntry, options: &EffectiveOptions) -> Person {
    let field = |field| field_text(entry, options, field).to_owned();
    let address = address(entry, options);
    let mut person = Person {
        given_name: field(Field::GivenName),
        surname: field(Field::Surname),
        title: field(Field::Title),
        department: field(Field::Department),
        company: field(Field::Company),
        office: field(Field::Office),
        phone: field(Field::Phone),
        mobile: field(Field::Mobile),
        fax: field(Field::Fax),
        home_phone: field(Field::HomePhone),
        postal_address: address.to_text(),
        ..Person::default()
    };
    if options.supports_person_details() {
        *person.details = PersonDetails {
            numbers: Vec::new(),
            address,
            attributes: mapped_attributes(entry, options),
            certificates: certificates::read(entry, options),
        };
        add_further_numbers(&mut person, entry, options);
    }
    person
}

fn address(entry: &LdapEntry, options: &EffectiveOptions) -> AddressParts {
    let part = |field| printable(field_text(entry, options, field));
    AddressParts {
        street: part(Field::Street),
        postal_code: part(Field::PostalCode),
        city: part(Field::City),
        state: part(Field::State),
        country: part(Field::Country),
        country_code: match is_published(Field::Country, options) {
            true => part(Field::CountryCode),
            false => String::new(),
        },
    }
}

/// A further number never becomes the main one, which disclaimers send to external recipients.
fn add_further_numbers(person: &mut Person, entry: &LdapEntry, options: &EffectiveOptions) {
    let kinds = NUMBER_FIELDS.into_iter().filter(|(_, main, _)| is_published(*main, options));
    let extensions = (NumberKind::Extension, Field::Extensions);
    for (kind, field) in [extensions].into_iter().chain(kinds.map(|(kind, _, all)| (kind, all))) {
        for number in field_values(entry, options, field) {
            person.add_further_number(kind, printable(number));
        }
    }
}

/// An administrator who has emptied a field wants none of its kind in the address book.
fn is_published(field: Field, options: &EffectiveOptions) -> bool {
    !options.attributes(field).is_empty()
}

fn mapped_attributes(entry: &LdapEntry, options: &EffectiveOptions) -> Vec<(String, String)> {
    let mut found = Vec::new();
    for name in options.attributes(Field::ExtraAttributes) {
        let key = name.to_ascii_lowercase();
        let values = entry.texts(&key).map(str::trim);
        let values = values.filter(|value| !value.is_empty() && !secrets::is_password_hash(value));
        found.extend(values.map(|value| (name.to_owned(), printable(value))));
    }
    found.truncate(PersonDetails::MAX_VALUES);
    found
}

/// Removes the characters that the directory would not store, so that a repeated synchronisation
/// finds no change.
fn printable(text: &str) -> String {
    text.chars().filter(|c| !c.is_control() || matches!(c, '\n' | '\t')).collect()
}
