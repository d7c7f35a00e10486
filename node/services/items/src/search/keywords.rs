//! Parses the part of the Keyword Query Language (MS-KQL) that clients send as a query: words,
//! phrases, restrictions such as `from:anna`, `AND`, `OR`, `NOT` and parentheses.

use posthouse_store::{EmailFilter, TextField};

use crate::{ItemError, Result};

/// These limits also bound the depth of the recursion.
const MAX_BYTES: usize = 2048;
const MAX_TOKENS: usize = 100;

const FIELDS: [(&str, TextField); 7] = [
    ("from", TextField::From),
    ("to", TextField::To),
    ("cc", TextField::Cc),
    ("bcc", TextField::Bcc),
    ("subject", TextField::Subject),
    ("body", TextField::Body),
    ("attachment", TextField::FileName),
];

/// Converts a query. Users type these texts, so unbalanced quotes and parentheses are accepted.
pub fn parse(text: &str) -> Result<EmailFilter> {
    let tokens = Some(text).filter(|text| text.len() <= MAX_BYTES).map(tokenise);
    let tokens = tokens.filter(|tokens| tokens.len() <= MAX_TOKENS);
    let tokens = tokens.ok_or_else(|| ItemError::conversion("the query is too long"))?;
    Ok(expression(&mut tokens.into_iter(), false))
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

/// Reads alternatives, each of which is a list of conditions that must all hold.
fn expression<'a>(tokens: &mut impl Iterator<Item = &'a str>, is_nested: bool) -> EmailFilter {
    let (mut alternatives, mut conditions, mut is_negated) = (Vec::new(), Vec::new(), false);
    while let Some(token) = tokens.next() {
        match token {
            ")" if is_nested => break,
            ")" | "AND" => {}
            "NOT" => is_negated = !is_negated,
            "OR" => alternatives.push(std::mem::take(&mut conditions)),
            _ => {
                let filter = if token == "(" { expression(tokens, true) } else { term(token) };
                let is_negated = std::mem::take(&mut is_negated);
                add(
                    &mut conditions,
                    if is_negated { EmailFilter::Not(vec![filter]) } else { filter },
                );
            }
        }
    }
    alternatives.push(conditions);
    alternatives.retain(|conditions| !conditions.is_empty());
    let alternatives: Vec<_> =
        alternatives.into_iter().map(|all| combine(all, EmailFilter::And)).collect();
    if alternatives.is_empty() {
        EmailFilter::And(Vec::new())
    } else {
        combine(alternatives, EmailFilter::Or)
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

fn term(token: &str) -> EmailFilter {
    let restriction = token.split_once(':').and_then(|(name, value)| {
        let (_, field) = FIELDS.iter().find(|(known, _)| known.eq_ignore_ascii_case(name))?;
        Some((*field, value))
    });
    let (field, value) = restriction.unwrap_or((TextField::Text, token));
    // iOS quotes every term. A single word is unquoted, so that it matches as a prefix.
    let value =
        if value.contains(char::is_whitespace) { value } else { value.trim_matches(['"', '*']) };
    EmailFilter::FullText(field, value.to_owned())
}

#[cfg(test)]
mod tests {
    use EmailFilter::{And, Not, Or};
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn restrictions_phrases_and_operators_are_translated() {
        let text = |field, value: &str| EmailFilter::FullText(field, value.into());
        let any = |value| text(TextField::Text, value);
        for (query, filter) in [
            ("", And(vec![])),
            ("budget \"next year\" re:x", any("budget \"next year\" re:x")),
            ("to:\"an\" OR \"an\"", Or(vec![text(TextField::To, "an"), any("an")])),
            (
                "(a OR b) AND NOT From:ben",
                And(vec![Or(vec![any("a"), any("b")]), Not(vec![text(TextField::From, "ben")])]),
            ),
            (") a OR (", Or(vec![any("a"), And(vec![])])),
        ] {
            assert_eq!(parse(query), Ok(filter), "{query}");
        }
        assert!(parse(&"(".repeat(101)).is_err() && parse(&"a".repeat(2049)).is_err());
    }

    proptest! {
        #[test]
        fn tokens_keep_everything_but_white_space(text in "[a-c()\" :ü\u{2003}]{0,60}") {
            let visible = |text: &str| text.replace(char::is_whitespace, "");
            prop_assert_eq!(visible(&tokenise(&text).concat()), visible(&text));
            prop_assert!(parse(&text).is_ok());
        }
    }
}
