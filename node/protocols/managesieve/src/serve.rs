//! The I/O layer: sockets, TLS and login. It also applies the changes that the session returns.

use std::{net::IpAddr, sync::Arc, time::Duration};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use posthouse_auth::{
    Authenticator, Gate, Identity, Origin, Pass, ServerTls, Service, Standing, Step,
};
use posthouse_directory::{Actor, Change, Directory, key};
use posthouse_filter::rules::{extensions, scripts};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    time::timeout,
};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use crate::{
    codec::{MAX_BEFORE, MAX_COMMAND, Part, TooLong, parse, written},
    session::{Command, run},
};

/// The inactivity timeout after login.
const IDLE: Duration = Duration::from_secs(30 * 60);
/// The inactivity timeout before login.
const IDLE_BEFORE: Duration = Duration::from_secs(60);
const HANDSHAKE: Duration = Duration::from_secs(30);
const WRITE: Duration = Duration::from_secs(60);
const GOOD_BYE: Duration = Duration::from_secs(5);
const READ: usize = 8 << 10;
/// The number of failed logins and invalid commands after which the connection is closed.
const MAX_FAILURES: u32 = 10;

/// The state shared by all ManageSieve connections.
pub struct Context {
    /// The directory, which stores the scripts.
    pub directory: Directory,
    pub auth: Authenticator,
    /// The server certificate.
    pub tls: ServerTls,
    pub gate: Gate,
}

