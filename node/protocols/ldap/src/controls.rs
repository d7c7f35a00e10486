//! Parses request controls and builds response controls.

use ldap3_proto::proto::LdapResultCode as Code;
use ldap3_proto::{control::LdapControl, proto::LdapFilter};

use crate::{
    ber::{self, Elements, bounded},
    codec::{Operation, RawControl, decode_filter},
};

/// Paged results (RFC 2696).
pub(crate) const PAGED: &str = "1.2.840.113556.1.4.319";
/// Server-side sorting (RFC 2891).
pub(crate) const SORT: &str = "1.2.840.113556.1.4.473";
const SORT_RESULT: &str = "1.2.840.113556.1.4.474";
/// Virtual list view (draft-ietf-ldapext-ldapv3-vlv).
pub(crate) const VIEW: &str = "2.16.840.1.113730.3.4.9";
const VIEW_RESULT: &str = "2.16.840.1.113730.3.4.10";
/// Matched values (RFC 3876).
pub(crate) const MATCHED_VALUES: &str = "1.2.826.0.1.3344810.2.3";
/// ManageDsaIT (RFC 3296). It has no effect, because this server has no referrals.
pub(crate) const MANAGE_DSA_IT: &str = "2.16.840.1.113730.3.4.2";

/// Active Directory controls that request the default behaviour of this server: no referrals
/// (LDAP_SERVER_DOMAIN_SCOPE_OID, LDAP_SERVER_SEARCH_OPTIONS_OID) and ranged retrieval
/// (LDAP_SERVER_RANGE_OPTION_OID).
const GRANTED: [&str; 3] =
    ["1.2.840.113556.1.4.1339", "1.2.840.113556.1.4.1340", "1.2.840.113556.1.4.802"];

/// A supported control.
struct ControlSpec {
    oid: &'static str,
    /// Whether the control applies only to searches.
    only_search: bool,
    /// Whether the control requires a bind. Unauthenticated clients see only the root DSE and must
    /// not cause work.
    only_bound: bool,
    read: fn(&mut Controls, &[u8]) -> Option<()>,
}

const SPECS: &[ControlSpec] = &[
    ControlSpec { oid: PAGED, only_search: true, only_bound: false, read: Controls::read_paged },
    ControlSpec { oid: SORT, only_search: true, only_bound: true, read: Controls::read_sort },
    ControlSpec { oid: VIEW, only_search: true, only_bound: true, read: Controls::read_view },
    ControlSpec {
        oid: MATCHED_VALUES,
        only_search: true,
        only_bound: false,
        read: Controls::read_matched,
    },
    ControlSpec {
        oid: MANAGE_DSA_IT,
        only_search: false,
        only_bound: false,
        read: |_, _| Some(()),
    },
    granted(GRANTED[0]),
    granted(GRANTED[1]),
    granted(GRANTED[2]),
];

const fn granted(oid: &'static str) -> ControlSpec {
    ControlSpec { oid, only_search: true, only_bound: false, read: |_, _| Some(()) }
}

/// Returns the OIDs of the supported controls.
pub(crate) fn supported() -> impl Iterator<Item = &'static str> {
    SPECS.iter().map(|spec| spec.oid)
}

const MAX_SORT_KEYS: usize = 4;
/// The maximum number of items in a matched values filter.
const MAX_VALUE_ITEMS: usize = 64;
/// The maximum length of a VLV assertion value, in bytes.
const MAX_ASSERTION: usize = 1_024;

/// A paged results request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Paged {
    /// The page size. With a cookie, 0 abandons the search. Without a cookie, 0 returns all results
    /// in one page.
    pub(crate) size: usize,
    pub(crate) cookie: Vec<u8>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct SortKey {
    pub(crate) attribute: String,
    pub(crate) rule: Option<String>,
    pub(crate) reverse: bool,
}

/// The target entry of a VLV request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    /// A 1-based offset relative to the client's estimate of the list size. A `count` of 0 means
    /// that the client has no estimate.
    Offset { offset: u32, count: u32 },
    /// The first entry whose primary sort key is greater than or equal to this value.
    Value(String),
}

/// A virtual list view (VLV) request: the target, and the number of entries before and after it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct View {
    pub(crate) before: u32,
    pub(crate) after: u32,
    pub(crate) target: Target,
}

/// The parsed controls of one request.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Controls {
    pub(crate) paged: Option<Paged>,
    pub(crate) sort: Vec<SortKey>,
    /// Whether the search must fail if the results cannot be sorted.
    pub(crate) must_sort: bool,
    pub(crate) view: Option<View>,
    pub(crate) matched: Option<Vec<LdapFilter>>,
}

