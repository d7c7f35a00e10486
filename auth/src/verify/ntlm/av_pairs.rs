//! Attribute-value (AV) pairs, which carry names, the timestamp and flags in the CHALLENGE and the
//! client's response (MS-NLMP §2.2.2.1).

/// The maximum number of pairs that are parsed. The specification defines ten.
const MAX_PAIRS: usize = 32;

const EOL: u16 = 0;
const NB_COMPUTER_NAME: u16 = 1;
const NB_DOMAIN_NAME: u16 = 2;
const DNS_COMPUTER_NAME: u16 = 3;
const DNS_DOMAIN_NAME: u16 = 4;
const FLAGS: u16 = 6;
const TIMESTAMP: u16 = 7;
const TARGET_NAME: u16 = 9;
const CHANNEL_BINDINGS: u16 = 10;

/// The MsvAvFlags bit which indicates that the client sends a message integrity code (MIC).
const FLAG_MIC: u32 = 2;

/// The server's names in the target information.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct TargetNames {
    /// The NetBIOS name of the machine account.
    pub(crate) nb_computer: String,
    /// The NetBIOS name of the domain. A domain controller rejects correct passwords if this is not
    /// its own domain.
    pub(crate) nb_domain: String,
    pub(crate) dns_computer: String,
    pub(crate) dns_domain: String,
    /// Whether this machine is a member of that domain.
    pub(crate) member: bool,
}

impl TargetNames {
    /// Returns the names of a server that is not a domain member.
    pub(crate) fn standalone(host: &str) -> Self {
        // NetBIOS names are limited to 15 characters.
        let short: String = host.split('.').next().unwrap_or(host).chars().take(15).collect();
        let domain = host.split_once('.').map_or("", |(_, domain)| domain);
        Self {
            nb_computer: short.to_uppercase(),
            nb_domain: short.to_uppercase(),
            dns_computer: host.to_owned(),
            dns_domain: domain.to_owned(),
            member: false,
        }
    }

    /// Encodes the target information of a CHALLENGE. The timestamp prompts the client to send a
    /// MIC (MS-NLMP §3.1.5.1.2).
    pub(crate) fn target_info(&self, filetime: u64) -> Vec<u8> {
        let mut out = Vec::new();
        for (id, name) in [
            (NB_DOMAIN_NAME, &self.nb_domain),
            (NB_COMPUTER_NAME, &self.nb_computer),
            (DNS_DOMAIN_NAME, &self.dns_domain),
            (DNS_COMPUTER_NAME, &self.dns_computer),
        ] {
            if !name.is_empty() {
                put(&mut out, id, &super::text::utf16(name));
            }
        }
        put(&mut out, TIMESTAMP, &filetime.to_le_bytes());
        put(&mut out, EOL, &[]);
        out
    }
}

fn put(out: &mut Vec<u8>, id: u16, value: &[u8]) {
    // The names come from the directory and the settings, and are far below this limit.
    let Ok(length) = u16::try_from(value.len()) else { return };
    out.extend(id.to_le_bytes());
    out.extend(length.to_le_bytes());
    out.extend(value);
}

/// The AV pairs in a CHALLENGE or in a client's response.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AvPairs<'a>(&'a [u8]);

impl<'a> AvPairs<'a> {
    /// Validates the pairs. Returns `None` if a pair is truncated or duplicated, or if the
    /// terminator is missing.
    pub(crate) fn parse(bytes: &'a [u8]) -> Option<Self> {
        let mut seen = Vec::new();
        let mut rest = bytes;
        for _ in 0..MAX_PAIRS {
            let ((id, _), after) = pair(rest)?;
            if id == EOL {
                return Some(Self(bytes));
            }
            if seen.contains(&id) {
                return None;
            }
            seen.push(id);
            rest = after;
        }
        None
    }

