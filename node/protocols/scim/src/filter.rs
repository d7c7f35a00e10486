//! Filters (RFC 7644 §3.4.2.2) and attribute paths (RFC 7644 §3.10). The operators `eq` and `and`
//! are supported.

use posthouse_directory::name::fold;
use serde_json::Value;

use crate::{
    error::{Result, ScimError},
    schema::{ENTERPRISE_USER, GROUP, MAIL_GROUP, USER},
};

/// The maximum length of a filter or path, in bytes.
const MAX_LEN: usize = 2_048;

/// An attribute name, and the filter that selects some of its values.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Step {
    pub(crate) name: String,
    pub(crate) filter: Filter,
}

/// Conditions that must all hold. An empty filter matches everything.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Filter(pub(crate) Vec<Condition>);

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Condition {
    pub(crate) path: Vec<Step>,
    /// The value to compare with. It is `None` if the path only has to select something, as in
    /// `members[value eq "…"]`.
    pub(crate) value: Option<String>,
}

pub(crate) fn parse_filter(text: &str) -> Result<Filter> {
    parse(text, |parser| parser.filter(true)).ok_or_else(|| {
        let detail = "The filter is invalid. Only the operators eq and and are supported.";
        ScimError::bad_request("invalidFilter", detail)
    })
}

pub(crate) fn parse_path(text: &str) -> Result<Vec<Step>> {
    parse(text, |parser| parser.path(true)).ok_or_else(|| {
        ScimError::bad_request("invalidPath", format!("The path \"{text:.200}\" is invalid."))
    })
}

fn parse<T>(text: &str, rule: impl FnOnce(&mut Parser<'_>) -> Option<T>) -> Option<T> {
    let mut parser = Parser { rest: text.get(..text.len().min(MAX_LEN))?.trim() };
    rule(&mut parser).filter(|_| parser.rest.is_empty() && text.len() <= MAX_LEN)
}

struct Parser<'a> {
    rest: &'a str,
}

impl<'a> Parser<'a> {
    /// Consumes `prefix` if the input starts with it, ignoring case.
    fn eat(&mut self, prefix: &str) -> bool {
        let split = self.rest.split_at_checked(prefix.len());
        let found = split.filter(|(head, _)| head.eq_ignore_ascii_case(prefix));
        found.map(|(_, rest)| self.rest = rest).is_some()
    }

    /// Consumes an operator, which includes its trailing space, and the spaces around it.
    fn operator(&mut self, operator: &str) -> bool {
        self.rest = self.rest.trim_start();
        let found = self.eat(operator);
        self.rest = self.rest.trim_start();
        found
    }

    fn word(&mut self, accepts: impl Fn(char) -> bool) -> Option<&'a str> {
        let (word, rest) =
            self.rest.split_at(self.rest.find(|c| !accepts(c)).unwrap_or(self.rest.len()));
        self.rest = rest;
        (!word.is_empty()).then_some(word)
    }

    /// Parses a filter. Brackets are allowed only at the top level, which bounds the recursion.
    fn filter(&mut self, is_top_level: bool) -> Option<Filter> {
        let mut conditions = Vec::new();
        loop {
            let path = self.path(is_top_level)?;
            let value = match self.operator("eq ") {
                true => Some(self.value()?),
                false if path.last()?.filter.0.is_empty() => return None,
                false => None,
            };
            conditions.push(Condition { path, value });
            if !self.operator("and ") {
                return Some(Filter(conditions));
            }
        }
    }

    /// Parses a JSON string, or a bare word such as `true`.
    fn value(&mut self) -> Option<String> {
        if !self.rest.starts_with('"') {
            return self.word(|c| !c.is_whitespace() && c != ']').map(str::to_owned);
        }
        let mut strings = serde_json::Deserializer::from_str(self.rest).into_iter::<String>();
        let value = strings.next()?.ok()?;
        self.rest = self.rest.get(strings.byte_offset()..)?;
        Some(value)
    }

    fn path(&mut self, is_top_level: bool) -> Option<Vec<Step>> {
        let step = |name: &str| Step { name: name.to_owned(), filter: Filter::default() };
        let is_name = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '$');
        let mut steps = Vec::new();
        // A URN contains dots, so it is recognised before the path is split at them.
        if [USER, GROUP].into_iter().any(|urn| self.eat(urn)) {
            self.eat(":").then_some(())?;
        } else if let Some(urn) = [ENTERPRISE_USER, MAIL_GROUP].into_iter().find(|u| self.eat(u)) {
            steps.push(step(urn));
            if !self.eat(":") && !self.eat(".") {
                return Some(steps);
            }
        }
        loop {
            // Colons occur in the URNs of unknown extensions, whose paths select nothing.
            let mut next = step(self.word(|c| is_name(c) || c == ':')?);
            if is_top_level && self.eat("[") {
                next.filter = self.filter(false)?;
                self.eat("]").then_some(())?;
            }
            steps.push(next);
            if !self.eat(".") {
                return Some(steps);
            }
        }
    }
}

