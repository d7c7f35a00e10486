//! Restrictions, which are evaluated on rendered elements and so never see redacted content.

use std::cmp::Ordering::{self, Equal, Greater, Less};

use posthouse_directory::name::search_form;
use posthouse_exchange::message::MessageState;
use posthouse_mime::fold_case;
use posthouse_store::{EmailFilter, Keyword, TextField};

use super::property::{Kind, Property, Value};
use crate::{
    error::{Error, Result},
    extended::parse_number,
    shape::{PropertyPath, Shape},
    xml::{Element, ElementExt, Xml},
};

const MAX_OPERATORS: usize = 250;
const MAX_CONSTANT_BYTES: usize = 1024;
/// PidTagUrlCompName, the file name of an item.
const URL_NAME_TAG: u16 = 0x10F3;
/// The fields in which a query string searches events, contacts, tasks and notes.
const SEARCHED: &[&str] =
    &["Subject", "Body", "Location", "DisplayName", "CompanyName", "EmailAddresses"];

const INVALID: Error = Error::of("ErrorInvalidRestriction", "The restriction is not valid.");
const TOO_LONG: Error = Error::of(
    "ErrorRestrictionTooLong",
    "A restriction is limited to 250 operators, and a constant to 1024 bytes.",
);
const UNKNOWN_PROPERTY: Error =
    Error::of("ErrorUnsupportedPathForQuery", "The restriction names an unknown property.");
const ONLY_FOR_MAIL: Error = Error::of(
    "ErrorUnsupportedPathForQuery",
    "The keywords `isread`, `isflagged` and `importance` apply only to mail.",
);
const WRONG_TYPE: Error = Error::of(
    "ErrorInvalidValueForProperty",
    "The restriction compares a property with a value of another type.",
);

/// The orderings for which a comparison holds.
pub(super) type Relation = &'static [Ordering];

/// Reads a path, or returns `None` if a restriction cannot name the property.
pub(super) type ReadPath = fn(&Element) -> Option<Property>;

pub(super) enum Restriction {
    And(Vec<Self>),
    Or(Vec<Self>),
    Not(Box<Self>),
    /// At least one value of the property passes the test.
    Any(Property, Test),
    /// Compares the first values of two properties.
    Between(Property, Relation, Property),
}

pub(super) enum Test {
    Exists,
    HasBits(i64),
    Compare(Relation, Value),
    Contains(Pattern),
}

pub(super) struct Pattern {
    pub(super) text: String,
    mode: Mode,
    pub(super) folding: Folding,
}

#[derive(Clone, Copy)]
enum Mode {
    FullString,
    Prefixed,
    Substring,
    PrefixOnWords,
    ExactPhrase,
}

/// The differences that a pattern ignores.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Folding {
    None,
    Case,
    CaseAndAccents,
}

impl Folding {
    fn apply(self, text: &str) -> String {
        match self {
            Self::None => text.to_owned(),
            Self::Case => fold_case(text),
            Self::CaseAndAccents => search_form(text),
        }
    }
}

impl Pattern {
    fn test(text: &str, mode: Mode, folding: Folding) -> Test {
        Test::Contains(Self { text: folding.apply(text), mode, folding })
    }

    fn parse(element: &Element) -> Result<Test> {
        let mode = match element.attribute_named("ContainmentMode") {
            Some("FullString") => Mode::FullString,
            Some("Prefixed") => Mode::Prefixed,
            Some("Substring") | None => Mode::Substring,
            Some("PrefixOnWords") => Mode::PrefixOnWords,
            Some("ExactPhrase") => Mode::ExactPhrase,
            Some(_) => return Err(INVALID),
        };
        let folding = match element.attribute_named("ContainmentComparison") {
            Some("Exact") => Folding::None,
            Some("IgnoreCase") | None => Folding::Case,
            Some(_) => Folding::CaseAndAccents,
        };
        Ok(Self::test(constant(element.required("Constant")?)?, mode, folding))
    }

    fn is_in(&self, text: &str) -> bool {
        let text = self.folding.apply(text);
        let is_boundary = |c: char| !c.is_alphanumeric();
        let after_boundaries = text.match_indices(is_boundary).map(|(at, c)| at + c.len());
        // What follows each match that starts a word.
        let mut rests = std::iter::once(0)
            .chain(after_boundaries)
            .filter_map(|start| text.get(start..)?.strip_prefix(&self.text));
        match self.mode {
            Mode::FullString => text == self.text,
            Mode::Prefixed => text.starts_with(&self.text),
            Mode::Substring => text.contains(&self.text),
            Mode::PrefixOnWords => rests.next().is_some(),
            Mode::ExactPhrase => rests.any(|rest| !rest.starts_with(char::is_alphanumeric)),
        }
    }
}