    fn get(&self, wanted: u16) -> Option<&'a [u8]> {
        let mut rest = self.0;
        loop {
            let ((id, value), after) = pair(rest)?;
            match id {
                EOL => return None,
                id if id == wanted => return Some(value),
                _ => rest = after,
            }
        }
    }

    /// Returns whether the client echoed all of the server's pairs unchanged, which shows that it
    /// responded to this CHALLENGE.
    pub(crate) fn contains_all(&self, ours: &[u8]) -> bool {
        let mut rest = ours;
        loop {
            match pair(rest) {
                Some(((EOL, _), _)) => return true,
                Some(((id, value), after)) if self.get(id) == Some(value) => rest = after,
                _ => return false,
            }
        }
    }

    pub(crate) fn timestamp(&self) -> Option<&'a [u8]> {
        self.get(TIMESTAMP).filter(|time| time.len() == 8)
    }

    /// Encodes the pairs of a response to a CHALLENGE with these pairs. It announces a MIC.
    pub(crate) fn for_response(&self, channel_binding: &[u8; 16], service: &str) -> Vec<u8> {
        let mut out = Vec::new();
        let mut rest = self.0;
        while let Some(((id, value), after)) = pair(rest).filter(|((id, _), _)| *id != EOL) {
            if ![FLAGS, TARGET_NAME, CHANNEL_BINDINGS].contains(&id) {
                put(&mut out, id, value);
            }
            rest = after;
        }
        let flags = self.get(FLAGS).and_then(|value| value.first_chunk().copied());
        put(&mut out, FLAGS, &(flags.map_or(0, u32::from_le_bytes) | FLAG_MIC).to_le_bytes());
        put(&mut out, CHANNEL_BINDINGS, channel_binding);
        put(&mut out, TARGET_NAME, &super::text::utf16(service));
        put(&mut out, EOL, &[]);
        out
    }

    /// Returns whether the client announces a MIC.
    pub(crate) fn announces_mic(&self) -> bool {
        self.get(FLAGS)
            .and_then(|value| value.first_chunk::<4>())
            .is_some_and(|value| u32::from_le_bytes(*value) & FLAG_MIC != 0)
    }

    /// Returns the service principal name that the client meant to authenticate to.
    pub(crate) fn target_name(&self) -> Option<String> {
        let units = self.get(TARGET_NAME)?.as_chunks::<2>().0.iter();
        Some(String::from_utf16_lossy(&Vec::from_iter(units.map(|it| u16::from_le_bytes(*it)))))
    }

    /// Returns the MD5 hash of the client's channel bindings. An all-zero value means that there
    /// are none.
    pub(crate) fn channel_bindings(&self) -> Option<&'a [u8]> {
        self.get(CHANNEL_BINDINGS).filter(|hash| hash.iter().any(|byte| *byte != 0))
    }
}

/// One pair and the remaining bytes.
type AvPair<'a> = ((u16, &'a [u8]), &'a [u8]);

fn pair(bytes: &[u8]) -> Option<AvPair<'_>> {
    let (&[a, b, c, d], rest) = bytes.split_first_chunk::<4>()?;
    let (value, after) = rest.split_at_checked(usize::from(u16::from_le_bytes([c, d])))?;
    Some(((u16::from_le_bytes([a, b]), value), after))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn info(pairs: &[(u16, &[u8])]) -> Vec<u8> {
        let mut out = Vec::new();
        pairs.iter().for_each(|(id, value)| put(&mut out, *id, value));
        put(&mut out, EOL, &[]);
        out
    }

    /// Appends a client's pairs to the server's.
    pub(crate) fn extended(ours: &[u8], pairs: &[(u16, &[u8])]) -> Vec<u8> {
        let mut out = ours[..ours.len() - 4].to_vec();
        out.extend(info(pairs));
        out
    }

    #[test]
    fn truncated_or_duplicate_pairs_are_rejected() {
        for (bytes, valid) in [
            (info(&[]), true),
            (info(&[(1, b"A\0"), (7, b"12345678")]), true),
            (info(&[(1, b"A\0"), (1, b"B\0")]), false),
            (b"".to_vec(), false),
            (b"\x01\0\x02\0A\0".to_vec(), false), // The terminator is missing.
            (b"\x01\0\x09\0A\0\0\0\0\0".to_vec(), false), // The length exceeds the buffer.
            (b"\x01\0\xff\xff".to_vec(), false),
            ((0..40).flat_map(|id: u16| [id as u8 + 1, 0, 0, 0]).collect(), false),
        ] {
            assert_eq!(AvPairs::parse(&bytes).is_some(), valid, "{}", bytes.escape_ascii());
        }
    }

    #[test]
    fn response_must_echo_target_info() {
        let names = TargetNames::standalone("mail.example.test");
        let ours = names.target_info(7);
        let flags = 2u32.to_le_bytes();
        let back = extended(&ours, &[(FLAGS, &flags), (CHANNEL_BINDINGS, &[0; 16])]);
        let pairs = AvPairs::parse(&back).unwrap();
        assert!(pairs.contains_all(&ours) && pairs.announces_mic());
        assert_eq!(pairs.channel_bindings(), None);
        let other = TargetNames::standalone("other.example.test");
        for mismatched in [other.target_info(7), names.target_info(8), info(&[])] {
            assert!(!AvPairs::parse(&mismatched).unwrap().contains_all(&ours));
        }
        assert!(!AvPairs::parse(&info(&[])).unwrap().announces_mic());
    }

    #[test]
    fn a_long_host_name_becomes_a_netbios_name() {
        let names = TargetNames::standalone("a-very-long-name-of-a-host.example.test");
        assert_eq!(names.nb_computer, "A-VERY-LONG-NAM");
        assert_eq!(names.dns_domain, "example.test");
    }
}
