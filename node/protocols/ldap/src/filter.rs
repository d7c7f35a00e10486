//! Compiled search filters, which evaluate to true, false or undefined (RFC 4511 §4.5.1.7).

use posthouse_directory::AccountId;
use posthouse_telephone::{NumberQuery, Position};

use crate::{
    dn::Dn,
    entry::EntryView,
    normalize::normalize,
    schema::{ATTRIBUTES, AttributeSpec, KindSet, MatchingRule, attribute},
    tree::DirectoryTree,
};

/// A compiled search filter (RFC 4511 §4.5.1.7).
#[derive(Debug)]
pub(crate) enum CompiledFilter {
    And(Vec<CompiledFilter>),
    Or(Vec<CompiledFilter>),
    Not(Box<CompiledFilter>),
    /// An assertion about one attribute.
    Item(&'static AttributeSpec, Assertion),
    /// An assertion about an attribute that the administrator has mapped.
    Mapped(String, Assertion),
    /// Matches exactly the entries of these kinds.
    Kinds(KindSet),
    /// An extensible match without a type, which tests every attribute with this matching rule.
    AnyAttribute(MatchingRule, String),
    /// An extensible match that also tests the components of the DN.
    WithDn(Box<CompiledFilter>),
    /// The attribute, the rule or the value is unknown, so the result is neither true nor false.
    Undefined,
}

/// An assertion about an attribute. Its values are normalised.
#[derive(Debug)]
pub(crate) enum Assertion {
    Present,
    Equal(String),
    /// caseExactMatch, which is available only through an extensible match.
    Exact(String),
    /// The initial, any and final substrings.
    Substrings(Option<String>, Vec<String>, Option<String>),
    /// A telephone number has these digits at this position.
    Number(NumberQuery, Position),
    GreaterOrEqual(String),
    LessOrEqual(String),
    /// Each of these words is a prefix of a word in the value.
    Approximate(Vec<String>),
    /// `member` or `memberOf` contains this account, or the entry is this account.
    Account(AccountId),
    /// The entry is one of these accounts. The ids are sorted.
    OneOf(Vec<AccountId>),
    /// All or any of the bits in `mask` are set.
    Bits {
        mask: i64,
        all: bool,
    },
}

impl CompiledFilter {
    /// Returns whether the entry matches, or `None` for undefined. Once the search has reached its
    /// cost limit, every result is undefined.
    pub(crate) fn matches(&self, entry: &EntryView<'_>, tree: &DirectoryTree) -> Option<bool> {
        match self {
            _ if tree.cost.is_exhausted() => None,
            Self::And(all) => combine(all.iter().map(|f| f.matches(entry, tree)), false),
            Self::Or(any) => combine(any.iter().map(|f| f.matches(entry, tree)), true),
            Self::Not(inner) => inner.matches(entry, tree).map(|found| !found),
            Self::Item(spec, test) => test.matches(spec, entry, tree),
            Self::Mapped(name, test) => {
                Some(test.matches_any(MatchingRule::CaseIgnore, &entry.mapped_values(name, tree)))
            }
            Self::Kinds(kinds) => Some(kinds.contains(entry.kind())),
            Self::AnyAttribute(rule, value) => {
                Some(matches_any_attribute(*rule, value, entry, tree))
            }
            Self::WithDn(inner) => {
                let own = inner.matches(entry, tree);
                if own == Some(true) { own } else { Some(matches_dn(inner, entry, tree)?) }
            }
            Self::Undefined => None,
        }
    }
}

/// Combines three-valued results. `decisive` is false for AND and true for OR. If no part is
/// decisive, any undefined part makes the result undefined.
fn combine(parts: impl Iterator<Item = Option<bool>>, decisive: bool) -> Option<bool> {
    let mut undefined = false;
    for part in parts {
        match part {
            Some(found) if found == decisive => return Some(decisive),
            Some(_) => {}
            None => undefined = true,
        }
    }
    (!undefined).then_some(!decisive)
}

fn matches_any_attribute(
    rule: MatchingRule,
    value: &str,
    entry: &EntryView<'_>,
    tree: &DirectoryTree,
) -> bool {
    ATTRIBUTES.iter().filter(|spec| spec.rule == rule).any(|spec| {
        entry.values(spec, tree).iter().any(|own| normalize(rule, own).as_deref() == Some(value))
    })
}

/// Returns whether an RDN of the entry's DN matches.
fn matches_dn(
    filter: &CompiledFilter,
    entry: &EntryView<'_>,
    tree: &DirectoryTree,
) -> Option<bool> {
    let name = Dn::parse(&entry.dn(tree))?;
    let equals = |expected: Option<&AttributeSpec>, rule: MatchingRule, value: &str| {
        name.0.iter().any(|(part, own)| {
            let spec = attribute(part);
            spec.is_some_and(|spec| {
                spec.rule == rule
                    && expected.is_none_or(|expected| expected.oid == spec.oid)
                    && normalize(rule, own).as_deref() == Some(value)
            })
        })
    };
    match filter {
        CompiledFilter::Item(spec, Assertion::Equal(value)) => {
            Some(equals(Some(spec), spec.rule, value))
        }
        CompiledFilter::AnyAttribute(rule, value) => Some(equals(None, *rule, value)),
        _ => None,
    }
}

impl Assertion {
    fn matches(
        &self,
        spec: &AttributeSpec,
        entry: &EntryView<'_>,
        tree: &DirectoryTree,
    ) -> Option<bool> {
        if let Self::Account(id) = self {
            // An entry that is not an account, such as the root DSE, never matches. The result is
            // the same as for an unknown name, so unauthenticated clients cannot probe for
            // accounts.
            let EntryView::Account(account) = entry else { return Some(false) };
            return Some(match spec.name() {
                "member" | "memberUid" => {
                    tree.cost.charge_id_comparisons(account.members().len());
                    account.members().any(|member| member == *id)
                }
                "memberOf" => {
                    let groups = tree.directory.groups(account.id);
                    tree.cost.charge(1 + groups.len());
                    groups.contains(id)
                }
                _ => account.id == *id,
            });
        }
        if let Self::OneOf(ids) = self {
            let EntryView::Account(account) = entry else { return Some(false) };
            return Some(ids.binary_search(&account.id).is_ok());
        }
        // Photos and certificates are not loaded for filtering, so only the presence of the latter
        // is known.
        if let (MatchingRule::Octets, EntryView::Account(account)) = (spec.rule, entry) {
            let is_known = spec.is_certificate() && matches!(self, Self::Present);
            return is_known.then(|| account.details().certificates.digest().is_some());
        }
        Some(self.matches_any(spec.rule, &entry.values(spec, tree)))
    }