/// The result code and message with which a request is rejected because of its controls.
pub(crate) type Refusal = (Code, &'static str);

impl Controls {
    /// Parses the controls of a request. A control that is unsupported, does not apply to the
    /// operation or requires a bind is ignored unless it is critical (RFC 4511 §4.1.11).
    pub(crate) fn read(
        raw: &[RawControl],
        operation: Operation,
        is_bound: bool,
    ) -> Result<Self, Refusal> {
        let mut controls = Self::default();
        for (at, control) in raw.iter().enumerate() {
            let spec = SPECS.iter().find(|spec| spec.oid == control.oid);
            let spec = spec.filter(|spec| operation == Operation::Search || !spec.only_search);
            let spec = spec.filter(|spec| is_bound || !spec.only_bound);
            let Some(spec) = spec else {
                if control.critical {
                    let text = "a critical control is not supported";
                    return Err((Code::UnavailableCriticalExtension, text));
                }
                continue;
            };
            if raw.iter().take(at).any(|other| other.oid == control.oid) {
                return Err((Code::ProtocolError, "a control is given twice"));
            }
            let value = control.value.as_deref().unwrap_or_default();
            if bounded(value).is_err() || (spec.read)(&mut controls, value).is_none() {
                return Err((Code::ProtocolError, "a control makes no sense"));
            }
            controls.must_sort |= spec.oid == SORT && control.critical;
        }
        match controls {
            Self { paged: Some(_), view: Some(_), .. } => {
                Err((Code::UnwillingToPerform, "pages and a list view exclude each other"))
            }
            controls if controls.sort.len() > MAX_SORT_KEYS => {
                Err((Code::UnwillingToPerform, "too many keys to sort by"))
            }
            controls => Ok(controls),
        }
    }

    fn read_paged(&mut self, value: &[u8]) -> Option<()> {
        let mut inside = Elements::within(value, 0x30)?;
        let size = usize::try_from(inside.integer(0x02)?).ok()?;
        let cookie = inside.take(0x04)?.to_vec();
        self.paged = Some(Paged { size, cookie });
        inside.is_empty().then_some(())
    }

    fn read_sort(&mut self, value: &[u8]) -> Option<()> {
        let mut keys = Elements::within(value, 0x30)?;
        while !keys.is_empty() {
            let mut key = Elements::new(keys.take(0x30)?);
            let attribute = key.text(0x04)?;
            let rule = key.text(0x80);
            let reverse = key.take(0x81).is_some_and(|value| value != [0]);
            if !key.is_empty() {
                return None;
            }
            self.sort.push(SortKey { attribute, rule, reverse });
        }
        (!self.sort.is_empty()).then_some(())
    }

    fn read_view(&mut self, value: &[u8]) -> Option<()> {
        let mut inside = Elements::within(value, 0x30)?;
        let number = |elements: &mut Elements<'_>| u32::try_from(elements.integer(0x02)?).ok();
        let (before, after) = (number(&mut inside)?, number(&mut inside)?);
        let target = match inside.take(0xA0) {
            Some(place) => {
                let mut place = Elements::new(place);
                Target::Offset { offset: number(&mut place)?, count: number(&mut place)? }
            }
            None => Target::Value(inside.text(0x81).filter(|text| text.len() <= MAX_ASSERTION)?),
        };
        // The context ID is ignored, because cached lists are identified by the search parameters.
        let _context = inside.take(0x04);
        self.view = Some(View { before, after, target });
        inside.is_empty().then_some(())
    }

    fn read_matched(&mut self, value: &[u8]) -> Option<()> {
        let mut inside = Elements::within(value, 0x30)?;
        let mut items = Vec::new();
        while !inside.is_empty() {
            let item = inside.take_any()?;
            // AND, OR and NOT are not simple filter items.
            let simple = item.first().is_some_and(|tag| !matches!(tag, 0xA0..=0xA2));
            if !simple || items.len() >= MAX_VALUE_ITEMS {
                return None;
            }
            items.push(decode_filter(item)?);
        }
        self.matched = (!items.is_empty()).then_some(items);
        self.matched.as_ref().map(|_| ())
    }
}

fn control(oid: &str, value: Vec<u8>) -> LdapControl {
    LdapControl::Unknown { oid: oid.to_owned(), criticality: false, value: Some(value) }
}

/// Builds the paged results response control. An empty cookie marks the last page.
pub(crate) fn page(cookie: Vec<u8>) -> LdapControl {
    LdapControl::SimplePagedResults { size: 0, cookie }
}

/// The reason why results cannot be sorted (RFC 2891 §1.2).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Unsorted {
    Attribute(String),
    /// The ordering rule is unknown or does not apply to this attribute.
    Rule(String),
}

/// Builds the sort response control.
pub(crate) fn sort_result(sorted: &Result<(), Unsorted>) -> LdapControl {
    let (code, attribute) = match sorted {
        Ok(()) => (0, None),
        Err(Unsorted::Attribute(name)) => (16, Some(name)),
        Err(Unsorted::Rule(name)) => (18, Some(name)),
    };
    let attribute = attribute.map(|name| ber::write(0x80, name.as_bytes())).unwrap_or_default();
    control(SORT_RESULT, ber::write(0x30, &[ber::write_integer(0x0A, code), attribute].concat()))
}

/// The reason why a VLV request failed (draft-ietf-ldapext-ldapv3-vlv-09 §6.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NoView {
    /// The results cannot be sorted as requested.
    InappropriateMatching,
    SortControlMissing,
    /// The offset is 0, but offsets start at 1.
    OffsetRange,
    /// There are more results than a list can hold.
    AdminLimit,
}

impl NoView {
    fn code(self) -> u32 {
        match self {
            Self::AdminLimit => 11,
            Self::InappropriateMatching => 18,
            Self::SortControlMissing => 60,
            Self::OffsetRange => 61,
        }
    }

    /// Returns the diagnostic message.
    pub(crate) fn text(self) -> &'static str {
        match self {
            Self::AdminLimit => "there are too many entries for a list view",
            Self::InappropriateMatching => "the list cannot be sorted like that",
            Self::SortControlMissing => "a list view needs a sort control",
            Self::OffsetRange => "positions begin with 1",
        }
    }
}

/// Builds the VLV response control from the target position and the total number of entries.
pub(crate) fn view_result(view: Result<(u32, u32), NoView>) -> LdapControl {
    let (position, count, code) = match view {
        Ok((position, count)) => (position, count, 0),
        Err(error) => (0, 0, error.code()),
    };
    let parts = [
        ber::write_integer(0x02, position),
        ber::write_integer(0x02, count),
        ber::write_integer(0x0A, code),
    ];
    control(VIEW_RESULT, ber::write(0x30, &parts.concat()))
}

#[cfg(test)]
mod tests;