impl Test {
    pub(super) fn passes(&self, kind: Kind, text: &str) -> bool {
        match self {
            Self::Exists => true,
            Self::HasBits(mask) => parse_number(text).is_some_and(|value| value & mask != 0),
            Self::Compare(relation, other) => {
                kind.value(text).is_some_and(|value| holds(&value, relation, other))
            }
            Self::Contains(pattern) => pattern.is_in(text),
        }
    }
}

fn holds(left: &Value, relation: Relation, right: &Value) -> bool {
    left.partial_cmp(right).is_some_and(|ordering| relation.contains(&ordering))
}

fn constant(element: &Element) -> Result<&str> {
    let text = element.attribute_named("Value").ok_or(INVALID)?;
    (text.len() <= MAX_CONSTANT_BYTES).then_some(text).ok_or(TOO_LONG)
}

impl Restriction {
    /// Reads the expressions within an element, all of which must hold.
    pub(super) fn parse(parent: &Element) -> Result<Self> {
        Self::parse_with(parent, Property::parse)
    }

    pub(super) fn parse_with(parent: &Element, read: ReadPath) -> Result<Self> {
        Self::parse_all(parent, read, &mut 0).map(Self::And)
    }

    /// The limit of the XML parser on nesting bounds the recursion.
    fn parse_all(parent: &Element, read: ReadPath, count: &mut usize) -> Result<Vec<Self>> {
        parent.children().map(|child| Self::parse_one(child, read, count)).collect()
    }

    fn parse_one(element: &Element, read: ReadPath, count: &mut usize) -> Result<Self> {
        *count += 1;
        if *count > MAX_OPERATORS {
            return Err(TOO_LONG);
        }
        let path = element.children().find(|child| child.local_name().ends_with("FieldURI"));
        let property = || read(path.ok_or(INVALID)?).ok_or(UNKNOWN_PROPERTY);
        let compare = |relation| Self::comparison(property()?, relation, element, read);
        Ok(match element.local_name() {
            "And" => Self::And(Self::parse_all(element, read, count)?),
            "Or" => Self::Or(Self::parse_all(element, read, count)?),
            "Not" => Self::And(Self::parse_all(element, read, count)?).negated(),
            "Exists" => Self::Any(property()?, Test::Exists),
            "Contains" => Self::Any(property()?, Pattern::parse(element)?),
            "Excludes" => {
                let (property, mask) = (property()?, constant(element.required("Bitmask")?)?);
                let mask = parse_number(mask).filter(|_| property.kind == Kind::Integer);
                Self::Any(property, Test::HasBits(mask.ok_or(WRONG_TYPE)?)).negated()
            }
            "IsEqualTo" => compare(&[Equal])?,
            "IsNotEqualTo" => compare(&[Equal])?.negated(),
            "IsLessThan" => compare(&[Less])?,
            "IsLessThanOrEqualTo" => compare(&[Less, Equal])?,
            "IsGreaterThan" => compare(&[Greater])?,
            "IsGreaterThanOrEqualTo" => compare(&[Greater, Equal])?,
            _ => return Err(INVALID),
        })
    }

    fn comparison(
        left: Property,
        relation: Relation,
        element: &Element,
        read: ReadPath,
    ) -> Result<Self> {
        let right = element.list("FieldURIOrConstant").next().ok_or(INVALID)?;
        if right.local_name() == "Constant" {
            let text = constant(right)?;
            let value = left.kind.value(text).ok_or(WRONG_TYPE)?;
            let by_id = Self::named_by_id(&left, text).filter(|_| relation == [Equal]);
            let by_value = Self::Any(left, Test::Compare(relation, value));
            return Ok(match by_id {
                Some(by_id) => Self::Or(vec![by_value, by_id]),
                None => by_value,
            });
        }
        let right = read(right).ok_or(UNKNOWN_PROPERTY)?;
        (left.kind == right.kind).then_some(Self::Between(left, relation, right)).ok_or(WRONG_TYPE)
    }

    /// DavMail names an item `ID.EML`, with the id in base64url. Unless the id is as long as those
    /// of Exchange, it later searches for that file name.
    fn named_by_id(property: &Property, name: &str) -> Option<Self> {
        let PropertyPath::Extended(uri) = &property.path else { return None };
        let id = name.strip_suffix(".EML").filter(|_| uri.tag() == Some(URL_NAME_TAG))?;
        let id = Value::Text(id.replace('-', "+").replace('_', "/"));
        Some(Self::Any(Property::field("ItemId"), Test::Compare(&[Equal], id)))
    }

