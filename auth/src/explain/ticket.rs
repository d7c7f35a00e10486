//! Parses the cleartext fields of a ticket with `kerberos_asn1`.
//!
//! That crate is unmaintained and was not designed for hostile input. It therefore receives only
//! input that our DER reader has validated: bounded in size, of the expected structure and
//! well formed throughout. Its panics are caught here.

use std::panic::catch_unwind;

use kerberos_asn1::{ApReq, Asn1Object};
use posthouse_net::der::Reader;

use crate::verify::{kerberos::token::TicketHeader, keytab::KeytabEntry};

/// The maximum size of an AP-REQ that is explained, in bytes. The ticket of a user in very many
/// groups can reach 48 KiB.
const MAX_AP_REQ_LEN: usize = 64 * 1024;
/// The maximum nesting depth of an AP-REQ. A component of the service name is nested in 9 elements.
const MAX_DEPTH: usize = 12;

/// The cleartext fields of a ticket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct TicketInfo {
    pub(super) realm: String,
    pub(super) service: Vec<String>,
    pub(super) etype: i64,
    pub(super) kvno: Option<u32>,
}

impl TicketInfo {
    pub(super) fn matches_principal(&self, entry: &KeytabEntry) -> bool {
        let same = |(a, b): (&String, &String)| a.eq_ignore_ascii_case(b);
        entry.realm == self.realm
            && entry.name.len() == self.service.len()
            && entry.name.iter().zip(&self.service).all(same)
    }

    /// Returns whether the ticket is encrypted with DES, triple DES or RC4.
    pub(super) fn is_weak(&self) -> bool {
        matches!(self.etype, 1..=16 | 23 | 24)
    }
}

/// Returns the AP-REQ if it is safe to pass to `kerberos_asn1`.
pub(super) fn prevalidate(ap_req: &[u8]) -> Option<&[u8]> {
    if ap_req.len() > MAX_AP_REQ_LEN {
        return None;
    }
    TicketHeader::parse(ap_req)?;
    let whole = Reader(ap_req).any()?.encoded;
    Reader(whole).is_well_formed(MAX_DEPTH).then_some(whole)
}

pub(super) fn parse(ap_req: &[u8]) -> Option<TicketInfo> {
    let ap_req = prevalidate(ap_req)?;
    let parsed = catch_unwind(|| ApReq::parse(ap_req).ok().map(|(_, parsed)| parsed));
    let ticket = parsed.ok()??.ticket;
    Some(TicketInfo {
        realm: ticket.realm,
        service: ticket.sname.name_string,
        etype: i64::from(ticket.enc_part.etype),
        kvno: ticket.enc_part.kvno,
    })
}
