//! Extensible match filters, which compare an attribute with a matching rule that the client
//! chooses.

use ldap3_proto::proto::{LdapFilter, LdapMatchingRuleAssertion};

use crate::{
    assertion::{compile_absent_attribute, compile_equality},
    filter::{Assertion, CompiledFilter},
    normalize::{normalize, parse_integer},
    schema::{AttributeSpec, MatchingRule, attribute},
    tree::DirectoryTree,
};

/// A matching rule that a client can name, by descriptor or OID (RFC 4517 §4.2).
#[derive(Clone, Copy)]
enum ExtensibleRule {
    Equality(MatchingRule),
    Exact,
    /// Tests all or any of the bits of an integer (MS-ADTS §3.1.1.3.4.4).
    Bits {
        all: bool,
    },
    /// DN equality that follows nested groups (LDAP_MATCHING_RULE_IN_CHAIN).
    InChain,
}

fn parse_rule(rule: &str) -> Option<ExtensibleRule> {
    Some(match rule.to_ascii_lowercase().as_str() {
        "caseignorematch" | "2.5.13.2" => ExtensibleRule::Equality(MatchingRule::CaseIgnore),
        "caseexactmatch" | "2.5.13.5" => ExtensibleRule::Exact,
        "telephonenumbermatch" | "2.5.13.20" => ExtensibleRule::Equality(MatchingRule::Telephone),
        "distinguishednamematch" | "2.5.13.1" => ExtensibleRule::Equality(MatchingRule::Dn),
        "objectidentifiermatch" | "2.5.13.0" => {
            ExtensibleRule::Equality(MatchingRule::ObjectIdentifier)
        }
        "uuidmatch" | "1.3.6.1.1.16.2" => ExtensibleRule::Equality(MatchingRule::Uuid),
        "generalizedtimematch" | "2.5.13.27" => ExtensibleRule::Equality(MatchingRule::Time),
        "integermatch" | "2.5.13.14" => ExtensibleRule::Equality(MatchingRule::Integer),
        "octetstringmatch" | "2.5.13.17" => ExtensibleRule::Equality(MatchingRule::Guid),
        "integerbitandmatch" | "1.2.840.113556.1.4.803" => ExtensibleRule::Bits { all: true },
        "integerbitormatch" | "1.2.840.113556.1.4.804" => ExtensibleRule::Bits { all: false },
        "distinguishednamematchinchain" | "1.2.840.113556.1.4.1941" => ExtensibleRule::InChain,
        _ => return None,
    })
}

pub(crate) fn compile_extensible(
    assertion: &LdapMatchingRuleAssertion,
    item: &LdapFilter,
    tree: &DirectoryTree,
) -> CompiledFilter {
    let value = &assertion.match_value;
    let rule = assertion.matching_rule.as_deref().map(parse_rule);
    let filter = match (assertion.type_.as_deref().map(str::trim), rule) {
        (_, Some(None)) | (None, None) => CompiledFilter::Undefined,
        (Some(name), rule) => match attribute(name) {
            Some(spec) => compile_with_rule(spec, rule.flatten(), value, tree),
            None => compile_absent_attribute(name, item),
        },
        (None, Some(Some(ExtensibleRule::Equality(rule)))) => normalize(rule, value)
            .map_or(CompiledFilter::Undefined, |value| CompiledFilter::AnyAttribute(rule, value)),
        (None, Some(Some(_))) => CompiledFilter::Undefined,
    };
    if assertion.dn_attributes { CompiledFilter::WithDn(Box::new(filter)) } else { filter }
}

/// Compiles a match with the given rule, or with the attribute's own equality rule.
fn compile_with_rule(
    spec: &'static AttributeSpec,
    rule: Option<ExtensibleRule>,
    value: &str,
    tree: &DirectoryTree,
) -> CompiledFilter {
    let assertion = match rule {
        None => return compile_equality(spec, value, tree),
        Some(ExtensibleRule::Equality(rule)) if rule == spec.rule => {
            return compile_equality(spec, value, tree);
        }
        Some(ExtensibleRule::Exact) if spec.rule == MatchingRule::CaseIgnore => {
            Some(Assertion::Exact(value.trim().to_owned()))
        }
        Some(ExtensibleRule::Bits { all }) if spec.rule == MatchingRule::Integer => {
            parse_integer(value).map(|mask| Assertion::Bits { mask, all })
        }
        Some(ExtensibleRule::InChain) if spec.is_member() => {
            let filter = compile_equality(spec, value, tree);
            let CompiledFilter::Item(_, Assertion::Account(member)) = filter else { return filter };
            Some(Assertion::OneOf(tree.directory.groups(member)))
        }
        // `memberOf` always includes nested groups, so a plain equality match is enough.
        Some(ExtensibleRule::InChain) if spec.rule == MatchingRule::Dn => {
            return compile_equality(spec, value, tree);
        }
        Some(_) => None,
    };
    assertion.map_or(CompiledFilter::Undefined, |assertion| CompiledFilter::Item(spec, assertion))
}
