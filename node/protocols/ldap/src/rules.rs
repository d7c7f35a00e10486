//! Extensible match filters, which compare an attribute with a matching rule that the client
//! chooses.

use ldap3_proto::proto::{LdapFilter, LdapMatchingRuleAssertion};

use crate::{
    compile::{Filter, Test, equal, integer, normal, not_here},
    schema::{AttributeSpec, Rule, attribute},
    tree::Tree,
};

/// A matching rule that a client can name, by descriptor or OID (RFC 4517 §4.2).
#[derive(Clone, Copy)]
enum Matching {
    By(Rule),
    Exact,
    /// Tests all or any of the bits of an integer (MS-ADTS §3.1.1.3.4.4).
    Bits {
        all: bool,
    },
    /// DN equality that follows nested groups (LDAP_MATCHING_RULE_IN_CHAIN).
    Chain,
}

fn matching(rule: &str) -> Option<Matching> {
    Some(match rule.to_ascii_lowercase().as_str() {
        "caseignorematch" | "2.5.13.2" => Matching::By(Rule::CaseIgnore),
        "caseexactmatch" | "2.5.13.5" => Matching::Exact,
        "telephonenumbermatch" | "2.5.13.20" => Matching::By(Rule::Telephone),
        "distinguishednamematch" | "2.5.13.1" => Matching::By(Rule::Dn),
        "objectidentifiermatch" | "2.5.13.0" => Matching::By(Rule::ObjectIdentifier),
        "uuidmatch" | "1.3.6.1.1.16.2" => Matching::By(Rule::Uuid),
        "generalizedtimematch" | "2.5.13.27" => Matching::By(Rule::Time),
        "integermatch" | "2.5.13.14" => Matching::By(Rule::Integer),
        "octetstringmatch" | "2.5.13.17" => Matching::By(Rule::Guid),
        "integerbitandmatch" | "1.2.840.113556.1.4.803" => Matching::Bits { all: true },
        "integerbitormatch" | "1.2.840.113556.1.4.804" => Matching::Bits { all: false },
        "distinguishednamematchinchain" | "1.2.840.113556.1.4.1941" => Matching::Chain,
        _ => return None,
    })
}

pub(crate) fn extensible(
    assertion: &LdapMatchingRuleAssertion,
    item: &LdapFilter,
    tree: &Tree,
) -> Filter {
    let value = &assertion.match_value;
    let rule = assertion.matching_rule.as_deref().map(matching);
    let filter = match (assertion.type_.as_deref().map(str::trim), rule) {
        (_, Some(None)) | (None, None) => Filter::Undefined,
        (Some(name), rule) => match attribute(name) {
            Some(spec) => ruled(spec, rule.flatten(), value, tree),
            None => not_here(name, item),
        },
        (None, Some(Some(Matching::By(rule)))) => {
            normal(rule, value).map_or(Filter::Undefined, |value| Filter::Any(rule, value))
        }
        (None, Some(Some(_))) => Filter::Undefined,
    };
    if assertion.dn_attributes { Filter::WithDn(Box::new(filter)) } else { filter }
}

/// Compiles a match with the given rule, or with the attribute's own equality rule.
fn ruled(spec: &'static AttributeSpec, rule: Option<Matching>, value: &str, tree: &Tree) -> Filter {
    let test = match rule {
        None => return equal(spec, value, tree),
        Some(Matching::By(rule)) if rule == spec.rule => return equal(spec, value, tree),
        Some(Matching::Exact) if spec.rule == Rule::CaseIgnore => {
            Some(Test::Exact(value.trim().to_owned()))
        }
        Some(Matching::Bits { all }) if spec.rule == Rule::Integer => {
            integer(value).map(|mask| Test::Bits { mask, all })
        }
        Some(Matching::Chain) if spec.is_member() => {
            let filter = equal(spec, value, tree);
            let Filter::Item(_, Test::Account(member)) = filter else { return filter };
            Some(Test::OneOf(tree.directory.groups(member)))
        }
        // `memberOf` always includes nested groups.
        Some(Matching::Chain) if spec.rule == Rule::Dn => return equal(spec, value, tree),
        Some(_) => None,
    };
    test.map_or(Filter::Undefined, |test| Filter::Item(spec, test))
}
