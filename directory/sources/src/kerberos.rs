//! Obtains Kerberos tickets from one particular KDC.
//!
//! The library would choose any KDC of the realm. It knows neither this node's site nor which
//! controller has replicated a new password, and its timeouts cannot be interrupted. It therefore
//! only builds and checks the messages, and this module sends them.

mod sys;

use libgssapi_ldap3::{
    context::{ClientCtx, CtxFlags},
    credential::Cred,
    name::Name,
    oid::{GSS_MECH_KRB5, GSS_NT_KRB5_PRINCIPAL},
};

use self::sys::{KdcRequest, LibraryError, Service, TicketExchange};
use crate::{
    Controller, kdc, locate,
    result_codes::{ResultCode, SignInRefusal},
};

/// The TCP port of a KDC.
pub const KDC_PORT: u16 = 88;
/// The maximum size of a KDC's reply. Windows limits a ticket to 64 KiB.
const MAX_REPLY_BYTES: usize = 256 << 10;
/// The maximum number of messages for one ticket, including referrals between realms.
const MAX_MESSAGES: usize = 16;
/// KDC_ERR_SVC_UNAVAILABLE, by which a read-only controller reports that it has neither the keys
/// nor a connection to a writable one (RFC 4120 §7.5.9).
const SERVICE_UNAVAILABLE: i32 = 29;

/// The name of an account that requests tickets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientName {
    principal: String,
    /// Whether the name is a user principal name, which the KDC resolves (RFC 6806 §5).
    is_enterprise: bool,
}

impl ClientName {
    /// Takes a principal of the form `name@REALM`.
    pub fn principal(principal: &str) -> Self {
        Self { principal: principal.to_owned(), is_enterprise: false }
    }

    /// Converts `user`, `user@domain` or `DOMAIN\user`. A distinguished name has no Kerberos form.
    pub(crate) fn from_bind_name(name: &str, realm: &str) -> Option<Self> {
        let name = name.trim();
        if name.contains('=') {
            return None;
        }
        let name = name.rsplit_once('\\').map_or(name, |(_, name)| name);
        Some(match name.split_once('@') {
            Some((account, _)) if account.ends_with('$') => {
                Self::principal(&format!("{account}@{realm}"))
            }
            Some(_) => Self { principal: format!("{name}@{realm}"), is_enterprise: true },
            None => Self::principal(&format!("{name}@{realm}")),
        })
    }

    fn realm(&self) -> &str {
        self.principal.rsplit_once('@').map_or("", |(_, realm)| realm)
    }
}

/// The reason why a KDC issued no ticket.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TicketError {
    /// The KDC has not examined the password.
    #[error("{0}")]
    Unreachable(String),
    /// The KDC stopped responding, and may have examined the password.
    #[error("{0}")]
    NoResponse(String),
    #[error("the KDC refused the account because {0}")]
    Refused(SignInRefusal),
    /// The KDC accepted the password, but issued no ticket for the service.
    #[error("{0}")]
    NoServiceTicket(String),
    #[error("{0}")]
    Failed(String),
}

/// A service ticket in a private memory cache.
pub struct Ticket {
    credential: Cred,
    service: String,
    /// Owns the cache to which the credential refers.
    _exchange: TicketExchange,
}

impl Ticket {
    /// Requests a ticket for `service`, a principal with its realm, from the KDC on `controller`.
    pub async fn request(
        controller: &Controller,
        client: &ClientName,
        password: &str,
        service: &str,
    ) -> Result<Self, TicketError> {
        let exchange = match run(controller, client, password, Service::Named(service)).await {
            // Some KDCs report expiry before they check the password.
            Err(TicketError::Refused(
                expiry @ (SignInRefusal::PasswordExpired | SignInRefusal::PasswordMustChange),
            )) => {
                run(controller, client, password, Service::PasswordChange).await?;
                return Err(TicketError::Refused(expiry));
            }
            result => result?,
        };
        let credential = exchange.credential().map_err(TicketError::Failed)?;
        Ok(Self { credential, service: service.to_owned(), _exchange: exchange })
    }

    /// Returns a GSS-API token that presents the ticket to its service.
    pub fn token(&self) -> Result<Vec<u8>, String> {
        self.initiate(CtxFlags::empty()).map(|(_, token)| token)
    }

    /// Starts a security context with the service, and returns it with its first token.
    pub(crate) fn initiate(&self, flags: CtxFlags) -> Result<(ClientCtx, Vec<u8>), String> {
        let service = Name::new(self.service.as_bytes(), Some(&GSS_NT_KRB5_PRINCIPAL));
        let service = service.map_err(|error| error.to_string())?;
        let mut context =
            ClientCtx::new(Some(self.credential()), service, flags, Some(&GSS_MECH_KRB5));
        let token = context.step(None, None).map_err(|error| error.to_string())?;
        Ok((context, token.ok_or("the Kerberos library returned no token")?.to_vec()))
    }

