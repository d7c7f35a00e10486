//! Compiles a single item of a search filter: presence, equality, substrings, ordering, approximate
//! or extensible match.

use ldap3_proto::proto::{LdapFilter, LdapSubstringFilter};
use posthouse_directory::name::{search_form, telephone_form};
use posthouse_telephone::Position;

use crate::{
    assertion::{compile_absent_attribute, compile_equality, compile_number},
    extensible_match::compile_extensible,
    filter::{Assertion, CompiledFilter},
    normalize::normalize,
    octets,
    schema::{MatchingRule, attribute},
    tree::DirectoryTree,
};

/// Compiles one filter item. An item whose result depends only on the entry kind is not reduced to
/// a set of kinds here, so the caller can still see its attribute. AND, OR and NOT compile to
/// undefined.
pub(crate) fn compile_item(filter: &LdapFilter, tree: &DirectoryTree) -> CompiledFilter {
    let (name, node) = match filter {
        LdapFilter::And(_) | LdapFilter::Or(_) | LdapFilter::Not(_) => {
            return CompiledFilter::Undefined;
        }
        LdapFilter::Extensible(assertion) => return compile_extensible(assertion, filter, tree),
        LdapFilter::Present(name)
        | LdapFilter::Equality(name, _)
        | LdapFilter::Approx(name, _)
        | LdapFilter::GreaterOrEqual(name, _)
        | LdapFilter::LessOrEqual(name, _)
        | LdapFilter::Substring(name, _) => (name.trim(), filter),
    };
    let Some(spec) = attribute(name) else {
        return match tree.directory.has_mapped_attribute(name) {
            true => compile_assertion(MatchingRule::CaseIgnore, node)
                .map_or(CompiledFilter::Undefined, |test| {
                    CompiledFilter::Mapped(name.into(), test)
                }),
            false => compile_absent_attribute(name, filter),
        };
    };
    let node = match node {
        LdapFilter::Equality(_, value) => return compile_equality(spec, value, tree),
        LdapFilter::Approx(_, value) if spec.rule != MatchingRule::CaseIgnore => {
            return compile_equality(spec, value, tree);
        }
        LdapFilter::Substring(_, pieces) => single_piece(pieces)
            .and_then(|(value, position)| compile_number(spec, value, position, tree))
            .or_else(|| compile_assertion(spec.rule, node)),
        _ => compile_assertion(spec.rule, node),
    };
    node.map_or(CompiledFilter::Undefined, |node| CompiledFilter::Item(spec, node))
}

/// Compiles what an item asserts about the values of its attribute.
fn compile_assertion(rule: MatchingRule, item: &LdapFilter) -> Option<Assertion> {
    match item {
        LdapFilter::Equality(_, value) => {
            normalize(rule, &octets::latin1_fallback(value)).map(Assertion::Equal)
        }
        LdapFilter::Approx(_, value) => {
            Some(Assertion::Approximate(approximate_words(&octets::latin1_fallback(value))))
        }
        LdapFilter::GreaterOrEqual(_, value) => {
            normalize_ordering_value(rule, value).map(Assertion::GreaterOrEqual)
        }
        LdapFilter::LessOrEqual(_, value) => {
            normalize_ordering_value(rule, value).map(Assertion::LessOrEqual)
        }
        LdapFilter::Substring(_, pieces) => compile_substrings(rule, pieces),
        _ => Some(Assertion::Present),
    }
}

/// Returns the text and its position if a substring filter has only one.
fn single_piece(pieces: &LdapSubstringFilter) -> Option<(&str, Position)> {
    match (&pieces.initial, pieces.any.as_slice(), &pieces.final_) {
        (Some(text), [], None) => Some((text, Position::Start)),
        (None, [text], None) => Some((text, Position::Anywhere)),
        (None, [], Some(text)) => Some((text, Position::End)),
        _ => None,
    }
}

fn normalize_ordering_value(rule: MatchingRule, value: &str) -> Option<String> {
    matches!(
        rule,
        MatchingRule::CaseIgnore | MatchingRule::Time | MatchingRule::Uuid | MatchingRule::Integer
    )
    .then(|| normalize(rule, &octets::latin1_fallback(value)))
    .flatten()
}

/// Splits an assertion value into words and drops each word that is a prefix of another. Each word
/// of an attribute value can then match at most one of the remaining words.
fn approximate_words(value: &str) -> Vec<String> {
    let text = search_form(value);
    let mut words: Vec<&str> =
        text.split(|c: char| !c.is_alphanumeric()).filter(|w| !w.is_empty()).collect();
    // Sort in descending order, so that a word precedes its prefixes.
    words.sort_unstable_by(|a, b| b.cmp(a));
    words.dedup_by(|word, longer| longer.starts_with(*word));
    words.into_iter().map(str::to_owned).collect()
}

/// Normalises a substring like a whole value, but keeps one leading or trailing space.
fn normalize_substring(rule: MatchingRule, text: &str) -> String {
    let text = &*octets::latin1_fallback(text);
    if rule == MatchingRule::Telephone {
        return telephone_form(text);
    }
    let mut piece = search_form(text);
    if text.starts_with(char::is_whitespace) {
        piece.insert(0, ' ');
    }
    if text.ends_with(char::is_whitespace) && piece != " " {
        piece.push(' ');
    }
    piece
}

fn compile_substrings(rule: MatchingRule, pieces: &LdapSubstringFilter) -> Option<Assertion> {
    if !matches!(rule, MatchingRule::CaseIgnore | MatchingRule::Telephone) {
        return None;
    }
    let initial = pieces.initial.as_ref().map(|p| normalize_substring(rule, p));
    let last = pieces.final_.as_ref().map(|p| normalize_substring(rule, p));
    let any: Vec<String> = pieces.any.iter().map(|p| normalize_substring(rule, p)).collect();
    let nothing = initial.is_none() && last.is_none() && any.is_empty();
    (!nothing).then_some(Assertion::Substrings(
        initial.map(|p| p.trim_start().to_owned()),
        any,
        last.map(|p| p.trim_end().to_owned()),
    ))
}
