//! The I/O layer: sockets, TLS and login. It also applies the changes that the session returns.

use std::{sync::Arc, time::Duration};

use bytes::{Buf as _, BytesMut};
use posthouse_auth::{
    Authenticator, Base64Driver, Base64Step, ConnectionLimiter, Identity, LoginOrigin, SaslProfile,
    ServerTls,
    client::{
        Client, ClientServer, ClientStream, ClosedError, LoginRequest, TlsMode,
        limits::{PRE_LOGIN_TIMEOUT, WRITE_TIMEOUT},
    },
};
use posthouse_directory::{Actor, Change, Directory};
use posthouse_documents::MailboxDocuments;
use posthouse_filter::rules::{extensions, policy_violation, user_scripts};
use posthouse_mta::{RuleChange, RuleEditor};
use posthouse_net::{ListenSocket, ServerFuture};
use posthouse_store::Stores;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

use crate::{
    codec::{FramingError, MAX_COMMAND, MAX_COMMAND_PRE_LOGIN, Token, encode_string, parse},
    session::{ScriptCommand, run},
};

/// The inactivity timeout after login.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30 * 60);
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(30);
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

type ConnectionResult<T> = Result<T, ClosedError>;

struct ManageSieveConnection {
    context: Arc<ManageSieveContext>,
    client: Client,
    identity: Option<Identity>,
    stream: ClientStream,
    buffer: BytesMut,
    failures: u32,
}

/// Accepts connections until `stop` is cancelled.
pub fn serve(
    socket: ListenSocket,
    context: Arc<ManageSieveContext>,
    stop: CancellationToken,
) -> ServerFuture {
    let server = ClientServer {
        protocol: "ManageSieve",
        mode: TlsMode::StartTls,
        origin: LoginOrigin::managesieve,
        rejection: |refused| format!("BYE {}\r\n", encode_string(&refused.to_string())),
        accepted: metrics::counter!("posthouse_managesieve_connections_total"),
        refused: metrics::counter!("posthouse_managesieve_refused_total"),
        auth: context.auth.clone(),
        limiter: context.limiter.clone(),
        tls: context.tls.clone(),
        tls_timeout: HANDSHAKE_TIMEOUT,
    };
    server.serve(socket, stop, move |client, stream| handle_connection(context, client, stream))
}

async fn handle_connection(context: Arc<ManageSieveContext>, client: Client, stream: ClientStream) {
    let stop = client.stop_token();
    let mut connection = ManageSieveConnection {
        context,
        client,
        identity: None,
        stream,
        buffer: BytesMut::new(),
        failures: 0,
    };
    let _ = stop.run_until_cancelled(connection.run()).await;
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
            if let Some(reason) = self.client.current_end_reason() {
                let text = format!("BYE {}\r\n", encode_string(self.client.report_end(&reason)));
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
                "STARTTLS" if !self.client.origin().tls => self.start_tls().await?,
                "AUTHENTICATE" if self.client.account().is_none() => {
                    self.authenticate(&tokens).await?
                }
                "UNAUTHENTICATE" if self.client.account().is_some() => {
                    self.client.set_unauthenticated();
                    self.identity = None;
                    self.send("OK\r\n").await?;
                }
                _ => self.handle_script_command(&tokens).await?,
            }
        }
    }

    async fn send(&mut self, text: &str) -> ConnectionResult<()> {
        self.stream.write(text.as_bytes(), Instant::now() + WRITE_TIMEOUT).await
    }

    async fn read_command(&mut self) -> ConnectionResult<Vec<Token>> {
        let (max_len, idle_timeout) = match self.client.account() {
            Some(_) => (MAX_COMMAND, IDLE_TIMEOUT),
            None => (MAX_COMMAND_PRE_LOGIN, PRE_LOGIN_TIMEOUT),
        };
        loop {
            match parse(&self.buffer, max_len) {
                Ok(Some((tokens, length))) => {
                    self.buffer.advance(length);
                    return Ok(tokens);
                }
                Ok(None) => {}
                Err(FramingError) => {
                    self.send("BYE \"the command is too long\"\r\n").await?;
                    return Err(ClosedError);
                }
            }
            timeout(idle_timeout, self.stream.read(&mut self.buffer))
                .await
                .map_err(|_| ClosedError)??;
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
            .offered_mechanisms(self.client.origin())
            .iter()
            .map(ToString::to_string)
            .collect();
        let tls = if self.client.origin().tls { "" } else { "\"STARTTLS\"\r\n" };
        let text = format!(
            "\"IMPLEMENTATION\" \"Posthouse\"\r\n\"SASL\" {}\r\n\"SIEVE\" {}\r\n{tls}\"MAXREDIRECTS\" \"5\"\r\n\
             \"UNAUTHENTICATE\"\r\n\"VERSION\" \"1.0\"\r\nOK\r\n",
            encode_string(&mechanisms.join(" ")),
            encode_string(&extensions()),
        );
        self.send(&text).await
    }

    async fn start_tls(&mut self) -> ConnectionResult<()> {
        self.client.start_tls(&mut self.stream, b"OK\r\n", !self.buffer.is_empty()).await?;
        self.send_capabilities().await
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
        let request = LoginRequest::Sasl { mechanism, initial: text(tokens.get(2)) };
        let mut sasl = Base64Driver::new(SASL_PROFILE);
        let mut step = self.client.start_login(request, &mut sasl).await;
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
        if let Err(refused) = self.client.assign_to_user(&identity) {
            self.send(&format!("BYE {}\r\n", encode_string(&refused.to_string()))).await?;
            return Err(ClosedError);
        }
        self.client.set_authenticated(&identity);
        self.identity = Some(identity);
        self.send(&format!("OK{data}\r\n")).await
    }

    async fn handle_script_command(&mut self, tokens: &[Token]) -> ConnectionResult<()> {
        let Some(command) = ScriptCommand::from_tokens(tokens) else {
            return self.reject("unknown command or invalid arguments").await;
        };
        let Some(identity) = &self.identity else { return self.reject("log in first").await };
        let owner = identity.account.id;
        let (directory, stores) = (&self.context.directory, &self.context.stores);
        let documents = MailboxDocuments::new(directory, stores, owner);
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
            tracing::info!(target: "security", account = ?owner.0, address = %self.client.origin().address, "new mail rule forwards mail");
        }
        if !result.changes.is_empty() {
            let actor = Actor::Account(identity.authenticated_user().id);
            let editor = RuleEditor::of_session(directory, identity, owner);
            let change = RuleChange { directory, stores, owner, editor, actor };
            let change_result = change.apply(Change::All(result.changes)).await;
            if let Err(error) = change_result {
                return self.reject(&error.to_string()).await;
            }
        }
        self.send(&result.response).await
    }
}
