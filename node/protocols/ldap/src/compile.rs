//! Filters in the form that they are evaluated in: attributes looked up, values normalized once.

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

/// Most items of one filter.
pub(crate) const MAX_ITEMS: usize = 1_024;

/// A filter (RFC 4511 §4.5.1.7).
#[derive(Debug)]
pub(crate) enum Filter {
    And(Vec<Filter>),
    Or(Vec<Filter>),
    Not(Box<Filter>),
    /// A test of one attribute.
    Item(&'static AttributeSpec, Test),
    /// All entries of these kinds, and no others.
    Kinds(Kinds),
    /// Extensible match without a type: any attribute with this rule.
    Any(Rule, String),
    /// Extensible match that also looks at the names.
    WithDn(Box<Filter>),
    /// Unknown attribute, rule or value: neither true nor false.
    Undefined,
}

/// What is asked of an attribute. Values are in normal form.
#[derive(Debug)]
pub(crate) enum Test {
    Present,
    Equal(String),
    /// caseExactMatch, by extensible match only.
    Exact(String),
    /// Pieces in order; the first and the last may be bound to the ends.
    Substrings(Option<String>, Vec<String>, Option<String>),
    GreaterOrEqual(String),
    LessOrEqual(String),
    /// Every word begins a word of the value.
    Approximate(Vec<String>),
    /// `member` or `memberOf` is this account, or it is the entry itself.
    Account(AccountId),
    /// The entry is one of these, in the order of their ids.
    OneOf(Vec<AccountId>),
    /// All of these bits of a number are set, or any.
    Bits {
        mask: i64,
        all: bool,
    },
}

/// The normal form of a value, or `None` if it is not one of this kind.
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

/// A UUID as text, or as its 16 octets in the order of Active Directory (MS-DTYP §2.3.4.2).
fn guid(value: &str) -> Option<String> {
    let octets = || uuid::Uuid::from_slice_le(&octets::of(value)).ok();
    octets().or_else(|| uuid::Uuid::parse_str(value).ok()).map(|uuid| uuid.to_string())
}

/// A number. Of 32 bits with the highest set it is negative, however it is written: `groupType=2147483656`.
pub(crate) fn integer(value: &str) -> Option<i64> {
    let number: i64 = value.trim().parse().ok()?;
    Some(u32::try_from(number).map_or(number, |bits| i64::from(bits.cast_signed())))
}

/// Texts that are ordered as the numbers are.
fn in_order(number: i64) -> String {
    format!("{:020}", number.cast_unsigned() ^ 1 << 63)
}

/// A class or attribute by name, also where it was given by OID.
fn class_name(value: &str) -> String {
    let by_oid = crate::schema::OBJECT_CLASSES
        .iter()
        .find(|(_, text)| text.split_whitespace().nth(1) == Some(value.trim()));
    by_oid.map_or_else(|| fold(value.trim()), |(name, _)| fold(name))
}

/// GeneralizedTime to seconds, in UTC only. Fractions are cut off.
fn time(value: &str) -> Option<String> {
    let digits = value.strip_suffix('Z')?;
    let digits = digits.split(['.', ',']).next()?;
    let good = (10..=14).contains(&digits.len()) && digits.len() % 2 == 0;
    let good = good && digits.bytes().all(|b| b.is_ascii_digit());
    good.then(|| format!("{digits:0<14}"))
}

/// Builds the form that is evaluated; `None` if the filter has too many items.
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

/// All of them. What is known of whole kinds of entries comes first and is one.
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

/// Any of them, in the same way.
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

/// An item that asks for what all entries of a kind have in common is answered here, once.
fn by_kind(item: Filter) -> Filter {
    let Filter::Item(spec, test) = item else { return item };
    let Some(texts) = common(spec.name()) else { return Filter::Item(spec, test) };
    let holds = |text: &&str| test.holds(text, normal(spec.rule, text).as_deref());
    Filter::Kinds(Kinds::that(|kind| match test {
        Test::Present => !texts(kind).is_empty(),
        _ => texts(kind).iter().any(holds),
    }))
}

/// One item as it stands, for those who ask for its attribute; what has parts is undefined.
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

/// An attribute that no entry has: that of another directory, or one that nobody knows, as is any with options (`cn;lang-de`).
pub(crate) fn not_here(name: &str, item: &LdapFilter) -> Filter {
    found_by(name, item).map_or(Filter::Undefined, Filter::Kinds)
}

fn each(filters: &[LdapFilter], tree: &Tree, left: &mut usize) -> Option<Vec<Filter>> {
    filters.iter().map(|filter| build(filter, tree, left)).collect()
}

/// Entries with this value. That of a name may be an account; one that the address book does not show is nobody's.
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

/// The words of a text. Those that begin another one are left out: no value has more of the others than words.
fn words(value: &str) -> Vec<String> {
    let text = search_form(value);
    let mut words: Vec<&str> =
        text.split(|c: char| !c.is_alphanumeric()).filter(|w| !w.is_empty()).collect();
    // backwards, so that the longer one comes first
    words.sort_unstable_by(|a, b| b.cmp(a));
    words.dedup_by(|word, longer| longer.starts_with(*word));
    words.into_iter().map(str::to_owned).collect()
}

/// A piece of a value: as the whole value, but one space at an end stays.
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

/// How many items a filter has, before it is compiled.
pub(crate) fn items(filter: &LdapFilter) -> usize {
    match filter {
        LdapFilter::And(parts) | LdapFilter::Or(parts) => {
            1 + parts.iter().map(items).sum::<usize>()
        }
        LdapFilter::Not(inner) => 1 + items(inner),
        _ => 1,
    }
}
