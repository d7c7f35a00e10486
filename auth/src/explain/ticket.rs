//! Parses the cleartext fields of a ticket with `kerberos_asn1`.
//!
//! That crate is unmaintained and was not designed for hostile input. It therefore receives only
//! input that the local DER reader has validated: bounded in size, of the expected structure and
//! well formed throughout. Its panics are caught here.

use std::panic::catch_unwind;

use kerberos_asn1::{ApReq, Asn1Object};

use crate::{
    der::Reader,
    prove::{kerberos::token::TicketHead, keytab::Entry},
};

/// The maximum size of an AP-REQ that is explained, in bytes. The ticket of a user in very many
/// groups can reach 48 KiB.
const MAX_AP_REQ: usize = 64 * 1024;
/// The maximum nesting depth of an AP-REQ. A component of the service name is nested in 9 elements.
const MAX_DEPTH: usize = 12;

/// The cleartext fields of a ticket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Seen {
    pub(super) realm: String,
    pub(super) service: Vec<String>,
    pub(super) etype: i64,
    pub(super) kvno: Option<u32>,
}

impl Seen {
    pub(super) fn is_named_by(&self, entry: &Entry) -> bool {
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
pub(super) fn walked(ap_req: &[u8]) -> Option<&[u8]> {
    if ap_req.len() > MAX_AP_REQ {
        return None;
    }
    TicketHead::parse(ap_req)?;
    let whole = Reader(ap_req).next()?.whole;
    Reader(whole).is_sound(MAX_DEPTH).then_some(whole)
}

pub(super) fn parse(ap_req: &[u8]) -> Option<Seen> {
    let ap_req = walked(ap_req)?;
    let parsed = catch_unwind(|| ApReq::parse(ap_req).ok().map(|(_, parsed)| parsed));
    let ticket = parsed.ok()??.ticket;
    Some(Seen {
        realm: ticket.realm,
        service: ticket.sname.name_string,
        etype: i64::from(ticket.enc_part.etype),
        kvno: ticket.enc_part.kvno,
    })
}
