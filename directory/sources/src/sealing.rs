//! Kerberos sealing: a SASL GSSAPI bind whose security layer encrypts the rest of the LDAP
//! connection (RFC 4752).
//!
//! `ldap3` has such a layer, but its decoder loses messages when the stream is fragmented. The
//! layer is therefore placed below `ldap3`, which receives plain LDAP through a socket pair.

mod stream;

use futures_util::{SinkExt, StreamExt};
use ldap3::{Ldap, LdapConnAsync, LdapConnSettings, StdStream};
use ldap3_proto::{
    LdapCodec, LdapResultCode,
    proto::{LdapBindCred, LdapBindRequest, LdapBindResponse, LdapMsg, LdapOp, SaslCredentials},
};
use libgssapi_ldap3::context::{ClientCtx, CtxFlags, SecurityContext};
use tokio::net::{TcpStream, UnixStream};
use tokio_util::codec::Framed;

use self::stream::{MAX_BUFFER_BYTES, SecurityLayer};
use crate::{connect::spawn_driver, kerberos::Ticket};

/// The bit of the security layer that provides confidentiality (RFC 4752 §3.3).
const CONFIDENTIALITY: u8 = 4;
/// An upper bound of what sealing adds to a message, for every encryption type.
const SEALING_OVERHEAD: usize = 128;
/// The properties of a context that protects the connection, and proves the server's identity.
const REQUIRED_FLAGS: CtxFlags = CtxFlags::GSS_C_MUTUAL_FLAG
    .union(CtxFlags::GSS_C_SEQUENCE_FLAG)
    .union(CtxFlags::GSS_C_REPLAY_FLAG)
    .union(CtxFlags::GSS_C_INTEG_FLAG)
    .union(CtxFlags::GSS_C_CONF_FLAG);

impl SecurityLayer for ClientCtx {
    fn seal(&mut self, message: &[u8]) -> Result<impl std::ops::Deref<Target = [u8]>, String> {
        self.wrap(true, message).map_err(|error| error.to_string())
    }

    fn unseal(&mut self, buffer: &[u8]) -> Result<impl std::ops::Deref<Target = [u8]>, String> {
        self.unwrap(buffer).map_err(|error| error.to_string())
    }
}

/// Binds with the ticket, and returns a connection on which everything is sealed. It fails unless
/// the server proves that it has the service's key and offers encryption.
pub(crate) async fn bind(stream: TcpStream, ticket: Ticket) -> Result<Ldap, String> {
    let (mut context, token) = ticket.initiate(REQUIRED_FLAGS)?;
    let mut exchange = BindExchange { server: Framed::new(stream, LdapCodec::default()), id: 0 };
    let proof = exchange.send(token, LdapResultCode::SaslBindInProgress).await?;
    let token = context.step(Some(&proof), None).map_err(|error| error.to_string())?;
    let token = token.map(|token| token.to_vec()).unwrap_or_default();
    if !context.is_complete() {
        return Err("the server did not prove its identity".to_owned());
    }
    let offer = exchange.send(token, LdapResultCode::SaslBindInProgress).await?;
    let max_message = max_message_bytes(&context.unseal(&offer)?)?;
    let [_, size @ ..] = (MAX_BUFFER_BYTES as u32).to_be_bytes();
    let choice = [&[CONFIDENTIALITY][..], &size].concat();
    let choice = context.wrap(false, &choice).map_err(|error| error.to_string())?.to_vec();
    exchange.send(choice, LdapResultCode::Success).await?;
    attach_client(exchange.server.into_inner(), context, max_message).await
}

/// Returns the size of the largest message that fits into one of the server's buffers, given its
/// offer of security layers.
fn max_message_bytes(offer: &[u8]) -> Result<usize, String> {
    let &[layers, high, middle, low] = offer else {
        return Err("the server's offer of security layers is malformed".to_owned());
    };
    let size = u32::from_be_bytes([0, high, middle, low]) as usize;
    match layers & CONFIDENTIALITY != 0 && size > SEALING_OVERHEAD {
        true => Ok(size - SEALING_OVERHEAD),
        false => Err("the server does not offer encryption".to_owned()),
    }
}

/// Starts an LDAP client whose messages pass through the security layer.
async fn attach_client(
    server: TcpStream,
    context: ClientCtx,
    max_message: usize,
) -> Result<Ldap, String> {
    let (client, relayed) = UnixStream::pair().map_err(|error| error.to_string())?;
    let client = client.into_std().map_err(|error| error.to_string())?;
    let settings = LdapConnSettings::new().set_std_stream(StdStream::Unix(client));
    let opened = LdapConnAsync::with_settings(settings, "ldapi://sealed").await;
    let (connection, ldap) = opened.map_err(|error| error.to_string())?;
    spawn_driver(connection);
    tokio::spawn(async move {
        if let Err(error) = stream::relay(relayed, server, context, max_message).await {
            tracing::debug!(target: "debug", %error, "sealed directory connection closed");
        }
    });
    Ok(ldap)
}

/// The requests and responses of one SASL bind.
struct BindExchange {
    server: Framed<TcpStream, LdapCodec>,
    id: i32,
}

impl BindExchange {
    /// Sends a token, and returns the server's if the response has the expected result.
    async fn send(&mut self, token: Vec<u8>, expected: LdapResultCode) -> Result<Vec<u8>, String> {
        self.id += 1;
        let credentials = SaslCredentials { mechanism: "GSSAPI".to_owned(), credentials: token };
        let cred = LdapBindCred::SASL(credentials);
        let op = LdapOp::BindRequest(LdapBindRequest { version: 3, dn: String::new(), cred });
        let request = LdapMsg { msgid: self.id, op, ctrl: Vec::new() };
        self.server.send(request).await.map_err(|error| error.to_string())?;
        let response = self.server.next().await.ok_or("the server closed the connection")?;
        match response.map_err(|error| error.to_string())?.op {
            LdapOp::BindResponse(LdapBindResponse { res, saslcreds }) if res.code == expected => {
                Ok(saslcreds.unwrap_or_default())
            }
            LdapOp::BindResponse(LdapBindResponse { res, .. }) => {
                Err(format!("the server rejected the ticket: {} ({:?})", res.message, res.code))
            }
            _ => Err("the server did not answer the bind".to_owned()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_offer_of_encryption_is_accepted() {
        assert_eq!(max_message_bytes(&[7, 1, 0, 0]), Ok(65_536 - SEALING_OVERHEAD));
        for offer in [&[3, 1, 0, 0][..], &[7, 0, 0, 0], &[7, 1, 0], &[7, 1, 0, 0, 0], &[]] {
            assert!(max_message_bytes(offer).is_err(), "{offer:?}");
        }
    }
}
