//! The member's side of the join protocol.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};
use tokio_rustls::server::TlsStream;

use super::{
    InviteId, JoinHandler, JoinRefusal, JoinRequest,
    codec::{self, JoinResponse, MAX_REQUEST_SIZE},
    session::{self, EXPORTER_LABEL, KeyingMaterial},
    wire,
};
use crate::Environment;

/// The timeout for admitting a node, which requires a quorum to commit a directory change.
const ADMIT_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout for delivering the response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// A join request from a node that has proved its invite's secret.
pub(crate) struct VerifiedJoin {
    stream: TlsStream<TcpStream>,
    join_handler: Arc<dyn JoinHandler>,
    invite: InviteId,
    request: JoinRequest,
    from: SocketAddr,
}

/// Reads and verifies a join request. If verification fails, sends the refusal and returns `None`.
pub(crate) async fn receive_request(
    mut stream: TlsStream<TcpStream>,
    join_handler: Arc<dyn JoinHandler>,
    from: SocketAddr,
) -> Option<VerifiedJoin> {
    let exported =
        stream.get_ref().1.export_keying_material(KeyingMaterial::default(), EXPORTER_LABEL, None);
    let message = wire::read(&mut stream, MAX_REQUEST_SIZE).await.ok()?;
    match session::verify_request(&message, &exported.ok()?, |invite| join_handler.verifier(invite))
    {
        Ok((invite, request)) => Some(VerifiedJoin { stream, join_handler, invite, request, from }),
        Err(refusal) => {
            // Any client can name an unknown invite, so that case must not flood the log.
            if refusal == JoinRefusal::Unknown {
                tracing::debug!(target: "debug", %from, why = %refusal,
                    "join request failed verification");
            } else {
                tracing::warn!(target: "security", %from, why = ?refusal.to_string(),
                    "join request failed verification");
            }
            send_response(&mut stream, &Err(refusal)).await;
            None
        }
    }
}

impl VerifiedJoin {
    /// Passes the request to the join handler and sends its decision.
    pub(crate) async fn admit(self, env: &Environment) {
        let Self { mut stream, join_handler, invite, request, from } = self;
        let host = request.host.clone();
        let decision = tokio::select! {
            decision = join_handler.admit(invite, request, from) => decision,
            () = env.clock.sleep(ADMIT_TIMEOUT) => {
                let reason = format!("the join was not committed within {ADMIT_TIMEOUT:?}");
                Err(JoinRefusal::NotNow(reason))
            }
        };
        match &decision {
            Ok(admission) => {
                tracing::info!(target: "security", %from, ?host, node = %admission.node,
                    "join request accepted");
            }
            Err(refusal) => {
                tracing::warn!(target: "security", %from, ?host, why = ?refusal.to_string(),
                    "join request rejected");
            }
        }
        tokio::select! {
            () = send_response(&mut stream, &decision) => {}
            () = env.clock.sleep(RESPONSE_TIMEOUT) => {}
        }
    }
}

/// Sends the response and waits for the peer to close the connection, which shows that it has read
/// the response.
async fn send_response(stream: &mut TlsStream<TcpStream>, response: &JoinResponse) {
    let Ok(message) = codec::encode(response).map(zeroize::Zeroizing::new) else { return };
    if wire::write(stream, &message).await.is_ok() && stream.shutdown().await.is_ok() {
        let _ = stream.read(&mut [0]).await;
    }
}