impl Filter {
    pub(crate) fn matches(&self, item: &Value) -> bool {
        self.0.iter().all(|condition| condition.holds(&condition.path, item))
    }
}

impl Condition {
    /// Returns whether one of the values that `path` selects in `item` satisfies the condition.
    fn holds(&self, path: &[Step], item: &Value) -> bool {
        let Some((step, rest)) = path.split_first() else { return self.equals(item) };
        let mut fields = item.as_object().into_iter().flatten();
        let values = match fields.find(|(name, _)| name.eq_ignore_ascii_case(&step.name)) {
            Some((_, Value::Array(values))) => values,
            Some((_, value)) => std::slice::from_ref(value),
            None => return false,
        };
        values.iter().any(|value| step.filter.matches(value) && self.holds(rest, value))
    }

    fn equals(&self, value: &Value) -> bool {
        let Some(wanted) = &self.value else { return true };
        let is_case_exact = || self.path.iter().any(|s| s.name.eq_ignore_ascii_case("externalId"));
        match value.get("value").unwrap_or(value) {
            Value::String(text) if is_case_exact() => text == wanted,
            Value::String(text) => fold(text) == fold(wanted),
            Value::Bool(flag) => wanted.eq_ignore_ascii_case(&flag.to_string()),
            _ => false,
        }
    }
}

/// Checks that no input causes a panic, and that any text is read back from a quoted value.
pub fn fuzz_filter(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let user = serde_json::json!({"active": true, "emails": [{"type": "work", "value": text}]});
    if let Ok(filter) = parse_filter(&text) {
        filter.matches(&user);
    }
    assert!(!parse_path(&text).is_ok_and(|path| path.is_empty()));
    let quoted = format!("emails[type eq \"work\"].value eq {}", Value::from(&*text));
    assert_eq!(parse_filter(&quoted).is_ok_and(|f| f.matches(&user)), quoted.len() <= MAX_LEN);
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};
    use serde_json::json;

    use super::*;

    #[test]
    fn filters_select_by_equality() {
        let user = json!({
            "userName": "Anna@example.test", "externalId": "Ab", "active": true,
            "emails": [{"type": "work", "value": "a@x"}, {"type": "home", "value": "b@x"}],
            ENTERPRISE_USER: {"manager": {"value": "7"}},
        });
        for (text, expected) in [
            (r#"USERNAME Eq "anna@EXAMPLE.test""#, Some(true)),
            (&format!(r#"{USER}:userName eq "anna@example.test""#), Some(true)),
            (&format!(r#"{ENTERPRISE_USER}:manager eq "7" and active eq true"#), Some(true)),
            (r#"externalId eq "ab""#, Some(false)),
            (r#"externalId eq Ab and active eq "False""#, Some(false)),
            (r#"emails[type eq "work"].value eq "a@x""#, Some(true)),
            (r#"emails[type eq "work"].value eq "b@x""#, Some(false)),
            (r#"emails[type eq "home" and value eq "b@x"]"#, Some(true)),
            (r#"urn:other:2.0:User:name eq "x""#, Some(false)),
            (r#"userName co "a""#, None),
            (r#"userName eq "a" or active eq true"#, None),
            (r#"emails[a[b eq "c"]]"#, None),
            (r#"userName eq "a"#, None),
            ("userName", None),
            ("", None),
        ] {
            assert_eq!(parse_filter(text).ok().map(|f| f.matches(&user)), expected, "{text}");
        }
    }

    #[test]
    fn random_input_is_parsed_without_panic_and_values_round_trip() {
        let long = "é".repeat(400);
        let pieces = [
            "emails", "value", " eq ", " and ", "[", "]", ".", ":", "\"", "\\", " ", "ß", "\u{a0}",
            "\0", "true", USER, MAIL_GROUP, &long,
        ];
        let mut random = StdRng::seed_from_u64(7644);
        for _ in 0..5_000 {
            let count = random.random_range(0..12);
            let text: String = (0..count).map(|_| *pieces.choose(&mut random).unwrap()).collect();
            fuzz_filter(text.as_bytes());
        }
    }
}
