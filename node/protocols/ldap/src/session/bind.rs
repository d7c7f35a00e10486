//! The Bind operation (RFC 4511 §4.2), with a password or with SASL.

use ldap3_proto::proto::{LdapBindCred, LdapBindRequest, LdapResultCode as Code};
use posthouse_auth::AuthError;

use super::{BindStep, LdapSession, Responder, SessionAction, disconnect_notice};
use crate::codec::Operation;

/// The number of failed binds after which the connection is closed.
pub(super) const MAX_BIND_FAILURES: u32 = 5;

/// The maximum length of the name in a bind request, in bytes.
const MAX_BIND_NAME: usize = 1_024;

/// The result code and the diagnostic message with which a bind request is rejected.
struct BindError(Code, &'static str);

impl LdapSession {
    pub(super) fn bind(
        &mut self,
        responder: Responder,
        bind: LdapBindRequest,
    ) -> Vec<SessionAction> {
        // A bind abandons outstanding operations and resets the connection to anonymous
        // (RFC 4511 §4.2.1).
        let mut actions: Vec<SessionAction> =
            self.searches.drain().map(|(id, _)| SessionAction::AbandonSearch(id)).collect();
        self.bound = None;
        self.paged_searches.clear();
        match self.authenticate(responder.id(), bind) {
            Ok(action) => actions.push(action),
            Err(BindError(code, text)) => actions.extend(responder.result(code, text)),
        }
        actions
    }

    /// Returns the action that verifies the credentials of a bind request.
    fn authenticate(&mut self, id: i32, bind: LdapBindRequest) -> Result<SessionAction, BindError> {
        if bind.version != 3 {
            return Err(BindError(Code::ProtocolError, "only LDAP version 3 is supported"));
        }
        let pending_mechanism = self.sasl.take();
        if bind.dn.len() > MAX_BIND_NAME {
            return Err(BindError(Code::InvalidDNSyntax, "the name is too long"));
        }
        match bind.cred {
            LdapBindCred::Simple(password) => self.simple_bind(id, bind.dn, password),
            LdapBindCred::SASL(sasl) => {
                if sasl.mechanism.is_empty() || sasl.mechanism.len() > 64 {
                    let text = "the mechanism is not supported";
                    return Err(BindError(Code::AuthMethodNotSupported, text));
                }
                let continues = pending_mechanism.as_deref() == Some(sasl.mechanism.as_str());
                let mechanism = (!continues).then(|| sasl.mechanism.clone());
                self.sasl = Some(sasl.mechanism);
                Ok(SessionAction::Sasl { id, mechanism, token: sasl.credentials })
            }
            LdapBindCred::Unsupported => Err(BindError(
                Code::AuthMethodNotSupported,
                "only simple and SASL binds are supported",
            )),
        }
    }

    fn simple_bind(
        &self,
        id: i32,
        name: String,
        password: String,
    ) -> Result<SessionAction, BindError> {
        if !self.tls {
            let text = "password authentication requires TLS: use StartTLS or LDAPS";
            return Err(BindError(Code::ConfidentialityRequired, text));
        }
        // Anonymous binds are rejected, and so are unauthenticated binds, which have a name but no
        // password (RFC 4513 §5.1.1, §5.1.2).
        if name.is_empty() {
            let text = "bind with a name and a password";
            return Err(BindError(Code::InappropriateAuthentication, text));
        }
        if password.is_empty() {
            return Err(BindError(Code::UnwillingToPerform, "the password is empty"));
        }
        Ok(SessionAction::VerifyPassword { id, name, password })
    }

    /// Handles the result of a bind, or the next SASL challenge.
    pub(crate) fn on_bind(&mut self, id: i32, step: BindStep) -> Vec<SessionAction> {
        let responder = Responder::new(id, Operation::Bind);
        match step {
            BindStep::Challenge(data) => responder.bind(Code::SaslBindInProgress, "", Some(data)),
            BindStep::Done(bound, last) => {
                self.sasl = None;
                self.failures = 0;
                self.bound = Some(bound);
                responder.bind(Code::Success, "", last)
            }
            BindStep::Failed(reason) => {
                self.sasl = None;
                self.failures += 1;
                let mut actions =
                    responder.bind(self.bind_result_code(&reason), reason.client_message(), None);
                if self.failures >= MAX_BIND_FAILURES {
                    let text = "too many failed binds";
                    actions.push(SessionAction::Send(Box::new(disconnect_notice(
                        Code::UnwillingToPerform,
                        text,
                    ))));
                    actions.push(SessionAction::Close);
                }
                actions
            }
        }
    }

    fn bind_result_code(&self, reason: &AuthError) -> Code {
        match reason {
            reason if reason.is_temporary() => Code::Unavailable,
            AuthError::NotAvailable(_) if !self.tls => Code::ConfidentialityRequired,
            AuthError::NotAvailable(_) => Code::AuthMethodNotSupported,
            _ => Code::InvalidCredentials,
        }
    }
}
