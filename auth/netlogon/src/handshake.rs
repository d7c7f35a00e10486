//! The sans-IO handshake in which a domain member and a controller prove to each other that they
//! know the machine account's password (MS-NRPC §3.1.4.1).

use subtle::ConstantTimeEq;

use crate::{
    computer_account::ComputerAccount,
    crypto::{self, Key},
    error::ProtocolError,
    messages,
};

/// The first handshake state, in which the client challenge is sent.
pub(crate) struct AwaitingChallenge<'a> {
    pub(crate) server: Option<&'a str>,
    pub(crate) account: &'a ComputerAccount,
    /// The client challenge, which must be random.
    pub(crate) challenge: [u8; 8],
}

/// The second handshake state, in which the client credential is sent.
pub(crate) struct AwaitingCredential {
    key: Key,
    expected: [u8; 8],
}

impl AwaitingChallenge<'_> {
    /// Encodes the parameters of `NetrServerReqChallenge`.
    pub(crate) fn challenge_request(&self) -> Vec<u8> {
        messages::encode_req_challenge(self.server, self.account.computer(), &self.challenge)
    }

    /// Processes the server challenge and encodes the parameters of `NetrServerAuthenticate3`.
    /// `secret` is the NT hash of the machine account's password.
    pub(crate) fn authenticate_request(
        self,
        response: &[u8],
        secret: &Key,
    ) -> Result<(Vec<u8>, AwaitingCredential), ProtocolError> {
        let challenged = messages::decode_challenge(response);
        let server =
            challenged.ok_or(ProtocolError::Malformed("the server challenge is missing"))?;
        let server = server.map_err(ProtocolError::Status)?;
        let key = crypto::session_key(secret, &self.challenge, &server);
        let credential = crypto::credential(&key, &self.challenge);
        let expected = crypto::credential(&key, &server);
        let ComputerAccount { name, .. } = self.account;
        let request =
            messages::encode_authenticate(self.server, name, self.account.computer(), &credential);
        Ok((request, AwaitingCredential { key, expected }))
    }
}

impl AwaitingCredential {
    /// Verifies the server credential and returns the session key.
    pub(crate) fn finish(self, response: &[u8]) -> Result<Key, ProtocolError> {
        let authenticated = messages::decode_authenticate(response);
        let credential =
            authenticated.ok_or(ProtocolError::Malformed("the server credential is missing"))?;
        let credential = credential.map_err(ProtocolError::Status)?;
        let valid: bool = credential.ct_eq(&self.expected).into();
        let mismatch = "the server credential does not match the machine account password";
        valid.then_some(self.key).ok_or(ProtocolError::Malformed(mismatch))
    }
}
