//! Compiles search filters for evaluation, resolving attributes and normalising values once.

use ldap3_proto::proto::{LdapFilter, LdapSubstringFilter};
use posthouse_directory::{
    AccountId,
    name::{fold, search_form, telephone_form},
};

use crate::{
    ambiguous::{ambiguous, names_of},
    dn::Dn,
    octets,
    rules::extensible,
    schema::{AttributeSpec, Kinds, Rule, attribute, common, found_by},
    tree::Tree,
};

/// The maximum number of items in one filter.
pub(crate) const MAX_ITEMS: usize = 1_024;

/// A compiled search filter (RFC 4511 §4.5.1.7).
#[derive(Debug)]
pub(crate) enum Filter {
    And(Vec<Filter>),
    Or(Vec<Filter>),
    Not(Box<Filter>),
    /// An assertion about one attribute.
    Item(&'static AttributeSpec, Test),
    /// Matches exactly the entries of these kinds.
    Kinds(Kinds),
    /// An extensible match without a type, which tests every attribute with this matching rule.
    Any(Rule, String),
    /// An extensible match that also tests the components of the DN.
    WithDn(Box<Filter>),
    /// The attribute, the rule or the value is unknown, so the result is neither true nor false.
    Undefined,
}

/// An assertion about an attribute. Its values are normalised.
#[derive(Debug)]
pub(crate) enum Test {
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
pub(crate) fn normal(rule: Rule, value: &str) -> Option<String> {
    match rule {
        Rule::CaseIgnore => Some(search_form(value)),
        Rule::Telephone => Some(telephone_form(value)),
        Rule::ObjectIdentifier => Some(class_name(value)),
        Rule::Uuid => uuid::Uuid::parse_str(value).ok().map(|uuid| uuid.to_string()),
        Rule::Guid => guid(value),
        Rule::Integer => integer(value).map(in_order),
        Rule::Time => time(value),
        Rule::Dn => Dn::parse(value).map(|dn| {
            let parts: Vec<String> = dn.0.iter().map(|(a, v)| format!("{a}={v}")).collect();
            parts.join("\n")
        }),
        Rule::Octets => None,
    }
}

/// Normalises a UUID that is given as text or as 16 octets in Active Directory's byte order
/// (MS-DTYP §2.3.4.2).
fn guid(value: &str) -> Option<String> {
    let octets = || uuid::Uuid::from_slice_le(&octets::of(value)).ok();
    octets().or_else(|| uuid::Uuid::parse_str(value).ok()).map(|uuid| uuid.to_string())
}

/// Parses an integer. A 32-bit value with the top bit set is negative even if it is written
/// unsigned, as in `groupType=2147483656`.
pub(crate) fn integer(value: &str) -> Option<i64> {
    let number: i64 = value.trim().parse().ok()?;
    Some(u32::try_from(number).map_or(number, |bits| i64::from(bits.cast_signed())))
}

/// Formats an integer so that string order equals numeric order.
fn in_order(number: i64) -> String {
    format!("{:020}", number.cast_unsigned() ^ 1 << 63)
}

/// Returns the case-folded name of an object class or attribute. A class may also be given by its
/// OID.
fn class_name(value: &str) -> String {
    let by_oid = crate::schema::OBJECT_CLASSES
        .iter()
        .find(|(_, text)| text.split_whitespace().nth(1) == Some(value.trim()));
    by_oid.map_or_else(|| fold(value.trim()), |(name, _)| fold(name))
}

/// Normalises a GeneralizedTime to whole seconds. Only UTC is accepted.
fn time(value: &str) -> Option<String> {
    let digits = value.strip_suffix('Z')?;
    let digits = digits.split(['.', ',']).next()?;
    let good = (10..=14).contains(&digits.len()) && digits.len() % 2 == 0;
    let good = good && digits.bytes().all(|b| b.is_ascii_digit());
    good.then(|| format!("{digits:0<14}"))
}

/// Compiles a filter, or returns `None` if it has too many items.
pub(crate) fn compile(filter: &LdapFilter, tree: &Tree) -> Option<Filter> {
    let mut left = MAX_ITEMS;
    build(filter, tree, &mut left)
}

fn build(filter: &LdapFilter, tree: &Tree, left: &mut usize) -> Option<Filter> {
    *left = left.checked_sub(1)?;
    if let Some(text) = ambiguous(filter) {
        return Some(names_of(&text, tree));
    }
    Some(match filter {
        LdapFilter::And(all) => every(each(all, tree, left)?),
        LdapFilter::Or(any) => some(each(any, tree, left)?),
        LdapFilter::Not(inner) => match build(inner, tree, left)? {
            Filter::Kinds(kinds) => Filter::Kinds(kinds.not()),
            inner => Filter::Not(Box::new(inner)),
        },
        item => by_kind(single(item, tree)),
    })
}

/// Builds a conjunction. All conditions on the entry kind are merged into one, which is evaluated
/// first.
fn every(parts: Vec<Filter>) -> Filter {
    match apart(parts, Kinds::ALL, Kinds::and) {
        (kinds, rest) if kinds == Kinds::NONE || rest.is_empty() => Filter::Kinds(kinds),
        (kinds, rest) if kinds == Kinds::ALL => Filter::And(rest),
        (kinds, mut rest) => {
            rest.insert(0, Filter::Kinds(kinds));
            Filter::And(rest)
        }
    }
}

/// Builds a disjunction, merging the conditions on the entry kind like `simplify_and`.
fn some(parts: Vec<Filter>) -> Filter {
    match apart(parts, Kinds::NONE, Kinds::or) {
        (kinds, rest) if kinds == Kinds::ALL || rest.is_empty() => Filter::Kinds(kinds),
        (kinds, rest) if kinds == Kinds::NONE => Filter::Or(rest),
        (kinds, mut rest) => {
            rest.insert(0, Filter::Kinds(kinds));
            Filter::Or(rest)
        }
    }
}

fn apart(
    parts: Vec<Filter>,
    mut kinds: Kinds,
    add: fn(Kinds, Kinds) -> Kinds,
) -> (Kinds, Vec<Filter>) {
    let mut rest = Vec::with_capacity(parts.len() + 1);
    for part in parts {
        match part {
            Filter::Kinds(these) => kinds = add(kinds, these),
            part => rest.push(part),
        }
    }
    (kinds, rest)
}

/// Evaluates an item at compile time if its attribute is constant for each kind of entry.
fn by_kind(item: Filter) -> Filter {
    let Filter::Item(spec, test) = item else { return item };
    let Some(texts) = common(spec.name()) else { return Filter::Item(spec, test) };
    let holds = |text: &&str| test.holds(text, normal(spec.rule, text).as_deref());
    Filter::Kinds(Kinds::that(|kind| match test {
        Test::Present => !texts(kind).is_empty(),
        _ => texts(kind).iter().any(holds),
    }))
}

/// Compiles one item without folding it by kind, for callers that need its attribute. AND, OR and
/// NOT compile to undefined.
pub(crate) fn single(filter: &LdapFilter, tree: &Tree) -> Filter {
    let (name, test) = match filter {
        LdapFilter::And(_) | LdapFilter::Or(_) | LdapFilter::Not(_) => return Filter::Undefined,
        LdapFilter::Extensible(assertion) => return extensible(assertion, filter, tree),
        LdapFilter::Present(name)
        | LdapFilter::Equality(name, _)
        | LdapFilter::Approx(name, _)
        | LdapFilter::GreaterOrEqual(name, _)
        | LdapFilter::LessOrEqual(name, _)
        | LdapFilter::Substring(name, _) => (name.trim(), filter),
    };
    let Some(spec) = attribute(name) else { return not_here(name, filter) };
    let test = match test {
        LdapFilter::Equality(_, value) => return equal(spec, value, tree),
        LdapFilter::Approx(_, value) if spec.rule == Rule::CaseIgnore => {
            Some(Test::Approximate(words(&octets::as_text(value))))
        }
        LdapFilter::Approx(_, value) => return equal(spec, value, tree),
        LdapFilter::GreaterOrEqual(_, value) => ordered(spec, value).map(Test::GreaterOrEqual),
        LdapFilter::LessOrEqual(_, value) => ordered(spec, value).map(Test::LessOrEqual),
        LdapFilter::Substring(_, pieces) => substrings(spec, pieces),
        _ => Some(Test::Present),
    };
    test.map_or(Filter::Undefined, |test| Filter::Item(spec, test))
}

/// Compiles an item whose attribute no entry has: an attribute of another directory, or an unknown
/// one. Any attribute with options, such as `cn;lang-de`, is unknown.
pub(crate) fn not_here(name: &str, item: &LdapFilter) -> Filter {
    found_by(name, item).map_or(Filter::Undefined, Filter::Kinds)
}

fn each(filters: &[LdapFilter], tree: &Tree, left: &mut usize) -> Option<Vec<Filter>> {
    filters.iter().map(|filter| build(filter, tree, left)).collect()
}

/// Compiles an equality match. A value that names an entry is resolved to its account, and matches
/// nothing if the address book hides that account.
pub(crate) fn equal(spec: &'static AttributeSpec, value: &str, tree: &Tree) -> Filter {
    let account = match spec.name() {
        "member" | "memberOf" | "distinguishedName" | "entryDN" if Dn::parse(value).is_none() => {
            return Filter::Undefined;
        }
        "member" | "memberOf" | "distinguishedName" | "entryDN" => tree.account_at(value),
        "memberUid" => tree.user_named(value),
        "objectGUID" | "entryUUID" => match normal(spec.rule, value) {
            Some(uuid) => uuid.parse().ok().map(AccountId),
            None => return Filter::Undefined,
        },
        "objectCategory" => {
            let name = Dn::parse(value).and_then(|name| Some(name.0.first()?.1.clone()));
            return Filter::Item(spec, Test::Equal(name.unwrap_or_else(|| search_form(value))));
        }
        _ => {
            let value = normal(spec.rule, &octets::as_text(value));
            return value.map_or(Filter::Undefined, |value| Filter::Item(spec, Test::Equal(value)));
        }
    };
    account.map_or(Filter::Kinds(Kinds::NONE), |id| Filter::Item(spec, Test::Account(id)))
}

fn ordered(spec: &AttributeSpec, value: &str) -> Option<String> {
    matches!(spec.rule, Rule::CaseIgnore | Rule::Time | Rule::Uuid | Rule::Integer)
        .then(|| normal(spec.rule, &octets::as_text(value)))
        .flatten()
}

/// Splits a value into words and drops each word that is a prefix of another. A value cannot match
/// more of the remaining words than it has words itself.
fn words(value: &str) -> Vec<String> {
    let text = search_form(value);
    let mut words: Vec<&str> =
        text.split(|c: char| !c.is_alphanumeric()).filter(|w| !w.is_empty()).collect();
    // Sort in descending order, so that a word precedes its prefixes.
    words.sort_unstable_by(|a, b| b.cmp(a));
    words.dedup_by(|word, longer| longer.starts_with(*word));
    words.into_iter().map(str::to_owned).collect()
}

/// Normalises a substring like a whole value, but keeps one leading or trailing space.
fn piece(rule: Rule, text: &str) -> String {
    let text = &*octets::as_text(text);
    if rule == Rule::Telephone {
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

fn substrings(spec: &AttributeSpec, pieces: &LdapSubstringFilter) -> Option<Test> {
    if !matches!(spec.rule, Rule::CaseIgnore | Rule::Telephone) {
        return None;
    }
    let initial = pieces.initial.as_ref().map(|p| piece(spec.rule, p));
    let last = pieces.final_.as_ref().map(|p| piece(spec.rule, p));
    let any: Vec<String> = pieces.any.iter().map(|p| piece(spec.rule, p)).collect();
    let nothing = initial.is_none() && last.is_none() && any.is_empty();
    (!nothing).then_some(Test::Substrings(
        initial.map(|p| p.trim_start().to_owned()),
        any,
        last.map(|p| p.trim_end().to_owned()),
    ))
}

/// Counts the items of an uncompiled filter.
pub(crate) fn items(filter: &LdapFilter) -> usize {
    match filter {
        LdapFilter::And(parts) | LdapFilter::Or(parts) => {
            1 + parts.iter().map(items).sum::<usize>()
        }
        LdapFilter::Not(inner) => 1 + items(inner),
        _ => 1,
    }
}
