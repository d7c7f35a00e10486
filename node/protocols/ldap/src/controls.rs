//! Parses request controls and builds response controls.

use ldap3_proto::proto::LdapResultCode as Code;
use ldap3_proto::{control::LdapControl, proto::LdapFilter};

use crate::{
    ber::{self, BerReader, check_limits},
    codec::{Operation, RawControl, decode_filter},
};

/// Paged results (RFC 2696).
pub(crate) const PAGED: &str = "1.2.840.113556.1.4.319";
/// Server-side sorting (RFC 2891).
pub(crate) const SORT: &str = "1.2.840.113556.1.4.473";
const SORT_RESULT: &str = "1.2.840.113556.1.4.474";
/// Virtual list view (draft-ietf-ldapext-ldapv3-vlv).
pub(crate) const VLV: &str = "2.16.840.1.113730.3.4.9";
const VLV_RESULT: &str = "2.16.840.1.113730.3.4.10";
/// Matched values (RFC 3876).
pub(crate) const MATCHED_VALUES: &str = "1.2.826.0.1.3344810.2.3";
/// ManageDsaIT (RFC 3296). It has no effect, because this server has no referrals.
pub(crate) const MANAGE_DSA_IT: &str = "2.16.840.1.113730.3.4.2";

/// Active Directory controls that request the default behaviour of this server: no referrals
/// (LDAP_SERVER_DOMAIN_SCOPE_OID, LDAP_SERVER_SEARCH_OPTIONS_OID) and ranged retrieval
/// (LDAP_SERVER_RANGE_OPTION_OID).
const IMPLICIT_AD_CONTROLS: [&str; 3] =
    ["1.2.840.113556.1.4.1339", "1.2.840.113556.1.4.1340", "1.2.840.113556.1.4.802"];

/// A supported control.
struct ControlSpec {
    oid: &'static str,
    /// Whether the control applies only to searches.
    search_only: bool,
    /// Whether the control requires a bind. Unauthenticated clients see only the root DSE and must
    /// not be able to put load on the server.
    requires_bind: bool,
    parse: fn(&mut RequestControls, &[u8]) -> Option<()>,
}

const SPECS: &[ControlSpec] = &[
    ControlSpec {
        oid: PAGED,
        search_only: true,
        requires_bind: false,
        parse: RequestControls::parse_paged,
    },
    ControlSpec {
        oid: SORT,
        search_only: true,
        requires_bind: true,
        parse: RequestControls::parse_sort,
    },
    ControlSpec {
        oid: VLV,
        search_only: true,
        requires_bind: true,
        parse: RequestControls::parse_vlv,
    },
    ControlSpec {
        oid: MATCHED_VALUES,
        search_only: true,
        requires_bind: false,
        parse: RequestControls::parse_matched_values,
    },
    ControlSpec {
        oid: MANAGE_DSA_IT,
        search_only: false,
        requires_bind: false,
        parse: |_, _| Some(()),
    },
    implicit_control(IMPLICIT_AD_CONTROLS[0]),
    implicit_control(IMPLICIT_AD_CONTROLS[1]),
    implicit_control(IMPLICIT_AD_CONTROLS[2]),
];

const fn implicit_control(oid: &'static str) -> ControlSpec {
    ControlSpec { oid, search_only: true, requires_bind: false, parse: |_, _| Some(()) }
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
pub(crate) struct PagedResults {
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
pub(crate) enum VlvTarget {
    /// A 1-based offset relative to the client's estimate of the list size. A `count` of 0 means
    /// that the client has no estimate.
    Offset { offset: u32, count: u32 },
    /// The first entry whose primary sort key is greater than or equal to this value.
    Value(String),
}

/// A virtual list view (VLV) request: the target, and the number of entries before and after it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct VlvRequest {
    pub(crate) before: u32,
    pub(crate) after: u32,
    pub(crate) target: VlvTarget,
}

/// The parsed controls of one request.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct RequestControls {
    pub(crate) paged: Option<PagedResults>,
    pub(crate) sort: Vec<SortKey>,
    /// Whether the search must fail if the results cannot be sorted.
    pub(crate) sort_is_critical: bool,
    pub(crate) vlv: Option<VlvRequest>,
    pub(crate) matched_values: Option<Vec<LdapFilter>>,
}

