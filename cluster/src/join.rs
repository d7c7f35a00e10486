//! The protocol by which a new node joins the cluster with an invite code from a member.
//!
//! The code contains addresses, the fingerprint of the cluster CA, an invite id and a secret. The
//! new node trusts only a server with a certificate from that CA, so it sends nothing to a fake
//! cluster. It proves knowledge of the secret with a key derived from it, by signing its whole
//! request and keying material exported from this TLS connection (RFC 8446 §7.5, RFC 9266). The
//! secret is never transmitted, and an intermediary cannot replay the proof. The directory stores
//! only the public key ([`SecretVerifier`]), so reading the directory or a stolen backup does not
//! allow joining.

mod client;
pub(crate) mod codec;
mod error;
pub(crate) mod fuzz;
pub(crate) mod invite_code;
pub(crate) mod server;
mod session;
mod verifier;
mod wire;

use std::net::SocketAddr;

use zeroize::Zeroizing;

use crate::{NodeId, env::BoxFuture, network::Peer};

pub use client::request_join;
pub use error::JoinError;
pub use invite_code::{InviteCode, InviteCodeError, SecretVerifier};

pub type InviteId = [u8; 16];

/// A new node's description of itself.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct JoinRequest {
    /// The node's host name.
    pub host: String,
    /// The node's site, or `None` for the site of the responding member.
    pub site: Option<String>,
    /// The addresses (`host:port`) at which other nodes reach the node. If empty, the source
    /// address of the request is used.
    pub addresses: Vec<String>,
    /// The node's software version.
    pub version: String,
    /// The highest feature level that the node supports; see [`crate::LEVEL`].
    pub level: u32,
    /// The node's public key (SubjectPublicKeyInfo, DER), which [`request_join`] fills in.
    /// Possession of the private key has been verified before [`JoinHandler::admit`] is called.
    pub public_key: Vec<u8>,
}

/// The identity and configuration that an admitted node receives.
#[derive(Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Admission {
    pub node: NodeId,
    /// The id of the node's first store.
    pub store: u64,
    /// The name of the cluster.
    pub cluster: String,
    /// The node's certificate (DER).
    pub certificate: Vec<u8>,
    /// The trusted CA certificates (DER).
    pub authorities: Vec<Vec<u8>>,
    /// The secret key of the cluster's vault.
    pub vault_key: Zeroizing<Vec<u8>>,
    /// The nodes of the cluster.
    pub peers: Vec<Peer>,
    /// The cluster's current feature level.
    pub level: u32,
}

impl std::fmt::Debug for Admission {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Admission of {} to {:?}", self.node, self.cluster)
    }
}

/// The reason why a member refuses a new node. The messages address the administrator who entered
/// the code.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, serde::Serialize, serde::Deserialize)]
pub enum JoinRefusal {
    /// Another node has used the invite.
    #[error(
        "this invite code has already been used: create a new one with `posthouse cluster invite`"
    )]
    Used,
    /// The invite has expired.
    #[error("this invite code has expired: create a new one with `posthouse cluster invite`")]
    Expired,
    /// An administrator has revoked the invite.
    #[error("this invite code was revoked: create a new one with `posthouse cluster invite`")]
    Revoked,
    /// The invite does not exist.
    #[error(
        "the cluster does not recognise this invite code: it was deleted, or it belongs to an \
         earlier state of the cluster; create a new one with `posthouse cluster invite`"
    )]
    Unknown,
    /// The secret is wrong, or the connection between the two nodes is intercepted.
    #[error(
        "the invite code failed verification: the code was altered, or the TLS connection \
         between the two nodes is being intercepted"
    )]
    BadProof,
    /// The new node's release is too old.
    #[error(
        "the cluster runs at feature level {needs}, which this version of Posthouse does not \
         support: install a newer version"
    )]
    Level {
        /// The feature level that the node must support.
        needs: u32,
    },
    /// The request is invalid. The string names the offending part.
    #[error("the cluster rejected this node's join request as invalid: {0}")]
    Invalid(String),
    /// A temporary failure, which the string describes. The request can be retried.
    #[error("the cluster cannot admit a node at the moment: {0}")]
    NotNow(String),
    /// An administrator must approve the node, after which the same code works. The string is the
    /// fingerprint that both sides display.
    #[error(
        "an administrator must approve this node with `posthouse cluster admit` or in the admin \
         console (System > Cluster), after checking that the fingerprint shown there is {0}; the \
         same invite code then works"
    )]
    Unconfirmed(String),
    /// Another node has already presented the code and awaits approval. The string identifies that
    /// node.
    #[error(
        "{0} has already requested to join with this invite code: if that is not one of your \
         nodes, the code has leaked, so revoke it and create a new one"
    )]
    Claimed(String),
}

/// Decides on join requests. This is the part of the join protocol that depends on the directory.
pub trait JoinHandler: Send + Sync + 'static {
    /// Returns the verifier of an invite's secret, or `None` if the invite is unknown. Used,
    /// expired and revoked invites also have a verifier while they are stored, so that only a
    /// client that proves the secret learns their status.
    fn verifier(&self, invite: &InviteId) -> Option<SecretVerifier>;

    /// Admits a node whose proof is valid. Repeating the call with the same invite and public key
    /// returns the same result, because the first response may have been lost.
    fn admit(
        &self,
        invite: InviteId,
        request: JoinRequest,
        from: SocketAddr,
    ) -> BoxFuture<Result<Admission, JoinRefusal>>;
}

#[cfg(test)]
mod tests;
