//! Encodes the Netlogon calls that this crate uses, and decodes their responses (MS-NRPC §3.5.4).

use serde::{Deserialize, Serialize};

use crate::{
    crypto::Key,
    ndr::{NdrReader, NdrWriter, utf16le},
};

/// The operation numbers of the calls.
pub(crate) mod opnum {
    pub(crate) const SERVER_REQ_CHALLENGE: u16 = 4;
    pub(crate) const SERVER_AUTHENTICATE3: u16 = 26;
    pub(crate) const LOGON_SAM_LOGON_EX: u16 = 39;
}

/// The NTSTATUS that a controller returns if it does not recognise the secure channel or the
/// secret.
pub(crate) const ACCESS_DENIED: u32 = 0xc000_0022;

/// The secure channel type WorkstationSecureChannel (MS-NRPC §2.2.1.3.13).
const WORKSTATION_SECURE_CHANNEL: u16 = 2;
/// The logon level NetlogonNetworkInformation (MS-NRPC §2.2.1.4.16).
const NETWORK_LOGON_LEVEL: u16 = 2;
/// The validation level NetlogonValidationSamInfo4 (MS-NRPC §2.2.1.4.17). At this level the user
/// session key is protected only by the encryption of the whole message, so it can be read even if
/// the controller has since replaced the channel's session.
const SAM_INFO4: u16 = 6;
/// The negotiate flags that Windows domain members send (MS-NRPC §3.1.4.2).
const NEGOTIATE_FLAGS: u32 = 0x612f_ffff;
/// The flags that the controller must accept: AES and strong keys.
const REQUIRED_FLAGS: u32 = 0x0100_4000;

/// An NTLM network logon for a controller to validate. The LM response is deliberately omitted: a
/// controller accepts a valid LMv2 response as proof of the password, but only the NT response
/// binds the logon to its connection, time and messages.
#[derive(Clone, Serialize, Deserialize)]
pub struct NetworkLogon {
    /// The user name as the client sent it.
    pub user: String,
    /// The domain as the client sent it, which may be empty.
    pub domain: String,
    /// The workstation name that the client reported.
    pub workstation: String,
    /// The server's challenge.
    pub challenge: [u8; 8],
    /// The client's NT challenge response.
    pub nt_response: Vec<u8>,
}

impl NetworkLogon {
    /// The maximum combined size of the strings and the response, in bytes. A request must fit in
    /// one fragment, whose size limit is at least 4 KiB.
    const MAX_SIZE: usize = 3_000;

    /// Returns whether the logon fits in one request. The logons of real clients are less than half
    /// of [`Self::MAX_SIZE`].
    pub fn is_within_size_limit(&self) -> bool {
        let texts = [&self.user, &self.domain, &self.workstation];
        let texts: usize = texts.iter().map(|text| text.encode_utf16().count() * 2).sum();
        texts + self.nt_response.len() <= Self::MAX_SIZE
    }
}

/// The account information that a controller returns for a successful logon.
#[derive(Clone, Serialize, Deserialize)]
pub struct ValidationInfo {
    /// The sAMAccountName.
    pub account: String,
    /// The NetBIOS name of the account's domain.
    pub domain: String,
    /// The flags that describe how the user was authenticated (MS-NRPC §2.2.1.4.11, UserFlags).
    pub user_flags: u32,
    /// The account control flags (MS-SAMR §2.2.1.12).
    pub account_control: u32,
    /// The session base key of the response.
    pub session_key: Key,
    /// The account's SID in binary format, if the controller has sent it.
    pub sid: Option<Vec<u8>>,
}

/// Starts a request with the server name. `None` addresses the server that receives the call.
fn start_request(server: Option<&str>) -> NdrWriter {
    let mut writer = NdrWriter::default();
    match server {
        Some(server) => {
            writer.pointer();
            writer.string(&format!("\\\\{server}"));
        }
        None => writer.u32(0),
    }
    writer
}

pub(crate) fn encode_req_challenge(
    server: Option<&str>,
    computer: &str,
    challenge: &[u8; 8],
) -> Vec<u8> {
    let mut writer = start_request(server);
    writer.string(computer);
    writer.raw(challenge);
    writer.finish()
}

/// Decodes the server challenge, or the NTSTATUS of a failure.
pub(crate) fn decode_challenge(response: &[u8]) -> Option<Result<[u8; 8], u32>> {
    let mut reader = NdrReader::new(response);
    let challenge = reader.array()?;
    Some(check_status(reader.u32()?).map(|()| challenge))
}

pub(crate) fn encode_authenticate(
    server: Option<&str>,
    account: &str,
    computer: &str,
    credential: &[u8; 8],
) -> Vec<u8> {
    let mut writer = start_request(server);
    writer.string(account);
    writer.u16(WORKSTATION_SECURE_CHANNEL);
    writer.string(computer);
    writer.raw(credential);
    writer.u32(NEGOTIATE_FLAGS);
    writer.finish()
}

/// Decodes the server credential, or the NTSTATUS of a failure. Missing required flags are treated
/// as access denied.
pub(crate) fn decode_authenticate(response: &[u8]) -> Option<Result<[u8; 8], u32>> {
    let mut reader = NdrReader::new(response);
    let credential = reader.array()?;
    let (flags, _rid, code) = (reader.u32()?, reader.u32()?, reader.u32()?);
    let supported = flags & REQUIRED_FLAGS == REQUIRED_FLAGS;
    Some(check_status(code).and(if supported { Ok(credential) } else { Err(ACCESS_DENIED) }))
}

