//! Encodes and parses the LDAP ping (MS-ADTS §6.3.3), a single datagram by which a domain
//! controller tells any client the site of the client's address. This module performs no I/O.

use posthouse_net::der::{
    INTEGER, OCTET_STRING, Reader, SEQUENCE, SET, application, context, element, integer,
};

/// The NtVer flags (MS-ADTS §6.3.1.1), which request the extended response with the next closest
/// site.
const NT_VERSION: u32 = 0x02 | 0x04 | 0x10;
/// The length of the fixed fields after the names: NtVersion, LmNtToken and Lm20Token.
const TRAILER_LEN: usize = 8;
/// The length of the fixed fields before the names: Opcode, Sbz, Flags and DomainGuid.
const HEADER_LEN: usize = 24;
/// LOGON_SAM_LOGON_RESPONSE_EX, LOGON_SAM_PAUSE_RESPONSE_EX and LOGON_SAM_USER_UNKNOWN_EX (MS-ADTS §6.3.1.3).
const RESPONSE_OPCODES: std::ops::RangeInclusive<u16> = 23..=25;
/// DS_WRITABLE_FLAG (MS-ADTS §6.3.1.2).
const WRITABLE: u32 = 0x100;
/// The maximum length of a DNS name, in bytes (RFC 1035 §2.3.4).
const MAX_NAME_LEN: usize = 255;

/// A domain controller's response to the ping (MS-ADTS §6.3.1.9).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PingResponse {
    /// The DNS name of the domain.
    pub(crate) domain: String,
    pub(crate) netbios_domain: String,
    /// The DNS name of the domain controller.
    pub(crate) host: String,
    /// The site of the domain controller.
    pub(crate) site: String,
    /// The site of the client. It is empty if no site contains the client's address.
    pub(crate) client_site: String,
    /// The site closest to the client's site. It is empty if unknown.
    pub(crate) next_closest_site: String,
    pub(crate) is_writable: bool,
}

/// Encodes the ping request for a domain.
pub(crate) fn encode_request(domain: &str) -> Vec<u8> {
    let text = |text: &[u8]| element(OCTET_STRING, text);
    let equals =
        |name: &[u8], value: &[u8]| element(context(3), &[text(name), text(value)].concat());
    let version = NT_VERSION.to_le_bytes();
    let conditions = [equals(b"DnsDomain", domain.as_bytes()), equals(b"NtVer", &version)];
    let filter = element(context(0), &conditions.concat());
    let search: [&[u8]; 8] = [
        &[0x04, 0],    // baseObject: the root DSE
        &[0x0a, 1, 0], // scope: baseObject
        &[0x0a, 1, 0], // derefAliases: never
        &[0x02, 1, 0], // sizeLimit: none
        &[0x02, 1, 0], // timeLimit: none
        &[0x01, 1, 0], // typesOnly: false
        &filter,
        &element(SEQUENCE, &text(b"Netlogon")),
    ];
    element(SEQUENCE, &[integer(1), element(application(3), &search.concat())].concat())
}

/// Parses a datagram. Returns `None` if it is not a ping response.
pub(crate) fn parse_response(datagram: &[u8]) -> Option<PingResponse> {
    let mut message = Reader(datagram).expect(SEQUENCE)?;
    let _id = message.expect(INTEGER)?;
    let mut entry = message.expect(application(4))?;
    let _dn = entry.expect(OCTET_STRING)?;
    let mut attribute = entry.expect(SEQUENCE)?.expect(SEQUENCE)?;
    let _name = attribute.expect(OCTET_STRING)?;
    parse_netlogon(attribute.expect(SET)?.expect(OCTET_STRING)?.0)
}

/// Parses the value of the attribute `Netlogon`.
pub(crate) fn parse_netlogon(value: &[u8]) -> Option<PingResponse> {
    let opcode = u16::from_le_bytes(*value.first_chunk::<2>()?);
    let flags = u32::from_le_bytes(*value.get(4..)?.first_chunk::<4>()?);
    let names = value.get(..value.len().checked_sub(TRAILER_LEN)?)?;
    let mut at = HEADER_LEN;
    let mut next = || parse_name(names, &mut at);
    let (_forest, domain, host) = (next()?, next()?, next()?);
    let (netbios_domain, _computer, _user) = (next()?, next()?, next()?);
    let (site, client_site) = (next()?, next()?);
    // Older domain controllers omit this field.
    let next_closest_site = next().unwrap_or_default();
    RESPONSE_OPCODES.contains(&opcode).then_some(PingResponse {
        domain,
        netbios_domain,
        host,
        site,
        client_site,
        next_closest_site,
        is_writable: flags & WRITABLE != 0,
    })
}

/// Parses a DNS name that may use message compression (RFC 1035 §4.1.4).
fn parse_name(bytes: &[u8], at: &mut usize) -> Option<String> {
    let mut name = String::new();
    // Each pointer must point before the previous starting position, which rules out loops.
    let (mut position, mut bound, mut end) = (*at, *at, None);
    loop {
        let length = *bytes.get(position)?;
        match length {
            0 => break,
            1..=0x3f => {
                let label = bytes.get(position + 1..position + 1 + usize::from(length))?;
                if !name.is_empty() {
                    name.push('.');
                }
                name.push_str(std::str::from_utf8(label).ok()?);
                if name.len() > MAX_NAME_LEN {
                    return None;
                }
                position += 1 + usize::from(length);
            }
            0xc0.. => {
                let to = usize::from(length & 0x3f) << 8 | usize::from(*bytes.get(position + 1)?);
                end.get_or_insert(position + 2);
                if to >= bound {
                    return None;
                }
                (position, bound) = (to, to);
            }
            _ => return None,
        }
    }
    *at = end.unwrap_or(position + 1);
    Some(name)
}

#[cfg(test)]
pub(super) mod tests;
