//! Ambiguous name resolution, `(anr=text)`, as Active Directory implements it
//! (MS-ADTS §3.1.1.3.1.3.5).

use ldap3_proto::proto::{LdapFilter, LdapSubstringFilter};
use posthouse_directory::name::search_form;

use crate::{filter::CompiledFilter, filter_item::compile_item, octets, tree::DirectoryTree};

/// Returns the normalised search text if the filter is an ANR item.
pub(crate) fn anr_value(filter: &LdapFilter) -> Option<String> {
    let (name, text) = match filter {
        LdapFilter::Equality(name, text) | LdapFilter::Approx(name, text) => (name, text),
        LdapFilter::Substring(
            name,
            LdapSubstringFilter { initial: Some(text), any, final_: None },
        ) if any.is_empty() => (name, text),
        _ => return None,
    };
    (name.eq_ignore_ascii_case("anr") || name == "1.2.840.113556.1.4.1208")
        .then(|| search_form(&octets::latin1_fallback(text)))
}

/// The maximum number of words that are considered when splitting a name.
const MAX_WORDS: usize = 8;

/// Expands an ANR search into a filter for entries whose name or address starts with the text. Text
/// with several words is also split into a given name prefix and a surname prefix, in both orders.
/// A leading `=` requests exact matches.
pub(crate) fn expand_anr(text: &str, tree: &DirectoryTree) -> CompiledFilter {
    let (text, exact) = match text.strip_prefix('=') {
        Some(text) => (text.trim_start(), true),
        None => (text, false),
    };
    let term = |name: &str, text: &str| {
        let (name, text) = (name.to_owned(), text.to_owned());
        let prefix = |text| LdapSubstringFilter { initial: Some(text), ..Default::default() };
        compile_item(
            &match exact {
                true => LdapFilter::Equality(name, text),
                false => LdapFilter::Substring(name, prefix(text)),
            },
            tree,
        )
    };
    if text.is_empty() {
        return CompiledFilter::Undefined;
    }
    let mut any: Vec<CompiledFilter> =
        ["cn", "displayName", "givenName", "sn", "mail", "uid", "mailNickname"]
            .iter()
            .map(|name| term(name, text))
            .collect();
    for (space, _) in text.match_indices(' ').take(MAX_WORDS - 1) {
        let (first, second) = (&text[..space], &text[space + 1..]);
        for (given, surname) in [(first, second), (second, first)] {
            any.push(CompiledFilter::And(vec![term("givenName", given), term("sn", surname)]));
        }
    }
    CompiledFilter::Or(any)
}
