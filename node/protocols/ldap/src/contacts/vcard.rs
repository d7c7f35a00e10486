//! Converts a vCard to an address book entry.

use posthouse_cluster::Timestamp;
use posthouse_directory::{
    Account, AccountEntry, AccountId, AccountKind, AddressParts, DomainId, NumberKind, Person,
};
use posthouse_groupware::{Card, Component, VCardVersion, split_unescaped, unescape_text};
use uuid::Uuid;

/// The limits on the length of a value and on the number of addresses of a contact.
const MAX_VALUE_CHARS: usize = 200;
const MAX_ADDRESSES: usize = 8;

/// Returns whether an entry comes from an address book, rather than from the directory.
pub(crate) fn is_personal_contact(id: AccountId) -> bool {
    matches!(id.0.as_u64_pair(), (PERSONAL_ID_PREFIX | SHARED_ID_PREFIX, _))
}

/// Returns whether an entry comes from the address book of another account.
pub(crate) fn is_shared_contact(id: AccountId) -> bool {
    matches!(id.0.as_u64_pair(), (SHARED_ID_PREFIX, _))
}

/// The upper 64 bits of the id of every personal contact. They encode no valid UUID version, so a
/// contact id cannot collide with an account id.
const PERSONAL_ID_PREFIX: u64 = 0xc047_ac75 << 32;
const SHARED_ID_PREFIX: u64 = PERSONAL_ID_PREFIX + 1;

/// Returns the id of the entry for the object that has the id `object` in the store.
pub(super) fn contact_id(object: u64, is_shared: bool) -> AccountId {
    let prefix = if is_shared { SHARED_ID_PREFIX } else { PERSONAL_ID_PREFIX };
    AccountId(Uuid::from_u64_pair(prefix, object))
}

/// Converts a vCard. Returns `None` if it cannot be parsed or has no name.
pub(super) fn vcard_to_entry(
    id: AccountId,
    text: &[u8],
    changed: Timestamp,
) -> Option<AccountEntry> {
    let text = Card::parse(text).ok()?.to_version(VCardVersion::V3);
    let card = Card::parse(&text).ok()?;
    let card = card.root();
    let part = |name, at: usize| components(card, name).into_iter().nth(at).unwrap_or_default();
    let property = |name| truncate(&card.text(name).unwrap_or_default());
    let mut person = Person {
        surname: part("N", 0),
        given_name: part("N", 1),
        title: property("TITLE"),
        company: part("ORG", 0),
        department: part("ORG", 1),
        ..Person::default()
    };
    person.details.address = address_parts(&components(card, "ADR"));
    person.postal_address = truncate(&person.details.address.to_text());
    for line in card.properties_named("TEL") {
        let kinds = line.parameters("TYPE").unwrap_or_default().join(",").to_uppercase();
        let kind = match ["FAX", "CELL", "HOME"].map(|kind| kinds.contains(kind)) {
            [true, ..] => NumberKind::Fax,
            [_, true, _] => NumberKind::Mobile,
            [.., true] => NumberKind::Home,
            _ => NumberKind::Business,
        };
        person.add_number(kind, truncate(line.text().trim_start_matches("tel:")));
    }
    let addresses =
        card.properties_named("EMAIL").map(|line| truncate(&line.text()).replace('\n', ""));
    let addresses: Vec<_> = addresses.filter(|one| !one.is_empty()).take(MAX_ADDRESSES).collect();
    let names = [property("FN"), person.company.clone()].into_iter().chain(addresses.clone());
    let account = Account {
        display_name: names.into_iter().find(|name| !name.is_empty())?,
        created: changed,
        changed,
        ..Account::new(id, DomainId::default(), "", AccountKind::Contact(person))
    };
    Some(AccountEntry::new(account, &addresses))
}

fn truncate(text: &str) -> String {
    text.trim().chars().take(MAX_VALUE_CHARS).collect()
}

/// Names the components of an address (RFC 6350 §6.3.1).
fn address_parts(components: &[String]) -> AddressParts {
    let [street, city, state, postal_code, country] =
        [2, 3, 4, 5, 6].map(|at| components.get(at).cloned().unwrap_or_default());
    AddressParts { street, postal_code, city, state, country, country_code: String::new() }
}

/// Splits the first property with this name at its semicolons. Parsing stops after seven
/// components, the number in an address.
fn components(card: Component<'_>, name: &str) -> Vec<String> {
    let value = card.property(name).map(|line| line.value()).unwrap_or_default();
    let parts = split_unescaped(&value, ';').take(7);
    parts.map(|part| truncate(&unescape_text(part))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(version: &str, lines: &str) -> Option<AccountEntry> {
        let text = format!("BEGIN:VCARD\r\nVERSION:{version}\r\n{lines}\r\nEND:VCARD\r\n");
        vcard_to_entry(contact_id(7, false), text.as_bytes(), Timestamp(0))
    }

    #[test]
    fn vcard_maps_to_address_book_fields() {
        let lines = "FN:Meier\\, Jo\r\nN:Meier;Jo;;;\r\nORG:Tea\\; Cake;Sales\r\nitem1.EMAIL:jo@far.test\r\nEMAIL:j@far.test\r\n\
                     TEL;TYPE=home,fax:1\r\nTEL;TYPE=CELL:2\r\nTEL;VALUE=uri:tel:3\r\nTEL:4\r\nADR:;;Weg 1;Kiel;;24103;";
        for version in ["3.0", "4.0"] {
            let entry = read(version, lines).unwrap();
            let (view, person) = (entry.view(), entry.view().person());
            assert!(
                is_personal_contact(view.id)
                    && !is_personal_contact(AccountId(posthouse_directory::new_id()))
            );
            assert_eq!(view.addresses().collect::<Vec<_>>(), ["jo@far.test", "j@far.test"]);
            assert_eq!(
                [view.display_name, person.given_name, person.company, person.department],
                ["Meier, Jo", "Jo", "Tea; Cake", "Sales"]
            );
            assert_eq!(
                [person.fax, person.mobile, person.phone, person.home_phone],
                ["1", "2", "3", ""]
            );
            assert_eq!(view.details().numbers, [(NumberKind::Business, "4")]);
            assert_eq!(view.details().address.city, "Kiel");
            assert_eq!(person.postal_address, "Weg 1\n24103 Kiel");
        }
    }

    #[test]
    fn oversized_vcard_values_are_truncated() {
        let lines =
            format!("FN:{}\r\n{}", "x".repeat(100_000), "EMAIL:a@far.test\r\n".repeat(1000));
        let entry = read("3.0", lines.trim_end()).unwrap();
        assert_eq!(
            (entry.view().display_name.len(), entry.view().addresses().count()),
            (MAX_VALUE_CHARS, MAX_ADDRESSES)
        );
        assert!(read("3.0", "NOTE:nobody").is_none());
    }
}
