//! Templates with placeholders such as `{name}`. Braces that do not enclose a name are literal text.

/// Splits the text after an opening brace into the placeholder's name and the remainder.
fn split_name(text: &str) -> Option<(&str, &str)> {
    let is_name =
        |name: &str| !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || c == '_');
    text.split_once('}').filter(|(name, _)| is_name(name))
}

/// Returns the names of the placeholders in `template`.
pub(crate) fn placeholders(template: &str) -> impl Iterator<Item = &str> {
    template.split('{').skip(1).filter_map(|piece| Some(split_name(piece)?.0))
}

/// Replaces each placeholder for which `value` returns a text. The inserted texts are not searched
/// for placeholders.
pub(crate) fn fill<'v>(template: &str, value: impl Fn(&str) -> Option<&'v str>) -> String {
    let mut pieces = template.split('{');
    let mut filled = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        match split_name(piece).and_then(|(name, rest)| Some((value(name)?, rest))) {
            Some((value, rest)) => filled.extend([value, rest]),
            None => filled.extend(["{", piece]),
        }
    }
    filled
}

/// Lists placeholders for an error message.
pub(crate) fn list<'n>(names: impl Iterator<Item = &'n str>) -> String {
    names.map(|name| format!("{{{name}}}")).collect::<Vec<_>>().join(", ")
}
