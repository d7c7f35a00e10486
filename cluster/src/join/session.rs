//! Signing and verification of join requests, without I/O.

use super::{
    InviteCode, InviteId, JoinRefusal, JoinRequest, SecretVerifier,
    codec::{self, MessageError, SignedJoinRequest},
};
use crate::ca::{CaError, NodeKey, sha256, verify};

/// The label of the keying material that only the two ends of a TLS connection can export
/// (RFC 8446 §7.5).
pub(super) const EXPORTER_LABEL: &[u8] = b"EXPORTER-posthouse-join";

/// The keying material exported from the connection.
pub(super) type KeyingMaterial = [u8; 32];

/// Returns the data that both signatures cover: the connection, the invite and the whole request.
fn transcript(exported: &KeyingMaterial, invite: &InviteId, request: &[u8]) -> Vec<u8> {
    [&b"posthouse join 1"[..], exported, invite, &sha256(request)].concat()
}

/// An error from building a signed join request.
#[derive(Debug, thiserror::Error)]
pub(super) enum SignRequestError {
    #[error(transparent)]
    Message(#[from] MessageError),
    #[error(transparent)]
    Key(#[from] CaError),
}

/// Builds the message that a new node sends.
pub(super) fn sign_request(
    code: &InviteCode,
    request: &JoinRequest,
    key: &NodeKey,
    exported: &KeyingMaterial,
) -> Result<Vec<u8>, SignRequestError> {
    let request = codec::encode(request)?;
    let transcript = transcript(exported, &code.invite, &request);
    let (proof, possession) = (code.prove(&transcript), key.sign(&transcript)?);
    Ok(codec::encode(&SignedJoinRequest { invite: code.invite, request, proof, possession })?)
}

/// Verifies a new node's message. The secret is verified first, so that a client without it learns
/// nothing else.
pub(super) fn verify_request(
    message: &[u8],
    exported: &KeyingMaterial,
    verifier: impl FnOnce(&InviteId) -> Option<SecretVerifier>,
) -> Result<(InviteId, JoinRequest), JoinRefusal> {
    let invalid = |error: MessageError| JoinRefusal::Invalid(error.to_string());
    let signed: SignedJoinRequest = codec::decode(message).map_err(invalid)?;
    let verifier = verifier(&signed.invite).ok_or(JoinRefusal::Unknown)?;
    let transcript = transcript(exported, &signed.invite, &signed.request);
    if !verifier.verify(&transcript, &signed.proof) {
        return Err(JoinRefusal::BadProof);
    }
    let request: JoinRequest = codec::decode(&signed.request).map_err(invalid)?;
    codec::validate_request(&request).map_err(|what| JoinRefusal::Invalid(what.into()))?;
    if !verify(&request.public_key, &transcript, &signed.possession) {
        return Err(JoinRefusal::Invalid(
            "the node does not hold the private key for the public key that it presented".into(),
        ));
    }
    Ok((signed.invite, request))
}
