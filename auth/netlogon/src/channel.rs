//! The socket IO of the secure channel to one domain controller. The protocol logic is in other
//! modules.

use std::{
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use posthouse_net::egress;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::Instant,
};
use zeroize::Zeroizing;

use crate::{
    association::{Association, ENDPOINT_MAPPER, Interface, NETLOGON},
    computer_account::ComputerAccount,
    crypto::Key,
    endpoint_mapper,
    error::ProtocolError,
    handshake::AwaitingChallenge,
    messages::{self, NetworkLogon, ValidationInfo, opnum},
    pdu::{self, HEADER_LEN},
    seal::{SealContext, Side},
};

/// The idle time after which a connection is discarded, because a firewall may have dropped its
/// state.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// The address of a domain controller's endpoint mapper.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DomainController {
    /// A host name or IP address.
    pub host: String,
    pub port: u16,
}

impl DomainController {
    /// The well-known port of the endpoint mapper.
    const ENDPOINT_MAPPER_PORT: u16 = 135;

    /// Creates a controller address with the well-known port.
    pub fn new(host: &str) -> Self {
        Self { host: host.to_owned(), port: Self::ENDPOINT_MAPPER_PORT }
    }

    /// Returns the server name for requests, or `None` if the host is an IP address.
    fn server_name(&self) -> Option<&str> {
        self.host.parse::<IpAddr>().is_err().then_some(&self.host)
    }
}

/// A TCP connection that is bound to an RPC interface.
struct RpcConnection {
    stream: TcpStream,
    association: Association,
}

impl RpcConnection {
    async fn bind(
        stream: TcpStream,
        association: Association,
        service: &Interface,
        auth_message: &[u8],
    ) -> Result<Self, ProtocolError> {
        stream.set_nodelay(true)?;
        let mut this = Self { stream, association };
        let first = this.association.bind(service, auth_message)?;
        this.stream.write_all(&first).await?;
        let response = this.read_pdu().await?;
        this.association.handle_bind_response(&response)?;
        Ok(this)
    }

    async fn read_pdu(&mut self) -> Result<Vec<u8>, ProtocolError> {
        let mut header = [0; HEADER_LEN];
        self.stream.read_exact(&mut header).await?;
        let length =
            pdu::fragment_length(&header).ok_or(ProtocolError::Malformed("invalid RPC header"))?;
        let mut message = header.to_vec();
        message.resize(length, 0);
        let rest = message.get_mut(HEADER_LEN..).unwrap_or_default();
        self.stream.read_exact(rest).await?;
        Ok(message)
    }

    async fn call(
        &mut self,
        opnum: u16,
        parameters: &[u8],
    ) -> Result<Zeroizing<Vec<u8>>, ProtocolError> {
        let request = self.association.request(opnum, parameters, rand::random())?;
        self.stream.write_all(&request).await?;
        loop {
            let message = self.read_pdu().await?;
            if let Some(response) = self.association.handle_response(&message)? {
                return Ok(response);
            }
        }
    }
}

/// A session key negotiated with a controller, and the address of its Netlogon service.
pub(crate) struct SecureChannel {
    pub(crate) controller: DomainController,
    pub(crate) account: ComputerAccount,
    address: SocketAddr,
    key: Key,
}

impl SecureChannel {
    /// Negotiates a session key with the controller whose endpoint mapper is connected to `stream`,
    /// using the first of `secrets` that the controller accepts. This ends any earlier session of
    /// the account with that controller.
    pub(crate) async fn open(
        stream: TcpStream,
        controller: DomainController,
        account: ComputerAccount,
        secrets: &[Key],
    ) -> Result<Self, ProtocolError> {
        let mut address = stream.peer_addr()?;
        let mut mapper =
            RpcConnection::bind(stream, Association::new(None), &ENDPOINT_MAPPER, &[]).await?;
        let response =
            mapper.call(endpoint_mapper::EPT_MAP, &endpoint_mapper::map_request()).await?;
        let port = endpoint_mapper::parse_port(&response);
        address.set_port(
            port.ok_or(ProtocolError::Malformed("no TCP endpoint is registered for Netlogon"))?,
        );
        let stream = egress::connect(address).await?;
        let mut rpc = RpcConnection::bind(stream, Association::new(None), &NETLOGON, &[]).await?;
        let mut error = ProtocolError::Malformed("the machine account has no password");
        for secret in secrets {
            let server = controller.server_name();
            let handshake =
                AwaitingChallenge { server, account: &account, challenge: rand::random() };
            let response =
                rpc.call(opnum::SERVER_REQ_CHALLENGE, &handshake.challenge_request()).await?;
            let (parameters, pending) = handshake.authenticate_request(&response, secret)?;
            let response = rpc.call(opnum::SERVER_AUTHENTICATE3, &parameters).await?;
            match pending.finish(&response) {
                Ok(key) => return Ok(Self { controller, account, address, key }),
                // This password may be newer or older than the one that has replicated to this
                // controller, so the next one is tried.
                Err(refused @ ProtocolError::Status(_)) => error = refused,
                Err(other) => return Err(other),
            }
        }
        Err(error)
    }

    /// Opens a connection that is sealed with the session key.
    pub(crate) async fn connect(&self) -> Result<SealedConnection, ProtocolError> {
        let stream = egress::connect(self.address).await?;
        let association = Association::new(Some(SealContext::new(self.key.clone(), Side::Client)));
        let auth_message = self.account.auth_message();
        let rpc = RpcConnection::bind(stream, association, &NETLOGON, &auth_message).await?;
        Ok(SealedConnection { rpc, last_used: Instant::now() })
    }

    /// Asks the controller to validate an NTLM response. The connection is unusable after any error
    /// other than [`ProtocolError::Status`], and also if this future is dropped.
    pub(crate) async fn logon(
        &self,
        connection: &mut SealedConnection,
        logon: &NetworkLogon,
    ) -> Result<ValidationInfo, ProtocolError> {
        let parameters =
            messages::encode_logon(self.controller.server_name(), self.account.computer(), logon);
        let response = connection.rpc.call(opnum::LOGON_SAM_LOGON_EX, &parameters).await?;
        connection.last_used = Instant::now();
        let validated = messages::decode_logon(&response);
        validated
            .ok_or(ProtocolError::Malformed("the logon response has no valid user information"))?
            .map_err(ProtocolError::Status)
    }
}

/// A sealed connection of a secure channel. It carries one request at a time.
pub(crate) struct SealedConnection {
    rpc: RpcConnection,
    last_used: Instant,
}

impl SealedConnection {
    /// Returns whether the connection still appears to be open, without sending anything.
    pub(crate) fn is_usable(&self) -> bool {
        let would_block = |error: std::io::Error| error.kind() == std::io::ErrorKind::WouldBlock;
        self.last_used.elapsed() < IDLE_TIMEOUT
            && self.rpc.stream.try_read(&mut [0]).is_err_and(would_block)
    }
}
