//! Maps Active Directory entries to [`MappedEntry`] values.

use posthouse_cluster::Timestamp;
use posthouse_directory::Sid;

use super::{LdapEntry, account_state, split_extended_dn};
use crate::{
    attributes, entry_access,
    mapped::{MailAttributes, MappedEntry, MappedKind, MappedUser, MappingError, MemberRef},
    options::{EffectiveOptions, Field, expiry, parse_generalized_time},
};

/// Maps one entry. The `member` values of a group must be complete and in extended DN form.
pub fn map_entry(
    entry: &LdapEntry,
    options: &EffectiveOptions,
) -> Result<MappedEntry, MappingError> {
    let key =
        entry.guid().ok_or_else(|| MappingError::NoKey(entry.dn.clone(), "objectGUID".into()))?;
    let has_class = |class: &str| entry.texts("objectclass").any(|c| c.eq_ignore_ascii_case(class));
    let name = || match entry.text("samaccountname") {
        "" => Err(MappingError::NoName(entry.dn.clone(), "sAMAccountName".into())),
        name => Ok(name.to_owned()),
    };
    let kind = if has_class("group") {
        MappedKind::Group { name: name()?, members: members(entry) }
    } else if has_class("contact") {
        MappedKind::Contact(attributes::person(entry, options))
    } else if has_class("user") && attributes::matches_rule(entry, options, Field::Resource) {
        let name = match entry.text("cn") {
            "" => name()?,
            name => name.to_owned(),
        };
        let disabled = attributes::matches_rule(entry, options, Field::Disabled);
        MappedKind::Resource { name, info: attributes::resource(entry, options), disabled }
    } else if has_class("user") {
        MappedKind::User(MappedUser {
            account_name: name()?.to_lowercase(),
            principal_name: entry.text("userprincipalname").to_lowercase(),
            disabled: attributes::matches_rule(entry, options, Field::Disabled),
            is_state_unreadable: account_state::is_unreadable(entry, options),
            expires: expiry(entry, &options.attributes(Field::Expires)),
            password_set: entry_access::password_set(entry),
            person: attributes::person(entry, options),
            sid: entry.bytes("objectsid").and_then(Sid::from_bytes),
            ..MappedUser::default()
        })
    } else {
        return Err(MappingError::UnsupportedClass(entry.dn.clone()));
    };
    let display_name = attributes::field_text(entry, options, Field::DisplayName);
    attributes::enforce_limits(MappedEntry {
        key: key.to_vec(),
        dn: entry.dn.clone(),
        display_name: display_name.to_owned(),
        addresses: attributes::addresses(entry, options),
        proxy_addresses: attributes::proxy_addresses(entry, options),
        kind,
        mail: MailAttributes::from_exchange_entry(entry, options, has_class("group")),
        changed: parse_generalized_time(entry.text("whenchanged")).map(Timestamp),
        keys: Vec::new(),
    })
}

fn members(entry: &LdapEntry) -> Vec<MemberRef> {
    let mut keys: Vec<MemberRef> = entry
        .texts("member")
        .filter_map(|dn| split_extended_dn(dn).0)
        .map(|guid| MemberRef::Key(guid.to_vec()))
        .collect();
    keys.sort_unstable();
    keys.dedup();
    keys
}