pub(crate) fn encode_logon(server: Option<&str>, computer: &str, logon: &NetworkLogon) -> Vec<u8> {
    let mut writer = start_request(server);
    writer.pointer();
    writer.string(computer);
    writer.u16(NETWORK_LOGON_LEVEL);
    // The union starts with its discriminant.
    writer.u16(NETWORK_LOGON_LEVEL);
    writer.pointer();
    // A NETLOGON_NETWORK_INFO structure follows.
    let [domain, user, workstation] =
        [&logon.domain, &logon.user, &logon.workstation].map(|text| utf16le(text));
    writer.string_header(&domain);
    writer.u32(0); // ParameterControl is zero, so logons by machine accounts are not allowed.
    writer.u32(0);
    writer.u32(0);
    writer.string_header(&user);
    writer.string_header(&workstation);
    writer.raw(&logon.challenge);
    writer.string_header(&logon.nt_response);
    writer.string_header(&[]);
    [&domain, &user, &workstation].iter().for_each(|text| writer.string_body(text, 2));
    writer.string_body(&logon.nt_response, 1);
    writer.u16(SAM_INFO4);
    writer.u32(0);
    writer.finish()
}

/// Decodes the validation information, or the NTSTATUS of a failure. Returns `None` if the response
/// is malformed.
pub(crate) fn decode_logon(response: &[u8]) -> Option<Result<ValidationInfo, u32>> {
    // The return value is the last field of the response.
    let code = u32::from_le_bytes(*response.last_chunk()?);
    match check_status(code) {
        Ok(()) => decode_sam_info4(response).map(Ok),
        Err(code) => Some(Err(code)),
    }
}

/// Decodes the response up to the last field that is needed.
fn decode_sam_info4(response: &[u8]) -> Option<ValidationInfo> {
    let mut reader = NdrReader::new(response);
    if reader.u16()? != SAM_INFO4 || !reader.pointer()? {
        return None;
    }
    // The structure ends with twelve strings, most of them reserved.
    read_user_info(&mut reader, 12 * 8)
}

/// Reads the fields that `NETLOGON_VALIDATION_SAM_INFO4` and the PAC's `KERB_VALIDATION_INFO` have in common. `trailer` is the size
/// of the fixed fields that follow them.
pub(crate) fn read_user_info(reader: &mut NdrReader<'_>, trailer: usize) -> Option<ValidationInfo> {
    // The structure starts with six timestamps.
    reader.take(48)?;
    let account = reader.string_header()?;
    let between: [_; 5] = read_array(|| reader.string_header())?;
    // Skips the logon count and the bad password count.
    reader.take(4)?;
    let (rid, _primary_group) = (reader.u32()?, reader.u32()?);
    let groups = usize::try_from(reader.u32()?).ok()?;
    let has_groups = reader.pointer()?;
    let user_flags = reader.u32()?;
    let session_key = Key::new(reader.array()?);
    let server = reader.string_header()?;
    let domain = reader.string_header()?;
    let has_domain_sid = reader.pointer()?;
    reader.take(8)?;
    let account_control = reader.u32()?;
    // Skips the status and counts of failed logons, and the number of extra SIDs.
    reader.take(32)?;
    let has_extra_sids = reader.pointer()?;
    reader.take(trailer)?;

    let account = reader.text(account)?;
    for text in between {
        reader.skip_text(text)?;
    }
    if has_groups {
        reader.u32()?;
        reader.take(groups.checked_mul(8)?)?;
    }
    reader.skip_text(server)?;
    let domain = reader.text(domain)?;
    let domain_sid = if has_domain_sid { Some(reader.sid()?) } else { None };
    let sid = match (rid, domain_sid) {
        // Without a RID, the first extra SID is that of the account (MS-PAC §2.5).
        (0, _) if has_extra_sids => Some(first_extra_sid(reader)?),
        (0, _) | (_, None) => None,
        (rid, Some(domain_sid)) => Some(with_rid(domain_sid, rid)?),
    };
    Some(ValidationInfo { account, domain, user_flags, account_control, session_key, sid })
}

/// Reads an array of pointers to SIDs with their attributes, and returns the first SID.
fn first_extra_sid(reader: &mut NdrReader<'_>) -> Option<Vec<u8>> {
    let others = usize::try_from(reader.u32()?).ok()?.checked_sub(1)?;
    let (present, _attributes) = (reader.pointer()?, reader.u32()?);
    reader.take(others.checked_mul(8)?)?;
    reader.sid().filter(|_| present).map(<[u8]>::to_vec)
}

/// Appends a relative identifier (RID) to the SID of a domain.
fn with_rid(domain_sid: &[u8], rid: u32) -> Option<Vec<u8>> {
    let mut sid = [domain_sid, &rid.to_le_bytes()].concat();
    let count = sid.get_mut(1)?;
    *count = count.checked_add(1)?;
    Some(sid)
}

fn read_array<T: Copy, const N: usize>(mut next: impl FnMut() -> Option<T>) -> Option<[T; N]> {
    let first = next()?;
    let mut all = [first; N];
    for one in all.iter_mut().skip(1) {
        *one = next()?;
    }
    Some(all)
}

/// Converts an NTSTATUS to a result. Any value other than success is an error.
fn check_status(code: u32) -> Result<(), u32> {
    if code == 0 { Ok(()) } else { Err(code) }
}
