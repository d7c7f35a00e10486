//! Evaluates filters to true, false or undefined (RFC 4511 §4.5.1.7).

use crate::{
    compile::{Filter, Test, normal},
    dn::Dn,
    schema::{ATTRIBUTES, AttributeSpec, Rule, attribute},
    tree::{Shown, Tree},
};

impl Filter {
    /// Returns whether the entry matches, or `None` for undefined. Once the search has reached its
    /// cost limit, every result is undefined.
    pub(crate) fn matches(&self, entry: &Shown<'_>, tree: &Tree) -> Option<bool> {
        match self {
            _ if tree.steps.is_spent() => None,
            Self::And(all) => combine(all.iter().map(|f| f.matches(entry, tree)), false),
            Self::Or(any) => combine(any.iter().map(|f| f.matches(entry, tree)), true),
            Self::Not(inner) => inner.matches(entry, tree).map(|found| !found),
            Self::Item(spec, test) => test.matches(spec, entry, tree),
            Self::Kinds(kinds) => Some(kinds.has(entry.kind())),
            Self::Any(rule, value) => Some(any_attribute(*rule, value, entry, tree)),
            Self::WithDn(inner) => {
                let own = inner.matches(entry, tree);
                if own == Some(true) { own } else { Some(in_name(inner, entry, tree)?) }
            }
            Self::Undefined => None,
        }
    }
}

/// Combines three-valued results. `decisive` is false for AND and true for OR. If no part is
/// decisive, any undefined part makes the result undefined.
fn combine(parts: impl Iterator<Item = Option<bool>>, end: bool) -> Option<bool> {
    let mut undefined = false;
    for part in parts {
        match part {
            Some(found) if found == end => return Some(end),
            Some(_) => {}
            None => undefined = true,
        }
    }
    (!undefined).then_some(!end)
}

fn any_attribute(rule: Rule, value: &str, entry: &Shown<'_>, tree: &Tree) -> bool {
    ATTRIBUTES.iter().filter(|spec| spec.rule == rule).any(|spec| {
        entry.values(spec, tree).iter().any(|own| normal(rule, own).as_deref() == Some(value))
    })
}

/// Returns whether an RDN of the entry's DN matches.
fn in_name(filter: &Filter, entry: &Shown<'_>, tree: &Tree) -> Option<bool> {
    let name = Dn::parse(&entry.dn(tree))?;
    let equals = |wanted: Option<&AttributeSpec>, rule: Rule, value: &str| {
        name.0.iter().any(|(part, own)| {
            let spec = attribute(part);
            spec.is_some_and(|spec| {
                spec.rule == rule
                    && wanted.is_none_or(|wanted| wanted.oid == spec.oid)
                    && normal(rule, own).as_deref() == Some(value)
            })
        })
    };
    match filter {
        Filter::Item(spec, Test::Equal(value)) => Some(equals(Some(spec), spec.rule, value)),
        Filter::Any(rule, value) => Some(equals(None, *rule, value)),
        _ => None,
    }
}

impl Test {
    fn matches(&self, spec: &AttributeSpec, entry: &Shown<'_>, tree: &Tree) -> Option<bool> {
        if let Self::Account(id) = self {
            // The root DSE gives the same result as for an unknown name, so unauthenticated clients
            // cannot probe for accounts.
            let Shown::Person(account) = entry else { return Some(false) };
            return Some(match spec.name() {
                "member" | "memberUid" => {
                    tree.steps.count_ids(account.members().len());
                    account.members().any(|member| member == *id)
                }
                "memberOf" => {
                    let groups = tree.directory.groups(account.id);
                    tree.steps.count(1 + groups.len());
                    groups.contains(id)
                }
                _ => account.id == *id,
            });
        }
        if let Self::OneOf(ids) = self {
            let Shown::Person(account) = entry else { return Some(false) };
            return Some(ids.binary_search(&account.id).is_ok());
        }
        // Photos are not loaded for filtering, so the result is undefined.
        if spec.rule == Rule::Octets && matches!(entry, Shown::Person(_)) {
            return None;
        }
        let values = entry.values(spec, tree);
        match self {
            Self::Present => Some(!values.is_empty()),
            _ => Some(values.iter().any(|v| self.holds(v, normal(spec.rule, v).as_deref()))),
        }
    }

    /// Returns whether a value satisfies the assertion. `normalized` is the value's normalised
    /// form.
    pub(crate) fn holds(&self, value: &str, own: Option<&str>) -> bool {
        if let Self::Exact(wanted) = self {
            return value.trim() == wanted;
        }
        let Some(own) = own else { return false };
        match self {
            Self::Equal(wanted) => own == wanted,
            Self::GreaterOrEqual(wanted) => own >= wanted.as_str(),
            Self::LessOrEqual(wanted) => own <= wanted.as_str(),
            Self::Substrings(first, any, last) => in_order(own, first, any, last),
            Self::Approximate(words) => {
                let own: Vec<&str> = own.split(|c: char| !c.is_alphanumeric()).collect();
                words.iter().all(|word| own.iter().any(|o| o.starts_with(word.as_str())))
            }
            Self::Bits { mask, all } => {
                let set = value.parse::<i64>().map_or(0, |number| number & mask);
                if *all { set == *mask } else { set != 0 }
            }
            Self::Present | Self::Exact(_) | Self::Account(_) | Self::OneOf(_) => false,
        }
    }
}

fn in_order(own: &str, first: &Option<String>, any: &[String], last: &Option<String>) -> bool {
    let Some(mut rest) = own.strip_prefix(first.as_deref().unwrap_or_default()) else {
        return false;
    };
    for piece in any {
        let Some((_, after)) = rest.split_once(piece.as_str()) else { return false };
        rest = after;
    }
    last.as_ref().is_none_or(|last| rest.ends_with(last.as_str()))
}
