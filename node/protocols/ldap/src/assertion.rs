//! Compiles the attribute value assertions that plain and extensible filter items have in common.

use ldap3_proto::proto::LdapFilter;
use posthouse_directory::{AccountId, name::search_form};
use posthouse_telephone::{NumberQuery, Position};

use crate::{
    dn::Dn,
    filter::{Assertion, CompiledFilter},
    normalize::normalize,
    octets,
    schema::{AttributeSpec, KindSet, MatchingRule, kinds_matching_absent},
    tree::DirectoryTree,
};

/// Compiles an equality match. A value that names an entry is resolved to its account, and matches
/// nothing if the address book hides that account.
pub(crate) fn compile_equality(
    spec: &'static AttributeSpec,
    value: &str,
    tree: &DirectoryTree,
) -> CompiledFilter {
    if let Some(number) = compile_number(spec, value, Position::Whole, tree) {
        return CompiledFilter::Item(spec, number);
    }
    let account = match spec.name() {
        "member" | "memberOf" | "distinguishedName" | "entryDN" if Dn::parse(value).is_none() => {
            return CompiledFilter::Undefined;
        }
        "memberOf" => tree.group_by_dn(value),
        "member" | "distinguishedName" | "entryDN" => tree.account_by_dn(value),
        "memberUid" => tree.user_by_login(value),
        "objectGUID" | "entryUUID" => match normalize(spec.rule, value) {
            Some(uuid) => uuid.parse().ok().map(AccountId),
            None => return CompiledFilter::Undefined,
        },
        "objectCategory" => {
            let name = Dn::parse(value).and_then(|name| Some(name.0.first()?.1.clone()));
            return CompiledFilter::Item(
                spec,
                Assertion::Equal(name.unwrap_or_else(|| search_form(value))),
            );
        }
        _ => {
            let value = normalize(spec.rule, &octets::latin1_fallback(value));
            return value.map_or(CompiledFilter::Undefined, |value| {
                CompiledFilter::Item(spec, Assertion::Equal(value))
            });
        }
    };
    account.map_or(CompiledFilter::Kinds(KindSet::NONE), |id| {
        CompiledFilter::Item(spec, Assertion::Account(id))
    })
}

/// Compiles a comparison by digits. Returns `None` unless the attribute and the value are telephone
/// numbers; other text, such as a name, is compared as text.
pub(crate) fn compile_number(
    spec: &AttributeSpec,
    value: &str,
    position: Position,
    tree: &DirectoryTree,
) -> Option<Assertion> {
    if spec.rule != MatchingRule::Telephone || !NumberQuery::is_number(value) {
        return None;
    }
    Some(Assertion::Number(NumberQuery::parse(value, tree.directory.default_country())?, position))
}

/// Compiles an item whose attribute no entry has: an attribute of another directory, or an unknown
/// one. Any attribute with options, such as `cn;lang-de`, is unknown.
pub(crate) fn compile_absent_attribute(name: &str, item: &LdapFilter) -> CompiledFilter {
    kinds_matching_absent(name, item).map_or(CompiledFilter::Undefined, CompiledFilter::Kinds)
}
