//! Kerberos exchanges: SASL GSSAPI (RFC 4752), GSS-SPNEGO and HTTP Negotiate (RFC 4559).
//!
//! GSS-SPNEGO and Negotiate end when the context is established. GSSAPI continues with the security
//! layer negotiation.

use std::sync::Arc;

use posthouse_directory::{Account, key};

use super::{Step, security_layer};
use crate::{
    AuthError, Identity, LoginOrigin, Mechanism,
    auth_state::{AuthState, LoginFailure},
    explain,
    state::replay_cache,
    verify::{
        kerberos::{
            AcceptStep, Acceptor, AcceptorContext, GssError, principal,
            token::{EncryptedAuthenticator, GssToken, TicketHeader, is_weak},
        },
        keytab::etype_name,
    },
};

/// The maximum number of messages in one exchange. SPNEGO needs three.
const MAX_MESSAGES: u8 = 10;

/// The Kerberos encryption type arcfour-hmac (RFC 4757).
const RC4: i64 = 23;

/// A Kerberos exchange.
pub(crate) struct KerberosExchange {
    inner: Arc<AuthState>,
    acceptor: Arc<Acceptor>,
    mechanism: Mechanism,
    origin: LoginOrigin,
    phase: KerberosPhase,
    messages: u8,
    /// The AP-REQ, which is kept to explain a failure. `header` is set once the ticket is confirmed
    /// to be for this service.
    ap_req: Option<Vec<u8>>,
    header: Option<TicketHeader>,
    /// The client principal, once it is known.
    principal: String,
    account: Option<Arc<Account>>,
    /// Whether the client has bound its authenticator to the TLS channel.
    pub(super) is_channel_bound: bool,
}

enum KerberosPhase {
    /// The context is being established.
    Establish(Box<AcceptorContext>),
    /// The context is established and the final token has been sent. The client must reply with an
    /// empty message.
    OfferLayer(Box<AcceptorContext>),
    /// The client must choose a security layer.
    AwaitLayerChoice(Box<AcceptorContext>),
    Finished,
}

impl KerberosExchange {
    pub(crate) fn new(
        inner: Arc<AuthState>,
        acceptor: Arc<Acceptor>,
        mechanism: Mechanism,
        origin: LoginOrigin,
    ) -> Self {
        let context = AcceptorContext::new(acceptor.clone(), origin.channel_binding.as_deref());
        let phase = KerberosPhase::Establish(Box::new(context));
        let (ap_req, header, principal, account) = (None, None, String::new(), None);
        Self {
            inner,
            acceptor,
            mechanism,
            origin,
            phase,
            messages: 0,
            ap_req,
            header,
            principal,
            account,
            is_channel_bound: false,
        }
    }

    /// Processes the client's next message.
    pub(crate) async fn step(&mut self, input: &[u8]) -> Step {
        match self.advance(input).await {
            Ok(step) => {
                if let Step::Done { identity, .. } = &step {
                    self.inner.record_success(identity, &self.origin);
                }
                step
            }
            Err(reason) => Step::Failed(self.record_failure(reason)),
        }
    }

    async fn advance(&mut self, input: &[u8]) -> Result<Step, AuthError> {
        self.messages += 1;
        if self.messages > MAX_MESSAGES {
            return Err(malformed("too many messages"));
        }
        match std::mem::replace(&mut self.phase, KerberosPhase::Finished) {
            KerberosPhase::Establish(context) => self.establish(context, input).await,
            KerberosPhase::OfferLayer(context) if input.is_empty() => {
                self.offer_layer(context).await
            }
            KerberosPhase::OfferLayer(_) => Err(malformed("an empty message was expected")),
            KerberosPhase::AwaitLayerChoice(context) => {
                self.read_layer_choice(context, input).await
            }
            KerberosPhase::Finished => Err(malformed("the exchange has already finished")),
        }
    }

    async fn establish(
        &mut self,
        mut context: Box<AcceptorContext>,
        input: &[u8],
    ) -> Result<Step, AuthError> {
        self.precheck_token(input)?;
        let token = input.to_vec();
        let (context, progress) = self
            .blocking(move || {
                let progress = context.step(&token);
                (context, progress)
            })
            .await?;
        let (last, client) = match progress.map_err(|error| error.to_auth_error())? {
            AcceptStep::Continue(token) => {
                self.phase = KerberosPhase::Establish(context);
                return Ok(Step::Challenge(token));
            }
            AcceptStep::Complete { last, client, is_channel_bound } => {
                self.is_channel_bound = is_channel_bound;
                (last, client)
            }
        };
        self.principal.clone_from(&client.principal);
        if self.header.is_none() {
            return Err(malformed("no ticket was received"));
        }
        let ap_req = self.ap_req.as_deref().and_then(EncryptedAuthenticator::parse);
        let authenticator = ap_req.ok_or_else(|| malformed("no authenticator was received"))?;
        replay_cache::check_and_record(&self.inner.replays, authenticator.cipher).await?;
        let account = principal::account(&*self.inner.directory, &client)?;
        self.account = Some(account.clone());
        self.inner.check_ticket_password(account.id, client.password_set)?;
        if self.mechanism != Mechanism::Gssapi {
            return Ok(Step::Done { identity: self.identity(account)?, last });
        }
        match last {
            Some(token) => {
                self.phase = KerberosPhase::OfferLayer(context);
                Ok(Step::Challenge(token))
            }
            None => self.offer_layer(context).await,
        }
    }

