//! A configurable NTLM client that can produce valid and invalid messages.

use rc4::StreamCipher;

use crate::verify::ntlm::{
    NegotiateFlags,
    av_pairs::tests::extended,
    crypto::{self, Key},
    message::SIGNATURE,
    text::utf16,
};

/// Whether and how a MIC is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MicMode {
    /// The MIC is announced and correct.
    Valid,
    /// The MIC is announced and all zeros.
    Zero,
    /// The MIC is announced, but the message has no room for it.
    Missing,
    /// The MIC is neither announced nor sent, as with old clients.
    Unannounced,
}

/// The behaviour of the test client.
#[derive(Clone, Debug)]
pub(crate) struct TestClient {
    pub(crate) user: String,
    pub(crate) domain: String,
    pub(crate) password: String,
    pub(crate) flags: NegotiateFlags,
    /// MsvAvChannelBindings.
    pub(crate) binding: Option<[u8; 16]>,
    /// MsvAvTargetName.
    pub(crate) target: Option<&'static str>,
    pub(crate) mic: MicMode,
    /// The FILETIME to send.
    pub(crate) time: Option<u64>,
    pub(crate) negotiate: Vec<u8>,
}

/// An AUTHENTICATE message and the resulting session key.
pub(crate) struct AuthenticateMessage {
    pub(crate) message: Vec<u8>,
    pub(crate) key: Key,
    pub(crate) flags: NegotiateFlags,
}

/// The fields of a CHALLENGE.
pub(crate) struct ParsedChallenge {
    pub(crate) challenge: [u8; 8],
    pub(crate) flags: NegotiateFlags,
    pub(crate) info: Vec<u8>,
}

pub(crate) fn parse_challenge(challenge: &[u8]) -> ParsedChallenge {
    let u16_at = |at: usize| usize::from(u16::from_le_bytes([challenge[at], challenge[at + 1]]));
    let u32_at = |at: usize| u32::from_le_bytes(challenge[at..at + 4].try_into().unwrap());
    let offset = u32_at(44) as usize;
    ParsedChallenge {
        challenge: challenge[24..32].try_into().unwrap(),
        flags: NegotiateFlags(u32_at(20)),
        info: challenge[offset..offset + u16_at(40)].to_vec(),
    }
}

impl TestClient {
    /// Creates a client that behaves correctly.
    pub(crate) fn new(user: &str, domain: &str, password: &str) -> Self {
        let flags = NegotiateFlags(0xe208_8297);
        let mut negotiate = SIGNATURE.to_vec();
        negotiate.extend(1u32.to_le_bytes());
        negotiate.extend(flags.0.to_le_bytes());
        negotiate.extend([0; 24]);
        Self {
            user: user.to_owned(),
            domain: domain.to_owned(),
            password: password.to_owned(),
            flags,
            binding: None,
            target: None,
            mic: MicMode::Valid,
            time: None,
            negotiate,
        }
    }

    /// Returns the NTLMv2 response to a challenge, and its session base key.
    pub(crate) fn response(&self, parsed: &ParsedChallenge) -> (Vec<u8>, Key) {
        let announced = if self.mic == MicMode::Unannounced { 0u32 } else { 2 };
        let announced = announced.to_le_bytes();
        let target = self.target.map(super::super::text::utf16);
        let mut pairs: Vec<(u16, &[u8])> = Vec::from_iter(target.as_deref().map(|it| (9, it)));
        if self.mic != MicMode::Unannounced {
            pairs.push((6, &announced));
        }
        if let Some(binding) = &self.binding {
            pairs.push((10, binding));
        }
        let info = extended(&parsed.info, &pairs);
        // The server's timestamp is its last pair before the terminator.
        let end = parsed.info.len() - 4;
        let time =
            self.time.map_or(parsed.info[end - 8..end].to_vec(), |t| t.to_le_bytes().to_vec());
        let temp =
            [&[1, 1, 0, 0, 0, 0, 0, 0], time.as_slice(), &[0xaa; 8], &[0; 4], &info, &[0; 4]]
                .concat();
        let hash = crypto::nt_hash(&self.password);
        let key = crypto::response_key(&hash, &self.user, &self.domain);
        let proof = crypto::hmac_md5(&key, &[&parsed.challenge, &temp]);
        let base = Key::new(crypto::hmac_md5(&key, &[&proof]));
        ([proof.to_vec(), temp].concat(), base)
    }

    /// Builds the AUTHENTICATE for a CHALLENGE.
    pub(crate) fn authenticate(&self, challenge: &[u8]) -> AuthenticateMessage {
        let (response, base) = self.response(&parse_challenge(challenge));
        self.with_response(challenge, &[0; 24], &response, &base)
    }

    /// Builds an AUTHENTICATE with the given LM and NT responses.
    pub(crate) fn with_response(
        &self,
        challenge: &[u8],
        lm: &[u8],
        nt: &[u8],
        base: &Key,
    ) -> AuthenticateMessage {
        let flags = NegotiateFlags(self.flags.0 & parse_challenge(challenge).flags.0);
        let exported = Key::new([0x55; 16]);
        let mut encrypted = *exported;
        crypto::rc4(base).apply_keystream(&mut encrypted);
        let exchange = flags.has(NegotiateFlags::KEY_EXCHANGE);
        let sent: &[u8] = if exchange { &encrypted } else { &[] };
        let key = if exchange { exported } else { base.clone() };
        let text = |text: &str| match flags.has(NegotiateFlags::UNICODE) {
            true => utf16(text),
            false => text.as_bytes().to_vec(),
        };
        let (domain, user) = (text(&self.domain), text(&self.user));
        let head = if self.mic == MicMode::Missing { 72 } else { 88 };
        let mut out = SIGNATURE.to_vec();
        out.extend(3u32.to_le_bytes());
        let mut payload = Vec::new();
        for part in [lm, nt, &domain, &user, &text("WS"), sent] {
            out.extend((part.len() as u16).to_le_bytes());
            out.extend((part.len() as u16).to_le_bytes());
            out.extend((head + payload.len() as u32).to_le_bytes());
            payload.extend_from_slice(part);
        }
        out.extend(flags.0.to_le_bytes());
        out.resize(head as usize, 0);
        out.extend(payload);
        if self.mic == MicMode::Valid {
            let mic = crypto::hmac_md5(&key, &[&self.negotiate, challenge, &out]);
            out[72..88].copy_from_slice(&mic);
        }
        AuthenticateMessage { message: out, key, flags }
    }
}
