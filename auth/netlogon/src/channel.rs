//! The socket IO of the secure channel to one domain controller. The protocol logic is in other
//! modules.

use std::{
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::Instant,
};
use zeroize::Zeroizing;

use crate::{
    association::{Association, Interface, MAPPER, NETLOGON},
    crypto::Key,
    endpoint,
    error::Problem,
    handshake::Challenged,
    messages::{self, Logon, Validation, call},
    pdu::{self, HEAD},
    seal::{Seal, Side},
};

/// The idle time after which a connection is discarded, because a firewall may have dropped its
/// state.
const IDLE: Duration = Duration::from_secs(60);

/// The cluster's machine account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Account {
    /// The sAMAccountName, including the trailing `$`.
    pub name: String,
    /// The NetBIOS name of the account's domain.
    pub domain: String,
}

impl Account {
    /// Returns the NetBIOS name of the computer.
    pub(crate) fn computer(&self) -> &str {
        self.name.trim_end_matches('$')
    }

    /// Builds an NL_AUTH_MESSAGE with the NetBIOS domain and computer names (MS-NRPC §2.2.1.3.1).
    fn introduction(&self) -> Vec<u8> {
        let names = format!("{}\0{}\0", self.domain, self.computer());
        [&[0, 0, 0, 0, 3, 0, 0, 0], names.as_bytes()].concat()
    }
}

/// The address of a domain controller's endpoint mapper.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Controller {
    /// A host name or IP address.
    pub host: String,
    pub port: u16,
}

impl Controller {
    /// The well-known port of the endpoint mapper.
    const MAPPER: u16 = 135;

    /// Creates a controller address with the well-known port.
    pub fn new(host: &str) -> Self {
        Self { host: host.to_owned(), port: Self::MAPPER }
    }

    /// Returns the server name for requests, or `None` if the host is an IP address.
    fn name(&self) -> Option<&str> {
        self.host.parse::<IpAddr>().is_err().then_some(&self.host)
    }
}

/// A TCP connection that is bound to an RPC interface.
struct Wire {
    stream: TcpStream,
    association: Association,
}

impl Wire {
    async fn bind(
        stream: TcpStream,
        association: Association,
        service: &Interface,
        names: &[u8],
    ) -> Result<Self, Problem> {
        stream.set_nodelay(true)?;
        let mut this = Self { stream, association };
        let first = this.association.bind(service, names)?;
        this.stream.write_all(&first).await?;
        let answer = this.message().await?;
        this.association.bound(&answer)?;
        Ok(this)
    }

    async fn message(&mut self) -> Result<Vec<u8>, Problem> {
        let mut head = [0; HEAD];
        self.stream.read_exact(&mut head).await?;
        let length = pdu::length(&head).ok_or(Problem::Malformed("this is no RPC"))?;
        let mut message = head.to_vec();
        message.resize(length, 0);
        let rest = message.get_mut(HEAD..).unwrap_or_default();
        self.stream.read_exact(rest).await?;
        Ok(message)
    }

    async fn call(&mut self, number: u16, question: &[u8]) -> Result<Zeroizing<Vec<u8>>, Problem> {
        let request = self.association.request(number, question, rand::random())?;
        self.stream.write_all(&request).await?;
        loop {
            let message = self.message().await?;
            if let Some(answer) = self.association.answer(&message)? {
                return Ok(answer);
            }
        }
    }
}

/// A session key negotiated with a controller, and the address of its Netlogon service.
pub(crate) struct Channel {
    pub(crate) controller: Controller,
    pub(crate) account: Account,
    address: SocketAddr,
    key: Key,
}

impl Channel {
    /// Negotiates a session key with the controller whose endpoint mapper is connected to `stream`,
    /// using the first of `secrets` that the controller accepts. This ends any earlier session of
    /// the account with that controller.
    pub(crate) async fn open(
        stream: TcpStream,
        controller: Controller,
        account: Account,
        secrets: &[Key],
    ) -> Result<Self, Problem> {
        let mut address = stream.peer_addr()?;
        let mut mapper = Wire::bind(stream, Association::new(None), &MAPPER, &[]).await?;
        let answer = mapper.call(endpoint::MAP, &endpoint::question()).await?;
        let port = endpoint::port(&answer);
        address.set_port(port.ok_or(Problem::Malformed("it does not offer Netlogon on TCP"))?);
        let stream = TcpStream::connect(address).await?;
        let mut wire = Wire::bind(stream, Association::new(None), &NETLOGON, &[]).await?;
        let mut problem = Problem::Malformed("the machine account has no password");
        for secret in secrets {
            let server = controller.name();
            let begun = Challenged { server, account: &account, challenge: rand::random() };
            let answer = wire.call(call::SERVER_REQ_CHALLENGE, &begun.question()).await?;
            let (question, proven) = begun.prove(&answer, secret)?;
            let answer = wire.call(call::SERVER_AUTHENTICATE3, &question).await?;
            match proven.finish(&answer) {
                Ok(key) => return Ok(Self { controller, account, address, key }),
                // This password may be newer or older than the one that has replicated to this
                // controller, so the next one is tried.
                Err(refused @ Problem::Status(_)) => problem = refused,
                Err(other) => return Err(other),
            }
        }
        Err(problem)
    }

    /// Opens a connection that is sealed with the session key.
    pub(crate) async fn connect(&self) -> Result<Connection, Problem> {
        let stream = TcpStream::connect(self.address).await?;
        let association = Association::new(Some(Seal::new(self.key.clone(), Side::Client)));
        let names = self.account.introduction();
        let wire = Wire::bind(stream, association, &NETLOGON, &names).await?;
        Ok(Connection { wire, used: Instant::now() })
    }

    /// Asks the controller to validate an NTLM response. The connection is unusable after any error
    /// other than [`ProtocolError::Status`], and also if this future is dropped.
    pub(crate) async fn logon(
        &self,
        connection: &mut Connection,
        logon: &Logon,
    ) -> Result<Validation, Problem> {
        let question = messages::logon(self.controller.name(), self.account.computer(), logon);
        let answer = connection.wire.call(call::LOGON_SAM_LOGON_EX, &question).await?;
        connection.used = Instant::now();
        let validated = messages::validated(&answer);
        validated.ok_or(Problem::Malformed("it names nobody"))?.map_err(Problem::Status)
    }
}

/// A sealed connection of a secure channel. It carries one request at a time.
pub(crate) struct Connection {
    wire: Wire,
    used: Instant,
}

impl Connection {
    /// Returns whether the connection still appears to be open, without sending anything.
    pub(crate) fn is_good(&self) -> bool {
        let waits = |error: std::io::Error| error.kind() == std::io::ErrorKind::WouldBlock;
        self.used.elapsed() < IDLE && self.wire.stream.try_read(&mut [0]).is_err_and(waits)
    }
}
