//! Parses the query strings of Exchange (AQS, MS-KQL): words, phrases, restrictions such as
//! `from:anna`, `AND`, `OR`, `NOT` and parentheses.

mod restriction;

use std::{fmt, iter::Peekable, vec};

use posthouse_store::{EmailFilter, TextField};

use self::restriction::Restriction;
use crate::Class;

/// These limits also bound the depth of the recursion.
const MAX_BYTES: usize = 2048;
const MAX_TOKENS: usize = 100;

/// What the meaning of a query depends on.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    /// The class of the folders that are searched.
    pub class: Class,
    /// The user's local time, in seconds since the Unix epoch.
    pub local_now: i64,
    /// Converts the user's local time to an instant.
    pub to_utc: &'a dyn Fn(i64) -> i64,
}

impl Context<'_> {
    /// Returns the context of a search for mail by a client whose time zone is unknown.
    pub fn for_mail(now: i64) -> Self {
        Self { class: Class::Email, local_now: now, to_utc: &std::convert::identity }
    }
}

/// The reason why a query is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueryError {
    TooLong,
    /// The property with this keyword cannot be searched.
    UnsupportedKeyword(&'static str),
    /// The property with this keyword cannot be searched with this operator or for this value.
    UnsupportedValue(&'static str),
}

impl fmt::Display for QueryError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TooLong => f.write_str("the query is too long"),
            Self::UnsupportedKeyword(name) => write!(f, "the keyword `{name}` is not supported"),
            Self::UnsupportedValue(name) => {
                write!(f, "the operator or the value of `{name}` is not supported")
            }
        }
    }
}

/// Converts a query. Users type these texts, so unbalanced quotes and parentheses are accepted, and
/// a word before a colon is text unless it is a keyword.
pub fn parse(text: &str, context: Context<'_>) -> Result<EmailFilter, QueryError> {
    let tokens = Some(text).filter(|text| text.len() <= MAX_BYTES).map(tokenise);
    let tokens = tokens.filter(|tokens| tokens.len() <= MAX_TOKENS).ok_or(QueryError::TooLong)?;
    Parser { tokens: tokens.into_iter().peekable(), context }.expression(Scope::Top)
}

fn tokenise(text: &str) -> Vec<&str> {
    let (mut tokens, mut start, mut is_quoted) = (Vec::new(), 0, false);
    for (at, ch) in text.char_indices() {
        is_quoted ^= ch == '"';
        if !is_quoted && (ch.is_whitespace() || matches!(ch, '(' | ')')) {
            tokens.extend([text.get(start..at), text.get(at..at + ch.len_utf8())]);
            start = at + ch.len_utf8();
        }
    }
    tokens.push(text.get(start..));
    tokens.into_iter().flatten().filter(|token| !token.trim().is_empty()).collect()
}

/// The place of an expression.
#[derive(Clone, Copy)]
enum Scope {
    Top,
    Parentheses,
    /// The values of one property, as in `subject:(a OR b)`.
    Values(Restriction),
}

struct Parser<'a> {
    tokens: Peekable<vec::IntoIter<&'a str>>,
    context: Context<'a>,
}

impl Parser<'_> {
    /// Reads alternatives, each of which is a list of conditions that must all hold.
    fn expression(&mut self, scope: Scope) -> Result<EmailFilter, QueryError> {
        let mut alternatives = Vec::new();
        let mut conditions = Vec::new();
        let mut is_negated = false;
        while let Some(token) = self.tokens.next() {
            match token {
                ")" if !matches!(scope, Scope::Top) => break,
                "NOT" => is_negated = !is_negated,
                // Elsewhere, a single hyphen is the dash of a subject that the user has pasted.
                "-" if matches!(scope, Scope::Values(_)) || self.tokens.peek() == Some(&"(") => {
                    is_negated = !is_negated;
                }
                ")" | "AND" | "+" | "-" => {}
                "OR" => alternatives.push(std::mem::take(&mut conditions)),
                _ => {
                    let operand = token.strip_prefix(['+', '-']).unwrap_or(token);
                    let mut filter = self.operand(operand, scope)?;
                    if std::mem::take(&mut is_negated) != token.starts_with('-') {
                        filter = EmailFilter::Not(vec![filter]);
                    }
                    add(&mut conditions, filter);
                }
            }
        }
        alternatives.push(conditions);
        alternatives.retain(|conditions| !conditions.is_empty());
        if alternatives.is_empty() {
            return Ok(EmailFilter::And(Vec::new()));
        }
        let alternatives = alternatives.into_iter().map(|all| combine(all, EmailFilter::And));
        Ok(combine(alternatives.collect(), EmailFilter::Or))
    }

    fn operand(&mut self, token: &str, scope: Scope) -> Result<EmailFilter, QueryError> {
        match (token, scope) {
            ("(", Scope::Values(_)) => self.expression(scope),
            ("(", _) => self.expression(Scope::Parentheses),
            (_, Scope::Values(restriction)) => self.restricted(restriction, token),
            _ => match Restriction::split(token) {
                Some((restriction, "")) => match self.tokens.next_if(|next| *next != ")") {
                    Some(next) => self.operand(next, Scope::Values(restriction)),
                    None => Ok(full_text(TextField::Text, token)),
                },
                Some((restriction, value)) => self.restricted(restriction, value),
                None => Ok(full_text(TextField::Text, token)),
            },
        }
    }

    fn restricted(
        &mut self,
        restriction: Restriction,
        value: &str,
    ) -> Result<EmailFilter, QueryError> {
        match self.tokens.next_if(|_| restriction.needs_another_word(value)) {
            Some(word) => restriction.filter(&format!("{value} {word}"), self.context),
            None => restriction.filter(value, self.context),
        }
    }
}