    fn negated(self) -> Self {
        Self::Not(Box::new(self))
    }

    /// Returns the restrictions of a `ContactsView`. `FinalName` includes the names that it starts.
    pub(super) fn name_range(view: &Element) -> impl Iterator<Item = Self> {
        let name = |test| Self::Any(Property::field("DisplayName"), test);
        let is = |relation, text| name(Test::Compare(relation, Value::Text(fold_case(text))));
        let first = view.attribute_named("InitialName").map(|text| is(&[Greater, Equal], text));
        let last = view.attribute_named("FinalName").map(|text| {
            Self::Or(vec![
                is(&[Less], text),
                name(Pattern::test(text, Mode::Prefixed, Folding::Case)),
            ])
        });
        first.into_iter().chain(last)
    }

    /// Translates a query string for the folders that have no full-text index.
    pub(super) fn of_query_string(filter: &EmailFilter) -> Result<Self> {
        let all = |filters: &[EmailFilter]| -> Result<Vec<_>> {
            filters.iter().map(Self::of_query_string).collect()
        };
        let is = |name, relation: Relation, value| {
            Self::Any(Property::field(name), Test::Compare(relation, value))
        };
        let number = |value: u64| Value::Integer(value.cast_signed());
        Ok(match filter {
            EmailFilter::And(filters) => Self::And(all(filters)?),
            EmailFilter::Or(filters) => Self::Or(all(filters)?),
            EmailFilter::Not(filters) => Self::Or(all(filters)?).negated(),
            EmailFilter::FullText(field, text) => Self::of_words(*field, text),
            EmailFilter::Before(time) => is("DateTimeReceived", &[Less], number(time.seconds())),
            EmailFilter::After(time) => {
                is("DateTimeReceived", &[Greater, Equal], number(time.seconds()))
            }
            EmailFilter::MaxSize(size) => is("Size", &[Less], number(*size)),
            EmailFilter::MinSize(size) => is("Size", &[Greater, Equal], number(*size)),
            EmailFilter::HasAttachment => is("HasAttachments", &[Equal], number(1)),
            EmailFilter::HasKeyword(Keyword::Word(keyword)) => {
                let state =
                    MessageState { keywords: vec![keyword.clone()], ..MessageState::default() };
                is("Categories", &[Equal], Value::Text(fold_case(&state.categories().concat())))
            }
            _ => return Err(ONLY_FOR_MAIL),
        })
    }

    fn of_words(field: TextField, text: &str) -> Self {
        let fields: &[&str] = match field {
            TextField::Text => SEARCHED,
            TextField::Subject => &["Subject"],
            TextField::Body => &["Body"],
            TextField::From => &["Organizer"],
            TextField::To => &["RequiredAttendees"],
            TextField::Cc => &["OptionalAttendees"],
            TextField::Bcc => &["Resources"],
            TextField::FileName => &["Attachments"],
        };
        let in_any_field = |word: &str| {
            let test = || Pattern::test(word, Mode::PrefixOnWords, Folding::CaseAndAccents);
            Self::Or(fields.iter().map(|name| Self::Any(Property::field(name), test())).collect())
        };
        Self::And(text.replace('"', " ").split_whitespace().map(in_any_field).collect())
    }

    /// Adds the properties that [`Self::matches`] needs.
    pub(super) fn add_to(&self, shape: &mut Shape) {
        match self {
            Self::And(all) | Self::Or(all) => all.iter().for_each(|one| one.add_to(shape)),
            Self::Not(inner) => inner.add_to(shape),
            Self::Any(property, _) => shape.add(property.path.clone()),
            Self::Between(left, _, right) => {
                shape.add(left.path.clone());
                shape.add(right.path.clone());
            }
        }
    }

    pub(super) fn matches(&self, element: &Xml) -> bool {
        match self {
            Self::And(all) => all.iter().all(|one| one.matches(element)),
            Self::Or(all) => all.iter().any(|one| one.matches(element)),
            Self::Not(inner) => !inner.matches(element),
            Self::Any(property, test) => {
                property.texts(element).into_iter().any(|text| test.passes(property.kind, text))
            }
            Self::Between(left, relation, right) => {
                let values = left.first_value(element).zip(right.first_value(element));
                values.is_some_and(|(left, right)| holds(&left, relation, &right))
            }
        }
    }
}
