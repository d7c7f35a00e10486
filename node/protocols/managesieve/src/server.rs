//! The I/O layer: sockets, TLS and login. It also applies the changes that the session returns.

use std::{
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use posthouse_auth::{
    Authenticator, Base64Driver, Base64Step, ConnectionLimiter, ConnectionPermit, Identity,
    LoginOrigin, RegisteredConnection, SaslProfile, ServerTls, SessionWatch,
};
use posthouse_directory::{Actor, Change, Directory, key};
use posthouse_documents::MailboxDocuments;
use posthouse_filter::rules::{extensions, policy_violation, user_scripts};
use posthouse_net::{ClientSocket, ListenSocket, Listener, ServerFuture, Stream};
use posthouse_store::Stores;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::timeout,
};
use tokio_util::sync::CancellationToken;

use crate::{
    codec::{FramingError, MAX_COMMAND, MAX_COMMAND_PRE_LOGIN, Token, encode_string, parse},
    session::{ScriptCommand, run},
};

/// The inactivity timeout after login.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30 * 60);
/// The inactivity timeout before login.
const PRE_LOGIN_TIMEOUT: Duration = Duration::from_secs(60);
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(30);
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);
const READ_CHUNK: usize = 8 << 10;
/// The number of failed logins and invalid commands after which the connection is closed.
const MAX_FAILURES: u32 = 10;
/// The SASL profile of ManageSieve (RFC 5804 §2.1). SASL responses need no limit of their own,
/// because the maximum command length also applies to them.
const SASL_PROFILE: SaslProfile =
    SaslProfile { equals_sign_is_empty: false, has_success_data: true, max_response: usize::MAX };

/// The state shared by all ManageSieve connections.
pub struct ManageSieveContext {
    pub directory: Directory,
    /// The stores, whose mailboxes hold the scripts.
    pub stores: Stores,
    pub auth: Authenticator,
    /// The server certificate.
    pub tls: ServerTls,
    pub limiter: ConnectionLimiter,
}

/// The connection is closed or must be closed.
struct ClosedError;

type ConnectionResult<T> = Result<T, ClosedError>;

struct ManageSieveConnection {
    context: Arc<ManageSieveContext>,
    io: Option<Box<dyn Stream>>,
    buffer: Vec<u8>,
    origin: LoginOrigin,
    authenticated: Option<(Identity, SessionWatch)>,
    failures: u32,
    permit: ConnectionPermit,
    registered: RegisteredConnection,
}

/// Accepts connections until `stop` is cancelled.
pub fn serve(
    socket: ListenSocket,
    context: Arc<ManageSieveContext>,
    stop: CancellationToken,
) -> ServerFuture {
    Box::pin(async move {
        let listener =
            Listener { socket, protocol: "ManageSieve", shutdown_timeout: SHUTDOWN_TIMEOUT };
        let handler = |stream, peer: SocketAddr| {
            let registered = context.auth.register_connection("ManageSieve", peer, &stop);
            let stop = registered.stop_token();
            let connection = handle_connection(stream, peer.ip(), context.clone(), registered);
            async move { stop.run_until_cancelled(connection).await.unwrap_or_default() }
        };
        listener.run(&stop, handler).await;
    })
}

async fn handle_connection(
    stream: ClientSocket,
    address: IpAddr,
    context: Arc<ManageSieveContext>,
    registered: RegisteredConnection,
) {
    let limit = |name| context.directory.integer(name);
    let (total, per_address) = (limit(key::SESSIONS_TOTAL), limit(key::SESSIONS_PER_ADDRESS));
    let permit = match context.limiter.try_acquire(address, total, per_address) {
        Ok(permit) => permit,
        Err(refused) => {
            let line = format!("BYE {}\r\n", encode_string(&refused.to_string()));
            return context.limiter.reject(stream, None, &line).await;
        }
    };
    metrics::counter!("posthouse_managesieve_connections_total").increment(1);
    let local = Some(stream.endpoints().local.ip());
    let mut connection = ManageSieveConnection {
        context,
        io: Some(Box::new(stream)),
        buffer: Vec::new(),
        origin: LoginOrigin::managesieve(address).with_local_address(local),
        authenticated: None,
        failures: 0,
        permit,
        registered,
    };
    let _ = connection.run().await;
}

