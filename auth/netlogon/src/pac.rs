//! Reads the client's security identifier (SID) and password time from the buffers of a Privilege Attribute Certificate (MS-PAC).
//!
//! The caller must have verified the PAC's signature. SIDs are returned in binary format (MS-DTYP §2.4.2.2).

use crate::{messages::read_user_info, ndr::NdrReader};

/// The `S` flag of `UPN_DNS_INFO`: the structure contains the `sAMAccountName` and the SID.
const HAS_SID: u32 = 2;
/// The common header of a little-endian NDR type serialization, version 1 (MS-RPCE §2.2.6.1).
const SERIALIZATION_HEADER: [u8; 4] = [1, 0x10, 8, 0];
/// The Unix epoch in milliseconds since 1601, where a `FILETIME` starts.
const UNIX_EPOCH_MILLIS: u64 = 11_644_473_600_000;

/// Returns the SID in a `UPN_DNS_INFO` buffer (MS-PAC §2.10). Domain controllers without the updates of November 2021 omit it.
pub fn sid_in_upn_dns_info(buffer: &[u8]) -> Option<Vec<u8>> {
    let mut reader = NdrReader::new(buffer);
    // Skips the lengths and offsets of the UPN and the DNS domain name.
    reader.take(8)?;
    if reader.u32()? & HAS_SID == 0 {
        return None;
    }
    // Skips the length and offset of the sAMAccountName.
    reader.take(4)?;
    let (length, offset) = (usize::from(reader.u16()?), usize::from(reader.u16()?));
    buffer.get(offset..offset + length).map(<[u8]>::to_vec)
}

/// Returns the SID in a `KERB_VALIDATION_INFO` buffer (MS-PAC §2.5).
pub fn sid_in_logon_info(buffer: &[u8]) -> Option<Vec<u8>> {
    // The structure ends with three fields that describe resource groups.
    read_user_info(&mut open_logon_info(buffer)?, 12)?.sid
}

/// Returns `PasswordLastSet` of a `KERB_VALIDATION_INFO` buffer, in milliseconds since the Unix
/// epoch, or `None` if it has no such time.
pub fn password_set_in_logon_info(buffer: &[u8]) -> Option<u64> {
    let mut reader = open_logon_info(buffer)?;
    // Skips LogonTime, LogoffTime and KickOffTime.
    reader.take(3 * 8)?;
    (u64::from_le_bytes(reader.array()?) / 10_000).checked_sub(UNIX_EPOCH_MILLIS)
}

fn open_logon_info(buffer: &[u8]) -> Option<NdrReader<'_>> {
    let mut reader = NdrReader::new(buffer);
    let headers: [u8; 16] = reader.array()?;
    (headers.starts_with(&SERIALIZATION_HEADER) && reader.pointer()?).then_some(reader)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::{fake, fuzz, messages};

    // These buffers come from a ticket that the test lab's Samba 4.17 issued for the user with the SID below.
    const SAMBA_LOGON_INFO: &str = "\
        01100800ccccccccc801000000000000000002003a8799081995dd01ffffffffffffff7fffffffffffffff7f\
        166a13071995dd01166a13071995dd01ffffffffffffff7f0a000a0004000200160016000800020000000000\
        0c000200000000001000020000000000140002000000000018000200010000004f0400000102000002000000\
        1c000200200000000000000000000000000000000000000006000800200002000e0010002400020028000200\
        0000000000000000100000000000000000000000000000000000000000000000000000000000000001000000\
        2c00020000000000000000000000000005000000000000000500000061006c0069006300650000000b000000\
        000000000b00000041006c006900630065002000410064006c00650072000000000000000000000000000000\
        0000000000000000000000000000000000000000000000000000000000000000000000000200000001020000\
        0700000061040000070000000400000000000000030000004400430031000000080000000000000007000000\
        4500580041004d0050004c004500000004000000010400000000000515000000c8add8d0338ab83695dd2b7a\
        0100000030000200070000000100000001010000000000120100000000000000";
    const SAMBA_UPN_DNS_INFO: &str = "\
        2a0018001e004800020000000a0068001c0072000000000061006c006900630065004000610064002e006500\
        780061006d0070006c0065002e007400650073007400000000000000410044002e004500580041004d005000\
        4c0045002e005400450053005400000061006c00690063006500010500000000000515000000c8add8d0338a\
        b83695dd2b7a4f0400000000";
    const SAMBA_SUBAUTHORITIES: [u32; 5] = [21, 3_503_861_192, 918_063_667, 2_049_695_125, 1103];

    #[test]
    fn both_buffers_of_a_samba_ticket_yield_the_users_sid() {
        let decode = |hex: &str| -> Vec<u8> {
            let byte = |at: usize| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
            (0..hex.len()).step_by(2).map(byte).collect()
        };
        let mut sid = vec![1, 5, 0, 0, 0, 0, 0, 5];
        sid.extend(SAMBA_SUBAUTHORITIES.into_iter().flat_map(u32::to_le_bytes));
        assert_eq!(sid_in_logon_info(&decode(SAMBA_LOGON_INFO)).as_ref(), Some(&sid));
        assert_eq!(sid_in_upn_dns_info(&decode(SAMBA_UPN_DNS_INFO)), Some(sid));
        assert_eq!(password_set_in_logon_info(&decode(SAMBA_LOGON_INFO)), Some(1_798_276_261_641));
    }

    fn upn_dns_info(flags: u8, sid: &[u8]) -> Vec<u8> {
        let length = u8::try_from(sid.len()).unwrap();
        [&[0; 8][..], &[flags, 0, 0, 0], &[0; 4], &[length, 0, 24, 0], &[0; 4], sid].concat()
    }

    #[test]
    fn upn_dns_info_has_a_sid_only_with_its_flag() {
        let sid = fake::sid(1104);
        let buffer = upn_dns_info(3, &sid);
        assert_eq!(sid_in_upn_dns_info(&buffer), Some(sid.clone()));
        assert_eq!(sid_in_upn_dns_info(&upn_dns_info(1, &sid)), None);
        assert_eq!(sid_in_upn_dns_info(&buffer[..buffer.len() - 1]), None);
    }

    #[test]
    fn the_first_extra_sid_is_the_user_if_there_is_no_rid() {
        assert_eq!(sid_in_logon_info(&fake::logon_info(0, 2)), Some(fake::sid(fake::EXTRA_RID)));
    }

    #[test]
    fn a_netlogon_validation_has_the_sid() {
        let validation = messages::decode_logon(&fake::validation(3)).unwrap().unwrap();
        assert_eq!(validation.sid, Some(fake::sid(fake::ALICE_RID)));
    }

    proptest! {
        #[test]
        fn logon_info_yields_the_domain_sid_and_the_rid(rid in 1..=u32::MAX, groups in 0usize..40) {
            prop_assert_eq!(sid_in_logon_info(&fake::logon_info(rid, groups)), Some(fake::sid(rid)));
        }

        #[test]
        fn damaged_buffers_cause_no_panic(
            which in 0usize..3,
            damage in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..6),
            cut in any::<prop::sample::Index>(),
        ) {
            let mut data = match which {
                0 => upn_dns_info(2, &fake::sid(1104)),
                1 => fake::logon_info(1104, 3),
                _ => fake::logon_info(0, 3),
            };
            for (at, value) in damage {
                let at = at.index(data.len());
                data[at] = value;
            }
            data.truncate(data.len() - cut.index(data.len()) / 4);
            fuzz::parse_response(&data);
        }
    }
}
