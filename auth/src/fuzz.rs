//! Fuzzing entry points. Each panics if an invariant is violated.

use posthouse_cluster::Timestamp;

use crate::{
    AuthError, AuthenticatorResponse, Passkey, PasskeyAssertion, PasskeyRegistration,
    explain::{self, ServiceContext},
    verify::{
        kerberos::token::{GssToken, TicketHeader},
        keytab::Keytab,
        ntlm::{NtlmPolicy, PendingChallenge, TargetNames},
        oidc::jwt::{Jwk, Jwt},
        spnego::{NegTokenInit, NegTokenResp},
    },
};

/// Treats arbitrary bytes as the first token of a login: finds the AP-REQ, parses the ticket's
/// cleartext fields and explains them. Checks that no slice extends beyond the token and that the
/// explanation has no control characters.
pub fn token(data: &[u8]) {
    if let Some(ap_req) = GssToken::parse(data).ap_req() {
        assert!(data.as_ptr_range().contains(&ap_req.as_ptr()) || ap_req.is_empty());
        ticket(ap_req);
    }
    // The input is also tried as a bare AP-REQ, because mutations rarely keep the outer framing
    // valid.
    ticket(data);
}

fn ticket(ap_req: &[u8]) {
    let Some(head) = TicketHeader::parse(ap_req) else { return };
    assert!(head.principal().len() <= ap_req.len());
    let keytab = Keytab::parse(KEYTAB).map(|keytab| keytab.entries).unwrap_or_default();
    let service_ctx =
        ServiceContext { service_names: &["imap"], host: "mail.example.test", keytab: &keytab };
    for reason in [AuthError::NoKey(String::new()), AuthError::WrongService(head.principal())] {
        let explanation = explain::ticket(&reason, Some(ap_req), &service_ctx);
        for sentence in explanation.findings.iter().chain(&explanation.remedies) {
            assert!(!sentence.contains(char::is_control), "{sentence:?}");
        }
    }
}

/// Treats arbitrary bytes as an uploaded keytab. Checks that the filtered copy is a valid keytab
/// without weak keys.
pub fn keytab(data: &[u8]) {
    let Ok(keytab) = Keytab::parse(data) else { return };
    assert!(keytab.file.len() <= data.len());
    for entry in &keytab.entries {
        assert!(!entry.to_string().contains(char::is_control));
    }
    let Ok(again) = Keytab::parse(&keytab.file) else { panic!("what is kept is no keytab") };
    let strong: Vec<_> = keytab.entries.into_iter().filter(|entry| !entry.is_weak()).collect();
    assert_eq!(again.entries, strong);
    assert_eq!(again.file, keytab.file);
}

/// A seed keytab: `imap/mail.example.test@R`, key version 2, AES-256, with an all-zero key.
pub const KEYTAB: &[u8] =
    b"\x05\x02\0\0\0\x3f\0\x02\0\x01R\0\x04imap\0\x11mail.example.test\0\0\0\x01\0\0\0\0\x02\0\x12\0\x10\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\x02";

/// A NEGOTIATE message from a client that offers every option.
pub const NTLM_NEGOTIATE: &[u8] =
    b"NTLMSSP\0\x01\0\0\0\x97\x82\x08\xe2\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0";

/// Treats arbitrary bytes as NTLM messages, with or without SPNEGO. Checks that authentication
/// never succeeds without the password.
pub fn ntlm(data: &[u8]) {
    let inside = NegTokenInit::parse(data).and_then(|init| init.token);
    let inside = inside.or_else(|| NegTokenResp::parse(data).and_then(|answer| answer.token));
    for message in [Some(data), inside].into_iter().flatten() {
        let names = TargetNames::standalone("mail.example.test");
        let issue = |negotiate| PendingChallenge::new(negotiate, &names, [7; 8], Timestamp(0));
        if let Ok(issued) = issue(message) {
            assert!(issued.message().len() < 1024);
        }
        let Ok(issued) = issue(NTLM_NEGOTIATE) else { panic!("a good NEGOTIATE is refused") };
        let rules = NtlmPolicy::lenient();
        if let Ok(answer) = issued.parse_authenticate(message, &rules, Timestamp(0)) {
            assert!(answer.verify(&[9; 16]).is_none());
        }
    }
}

/// A seed token with the header `{"alg":"ES256"}`, no claims and an invalid signature.
pub const JWT: &[u8] = b"eyJhbGciOiJFUzI1NiJ9.e30.AAAA";

/// Treats arbitrary bytes as a JSON Web Token. Checks that it is never accepted without a key, and
/// that the reason has no control characters.
pub fn jwt(data: &[u8]) {
    let result =
        Jwt::parse(&String::from_utf8_lossy(data)).and_then(|jwt| jwt.verify(&[Jwk::default()]));
    assert!(result.is_err_and(|reason| !reason.to_string().contains(char::is_control)));
}

/// Treats arbitrary bytes as each field of a WebAuthn response. Checks that a signature which is
/// shorter than any valid one is never accepted.
pub fn passkey(data: &[u8]) {
    let response = || AuthenticatorResponse {
        credential_id: Vec::new(),
        client_data: data.to_vec(),
        authenticator_data: data.to_vec(),
    };
    assert!(response().challenge("webauthn.get", "mail.example.test").is_err());
    for algorithm in crate::PASSKEY_ALGORITHMS {
        let registration =
            PasskeyRegistration { response: response(), algorithm, public_key: data.to_vec() };
        if let Ok(passkey) = Passkey::new("", "", registration, Timestamp(0)) {
            let signature = data.iter().copied().take(7).collect();
            let assertion = PasskeyAssertion {
                response: response(),
                user_handle: Vec::new(),
                signature,
                password: String::new().into(),
            };
            assert!(passkey.verify(&assertion).is_err());
        }
    }
}
