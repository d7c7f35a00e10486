//! Derives index terms from a filter, so that the directory's index narrows the candidates before
//! the filter is evaluated.

use posthouse_directory::{AccountId, name::search_form};

use crate::{
    compile::{Filter, Test},
    schema::{AttributeSpec, Kinds},
};

/// The prefix of an address in `proxyAddresses`.
const SMTP: &str = "smtp:";
const MAX_NEEDLES: usize = 64;

/// Terms of which every entry that can match the filter has at least one.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Needles {
    /// Substrings of a name, an address or a telephone number.
    Texts(Vec<String>),
    /// Complete addresses.
    Addresses(Vec<String>),
    /// A single account.
    Account(AccountId),
    /// No account can match.
    Nobody,
}

impl Needles {
    /// Estimates how selective the terms are. An address selects one account, and a long substring
    /// selects few.
    fn strength(&self) -> usize {
        match self {
            Self::Texts(texts) => texts.iter().map(String::len).min().unwrap_or(0),
            Self::Addresses(_) | Self::Account(_) | Self::Nobody => usize::MAX,
        }
    }

    /// Returns terms that cover both alternatives, or `None` if one index query cannot.
    fn or(self, other: Self) -> Option<Self> {
        Some(match (self, other) {
            (Self::Nobody, other) | (other, Self::Nobody) => other,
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
            Self::Nobody => 0,
        }
    }
}

impl Filter {
    /// Returns whether the filter tests only names, addresses, telephone numbers and kinds, which
    /// are short values stored in the entry itself.
    pub(crate) fn is_light(&self) -> bool {
        match self {
            Self::And(parts) | Self::Or(parts) => parts.iter().all(Self::is_light),
            Self::Not(inner) => inner.is_light(),
            Self::Item(spec, _) => spec.searched || spec.is_itself(),
            Self::Kinds(_) | Self::Undefined => true,
            Self::Any(..) | Self::WithDn(_) => false,
        }
    }

    /// Returns the index terms, or `None` if a full scan is needed.
    pub(crate) fn needles(&self) -> Option<Needles> {
        match self {
            Self::And(all) => all.iter().filter_map(Self::needles).max_by_key(Needles::strength),
            Self::Or(any) => {
                let mut each = any.iter().map(Self::needles);
                let needles = each.try_fold(Needles::Nobody, |all, one| all.or(one?))?;
                (needles.len() <= MAX_NEEDLES).then_some(needles)
            }
            Self::Item(spec, test) => test.needles(spec),
            // An undefined item is never true. `Not` does not descend to here, because it yields no
            // terms.
            Self::Undefined => Some(Needles::Nobody),
            Self::Kinds(kinds) if kinds.and(Kinds::ACCOUNTS) == Kinds::NONE => {
                Some(Needles::Nobody)
            }
            Self::Kinds(_) | Self::Not(_) | Self::Any(..) | Self::WithDn(_) => None,
        }
    }
}

impl Test {
    fn needles(&self, spec: &AttributeSpec) -> Option<Needles> {
        let text = |text: &str| Some(Needles::Texts(vec![text.trim().to_owned()]));
        let text = |needle: &str| text(needle).filter(|_| !needle.trim().is_empty());
        match (spec.name(), self) {
            (_, Self::Account(id)) if spec.is_itself() => Some(Needles::Account(*id)),
            ("mail", Self::Equal(address)) => Some(Needles::Addresses(vec![address.clone()])),
            ("proxyAddresses", Self::Equal(address)) => Some(match address.strip_prefix(SMTP) {
                Some(address) => Needles::Addresses(vec![address.to_owned()]),
                None => Needles::Nobody,
            }),
            ("proxyAddresses", Self::Substrings(Some(first), ..)) => {
                first.strip_prefix(SMTP).and_then(text)
            }
            ("proxyAddresses", _) => None,
            // The domain of a login name need not be that of an address.
            ("uid" | "sAMAccountName" | "userPrincipalName", _) => {
                text(self.needle()?.split('@').next().unwrap_or_default())
            }
            _ if spec.searched => text(&self.needle()?),
            _ => None,
        }
    }

    fn needle(&self) -> Option<String> {
        let longest = |pieces: &mut dyn Iterator<Item = &String>| {
            pieces.map(|p| p.trim()).max_by_key(|p| p.len()).map(str::to_owned)
        };
        match self {
            Self::Equal(value) => Some(value.clone()),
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
