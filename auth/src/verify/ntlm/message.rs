//! The wire format of NEGOTIATE, CHALLENGE and AUTHENTICATE (MS-NLMP §2.2.1). Every length is
//! checked against the message size.

use super::{NegotiateFlags, text};

/// The signature at the start of every message.
pub(crate) const SIGNATURE: &[u8; 8] = b"NTLMSSP\0";
/// The maximum message size. The largest response of a user in a large domain is about 2 KiB.
pub(crate) const MAX_MESSAGE_LEN: usize = 16 * 1024;
/// The offset of the payload in a CHALLENGE.
const CHALLENGE_HEADER_LEN: u32 = 56;
/// The length of the fixed part of an AUTHENTICATE without version and MIC.
const AUTHENTICATE_HEADER_LEN: usize = 64;
/// The position of the MIC, if there is one (MS-NLMP §2.2.1.3).
pub(crate) const MIC: std::ops::Range<usize> = 72..88;
/// The VERSION structure (MS-NLMP §2.2.2.10) with NTLMSSP revision 15. The product version is for
/// debugging only and is left zero.
const VERSION: [u8; 8] = [0, 0, 0, 0, 0, 0, 0, 15];

/// Returns the flags of a NEGOTIATE. Its domain and workstation fields are ignored.
pub(crate) fn parse_negotiate(bytes: &[u8]) -> Option<NegotiateFlags> {
    body(bytes, 1)?.u32(12).map(NegotiateFlags)
}

/// Encodes a CHALLENGE.
pub(crate) fn challenge(
    flags: NegotiateFlags,
    challenge: [u8; 8],
    target: &str,
    info: &[u8],
) -> Vec<u8> {
    let target = if flags.has(NegotiateFlags::UNICODE) {
        text::utf16(target)
    } else {
        target.bytes().filter(u8::is_ascii).collect()
    };
    // Both fields are built from the server's names and are far below 64 KiB.
    let length = |bytes: &[u8]| u16::try_from(bytes.len()).unwrap_or(0);
    let mut out = Vec::with_capacity(CHALLENGE_HEADER_LEN as usize + target.len() + info.len());
    let field = |out: &mut Vec<u8>, bytes: &[u8], offset: u32| {
        out.extend(length(bytes).to_le_bytes());
        out.extend(length(bytes).to_le_bytes());
        out.extend(offset.to_le_bytes());
    };
    out.extend(SIGNATURE);
    out.extend(2u32.to_le_bytes());
    field(&mut out, &target, CHALLENGE_HEADER_LEN);
    out.extend(flags.0.to_le_bytes());
    out.extend(challenge);
    out.extend([0; 8]);
    field(&mut out, info, CHALLENGE_HEADER_LEN + u32::from(length(&target)));
    out.extend(VERSION);
    out.extend(target);
    out.extend(info);
    out
}

/// Encodes a NEGOTIATE without a domain and a workstation.
pub(crate) fn negotiate(flags: NegotiateFlags) -> Vec<u8> {
    [&SIGNATURE[..], &1u32.to_le_bytes(), &flags.0.to_le_bytes(), &[0; 16], &VERSION].concat()
}

/// A parsed CHALLENGE message.
pub(crate) struct Challenge<'a> {
    pub(crate) flags: NegotiateFlags,
    pub(crate) challenge: [u8; 8],
    pub(crate) info: &'a [u8],
}

impl<'a> Challenge<'a> {
    pub(crate) fn parse(bytes: &'a [u8]) -> Option<Self> {
        let body = body(bytes, 2)?;
        Some(Self {
            flags: NegotiateFlags(body.u32(20)?),
            challenge: *bytes.get(24..)?.first_chunk()?,
            info: body.field(40)?.1,
        })
    }
}

/// Encodes an AUTHENTICATE whose MIC is zero. Returns `None` if a field is too long.
pub(crate) fn authenticate(
    flags: NegotiateFlags,
    nt_response: &[u8],
    domain: &[u8],
    user: &[u8],
) -> Option<Vec<u8>> {
    let mut out = [&SIGNATURE[..], &3u32.to_le_bytes()].concat();
    let mut payload = Vec::new();
    // The LM response is zero, and there is neither a workstation nor a session key.
    for field in [&[0; 24], nt_response, domain, user, &[], &[]] {
        let length = u16::try_from(field.len()).ok()?.to_le_bytes();
        out.extend([length, length].concat());
        out.extend(u32::try_from(MIC.end + payload.len()).ok()?.to_le_bytes());
        payload.extend_from_slice(field);
    }
    out.extend(flags.0.to_le_bytes());
    out.extend(VERSION);
    out.resize(MIC.end, 0);
    out.extend(payload);
    Some(out)
}