    fn matches_any(&self, rule: MatchingRule, values: &[String]) -> bool {
        match self {
            Self::Present => !values.is_empty(),
            Self::Number(..) => values.iter().any(|value| self.matches_value(value, None)),
            _ => values.iter().any(|v| self.matches_value(v, normalize(rule, v).as_deref())),
        }
    }

    /// Returns whether a value satisfies the assertion. `normalized` is the value's normalised
    /// form.
    pub(crate) fn matches_value(&self, value: &str, normalized: Option<&str>) -> bool {
        match self {
            Self::Exact(expected) => return value.trim() == expected,
            Self::Number(number, position) => return number.matches(value, *position),
            _ => {}
        }
        let Some(normalized) = normalized else { return false };
        match self {
            Self::Equal(expected) => normalized == expected,
            Self::GreaterOrEqual(expected) => normalized >= expected.as_str(),
            Self::LessOrEqual(expected) => normalized <= expected.as_str(),
            Self::Substrings(first, any, last) => matches_substrings(normalized, first, any, last),
            Self::Approximate(words) => {
                let normalized: Vec<&str> =
                    normalized.split(|c: char| !c.is_alphanumeric()).collect();
                words.iter().all(|word| normalized.iter().any(|o| o.starts_with(word.as_str())))
            }
            Self::Bits { mask, all } => {
                let set = value.parse::<i64>().map_or(0, |number| number & mask);
                if *all { set == *mask } else { set != 0 }
            }
            Self::Present
            | Self::Exact(_)
            | Self::Number(..)
            | Self::Account(_)
            | Self::OneOf(_) => false,
        }
    }
}

fn matches_substrings(
    value: &str,
    first: &Option<String>,
    any: &[String],
    last: &Option<String>,
) -> bool {
    let Some(mut rest) = value.strip_prefix(first.as_deref().unwrap_or_default()) else {
        return false;
    };
    for piece in any {
        let Some((_, after)) = rest.split_once(piece.as_str()) else { return false };
        rest = after;
    }
    last.as_ref().is_none_or(|last| rest.ends_with(last.as_str()))
}