impl ManageSieveConnection {
    async fn run(&mut self) -> ConnectionResult<()> {
        self.send_capabilities().await?;
        loop {
            let tokens = self.read_command().await?;
            if tokens.is_empty() {
                continue;
            }
            let word = match tokens.first() {
                Some(Token::Atom(word)) => word.clone(),
                _ => String::new(),
            };
            if let Some((_, session_watch)) = &self.authenticated
                && let Err(reason) = session_watch.check()
            {
                let text = format!("BYE {}\r\n", encode_string(reason.client_message()));
                return self.send(&text).await;
            }
            match word.as_str() {
                "LOGOUT" => return self.send("OK\r\n").await,
                "CAPABILITY" => self.send_capabilities().await?,
                "NOOP" => {
                    let tag = match tokens.get(1) {
                        Some(Token::Text(tag)) => {
                            format!(
                                "OK (TAG {}) \"done\"\r\n",
                                encode_string(&String::from_utf8_lossy(tag))
                            )
                        }
                        _ => "OK\r\n".to_owned(),
                    };
                    self.send(&tag).await?;
                }
                "STARTTLS" if !self.origin.tls => self.start_tls().await?,
                "AUTHENTICATE" if self.authenticated.is_none() => {
                    self.authenticate(&tokens).await?
                }
                "UNAUTHENTICATE" if self.authenticated.is_some() => {
                    self.authenticated = None;
                    self.registered.set_user(None);
                    self.send("OK\r\n").await?;
                }
                _ => self.handle_script_command(&tokens).await?,
            }
        }
    }

    async fn send(&mut self, text: &str) -> ConnectionResult<()> {
        let io = self.io.as_mut().ok_or(ClosedError)?;
        let write = async {
            io.write_all(text.as_bytes()).await?;
            io.flush().await
        };
        match timeout(WRITE_TIMEOUT, write).await {
            Ok(Ok(())) => Ok(()),
            _ => Err(ClosedError),
        }
    }

    async fn read_command(&mut self) -> ConnectionResult<Vec<Token>> {
        let (max_len, idle_timeout) = match self.authenticated {
            Some(_) => (MAX_COMMAND, IDLE_TIMEOUT),
            None => (MAX_COMMAND_PRE_LOGIN, PRE_LOGIN_TIMEOUT),
        };
        loop {
            match parse(&self.buffer, max_len) {
                Ok(Some((tokens, length))) => {
                    self.buffer.drain(..length);
                    return Ok(tokens);
                }
                Ok(None) => {}
                Err(FramingError) => {
                    self.send("BYE \"the command is too long\"\r\n").await?;
                    return Err(ClosedError);
                }
            }
            let io = self.io.as_mut().ok_or(ClosedError)?;
            let mut block = [0; READ_CHUNK];
            match timeout(idle_timeout, io.read(&mut block)).await {
                Ok(Ok(count)) if count > 0 => {
                    self.buffer.extend_from_slice(block.get(..count).unwrap_or_default());
                }
                _ => return Err(ClosedError),
            }
        }
    }

    async fn reject(&mut self, text: &str) -> ConnectionResult<()> {
        self.failures += 1;
        self.send(&format!("NO {}\r\n", encode_string(text))).await?;
        if self.failures < MAX_FAILURES { Ok(()) } else { Err(ClosedError) }
    }

    async fn send_capabilities(&mut self) -> ConnectionResult<()> {
        let mechanisms: Vec<String> = self
            .context
            .auth
            .offered_mechanisms(&self.origin)
            .iter()
            .map(ToString::to_string)
            .collect();
        let tls = if self.origin.tls { "" } else { "\"STARTTLS\"\r\n" };
        let text = format!(
            "\"IMPLEMENTATION\" \"Posthouse\"\r\n\"SASL\" {}\r\n\"SIEVE\" {}\r\n{tls}\"MAXREDIRECTS\" \"5\"\r\n\
             \"UNAUTHENTICATE\"\r\n\"VERSION\" \"1.0\"\r\nOK\r\n",
            encode_string(&mechanisms.join(" ")),
            encode_string(&extensions()),
        );
        self.send(&text).await
    }

