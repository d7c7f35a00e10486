//! The client side of an NTLMv2 exchange (MS-NLMP §3.1.5), for signing in to other servers over
//! TLS. It negotiates neither signing nor sealing.

use rustls_pki_types::CertificateDer;
use zeroize::Zeroizing;

use super::{
    NegotiateFlags,
    av_pairs::AvPairs,
    crypto::{self, Key},
    message::{self, Challenge},
    text::utf16,
};

const FLAGS: NegotiateFlags = NegotiateFlags(
    NegotiateFlags::UNICODE.0
        | NegotiateFlags::REQUEST_TARGET.0
        | NegotiateFlags::NTLM.0
        | NegotiateFlags::ALWAYS_SIGN.0
        | NegotiateFlags::EXTENDED_SESSION_SECURITY.0
        | NegotiateFlags::VERSION.0
        | NegotiateFlags::KEY_128.0
        | NegotiateFlags::KEY_56.0,
);

/// The service to which a response is bound, so that it cannot be relayed to another one. Windows
/// calls this Extended Protection.
pub struct NtlmTarget<'a> {
    /// The service principal name, such as `HTTP/mail.example.com`.
    pub service: &'a str,
    /// The server's TLS certificate in DER form.
    pub certificate: &'a [u8],
}

/// The credentials with which this server signs in to another one.
pub struct NtlmClient {
    user: String,
    domain: String,
    response_key: Key,
}

impl NtlmClient {
    /// `name` is `DOMAIN\user` or a user principal name.
    pub fn new(name: &str, password: &str) -> Self {
        let (domain, user) = name.split_once('\\').unwrap_or(("", name));
        let response_key = crypto::response_key(&crypto::nt_hash(password), user, domain);
        Self { user: user.to_owned(), domain: domain.to_owned(), response_key }
    }

    /// Returns the NEGOTIATE message.
    pub fn negotiate() -> Vec<u8> {
        message::negotiate(FLAGS)
    }

    /// Returns the AUTHENTICATE message for a CHALLENGE. Returns `None` if the challenge is
    /// malformed, or lacks the timestamp that all supported versions of Windows send.
    pub fn authenticate(&self, challenge: &[u8], target: &NtlmTarget<'_>) -> Option<Vec<u8>> {
        let parsed = Challenge::parse(challenge)?;
        let pairs = AvPairs::parse(parsed.info)?;
        let end_point = crate::tls::end_point(&CertificateDer::from(target.certificate));
        let info = pairs.for_response(&crypto::channel_binding(&end_point), target.service);
        let nonce: [u8; 8] = rand::random();
        let version = [1, 1, 0, 0, 0, 0, 0, 0];
        let temp = [&version[..], pairs.timestamp()?, &nonce, &[0; 4], &info, &[0; 4]].concat();
        let proof = crypto::hmac_md5(&self.response_key, &[&parsed.challenge, &temp]);
        let session_key = Zeroizing::new(crypto::hmac_md5(&self.response_key, &[&proof]));
        let response = [&proof[..], &temp].concat();
        let flags = NegotiateFlags(FLAGS.0 & parsed.flags.0).with(NegotiateFlags::UNICODE);
        let mut out =
            message::authenticate(flags, &response, &utf16(&self.domain), &utf16(&self.user))?;
        let mic = crypto::hmac_md5(&session_key, &[&Self::negotiate(), challenge, &out]);
        out.get_mut(message::MIC)?.copy_from_slice(&mic);
        Some(out)
    }
}

#[cfg(test)]
mod tests {
    use posthouse_cluster::Timestamp;

    use super::*;
    use crate::verify::ntlm::{NtlmPolicy, PendingChallenge, TargetNames};

    const NOW: Timestamp = Timestamp(1_800_000_000_000);
    const TARGET: NtlmTarget<'_> = NtlmTarget { service: "HTTP/a.test", certificate: b"server" };

    fn challenge() -> PendingChallenge {
        let names = TargetNames::standalone("mail.example.test");
        PendingChallenge::new(&NtlmClient::negotiate(), &names, [7; 8], NOW).unwrap()
    }

    /// Returns the domain and the user that a server with this certificate accepts.
    fn sign_in(name: &str, password: &str, certificate: &[u8]) -> Option<(String, String)> {
        let pending = challenge();
        let message = NtlmClient::new(name, password).authenticate(pending.message(), &TARGET);
        let end_point = Some(crate::tls::end_point(&CertificateDer::from(certificate)));
        let policy = NtlmPolicy { end_point, require_binding: true, ..NtlmPolicy::lenient() };
        let response = pending.parse_authenticate(&message.unwrap(), &policy, NOW).ok()?;
        let names = (response.domain.clone(), response.user.clone());
        let key = response.verify(&crypto::nt_hash("sécret"))?;
        response.finish(&key).ok().map(|_| names)
    }

    #[test]
    fn the_response_proves_the_password_to_the_bound_server_only() {
        let names = |domain: &str, user: &str| Some((domain.to_owned(), user.to_owned()));
        assert_eq!(sign_in("EXAMPLE\\zoë", "sécret", b"server"), names("EXAMPLE", "zoë"));
        assert_eq!(sign_in("zoe@a.test", "sécret", b"server"), names("", "zoe@a.test"));
        assert_eq!(sign_in("EXAMPLE\\zoë", "wrong", b"server"), None);
        assert_eq!(sign_in("EXAMPLE\\zoë", "sécret", b"another"), None);
    }

    #[test]
    fn a_truncated_challenge_is_refused() {
        let client = NtlmClient::new("anna", "secret");
        let message = challenge().message().to_vec();
        for length in 0..message.len() {
            assert_eq!(client.authenticate(&message[..length], &TARGET), None, "{length}");
        }
    }
}
