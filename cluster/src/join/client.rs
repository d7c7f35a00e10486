//! The new node's side of the join protocol.

use std::{io, sync::Arc, time::Duration};

use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::{TlsConnector, client::TlsStream};
use zeroize::Zeroizing;

use super::{
    Admission, InviteCode, JoinRequest,
    codec::{self, JoinResponse, MAX_RESPONSE_SIZE},
    error::JoinError,
    session::{self, EXPORTER_LABEL, KeyingMaterial},
    verifier::{self, ClusterCertVerifier},
    wire,
};
use crate::{
    Environment,
    ca::{NodeCertError, NodeIdentity, NodeKey, verify_node_certificate},
    tls,
};

/// The timeout for the connection and its handshake, per address.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout for the response, which requires consensus in the cluster.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

/// Asks the cluster to admit this node. Tries the addresses in the code in order until a member
/// decides. The call is idempotent for the same key.
pub async fn request_join(
    env: &Environment,
    code: &InviteCode,
    mut request: JoinRequest,
    key: &NodeKey,
) -> Result<Admission, JoinError> {
    request.public_key = key.public_key().to_vec();
    let mut worst: Option<JoinError> = None;
    let mut unreachable = Vec::new();
    for address in &code.addresses {
        match request_join_at(env, code, &request, key, address).await {
            Ok(admission) => return Ok(admission),
            Err(error) if error.is_final() => return Err(error),
            Err(JoinError::Unreachable(reason)) => unreachable.push(format!("{address}: {reason}")),
            Err(error) => {
                tracing::warn!(target: "operation", ?address, why = ?error.to_string(),
                    "join request failed");
                if worst.as_ref().is_none_or(|worst| worst.priority() < error.priority()) {
                    worst = Some(error);
                }
            }
        }
    }
    Err(worst.unwrap_or_else(|| JoinError::Unreachable(unreachable.join("; "))))
}

async fn request_join_at(
    env: &Environment,
    code: &InviteCode,
    request: &JoinRequest,
    key: &NodeKey,
    address: &str,
) -> Result<Admission, JoinError> {
    let connected = tokio::select! {
        connected = connect(env, code, address) => connected?,
        () = env.clock.sleep(CONNECT_TIMEOUT) => {
            let reason = format!("connection timed out after {CONNECT_TIMEOUT:?}");
            return Err(JoinError::Unreachable(reason));
        }
    };
    let admission = tokio::select! {
        response = exchange(connected, code, request, key, address) => response?,
        () = env.clock.sleep(RESPONSE_TIMEOUT) => {
            let reason = format!("no response to the join request within {RESPONSE_TIMEOUT:?}");
            return Err(JoinError::Unreachable(reason));
        }
    };
    validate_admission(env, code, key, &admission)
        .map_err(|reason| JoinError::Protocol(address.into(), reason.into()))?;
    Ok(admission)
}

async fn connect(
    env: &Environment,
    code: &InviteCode,
    address: &str,
) -> Result<TlsStream<TcpStream>, JoinError> {
    let local = |error: &dyn std::fmt::Display| JoinError::Local(error.to_string());
    let unreachable = |error: io::Error| JoinError::Unreachable(error.to_string());
    let verifier = ClusterCertVerifier::new(env, code);
    let config = verifier::client_config(Arc::clone(&verifier)).map_err(|error| local(&error))?;
    let tcp = TcpStream::connect(address).await.map_err(unreachable)?;
    let name = ServerName::try_from("node.invalid").map_err(|error| local(&error))?;
    let stream = TlsConnector::from(Arc::new(config)).connect(name, tcp).await;
    let stream = stream.map_err(|error| match verifier.problem() {
        Some(problem @ (NodeCertError::Expired { .. } | NodeCertError::NotYetValid { .. })) => {
            JoinError::Clock(address.into(), problem.to_string())
        }
        Some(_) => JoinError::OtherCluster(address.into()),
        None => verifier::handshake_error(address, &error),
    })?;
    // Without ALPN, the server may be something other than a node.
    if stream.get_ref().1.alpn_protocol() != Some(tls::ALPN_JOIN) {
        return Err(JoinError::Protocol(address.into(), "protocol negotiation failed".into()));
    }
    Ok(stream)
}

async fn exchange(
    mut stream: TlsStream<TcpStream>,
    code: &InviteCode,
    request: &JoinRequest,
    key: &NodeKey,
    address: &str,
) -> Result<Admission, JoinError> {
    let exported =
        stream.get_ref().1.export_keying_material(KeyingMaterial::default(), EXPORTER_LABEL, None);
    let exported = exported.map_err(|error| JoinError::Local(error.to_string()))?;
    let message = session::sign_request(code, request, key, &exported)
        .map_err(|error| JoinError::Local(error.to_string()))?;
    let unreachable = |error: io::Error| JoinError::Unreachable(error.to_string());
    wire::write(&mut stream, &message).await.map_err(unreachable)?;
    let response =
        Zeroizing::new(wire::read(&mut stream, MAX_RESPONSE_SIZE).await.map_err(unreachable)?);
    let response: JoinResponse = codec::decode(&response)
        .map_err(|error| JoinError::Protocol(address.into(), error.to_string()))?;
    response.map_err(JoinError::Refused)
}

/// Checks that an admission is for this node and comes from the cluster that the code names.
pub(super) fn validate_admission(
    env: &Environment,
    code: &InviteCode,
    key: &NodeKey,
    admission: &Admission,
) -> Result<(), &'static str> {
    if !admission.authorities.iter().any(|authority| code.matches_ca(authority)) {
        return Err("the CA in the invite code is not among the cluster's trusted CAs");
    }
    let mut roots = rustls::RootCertStore::empty();
    roots.add_parsable_certificates(admission.authorities.iter().map(|der| der.clone().into()));
    let certificate = admission.certificate.clone().into();
    match verify_node_certificate(&certificate, &roots, env.clock.now()) {
        Ok(NodeIdentity { node, key: hash })
            if node == admission.node && hash == key.public_key_hash() =>
        {
            Ok(())
        }
        _ => Err("the certificate was not issued for this node"),
    }
}
