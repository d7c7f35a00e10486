//! Maps Active Directory entries to [`MappedEntry`] values.

use posthouse_cluster::Timestamp;
use posthouse_directory::Sid;

use super::{Entry, split_extended_dn};
use crate::{
    codec,
    mapped::{MailFacts, MappedEntry, MappedKind, Member, Skipped, Users},
    options::{Field, Options, expiry, generalized_time},
};

/// Maps one entry. The `member` values of a group must be complete and in extended DN form.
pub fn map(entry: &Entry, options: &Options) -> Result<MappedEntry, Skipped> {
    let key = entry.guid().ok_or_else(|| Skipped::NoKey(entry.dn.clone(), "objectGUID".into()))?;
    let has_class = |class: &str| entry.texts("objectclass").any(|c| c.eq_ignore_ascii_case(class));
    let name = || match entry.text("samaccountname") {
        "" => Err(Skipped::NoName(entry.dn.clone(), "sAMAccountName".into())),
        name => Ok(name.to_owned()),
    };
    let kind = if has_class("group") {
        MappedKind::Group { name: name()?, members: members(entry) }
    } else if has_class("contact") {
        MappedKind::Contact(codec::person(entry, options))
    } else if has_class("user") && codec::is(entry, options, Field::Resource) {
        let name = match entry.text("cn") {
            "" => name()?,
            name => name.to_owned(),
        };
        let disabled = codec::is(entry, options, Field::Disabled);
        MappedKind::Resource { name, info: codec::resource(entry, options), disabled }
    } else if has_class("user") {
        MappedKind::User(Users {
            account_name: name()?.to_lowercase(),
            principal_name: entry.text("userprincipalname").to_lowercase(),
            disabled: codec::is(entry, options, Field::Disabled),
            expires: expiry(entry, &options.attributes(Field::Expires)),
            person: codec::person(entry, options),
            sid: entry.bytes("objectsid").and_then(Sid::from_bytes),
            ..Users::default()
        })
    } else {
        return Err(Skipped::OtherKind(entry.dn.clone()));
    };
    let display_name = codec::text(entry, options, Field::DisplayName);
    codec::bounded(MappedEntry {
        key: key.to_vec(),
        dn: entry.dn.clone(),
        display_name: display_name.to_owned(),
        addresses: codec::addresses(entry, options),
        proxy_addresses: codec::proxy_addresses(entry, options),
        kind,
        mail: MailFacts::of_exchange(entry, options, has_class("group")),
        changed: generalized_time(entry.text("whenchanged")).map(Timestamp),
        keys: Vec::new(),
    })
}

fn members(entry: &Entry) -> Vec<Member> {
    let mut keys: Vec<Member> = entry
        .texts("member")
        .filter_map(|dn| split_extended_dn(dn).0)
        .map(|guid| Member::Key(guid.to_vec()))
        .collect();
    keys.sort_unstable();
    keys.dedup();
    keys
}