/// A parsed AUTHENTICATE message.
#[derive(Clone, Debug)]
pub(crate) struct Authenticate<'a> {
    pub(crate) flags: NegotiateFlags,
    pub(crate) lm_response: &'a [u8],
    pub(crate) nt_response: &'a [u8],
    pub(crate) domain: String,
    pub(crate) user: String,
    pub(crate) workstation: String,
    pub(crate) session_key: &'a [u8],
    /// The bytes at the MIC's position, or `None` if the payload starts earlier. The AV pairs
    /// indicate whether they are a MIC.
    pub(crate) mic: Option<[u8; 16]>,
}

impl<'a> Authenticate<'a> {
    /// Parses an AUTHENTICATE. Returns `None` if it is another message type, is truncated, or has a
    /// field that overlaps the fixed part.
    pub(crate) fn parse(bytes: &'a [u8], unicode: bool) -> Option<Self> {
        let body = body(bytes, 3)?;
        let read = |bytes| if unicode { text::from_utf16(bytes) } else { text::from_oem(bytes) };
        let fields = [12, 20, 28, 36, 44, 52].map(|at| body.field(at));
        let mut payload = bytes.len();
        for field in &fields {
            let (offset, content) = field.as_ref()?;
            if !content.is_empty() {
                payload = payload.min(*offset);
            }
        }
        if payload < AUTHENTICATE_HEADER_LEN {
            return None;
        }
        let content = |at: usize| fields.get(at)?.as_ref().map(|(_, content)| *content);
        Some(Self {
            flags: NegotiateFlags(body.u32(60)?),
            lm_response: content(0)?,
            nt_response: content(1)?,
            domain: read(content(2)?)?,
            user: read(content(3)?)?,
            workstation: read(content(4)?)?,
            session_key: content(5)?,
            mic: (payload >= MIC.end).then(|| bytes.get(MIC)?.try_into().ok()).flatten(),
        })
    }
}

#[derive(Clone, Copy)]
struct Body<'a>(&'a [u8]);

fn body(bytes: &[u8], kind: u32) -> Option<Body<'_>> {
    let body = Body(bytes);
    let ours = bytes.len() <= MAX_MESSAGE_LEN && bytes.starts_with(SIGNATURE);
    (ours && body.u32(8)? == kind).then_some(body)
}

impl<'a> Body<'a> {
    fn u32(self, at: usize) -> Option<u32> {
        self.0.get(at..)?.first_chunk().map(|bytes| u32::from_le_bytes(*bytes))
    }

    /// Returns the offset and content of a field (MS-NLMP §2.2.1: Len, MaxLen, BufferOffset).
    fn field(self, at: usize) -> Option<(usize, &'a [u8])> {
        let length = self.0.get(at..)?.first_chunk().map(|bytes| u16::from_le_bytes(*bytes))?;
        let length = usize::from(length);
        let offset = usize::try_from(self.u32(at + 4)?).ok()?;
        if length == 0 {
            return Some((offset, &[]));
        }
        Some((offset, self.0.get(offset..offset.checked_add(length)?)?))
    }
}

/// The parts of an NTLMv2 response (MS-NLMP §2.2.2.7 and §2.2.2.8).
#[derive(Clone, Copy, Debug)]
pub(crate) struct NtlmV2Response<'a> {
    pub(crate) proof: &'a [u8; 16],
    /// The data that the proof covers in addition to the server challenge.
    pub(crate) temp: &'a [u8],
    /// The client's FILETIME, or the timestamp copied from the CHALLENGE.
    pub(crate) time: u64,
    pub(crate) pairs: &'a [u8],
}

/// The minimum length of a response: the proof, the fixed part and the AV pair terminator.
pub(crate) const MIN_RESPONSE_LEN: usize = 16 + 28 + 4;

impl<'a> NtlmV2Response<'a> {
    pub(crate) fn parse(bytes: &'a [u8]) -> Option<Self> {
        if bytes.len() < MIN_RESPONSE_LEN {
            return None;
        }
        let (proof, temp) = bytes.split_first_chunk::<16>()?;
        let (head, pairs) = temp.split_first_chunk::<28>()?;
        // RespType and HiRespType must both be 1.
        let [1, 1, _, _, _, _, _, _, time @ ..] = head else { return None };
        let time = u64::from_le_bytes(*time.first_chunk()?);
        Some(Self { proof, temp, time, pairs })
    }
}