/// Joins neighbouring terms for the same field, because the store limits the number of searches.
fn add(conditions: &mut Vec<EmailFilter>, filter: EmailFilter) {
    match (conditions.last_mut(), filter) {
        (Some(EmailFilter::FullText(field, text)), EmailFilter::FullText(next, more))
            if *field == next =>
        {
            text.extend([" ", &more]);
        }
        (_, filter) => conditions.push(filter),
    }
}

fn combine(
    filters: Vec<EmailFilter>,
    operator: fn(Vec<EmailFilter>) -> EmailFilter,
) -> EmailFilter {
    <[EmailFilter; 1]>::try_from(filters).map_or_else(operator, |[only]| only)
}

fn full_text(field: TextField, value: &str) -> EmailFilter {
    // iOS quotes every term. A single word is unquoted, so that it matches as a prefix.
    let value =
        if value.contains(char::is_whitespace) { value } else { value.trim_matches(['"', '*']) };
    EmailFilter::FullText(field, value.to_owned())
}

#[cfg(test)]
mod tests {
    use EmailFilter::{After, And, Before, Not, Or};
    use posthouse_cluster::Timestamp;
    use proptest::prelude::*;

    use super::*;

    /// Wednesday, 11 March 2026, at noon.
    const NOW: i64 = 1_773_230_400;

    #[test]
    fn restrictions_phrases_and_operators_are_translated() {
        let text = |field, value: &str| EmailFilter::FullText(field, value.into());
        let any = |value| text(TextField::Text, value);
        let subject = |value| text(TextField::Subject, value);
        for (query, filter) in [
            ("", And(vec![])),
            ("budget \"next year\" re:x", any("budget \"next year\" re:x")),
            ("to:\"an\" OR \"an\"", Or(vec![text(TextField::To, "an"), any("an")])),
            (
                "(a OR b) AND NOT From:ben",
                And(vec![Or(vec![any("a"), any("b")]), Not(vec![text(TextField::From, "ben")])]),
            ),
            (") a OR (", Or(vec![any("a"), And(vec![])])),
            ("subject:(a OR b) c", And(vec![Or(vec![subject("a"), subject("b")]), any("c")])),
            ("subject:(a - b)", And(vec![subject("a"), Not(vec![subject("b")])])),
            ("a - b +c -d", And(vec![any("a b c"), Not(vec![any("d")])])),
            ("subject: a to:", And(vec![subject("a"), any("to:")])),
        ] {
            assert_eq!(parse(query, Context::for_mail(NOW)), Ok(filter), "{query}");
        }
        for query in ["(".repeat(101), "a".repeat(2049)] {
            assert_eq!(parse(&query, Context::for_mail(NOW)), Err(QueryError::TooLong));
        }
    }

    #[test]
    fn dates_are_days_in_the_time_zone_of_the_user() {
        let context = Context { to_utc: &|local| local - 3600, ..Context::for_mail(NOW) };
        let midnight = |days: i64| Timestamp((NOW - 13 * 3600 + days * 86_400) as u64 * 1000);
        let days = |from, to| And(vec![After(midnight(from)), Before(midnight(to))]);
        for (query, filter) in [
            ("received:today", days(0, 1)),
            ("received=3/10/2026", days(-1, 0)),
            ("received:2026-03-01..yesterday", days(-10, 0)),
            ("Received:last week", days(-9, -2)),
            ("received:\"this month\"", days(-10, 21)),
            ("received:next month", days(21, 51)),
            ("received:last year", days(-434, -69)),
            ("received>today", After(midnight(1))),
            ("received:>=today", After(midnight(0))),
            ("received<today", Before(midnight(0))),
            ("received<=today", Before(midnight(1))),
            ("received<>today", Not(vec![days(0, 1)])),
        ] {
            assert_eq!(parse(query, context), Ok(filter), "{query}");
        }
    }

    proptest! {
        #[test]
        fn tokens_keep_everything_but_white_space(text in "[a-c()\" :ü\u{2003}+-]{0,60}") {
            let visible = |text: &str| text.replace(char::is_whitespace, "");
            prop_assert_eq!(visible(&tokenise(&text).concat()), visible(&text));
            prop_assert!(parse(&text, Context::for_mail(NOW)).is_ok());
        }

        #[test]
        fn any_value_is_translated_or_refused_by_its_keyword(
            keyword in "size|received",
            value in "[:<>=]{1,2}([0-9]{1,20}|[-/ü\"]|\\.\\.|mb|last |year|9999-12-31){1,6}",
        ) {
            if let Err(error) = parse(&format!("{keyword}{value}"), Context::for_mail(NOW)) {
                prop_assert!(matches!(error, QueryError::UnsupportedValue(name) if name == keyword));
            }
        }
    }
}