/// The result code and message with which a request is rejected because of its controls.
pub(crate) type ControlError = (Code, &'static str);

impl RequestControls {
    /// Parses the controls of a request. A control that is unsupported, does not apply to the
    /// operation or requires a bind is ignored unless it is critical (RFC 4511 §4.1.11).
    pub(crate) fn parse(
        raw: &[RawControl],
        operation: Operation,
        is_bound: bool,
    ) -> Result<Self, ControlError> {
        let mut controls = Self::default();
        for (at, control) in raw.iter().enumerate() {
            let spec = SPECS.iter().find(|spec| spec.oid == control.oid);
            let spec = spec.filter(|spec| operation == Operation::Search || !spec.search_only);
            let spec = spec.filter(|spec| is_bound || !spec.requires_bind);
            let Some(spec) = spec else {
                if control.critical {
                    let text = "a critical control is not supported";
                    return Err((Code::UnavailableCriticalExtension, text));
                }
                continue;
            };
            if raw.iter().take(at).any(|other| other.oid == control.oid) {
                return Err((Code::ProtocolError, "duplicate control"));
            }
            let value = control.value.as_deref().unwrap_or_default();
            if check_limits(value).is_err() || (spec.parse)(&mut controls, value).is_none() {
                return Err((Code::ProtocolError, "malformed control"));
            }
            controls.sort_is_critical |= spec.oid == SORT && control.critical;
        }
        match controls {
            Self { paged: Some(_), vlv: Some(_), .. } => Err((
                Code::UnwillingToPerform,
                "paged results and virtual list view cannot be combined",
            )),
            controls if controls.sort.len() > MAX_SORT_KEYS => {
                Err((Code::UnwillingToPerform, "too many sort keys"))
            }
            controls => Ok(controls),
        }
    }

    fn parse_paged(&mut self, value: &[u8]) -> Option<()> {
        let mut reader = BerReader::from_element(value, 0x30)?;
        let size = usize::try_from(reader.integer(0x02)?).ok()?;
        let cookie = reader.take(0x04)?.to_vec();
        self.paged = Some(PagedResults { size, cookie });
        reader.is_empty().then_some(())
    }

    fn parse_sort(&mut self, value: &[u8]) -> Option<()> {
        let mut keys = BerReader::from_element(value, 0x30)?;
        while !keys.is_empty() {
            let mut key = BerReader::new(keys.take(0x30)?);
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

    fn parse_vlv(&mut self, value: &[u8]) -> Option<()> {
        let mut reader = BerReader::from_element(value, 0x30)?;
        let number = |elements: &mut BerReader<'_>| u32::try_from(elements.integer(0x02)?).ok();
        let (before, after) = (number(&mut reader)?, number(&mut reader)?);
        let target = match reader.take(0xA0) {
            Some(by_offset) => {
                let mut by_offset = BerReader::new(by_offset);
                VlvTarget::Offset {
                    offset: number(&mut by_offset)?,
                    count: number(&mut by_offset)?,
                }
            }
            None => VlvTarget::Value(reader.text(0x81).filter(|text| text.len() <= MAX_ASSERTION)?),
        };
        // The context ID is ignored, because cached lists are identified by the search parameters.
        let _context = reader.take(0x04);
        self.vlv = Some(VlvRequest { before, after, target });
        reader.is_empty().then_some(())
    }

    fn parse_matched_values(&mut self, value: &[u8]) -> Option<()> {
        let mut reader = BerReader::from_element(value, 0x30)?;
        let mut items = Vec::new();
        while !reader.is_empty() {
            let item = reader.take_any()?;
            // AND, OR and NOT are not simple filter items.
            let simple = item.first().is_some_and(|tag| !matches!(tag, 0xA0..=0xA2));
            if !simple || items.len() >= MAX_VALUE_ITEMS {
                return None;
            }
            items.push(decode_filter(item)?);
        }
        self.matched_values = (!items.is_empty()).then_some(items);
        self.matched_values.as_ref().map(|_| ())
    }
}

fn control(oid: &str, value: Vec<u8>) -> LdapControl {
    LdapControl::Unknown { oid: oid.to_owned(), criticality: false, value: Some(value) }
}

/// Builds the paged results response control. An empty cookie marks the last page.
pub(crate) fn paged_result(cookie: Vec<u8>) -> LdapControl {
    LdapControl::SimplePagedResults { size: 0, cookie }
}

/// The reason why results cannot be sorted (RFC 2891 §1.2).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SortError {
    NoSuchAttribute(String),
    /// The ordering rule is unknown or does not apply to this attribute.
    InappropriateMatching(String),
}

/// Builds the sort response control.
pub(crate) fn sort_result(sorted: &Result<(), SortError>) -> LdapControl {
    let (code, attribute) = match sorted {
        Ok(()) => (0, None),
        Err(SortError::NoSuchAttribute(name)) => (16, Some(name)),
        Err(SortError::InappropriateMatching(name)) => (18, Some(name)),
    };
    let attribute = attribute.map(|name| ber::encode(0x80, name.as_bytes())).unwrap_or_default();
    control(SORT_RESULT, ber::encode(0x30, &[ber::encode_integer(0x0A, code), attribute].concat()))
}

/// The reason why a VLV request failed (draft-ietf-ldapext-ldapv3-vlv-09 §6.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum VlvError {
    /// The results cannot be sorted as requested.
    InappropriateMatching,
    SortControlMissing,
    /// The offset is 0, but offsets start at 1.
    OffsetRange,
    /// There are more results than a list can hold.
    AdminLimit,
}

impl VlvError {
    fn code(self) -> u32 {
        match self {
            Self::AdminLimit => 11,
            Self::InappropriateMatching => 18,
            Self::SortControlMissing => 60,
            Self::OffsetRange => 61,
        }
    }

    /// Returns the diagnostic message.
    pub(crate) fn message(self) -> &'static str {
        match self {
            Self::AdminLimit => "too many entries for a virtual list view",
            Self::InappropriateMatching => "unsupported sort order",
            Self::SortControlMissing => "a virtual list view requires a sort control",
            Self::OffsetRange => "the offset must be at least 1",
        }
    }
}

/// Builds the VLV response control from the target position and the total number of entries.
pub(crate) fn vlv_result(view: Result<(u32, u32), VlvError>) -> LdapControl {
    let (position, count, code) = match view {
        Ok((position, count)) => (position, count, 0),
        Err(error) => (0, 0, error.code()),
    };
    let parts = [
        ber::encode_integer(0x02, position),
        ber::encode_integer(0x02, count),
        ber::encode_integer(0x0A, code),
    ];
    control(VLV_RESULT, ber::encode(0x30, &parts.concat()))
}

#[cfg(test)]
mod tests;
