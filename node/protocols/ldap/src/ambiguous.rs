//! `(anr=text)`: what Active Directory makes of a name that somebody types (MS-ADTS §3.1.1.3.1.3.5).

use ldap3_proto::proto::{LdapFilter, LdapSubstringFilter};
use posthouse_directory::name::search_form;

use crate::{
    compile::{Filter, single},
    octets,
    tree::Tree,
};

/// The text, if it is such an item.
pub(crate) fn ambiguous(filter: &LdapFilter) -> Option<String> {
    let (name, text) = match filter {
        LdapFilter::Equality(name, text) | LdapFilter::Approx(name, text) => (name, text),
        LdapFilter::Substring(
            name,
            LdapSubstringFilter { initial: Some(text), any, final_: None },
        ) if any.is_empty() => (name, text),
        _ => return None,
    };
    (name.eq_ignore_ascii_case("anr") || name == "1.2.840.113556.1.4.1208")
        .then(|| search_form(&octets::as_text(text)))
}

/// Most words of a name that are taken apart.
const MAX_WORDS: usize = 8;

/// Those whose name or address begins with the text; of several words, whose given name begins with the first ones and the
/// surname with the others, or the other way round. After a further `=` the whole must be equal.
pub(crate) fn names_of(text: &str, tree: &Tree) -> Filter {
    let (text, whole) = match text.strip_prefix('=') {
        Some(text) => (text.trim_start(), true),
        None => (text, false),
    };
    let is = |name: &str, text: &str| {
        let (name, text) = (name.to_owned(), text.to_owned());
        let begins = |text| LdapSubstringFilter { initial: Some(text), ..Default::default() };
        single(
            &match whole {
                true => LdapFilter::Equality(name, text),
                false => LdapFilter::Substring(name, begins(text)),
            },
            tree,
        )
    };
    if text.is_empty() {
        return Filter::Undefined;
    }
    let mut any: Vec<Filter> =
        ["cn", "displayName", "givenName", "sn", "mail", "uid", "mailNickname"]
            .iter()
            .map(|name| is(name, text))
            .collect();
    for (space, _) in text.match_indices(' ').take(MAX_WORDS - 1) {
        let (first, second) = (&text[..space], &text[space + 1..]);
        for (given, surname) in [(first, second), (second, first)] {
            any.push(Filter::And(vec![is("givenName", given), is("sn", surname)]));
        }
    }
    Filter::Or(any)
}
