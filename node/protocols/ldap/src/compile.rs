//! Compiles search filters for evaluation, resolving attributes and normalising values once.

use ldap3_proto::proto::{LdapFilter, LdapSubstringFilter};
use posthouse_directory::{
    AccountId,
    name::{fold, search_form, telephone_form},
};

use crate::{
    anr::{anr_value, expand_anr},
    dn::Dn,
    extensible_match::compile_extensible,
    octets,
    schema::{
        AttributeSpec, KindSet, MatchingRule, attribute, constant_values, kinds_matching_absent,
    },
    tree::DirectoryTree,
};

/// The maximum number of items in one filter.
pub(crate) const MAX_ITEMS: usize = 1_024;

/// A compiled search filter (RFC 4511 §4.5.1.7).
#[derive(Debug)]
pub(crate) enum CompiledFilter {
    And(Vec<CompiledFilter>),
    Or(Vec<CompiledFilter>),
    Not(Box<CompiledFilter>),
    /// An assertion about one attribute.
    Item(&'static AttributeSpec, Assertion),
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

/// Normalises a value, or returns `None` if it is invalid for the matching rule.
pub(crate) fn normalize(rule: MatchingRule, value: &str) -> Option<String> {
    match rule {
        MatchingRule::CaseIgnore => Some(search_form(value)),
        MatchingRule::Telephone => Some(telephone_form(value)),
        MatchingRule::ObjectIdentifier => Some(normalize_oid(value)),
        MatchingRule::Uuid => uuid::Uuid::parse_str(value).ok().map(|uuid| uuid.to_string()),
        MatchingRule::Guid => normalize_guid(value),
        MatchingRule::Integer => parse_integer(value).map(sortable_integer),
        MatchingRule::Time => normalize_time(value),
        MatchingRule::Dn => Dn::parse(value).map(|dn| {
            let parts: Vec<String> = dn.0.iter().map(|(a, v)| format!("{a}={v}")).collect();
            parts.join("\n")
        }),
        MatchingRule::Octets => None,
    }
}

/// Normalises a UUID that is given as text or as 16 octets in Active Directory's byte order
/// (MS-DTYP §2.3.4.2).
fn normalize_guid(value: &str) -> Option<String> {
    let octets = || uuid::Uuid::from_slice_le(&octets::unescape(value)).ok();
    octets().or_else(|| uuid::Uuid::parse_str(value).ok()).map(|uuid| uuid.to_string())
}

/// Parses an integer. A 32-bit value with the top bit set is negative even if it is written
/// unsigned, as in `groupType=2147483656`.
pub(crate) fn parse_integer(value: &str) -> Option<i64> {
    let number: i64 = value.trim().parse().ok()?;
    Some(u32::try_from(number).map_or(number, |bits| i64::from(bits.cast_signed())))
}

/// Formats an integer so that string order equals numeric order.
fn sortable_integer(number: i64) -> String {
    format!("{:020}", number.cast_unsigned() ^ 1 << 63)
}

/// Returns the case-folded name of an object class or attribute. A class may also be given by its
/// OID.
fn normalize_oid(value: &str) -> String {
    let by_oid = crate::schema::OBJECT_CLASSES
        .iter()
        .find(|(_, text)| text.split_whitespace().nth(1) == Some(value.trim()));
    by_oid.map_or_else(|| fold(value.trim()), |(name, _)| fold(name))
}

/// Normalises a GeneralizedTime to whole seconds. Only UTC is accepted.
fn normalize_time(value: &str) -> Option<String> {
    let digits = value.strip_suffix('Z')?;
    let digits = digits.split(['.', ',']).next()?;
    let good = (10..=14).contains(&digits.len()) && digits.len() % 2 == 0;
    let good = good && digits.bytes().all(|b| b.is_ascii_digit());
    good.then(|| format!("{digits:0<14}"))
}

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

/// Compiles one item without folding it by kind, for callers that need its attribute. AND, OR and
/// NOT compile to undefined.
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
    let Some(spec) = attribute(name) else { return compile_absent_attribute(name, filter) };
    let node = match node {
        LdapFilter::Equality(_, value) => return compile_equality(spec, value, tree),
        LdapFilter::Approx(_, value) if spec.rule == MatchingRule::CaseIgnore => {
            Some(Assertion::Approximate(approximate_words(&octets::latin1_fallback(value))))
        }
        LdapFilter::Approx(_, value) => return compile_equality(spec, value, tree),
        LdapFilter::GreaterOrEqual(_, value) => {
            normalize_ordering_value(spec, value).map(Assertion::GreaterOrEqual)
        }
        LdapFilter::LessOrEqual(_, value) => {
            normalize_ordering_value(spec, value).map(Assertion::LessOrEqual)
        }
        LdapFilter::Substring(_, pieces) => compile_substrings(spec, pieces),
        _ => Some(Assertion::Present),
    };
    node.map_or(CompiledFilter::Undefined, |node| CompiledFilter::Item(spec, node))
}

/// Compiles an item whose attribute no entry has: an attribute of another directory, or an unknown
/// one. Any attribute with options, such as `cn;lang-de`, is unknown.
pub(crate) fn compile_absent_attribute(name: &str, item: &LdapFilter) -> CompiledFilter {
    kinds_matching_absent(name, item).map_or(CompiledFilter::Undefined, CompiledFilter::Kinds)
}

fn compile_all(
    filters: &[LdapFilter],
    tree: &DirectoryTree,
    remaining: &mut usize,
) -> Option<Vec<CompiledFilter>> {
    filters.iter().map(|filter| compile_node(filter, tree, remaining)).collect()
}

/// Compiles an equality match. A value that names an entry is resolved to its account, and matches
/// nothing if the address book hides that account.
pub(crate) fn compile_equality(
    spec: &'static AttributeSpec,
    value: &str,
    tree: &DirectoryTree,
) -> CompiledFilter {
    let account = match spec.name() {
        "member" | "memberOf" | "distinguishedName" | "entryDN" if Dn::parse(value).is_none() => {
            return CompiledFilter::Undefined;
        }
        "member" | "memberOf" | "distinguishedName" | "entryDN" => tree.account_by_dn(value),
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

fn normalize_ordering_value(spec: &AttributeSpec, value: &str) -> Option<String> {
    matches!(
        spec.rule,
        MatchingRule::CaseIgnore | MatchingRule::Time | MatchingRule::Uuid | MatchingRule::Integer
    )
    .then(|| normalize(spec.rule, &octets::latin1_fallback(value)))
    .flatten()
}

/// Splits a value into words and drops each word that is a prefix of another. A value cannot match
/// more of the remaining words than it has words itself.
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

fn compile_substrings(spec: &AttributeSpec, pieces: &LdapSubstringFilter) -> Option<Assertion> {
    if !matches!(spec.rule, MatchingRule::CaseIgnore | MatchingRule::Telephone) {
        return None;
    }
    let initial = pieces.initial.as_ref().map(|p| normalize_substring(spec.rule, p));
    let last = pieces.final_.as_ref().map(|p| normalize_substring(spec.rule, p));
    let any: Vec<String> = pieces.any.iter().map(|p| normalize_substring(spec.rule, p)).collect();
    let nothing = initial.is_none() && last.is_none() && any.is_empty();
    (!nothing).then_some(Assertion::Substrings(
        initial.map(|p| p.trim_start().to_owned()),
        any,
        last.map(|p| p.trim_end().to_owned()),
    ))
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
