//! An NTLMv2 client (MS-NLMP) with a MIC and without key exchange.

use anyhow::{Context, Result};
use hmac::{Hmac, KeyInit, Mac};
use md4::{Digest, Md4};
use md5::Md5;

use super::SaslClient;

/// The negotiate flags: Unicode, NTLM, extended session security, target info, 128 bits, always
/// sign and request target.
const FLAGS: u32 = 0x2088_8205;
const SIGNATURE: &[u8] = b"NTLMSSP\0";
const HEADER: usize = 88;
const MIC: std::ops::Range<usize> = 72..88;
const AV_END: u16 = 0;
const AV_FLAGS: u16 = 6;
const AV_TIMESTAMP: u16 = 7;
const AV_BINDING: u16 = 10;

/// The client side of one exchange.
pub struct Ntlm {
    /// The domain, which is empty for a local user.
    pub domain: String,
    pub name: String,
    pub password: String,
    /// The tls-server-end-point data, if channel binding is used.
    pub binding: Option<Vec<u8>>,
    negotiate: Vec<u8>,
}

impl Ntlm {
    pub fn new(domain: &str, name: &str, password: &str, binding: Option<Vec<u8>>) -> Self {
        let mut negotiate = [SIGNATURE, &1u32.to_le_bytes(), &FLAGS.to_le_bytes()].concat();
        negotiate.extend([0; 16]);
        let (domain, name, password) = (domain.into(), name.into(), password.into());
        Self { domain, name, password, binding, negotiate }
    }
}

impl SaslClient for Ntlm {
    fn initial_response(&mut self) -> Result<Option<Vec<u8>>> {
        Ok(Some(self.negotiate.clone()))
    }

    fn respond(&mut self, challenge: &[u8]) -> Result<Vec<u8>> {
        let nonce = challenge.get(24..32).context("a short CHALLENGE")?;
        let pairs = pairs(security_buffer(challenge, 40).context("no target info")?)?;
        let time = pairs.iter().find(|(id, _)| *id == AV_TIMESTAMP).context("no time")?.1.clone();
        let mut info: Vec<(u16, Vec<u8>)> = pairs;
        info.push((AV_FLAGS, 2u32.to_le_bytes().to_vec()));
        info.extend(self.binding.as_deref().map(|data| (AV_BINDING, binding(data))));
        let info: Vec<u8> = info.iter().flat_map(|(id, value)| av(*id, value)).collect();
        let info = [info, av(AV_END, &[])].concat();
        let temp =
            [&[1, 1, 0, 0, 0, 0, 0, 0], time.as_slice(), &[7; 8], &[0; 4], &info, &[0; 4]].concat();
        let nt_hash = Md4::digest(utf16(&self.password));
        let name = utf16(&(self.name.to_uppercase() + &self.domain));
        let key = hmac_md5(&nt_hash, &[&name]);
        let proof = hmac_md5(&key, &[nonce, &temp]);
        let base = hmac_md5(&key, &[&proof]);
        let mut out = [SIGNATURE, &3u32.to_le_bytes()].concat();
        let mut payload = Vec::new();
        let response = [proof.as_slice(), &temp].concat();
        let (domain, user) = (utf16(&self.domain), utf16(&self.name));
        for part in [&[0; 24][..], &response, &domain, &user, &utf16("CLIENT"), &[]] {
            let length = u16::try_from(part.len())?.to_le_bytes();
            out.extend([length, length].concat());
            out.extend(u32::try_from(HEADER + payload.len())?.to_le_bytes());
            payload.extend_from_slice(part);
        }
        out.extend(FLAGS.to_le_bytes());
        out.resize(HEADER, 0);
        out.extend(payload);
        let mic = hmac_md5(&base, &[&self.negotiate, challenge, &out]);
        out[MIC].copy_from_slice(&mic);
        Ok(out)
    }
}

fn utf16(text: &str) -> Vec<u8> {
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

fn hmac_md5(key: &[u8], parts: &[&[u8]]) -> [u8; 16] {
    let mut block = [0; 64];
    block[..key.len()].copy_from_slice(key);
    let mut mac = Hmac::<Md5>::new(&block.into());
    parts.iter().for_each(|part| mac.update(part));
    mac.finalize().into_bytes().into()
}

/// Returns the MD5 hash of a gss_channel_bindings_struct without addresses (MS-NLMP §2.2.2.1).
fn binding(end_point: &[u8]) -> Vec<u8> {
    let data = [b"tls-server-end-point:", end_point].concat();
    let length = (data.len() as u32).to_le_bytes();
    Md5::digest([&[0; 16][..], &length, &data].concat()).to_vec()
}

fn av(id: u16, value: &[u8]) -> Vec<u8> {
    [&id.to_le_bytes(), &(value.len() as u16).to_le_bytes(), value].concat()
}

fn u16_at(bytes: &[u8], at: usize) -> Option<u16> {
    Some(u16::from_le_bytes(bytes.get(at..at + 2)?.try_into().ok()?))
}

fn security_buffer(message: &[u8], at: usize) -> Option<&[u8]> {
    let length = usize::from(u16_at(message, at)?);
    let offset = u32::from_le_bytes(message.get(at + 4..at + 8)?.try_into().ok()?) as usize;
    message.get(offset..offset + length)
}

fn pairs(mut info: &[u8]) -> Result<Vec<(u16, Vec<u8>)>> {
    let mut all = Vec::new();
    loop {
        let id = u16_at(info, 0).context("target info without end")?;
        let length = usize::from(u16_at(info, 2).context("target info without end")?);
        if id == AV_END {
            return Ok(all);
        }
        all.push((id, info.get(4..4 + length).context("a short pair")?.to_vec()));
        info = info.get(4 + length..).unwrap_or_default();
    }
}
