//! Derives index terms from a filter, so that the directory's index narrows the candidates before
//! the filter is evaluated.

use posthouse_directory::{AccountId, name::search_form};

use crate::{
    filter::{Assertion, CompiledFilter},
    schema::{AttributeSpec, KindSet},
};

/// The prefix of an address in `proxyAddresses`.
const SMTP_PREFIX: &str = "smtp:";
const MAX_INDEX_TERMS: usize = 64;

/// Search terms for the directory's index. Every entry that can match the filter has at least one
/// of these terms.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum IndexTerms {
    /// Substrings of a name, an address or a telephone number.
    Texts(Vec<String>),
    /// Complete addresses.
    Addresses(Vec<String>),
    /// A single account.
    Account(AccountId),
    /// No account can match.
    NoMatch,
}

impl IndexTerms {
    /// Estimates how selective the terms are. An address selects one account, and a long substring
    /// selects few.
    fn selectivity(&self) -> usize {
        match self {
            Self::Texts(texts) => texts.iter().map(String::len).min().unwrap_or(0),
            Self::Addresses(_) | Self::Account(_) | Self::NoMatch => usize::MAX,
        }
    }

    /// Returns terms that cover both alternatives, or `None` if one index query cannot.
    fn union(self, other: Self) -> Option<Self> {
        Some(match (self, other) {
            (Self::NoMatch, other) | (other, Self::NoMatch) => other,
            (Self::Account(a), Self::Account(b)) if a == b => Self::Account(a),
            (Self::Account(_), _) | (_, Self::Account(_)) => return None,
            (Self::Addresses(a), Self::Addresses(b)) => Self::Addresses([a, b].concat()),
            (Self::Texts(a) | Self::Addresses(a), Self::Texts(b) | Self::Addresses(b)) => {
                Self::Texts([a, b].concat())
            }
        })
    }

    fn len(&self) -> usize {
        match self {
            Self::Texts(all) | Self::Addresses(all) => all.len(),
            Self::Account(_) => 1,
            Self::NoMatch => 0,
        }
    }
}

impl CompiledFilter {
    /// Returns whether the filter tests only names, addresses, telephone numbers and object
    /// classes, which are short values stored in the entry itself.
    pub(crate) fn is_cheap(&self) -> bool {
        match self {
            Self::And(parts) | Self::Or(parts) => parts.iter().all(Self::is_cheap),
            Self::Not(inner) => inner.is_cheap(),
            Self::Item(spec, _) => spec.indexed || spec.identifies_entry(),
            Self::Kinds(_) | Self::Undefined => true,
            Self::Mapped(..) | Self::AnyAttribute(..) | Self::WithDn(_) => false,
        }
    }

    /// Returns the index terms, or `None` if a full scan is needed.
    pub(crate) fn index_terms(&self) -> Option<IndexTerms> {
        match self {
            Self::And(all) => {
                all.iter().filter_map(Self::index_terms).max_by_key(IndexTerms::selectivity)
            }
            Self::Or(any) => {
                let mut each = any.iter().map(Self::index_terms);
                let terms = each.try_fold(IndexTerms::NoMatch, |all, one| all.union(one?))?;
                (terms.len() <= MAX_INDEX_TERMS).then_some(terms)
            }
            Self::Item(spec, test) => test.index_terms(spec),
            // An undefined item is never true, so no account matches. This arm is never reached
            // below a `Not`, because a `Not` yields no terms and its operand is not examined.
            Self::Undefined => Some(IndexTerms::NoMatch),
            Self::Kinds(kinds) if kinds.intersection(KindSet::ACCOUNTS) == KindSet::NONE => {
                Some(IndexTerms::NoMatch)
            }
            Self::Kinds(_)
            | Self::Not(_)
            | Self::Mapped(..)
            | Self::AnyAttribute(..)
            | Self::WithDn(_) => None,
        }
    }
}

impl Assertion {
    fn index_terms(&self, spec: &AttributeSpec) -> Option<IndexTerms> {
        let text = |text: &str| Some(IndexTerms::Texts(vec![text.trim().to_owned()]));
        let text = |term: &str| text(term).filter(|_| !term.trim().is_empty());
        match (spec.name(), self) {
            (_, Self::Account(id)) if spec.identifies_entry() => Some(IndexTerms::Account(*id)),
            ("mail", Self::Equal(address)) => Some(IndexTerms::Addresses(vec![address.clone()])),
            ("proxyAddresses", Self::Equal(address)) => {
                Some(match address.strip_prefix(SMTP_PREFIX) {
                    Some(address) => IndexTerms::Addresses(vec![address.to_owned()]),
                    None => IndexTerms::NoMatch,
                })
            }
            ("proxyAddresses", Self::Substrings(Some(first), ..)) => {
                first.strip_prefix(SMTP_PREFIX).and_then(text)
            }
            ("proxyAddresses", _) => None,
            // Only the part before the `@` is looked up in the index, because the domain of a login
            // name may differ from the domains of the user's addresses.
            ("uid" | "sAMAccountName" | "userPrincipalName", _) => {
                text(self.longest_term()?.split('@').next().unwrap_or_default())
            }
            _ if spec.indexed => text(&self.longest_term()?),
            _ => None,
        }
    }

    fn longest_term(&self) -> Option<String> {
        let longest = |pieces: &mut dyn Iterator<Item = &String>| {
            pieces.map(|p| p.trim()).max_by_key(|p| p.len()).map(str::to_owned)
        };
        match self {
            Self::Equal(value) => Some(value.clone()),
            Self::Number(number, _) => Some(number.index_text().to_owned()),
            Self::Exact(value) => Some(search_form(value)),
            Self::Substrings(first, any, last) => longest(&mut first.iter().chain(any).chain(last)),
            Self::Approximate(words) => longest(&mut words.iter()),
            Self::Present
            | Self::GreaterOrEqual(_)
            | Self::LessOrEqual(_)
            | Self::Account(_)
            | Self::OneOf(_)
            | Self::Bits { .. } => None,
        }
    }
}
