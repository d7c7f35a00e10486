//! The predicates of inbox rules (MS-OXWSRULES).

use self::Comparison::{Contains, Is, Over};
use crate::xml::{Element, ElementExt, parse_bool};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparison {
    Contains,
    Is,
    /// The message is larger than this number of KiB.
    Over,
}

/// A comparison of one field of a message with a text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Test {
    /// `body`, `size` or a header field. `to` includes Cc.
    pub field: &'static str,
    pub comparison: Comparison,
    pub text: String,
}

/// The predicates in the order of the schema, each with the fields that it tests.
pub const PREDICATES: [(&str, &[&str], Comparison); 8] = [
    ("ContainsBodyStrings", &["body"], Contains),
    ("ContainsRecipientStrings", &["to"], Contains),
    ("ContainsSenderStrings", &["from"], Contains),
    ("ContainsSubjectOrBodyStrings", &["subject", "body"], Contains),
    ("ContainsSubjectStrings", &["subject"], Contains),
    ("FromAddresses", &["from"], Is),
    ("SentToAddresses", &["to"], Is),
    ("WithinSizeRange", &["size"], Over),
];

/// Returns the children of a rule's conditions, exceptions or actions that have an effect.
pub fn effective<'a>(rule: &'a Element, name: &'static str) -> impl Iterator<Item = &'a Element> {
    rule.list(name).filter(|child| parse_bool(&child.text()) != Some(false))
}

/// Returns the tests of which one must hold for a predicate, or `None` if they cannot express it.
pub fn alternatives(predicate: &Element) -> Option<Vec<Test>> {
    let known = PREDICATES.into_iter().find(|(name, ..)| *name == predicate.local_name());
    let (_, fields, comparison) = known?;
    let mut all = Vec::new();
    for value in predicate.children() {
        let text = match value.local_name() {
            "MaximumSize" => return None,
            "Address" => value.text_of("EmailAddress").unwrap_or_default(),
            _ => value.text().trim().to_owned(),
        };
        all.extend(fields.iter().map(|field| Test { field, comparison, text: text.clone() }));
    }
    Some(all)
}