    /// Returns the credential, which is usable while the ticket exists.
    pub(crate) fn credential(&self) -> Cred {
        self.credential.clone()
    }
}

/// Exchanges messages until the cache holds a ticket for the service.
async fn run(
    controller: &Controller,
    client: &ClientName,
    password: &str,
    service: Service<'_>,
) -> Result<TicketExchange, TicketError> {
    let started = TicketExchange::new(&client.principal, client.is_enterprise, password, service);
    let mut exchange = started.map_err(|error| TicketError::Failed(error.message))?;
    let mut reply = Vec::new();
    for sent in 0..MAX_MESSAGES {
        // Deriving the key from the password takes several milliseconds.
        let step = tokio::task::spawn_blocking(move || {
            let request = exchange.step(&reply);
            let request = request.map_err(|error| classify(error, &reply, exchange.has_tgt()));
            (exchange, request)
        });
        let (returned, request) = step.await.map_err(|e| TicketError::Failed(e.to_string()))?;
        exchange = returned;
        let Some(request) = request? else { return Ok(exchange) };
        reply = send(controller, client.realm(), &request).await.map_err(|cause| match sent {
            // The first message asks only how to prove the password.
            0 => TicketError::Unreachable(cause),
            _ => TicketError::NoResponse(cause),
        })?;
    }
    Err(TicketError::Failed("the KDCs refer to each other without end".to_owned()))
}

/// Sends a request to the controller or, after a referral, to a KDC of the other realm.
async fn send(
    controller: &Controller,
    own_realm: &str,
    request: &KdcRequest,
) -> Result<Vec<u8>, String> {
    let hosts = match request.realm.eq_ignore_ascii_case(own_realm) {
        true => vec![controller.host.clone()],
        false => locate::kdc_hosts(&request.realm).await?,
    };
    let length = u32::try_from(request.message.len()).map_err(|error| error.to_string())?;
    let framed = [&length.to_be_bytes()[..], &request.message].concat();
    let mut reply = kdc::send_to_hosts(hosts, KDC_PORT, &framed, MAX_REPLY_BYTES).await?;
    Ok(reply.split_off(size_of::<u32>()))
}

fn classify(error: LibraryError, reply: &[u8], has_tgt: bool) -> TicketError {
    let code = error.protocol_code();
    if code == Some(SERVICE_UNAVAILABLE) {
        let cause = "the KDC lacks the keys and cannot reach a writable domain controller";
        return TicketError::Unreachable(cause.to_owned());
    }
    let detailed = code.and(extended_status(reply)).and_then(ResultCode::refusal);
    match detailed.or_else(|| ResultCode::Kerberos(code?).refusal()) {
        _ if has_tgt => TicketError::NoServiceTicket(error.message),
        Some(refusal) => TicketError::Refused(refusal),
        None => TicketError::Failed(error.message),
    }
}

/// Returns the NTSTATUS that Windows appends to a Kerberos error. It starts a string of twelve
/// octets, which is the last element of the message (MS-KILE §2.2.1).
fn extended_status(reply: &[u8]) -> Option<ResultCode> {
    let [0x04, 12, a, b, c, d, ..] = *reply.last_chunk::<14>()? else { return None };
    Some(ResultCode::NtStatus(u32::from_le_bytes([a, b, c, d])))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bind_names_become_principals() {
        for (name, expected) in [
            ("Administrator", Some(("Administrator@AD.TEST", false))),
            (" AD\\admin ", Some(("admin@AD.TEST", false))),
            ("POSTHOUSE$@ad.test", Some(("POSTHOUSE$@AD.TEST", false))),
            ("admin@example.test", Some(("admin@example.test@AD.TEST", true))),
            ("CN=admin,DC=ad,DC=test", None),
        ] {
            let client = ClientName::from_bind_name(name, "AD.TEST");
            let found = client.as_ref().map(|one| (one.principal.as_str(), one.is_enterprise));
            assert_eq!(found, expected, "{name}");
        }
    }

    #[test]
    fn kdc_errors_are_classified() {
        let disabled = [&[0x30, 0x04, 12][..], &0xc000_0072_u32.to_le_bytes(), &[0; 8]].concat();
        let refused = TicketError::Refused;
        for (code, reply, has_tgt, expected) in [
            (24, &[][..], false, refused(SignInRefusal::WrongPassword)),
            (18, &[], false, refused(SignInRefusal::Revoked)),
            (18, &disabled, false, refused(SignInRefusal::Disabled)),
            (37, &[], false, TicketError::Failed(String::new())),
            (31, &[], true, TicketError::NoServiceTicket(String::new())),
        ] {
            let error = LibraryError::from_protocol_code(code);
            assert_eq!(classify(error, reply, has_tgt), expected, "{code}");
        }
        let error = classify(LibraryError::from_protocol_code(SERVICE_UNAVAILABLE), &[], false);
        assert!(matches!(error, TicketError::Unreachable(_)), "{error}");
    }
}