    /// Rejects non-Kerberos tokens and tickets for other services before they reach the library.
    fn precheck_token(&mut self, input: &[u8]) -> Result<(), AuthError> {
        let token = GssToken::parse(input);
        match token {
            GssToken::Ntlm | GssToken::Spnego { kerberos: false, ntlm: true, .. } => {
                return Err(AuthError::NotAvailable("NTLM".to_owned()));
            }
            GssToken::Unknown => return Err(malformed("the token is not a Kerberos token")),
            // The token is rejected here because the library would not fail: it would reply with an
            // empty token and wait for another.
            GssToken::Kerberos(None) => return Err(malformed("the token is not an AP-REQ")),
            GssToken::Spnego { .. } | GssToken::SpnegoResponse(_)
                if self.mechanism == Mechanism::Gssapi =>
            {
                return Err(malformed("SPNEGO is not allowed within GSSAPI"));
            }
            GssToken::Spnego { kerberos: false, .. } => {
                return Err(AuthError::NotAvailable("SPNEGO without Kerberos".to_owned()));
            }
            GssToken::Spnego { .. } | GssToken::SpnegoResponse(_) | GssToken::Kerberos(Some(_)) => {
            }
        }
        let Some(ap_req) = token.ap_req() else { return Ok(()) };
        self.ap_req = Some(ap_req.to_vec());
        let header =
            TicketHeader::parse(ap_req).ok_or_else(|| malformed("the AP-REQ is invalid"))?;
        let keytab = &self.acceptor.keytab.entries;
        if !principal::is_local_service(
            &header,
            self.origin.accepted_names(),
            &self.inner.options.host,
            keytab,
        ) {
            return Err(AuthError::WrongService(crate::error::escaped(&header.principal())));
        }
        if header.user_to_user {
            return Err(AuthError::Kerberos("user-to-user tickets are not accepted".to_owned()));
        }
        let authenticator = EncryptedAuthenticator::parse(ap_req)
            .ok_or_else(|| malformed("the AP-REQ is truncated"))?;
        // A weak session key is rejected here. If the ticket itself is encrypted with a weak key,
        // the library rejects it instead, with an error that explains the cause.
        let is_allowed =
            |etype| !is_weak(etype) || etype == RC4 && self.inner.directory.flag(key::KERBEROS_RC4);
        if is_allowed(header.etype) && !is_allowed(authenticator.etype) {
            return Err(AuthError::WeakEncryption(etype_name(authenticator.etype)));
        }
        self.header = Some(header);
        Ok(())
    }

    async fn offer_layer(&mut self, mut context: Box<AcceptorContext>) -> Result<Step, AuthError> {
        let (context, wrapped) = self
            .blocking(move || {
                let wrapped = context.wrap(&security_layer::OFFER);
                (context, wrapped)
            })
            .await?;
        let wrapped = wrapped.map_err(|error| error.to_auth_error())?;
        self.phase = KerberosPhase::AwaitLayerChoice(context);
        Ok(Step::Challenge(wrapped))
    }

    async fn read_layer_choice(
        &mut self,
        mut context: Box<AcceptorContext>,
        input: &[u8],
    ) -> Result<Step, AuthError> {
        let input = input.to_vec();
        let response: Result<_, GssError> = self.blocking(move || context.unwrap(&input)).await?;
        let response = response.map_err(|error| AuthError::Malformed(error.text))?;
        let authzid = security_layer::parse_response(&response)?;
        let account =
            self.account.clone().ok_or_else(|| malformed("no account was authenticated"))?;
        let identity = self.identity(account)?;
        let identity = self.inner.proxy.authorize(identity, authzid, &self.origin).await?;
        Ok(Step::Done { identity, last: None })
    }

    fn identity(&self, account: Arc<Account>) -> Result<Identity, AuthError> {
        self.inner.admission.admit(account, self.mechanism, &self.origin)
    }

    async fn blocking<T: Send + 'static>(
        &mut self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, AuthError> {
        self.inner.kerberos_pool.run(work).await.map_err(|_| AuthError::Busy)
    }

    fn record_failure(&mut self, reason: AuthError) -> AuthError {
        self.phase = KerberosPhase::Finished;
        let service_ctx = explain::ServiceContext {
            service_names: self.origin.accepted_names(),
            host: &self.inner.options.host,
            keytab: &self.acceptor.keytab.entries,
        };
        let explanation = explain::ticket(&reason, self.ap_req.as_deref(), &service_ctx);
        let failure = LoginFailure {
            reason,
            name: std::mem::take(&mut self.principal),
            account: self.account.take(),
            explanation: Box::new(explanation),
            is_repetition: false,
        };
        self.inner.record_failure(failure, self.mechanism, &self.origin)
    }
}

fn malformed(text: &str) -> AuthError {
    AuthError::Malformed(text.to_owned())
}
