//! The sans-IO handshake in which a domain member and a controller prove to each other that they
//! know the machine account's password (MS-NRPC §3.1.4.1).

use subtle::ConstantTimeEq;

use crate::{
    channel::Account,
    crypto::{self, Key},
    error::Problem,
    messages,
};

/// The first handshake state, in which the client challenge is sent.
pub(crate) struct Challenged<'a> {
    pub(crate) server: Option<&'a str>,
    pub(crate) account: &'a Account,
    /// The client challenge, which must be random.
    pub(crate) challenge: [u8; 8],
}

/// The second handshake state, in which the client credential is sent.
pub(crate) struct Proven {
    key: Key,
    expected: [u8; 8],
}

impl Challenged<'_> {
    /// Encodes the parameters of `NetrServerReqChallenge`.
    pub(crate) fn question(&self) -> Vec<u8> {
        messages::req_challenge(self.server, self.account.computer(), &self.challenge)
    }

    /// Processes the server challenge and encodes the parameters of `NetrServerAuthenticate3`.
    /// `secret` is the NT hash of the machine account's password.
    pub(crate) fn prove(self, answer: &[u8], secret: &Key) -> Result<(Vec<u8>, Proven), Problem> {
        let challenged = messages::challenged(answer);
        let server = challenged.ok_or(Problem::Malformed("there is no challenge"))?;
        let server = server.map_err(Problem::Status)?;
        let key = crypto::session_key(secret, &self.challenge, &server);
        let credential = crypto::credential(&key, &self.challenge);
        let expected = crypto::credential(&key, &server);
        let Account { name, .. } = self.account;
        let question =
            messages::authenticate(self.server, name, self.account.computer(), &credential);
        Ok((question, Proven { key, expected }))
    }
}

impl Proven {
    /// Verifies the server credential and returns the session key.
    pub(crate) fn finish(self, answer: &[u8]) -> Result<Key, Problem> {
        let authenticated = messages::authenticated(answer);
        let credential = authenticated.ok_or(Problem::Malformed("there is no proof"))?;
        let credential = credential.map_err(Problem::Status)?;
        let fits: bool = credential.ct_eq(&self.expected).into();
        let stranger = "it does not know the machine's password itself";
        fits.then_some(self.key).ok_or(Problem::Malformed(stranger))
    }
}
