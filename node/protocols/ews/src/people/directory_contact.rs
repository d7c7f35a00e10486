//! Maps an entry of the global address list to the fields of a contact.

use std::collections::BTreeMap;

use posthouse_directory::{AccountKindView, AccountView, NumberKind};
use posthouse_exchange::contact::{AddressKind, AddressPart, Contact, Field, PhoneKind};
use posthouse_items::people::display_name;

pub(super) fn from_account(account: &AccountView<'_>) -> Contact {
    let (person, details) = (account.person(), account.details());
    let office = match &account.kind {
        AccountKindView::Resource(resource) => resource.place,
        _ => person.office,
    };
    let (address, notes) = (&details.address, details.attributes_text());
    let street = if address.is_known() { address.street } else { person.postal_address };
    let business = |part| Field::Address(AddressKind::Business, part);
    let fields = [
        (Field::FileAs, display_name(account)),
        (Field::FirstName, person.given_name),
        (Field::LastName, person.surname),
        (Field::JobTitle, person.title),
        (Field::Department, person.department),
        (Field::Company, person.company),
        (Field::Office, office),
        (Field::Notes, &notes),
        (business(AddressPart::Street), street),
        (business(AddressPart::City), address.city),
        (business(AddressPart::State), address.state),
        (business(AddressPart::PostalCode), address.postal_code),
        (business(AddressPart::Country), address.country),
    ];
    let addresses = (0..3).map(Field::Email).zip(account.addresses());
    let fields = fields.into_iter().chain(addresses).filter(|(_, text)| !text.is_empty());
    let mut fields: BTreeMap<_, _> = fields.map(|(field, text)| (field, text.to_owned())).collect();
    for (kind, number) in account.numbers() {
        let mut slots = slots(kind).iter().copied().map(Field::Phone);
        let free = slots.find(|slot| !fields.contains_key(slot));
        fields.extend(free.map(|slot| (slot, number.to_owned())));
    }
    let is_group = matches!(account.kind, AccountKindView::Group(_));
    Contact { is_group, fields, ..Contact::default() }
}

/// Returns the fields that can hold a number, the best one first.
fn slots(kind: NumberKind) -> &'static [PhoneKind] {
    match kind {
        NumberKind::Business => &[PhoneKind::Business, PhoneKind::Business2, PhoneKind::Other],
        NumberKind::Extension => &[PhoneKind::Other, PhoneKind::Business2],
        NumberKind::Mobile => &[PhoneKind::Mobile, PhoneKind::Other],
        NumberKind::Fax => &[PhoneKind::BusinessFax, PhoneKind::OtherFax],
        NumberKind::Home => &[PhoneKind::Home, PhoneKind::Home2],
    }
}
