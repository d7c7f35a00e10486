//! Compiles search filters for evaluation, resolving attributes and normalising values once.

use ldap3_proto::proto::LdapFilter;

use crate::{
    anr::{anr_value, expand_anr},
    filter::{Assertion, CompiledFilter},
    filter_item::compile_item,
    normalize::normalize,
    schema::{KindSet, constant_values},
    tree::DirectoryTree,
};

/// The maximum number of items in one filter.
pub(crate) const MAX_ITEMS: usize = 1_024;

/// Compiles a filter, or returns `None` if it has too many items.
pub(crate) fn compile(filter: &LdapFilter, tree: &DirectoryTree) -> Option<CompiledFilter> {
    let mut remaining = MAX_ITEMS;
    compile_node(filter, tree, &mut remaining)
}

fn compile_node(
    filter: &LdapFilter,
    tree: &DirectoryTree,
    remaining: &mut usize,
) -> Option<CompiledFilter> {
    *remaining = remaining.checked_sub(1)?;
    if let Some(text) = anr_value(filter) {
        return Some(expand_anr(&text, tree));
    }
    Some(match filter {
        LdapFilter::And(all) => simplify_and(compile_all(all, tree, remaining)?),
        LdapFilter::Or(any) => simplify_or(compile_all(any, tree, remaining)?),
        LdapFilter::Not(inner) => match compile_node(inner, tree, remaining)? {
            CompiledFilter::Kinds(kinds) => CompiledFilter::Kinds(kinds.complement()),
            inner => CompiledFilter::Not(Box::new(inner)),
        },
        item => fold_kind_constant(compile_item(item, tree)),
    })
}

/// Builds a conjunction. All conditions on the entry kind are merged into one, which is evaluated
/// first.
fn simplify_and(parts: Vec<CompiledFilter>) -> CompiledFilter {
    match split_kinds(parts, KindSet::ALL, KindSet::intersection) {
        (kinds, rest) if kinds == KindSet::NONE || rest.is_empty() => CompiledFilter::Kinds(kinds),
        (kinds, rest) if kinds == KindSet::ALL => CompiledFilter::And(rest),
        (kinds, mut rest) => {
            rest.insert(0, CompiledFilter::Kinds(kinds));
            CompiledFilter::And(rest)
        }
    }
}

/// Builds a disjunction, merging the conditions on the entry kind like `simplify_and`.
fn simplify_or(parts: Vec<CompiledFilter>) -> CompiledFilter {
    match split_kinds(parts, KindSet::NONE, KindSet::union) {
        (kinds, rest) if kinds == KindSet::ALL || rest.is_empty() => CompiledFilter::Kinds(kinds),
        (kinds, rest) if kinds == KindSet::NONE => CompiledFilter::Or(rest),
        (kinds, mut rest) => {
            rest.insert(0, CompiledFilter::Kinds(kinds));
            CompiledFilter::Or(rest)
        }
    }
}

fn split_kinds(
    parts: Vec<CompiledFilter>,
    mut kinds: KindSet,
    add: fn(KindSet, KindSet) -> KindSet,
) -> (KindSet, Vec<CompiledFilter>) {
    let mut rest = Vec::with_capacity(parts.len() + 1);
    for part in parts {
        match part {
            CompiledFilter::Kinds(these) => kinds = add(kinds, these),
            part => rest.push(part),
        }
    }
    (kinds, rest)
}

/// Evaluates an item at compile time if its attribute is constant for each kind of entry.
fn fold_kind_constant(item: CompiledFilter) -> CompiledFilter {
    let CompiledFilter::Item(spec, assertion) = item else { return item };
    let Some(texts) = constant_values(spec.name()) else {
        return CompiledFilter::Item(spec, assertion);
    };
    let matches =
        |text: &&str| assertion.matches_value(text, normalize(spec.rule, text).as_deref());
    CompiledFilter::Kinds(KindSet::matching(|kind| match assertion {
        Assertion::Present => !texts(kind).is_empty(),
        _ => texts(kind).iter().any(matches),
    }))
}

fn compile_all(
    filters: &[LdapFilter],
    tree: &DirectoryTree,
    remaining: &mut usize,
) -> Option<Vec<CompiledFilter>> {
    filters.iter().map(|filter| compile_node(filter, tree, remaining)).collect()
}

/// Counts the items of an uncompiled filter.
pub(crate) fn count_items(filter: &LdapFilter) -> usize {
    match filter {
        LdapFilter::And(parts) | LdapFilter::Or(parts) => {
            1 + parts.iter().map(count_items).sum::<usize>()
        }
        LdapFilter::Not(inner) => 1 + count_items(inner),
        _ => 1,
    }
}