trait Io: AsyncRead + AsyncWrite + Unpin + Send {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send> Io for T {}

/// The connection is closed or must be closed.
struct Over;

type Res<T> = Result<T, Over>;

struct Connection {
    context: Arc<Context>,
    io: Option<Box<dyn Io>>,
    buffer: Vec<u8>,
    origin: Origin,
    signed_on: Option<(Identity, Standing)>,
    failures: u32,
    pass: Pass,
}

/// Accepts connections until `stop` is cancelled.
pub async fn serve(listener: TcpListener, context: Arc<Context>, stop: CancellationToken) {
    let tasks = TaskTracker::new();
    loop {
        let accepted = tokio::select! {
            () = stop.cancelled() => break,
            accepted = listener.accept() => accepted,
        };
        match accepted {
            Ok((stream, peer)) => {
                let (context, stop) = (context.clone(), stop.clone());
                tasks.spawn(async move {
                    tokio::select! {
                        () = stop.cancelled() => {}
                        () = connection(stream, peer.ip(), context) => {}
                    }
                });
            }
            Err(error) => {
                tracing::warn!(target: "warning", %error, "ManageSieve connection not accepted");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    }
    tasks.close();
    let _ = timeout(GOOD_BYE, tasks.wait()).await;
}

async fn connection(stream: TcpStream, address: IpAddr, context: Arc<Context>) {
    let limit = |name| context.directory.integer(name);
    let (total, each) = (limit(key::SESSIONS_TOTAL), limit(key::SESSIONS_PER_ADDRESS));
    let pass = match context.gate.enter(address, total, each) {
        Ok(pass) => pass,
        Err(refused) => {
            let line = format!("BYE {}\r\n", written(&refused.to_string()));
            return context.gate.turn_away(stream, None, &line).await;
        }
    };
    metrics::counter!("posthouse_managesieve_connections_total").increment(1);
    let _ = stream.set_nodelay(true);
    let local = stream.local_addr().ok().map(|local| local.ip());
    let mut connection = Connection {
        context,
        io: Some(Box::new(stream)),
        buffer: Vec::new(),
        origin: Origin::new(Service::Imap, address).to(local),
        signed_on: None,
        failures: 0,
        pass,
    };
    let _ = connection.run().await;
}

impl Connection {
    async fn run(&mut self) -> Res<()> {
        self.greet().await?;
        loop {
            let parts = self.command().await?;
            if parts.is_empty() {
                continue;
            }
            let word = match parts.first() {
                Some(Part::Word(word)) => word.clone(),
                _ => String::new(),
            };
            if let Some((_, standing)) = &self.signed_on
                && let Err(cause) = standing.check()
            {
                let text = format!("BYE {}\r\n", written(cause.public()));
                return self.say(&text).await;
            }
            match word.as_str() {
                "LOGOUT" => return self.say("OK\r\n").await,
                "CAPABILITY" => self.greet().await?,
                "NOOP" => {
                    let tag = match parts.get(1) {
                        Some(Part::Text(tag)) => {
                            format!(
                                "OK (TAG {}) \"done\"\r\n",
                                written(&String::from_utf8_lossy(tag))
                            )
                        }
                        _ => "OK\r\n".to_owned(),
                    };
                    self.say(&tag).await?;
                }
                "STARTTLS" if !self.origin.tls => self.start_tls().await?,
                "AUTHENTICATE" if self.signed_on.is_none() => self.authenticate(&parts).await?,
                "UNAUTHENTICATE" if self.signed_on.is_some() => {
                    self.signed_on = None;
                    self.say("OK\r\n").await?;
                }
                _ => self.about_scripts(&parts).await?,
            }
        }
    }

    async fn say(&mut self, text: &str) -> Res<()> {
        let io = self.io.as_mut().ok_or(Over)?;
        let write = async {
            io.write_all(text.as_bytes()).await?;
            io.flush().await
        };
        match timeout(WRITE, write).await {
            Ok(Ok(())) => Ok(()),
            _ => Err(Over),
        }
    }

    async fn command(&mut self) -> Res<Vec<Part>> {
        let (most, idle) = match self.signed_on {
            Some(_) => (MAX_COMMAND, IDLE),
            None => (MAX_BEFORE, IDLE_BEFORE),
        };
        loop {
            match parse(&self.buffer, most) {
                Ok(Some((parts, length))) => {
                    self.buffer.drain(..length);
                    return Ok(parts);
                }
                Ok(None) => {}
                Err(TooLong) => {
                    self.say("BYE \"this command is too long\"\r\n").await?;
                    return Err(Over);
                }
            }
            let io = self.io.as_mut().ok_or(Over)?;
            let mut block = [0; READ];
            match timeout(idle, io.read(&mut block)).await {
                Ok(Ok(count)) if count > 0 => {
                    self.buffer.extend_from_slice(block.get(..count).unwrap_or_default());
                }
                _ => return Err(Over),
            }
        }
    }

    async fn fail(&mut self, text: &str) -> Res<()> {
        self.failures += 1;
        self.say(&format!("NO {}\r\n", written(text))).await?;
        if self.failures < MAX_FAILURES { Ok(()) } else { Err(Over) }
    }

    async fn greet(&mut self) -> Res<()> {
        let mechanisms: Vec<String> =
            self.context.auth.offered(&self.origin).iter().map(ToString::to_string).collect();
        let tls = if self.origin.tls { "" } else { "\"STARTTLS\"\r\n" };
        let text = format!(
            "\"IMPLEMENTATION\" \"Posthouse\"\r\n\"SASL\" {}\r\n\"SIEVE\" {}\r\n{tls}\"MAXREDIRECTS\" \"5\"\r\n\
             \"UNAUTHENTICATE\"\r\n\"VERSION\" \"1.0\"\r\nOK\r\n",
            written(&mechanisms.join(" ")),
            written(&extensions()),
        );
        self.say(&text).await
    }

    async fn start_tls(&mut self) -> Res<()> {
        if !self.buffer.is_empty() {
            // A man in the middle may have injected plaintext commands ahead of the client's.
            return Err(Over);
        }
        self.say("OK\r\n").await?;
        let io = self.io.take().ok_or(Over)?;
        let address = self.origin.address;
        match timeout(HANDSHAKE, self.context.tls.accept(io, address)).await {
            Ok(Ok((stream, facts))) => {
                self.io = Some(Box::new(stream));
                self.origin = self.origin.clone().under_tls(facts);
                self.greet().await
            }
            _ => Err(Over),
        }
    }

    async fn authenticate(&mut self, parts: &[Part]) -> Res<()> {
        let text = |part: Option<&Part>| match part {
            Some(Part::Text(text)) => Some(text.clone()),
            _ => None,
        };
        let Some(mechanism) = text(parts.get(1)).and_then(|name| String::from_utf8(name).ok())
        else {
            return self.fail("say by which mechanism").await;
        };
        let mut exchange = match self.context.auth.start(&mechanism, self.origin.clone()) {
            Ok(exchange) => exchange,
            Err(reason) => return self.fail(reason.public()).await,
        };
        let mut answer = text(parts.get(2));
        let mut challenge = exchange.first_challenge();
        loop {
            let line = match answer.take() {
                Some(line) => line,
                None => {
                    self.say(&format!("{}\r\n", written(&STANDARD.encode(&challenge)))).await?;
                    match self.command().await?.as_slice() {
                        [Part::Text(line)] => line.clone(),
                        _ => return self.fail("the sign-on was cancelled").await,
                    }
                }
            };
            let Ok(input) = STANDARD.decode(&line) else {
                return self.fail("the sign-on was cancelled").await;
            };
            match exchange.step(&input).await {
                Step::Challenge(next) => challenge = next,
                Step::Failed(reason) => return self.fail(reason.public()).await,
                Step::Done { identity, last } => {
                    let data =
                        last.map(|last| format!(" (SASL {})", written(&STANDARD.encode(last))));
                    return self.welcome(identity, &data.unwrap_or_default()).await;
                }
            }
        }
    }

    async fn welcome(&mut self, identity: Identity, data: &str) -> Res<()> {
        let per_user = self.context.directory.integer(key::SESSIONS_PER_ADDRESS);
        if let Err(refused) = self.pass.signed_on(identity.account.id, per_user) {
            self.say(&format!("BYE {}\r\n", written(&refused.to_string()))).await?;
            return Err(Over);
        }
        let standing = self.context.auth.watch(&identity, &self.origin);
        tracing::info!(target: "security", account = ?identity.account.id.0, address = %self.origin.address,
            mechanism = ?identity.mechanism, "signed on to ManageSieve");
        self.signed_on = Some((identity, standing));
        self.say(&format!("OK{data}\r\n")).await
    }

    async fn about_scripts(&mut self, parts: &[Part]) -> Res<()> {
        let Some(command) = Command::of(parts) else {
            return self.fail("this command is not known here, or has other arguments").await;
        };
        let account = self.signed_on.as_ref().map(|(identity, _)| identity.account.clone());
        let owner = match account {
            Some(account) => account.id,
            None => return self.fail("sign on first").await,
        };
        let directory = &self.context.directory;
        if let Command::Put(_, text) | Command::Check(text) = &command
            && let Some(why) = posthouse_filter::rules::forbidden(directory, owner, text)
        {
            return self.say(&format!("NO {}\r\n", written(&why))).await;
        }
        let done = run(command, owner.0, &scripts(directory, owner.0));
        if done.passes_on {
            tracing::info!(target: "security", account = ?owner.0, address = %self.origin.address, "a new mail rule passes mail on");
        }
        if !done.changes.is_empty() {
            let written = directory.change(Actor::Account(owner), Change::All(done.changes)).await;
            if let Err(error) = written {
                return self.fail(&error.to_string()).await;
            }
        }
        self.say(&done.answer).await
    }
}