    async fn start_tls(&mut self) -> ConnectionResult<()> {
        if !self.buffer.is_empty() {
            // Input that was pipelined after STARTTLS may have been injected by a man in the
            // middle, so the connection is closed.
            return Err(ClosedError);
        }
        self.send("OK\r\n").await?;
        let io = self.io.take().ok_or(ClosedError)?;
        let address = self.origin.address;
        match timeout(HANDSHAKE_TIMEOUT, self.context.tls.accept(io, address)).await {
            Ok(Ok((stream, facts))) => {
                self.io = Some(Box::new(stream));
                self.origin = self.origin.clone().with_tls(facts);
                self.registered.set_tls();
                self.send_capabilities().await
            }
            _ => Err(ClosedError),
        }
    }

    async fn authenticate(&mut self, tokens: &[Token]) -> ConnectionResult<()> {
        let text = |part: Option<&Token>| match part {
            Some(Token::Text(text)) => Some(text.clone()),
            _ => None,
        };
        let Some(mechanism) = text(tokens.get(1)).and_then(|name| String::from_utf8(name).ok())
        else {
            return self.reject("an authentication mechanism is required").await;
        };
        let (origin, initial) = (self.origin.clone(), text(tokens.get(2)));
        let mut sasl = Base64Driver::new(SASL_PROFILE);
        let mut step = sasl.start(&self.context.auth, &mechanism, origin, initial.as_deref()).await;
        loop {
            step = match step {
                Base64Step::Challenge(challenge) => {
                    self.send(&format!("{}\r\n", encode_string(&challenge))).await?;
                    match self.read_command().await?.as_slice() {
                        [Token::Text(line)] => sasl.step(line).await,
                        _ => break,
                    }
                }
                Base64Step::Done { identity, data } => {
                    let code = data.map(|data| format!(" (SASL {})", encode_string(&data)));
                    return self.complete_login(identity, &code.unwrap_or_default()).await;
                }
                Base64Step::Failed(reason) => return self.reject(reason.client_message()).await,
                Base64Step::Aborted(_) => break,
            };
        }
        self.reject("authentication cancelled").await
    }

    async fn complete_login(&mut self, identity: Identity, data: &str) -> ConnectionResult<()> {
        let per_user = self.context.directory.integer(key::SESSIONS_PER_ADDRESS);
        if let Err(refused) = self.permit.assign_to_user(identity.account.id, per_user) {
            self.send(&format!("BYE {}\r\n", encode_string(&refused.to_string()))).await?;
            return Err(ClosedError);
        }
        let session_watch = self.context.auth.watch_session(&identity, &self.origin);
        tracing::info!(target: "security", account = ?identity.account.id.0, address = %self.origin.address,
            mechanism = ?identity.mechanism, "ManageSieve login succeeded");
        self.registered.set_user(Some(identity.account.id));
        self.authenticated = Some((identity, session_watch));
        self.send(&format!("OK{data}\r\n")).await
    }

    async fn handle_script_command(&mut self, tokens: &[Token]) -> ConnectionResult<()> {
        let Some(command) = ScriptCommand::from_tokens(tokens) else {
            return self.reject("unknown command or invalid arguments").await;
        };
        let account = self.authenticated.as_ref().map(|(identity, _)| identity.account.clone());
        let owner = match account {
            Some(account) => account.id,
            None => return self.reject("log in first").await,
        };
        let directory = &self.context.directory;
        let documents = MailboxDocuments::new(directory, &self.context.stores, owner);
        let scripts = match user_scripts(documents).await {
            Ok(scripts) => scripts,
            Err(error) => {
                let reason = encode_string(&error.to_string());
                return self.send(&format!("NO (TRYLATER) {reason}\r\n")).await;
            }
        };
        if let ScriptCommand::Put(_, text) | ScriptCommand::Check(text) = &command
            && let Some(reason) = policy_violation(directory, owner, &scripts, text)
        {
            return self.send(&format!("NO {}\r\n", encode_string(&reason))).await;
        }
        let result = run(command, owner.0, &scripts);
        if result.may_redirect {
            tracing::info!(target: "security", account = ?owner.0, address = %self.origin.address, "new mail rule forwards mail");
        }
        if !result.changes.is_empty() {
            let change_result =
                documents.change(Actor::Account(owner), Change::All(result.changes)).await;
            if let Err(error) = change_result {
                return self.reject(&error.to_string()).await;
            }
        }
        self.send(&result.response).await
    }
}
