//! Authenticates to a directory server: by a sealed Kerberos bind, or over TLS by a Kerberos or
//! simple bind.

use std::time::Duration;

use futures_util::FutureExt;
use ldap3::Ldap;
use posthouse_directory::{SourceKind, SourceTls, name};
use tokio::time::timeout;

use crate::{
    BindPassword, ClientName, Controller, SourceError, Ticket, TicketError, UnboundConnection,
    connect::connect_tcp,
    error::sanitize_message,
    kerberos::KDC_PORT,
    result_codes::{ResultCode, SignInRefusal, code},
    sealing,
};

/// The timeout for the LDAP messages of one bind.
const BIND_TIMEOUT: Duration = Duration::from_secs(10);

/// The method by which an account has authenticated.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum BindMethod {
    /// A simple bind over TLS.
    #[default]
    Simple,
    /// A Kerberos bind over TLS.
    Kerberos,
    /// A simple bind over TLS, because the Kerberos bind has failed for this reason.
    SimpleFallback(String),
    /// A Kerberos bind that encrypts the connection.
    Sealed,
}

/// An authenticated and encrypted connection.
pub struct BoundConnection {
    pub ldap: Ldap,
    pub controller: Controller,
    pub method: BindMethod,
    /// Whether the server rejected the first password and accepted a later one.
    pub used_other_password: bool,
}

/// Returns whether a bind name is that of a computer account, such as `POSTHOUSE$@ad.example.test`.
pub(crate) fn is_computer_account(name: &str) -> bool {
    name.split_once('@').is_some_and(|(account, _)| account.ends_with('$'))
}

impl UnboundConnection {
    /// Binds with the first password that the server accepts.
    pub async fn bind(
        &mut self,
        name: &str,
        password: &BindPassword,
    ) -> Result<BoundConnection, SourceError> {
        let name = name.trim();
        // A bind with an empty password would succeed without authenticating (RFC 4513 §5.1.2).
        let is_usable = |(_, password): &(usize, &str)| !password.is_empty() && !name.is_empty();
        let candidates: Vec<_> = password.candidates().enumerate().filter(is_usable).collect();
        for (position, password) in candidates {
            // Boxing keeps the exchange out of the futures of the many callers.
            let (ldap, method) = match self.bind_once(name, password).boxed().await {
                Err(SourceError::WrongPassword) => continue,
                bound => bound?,
            };
            let (controller, used_other_password) = (self.controller.clone(), position > 0);
            return Ok(BoundConnection { ldap, controller, method, used_other_password });
        }
        Err(SourceError::WrongPassword)
    }

    async fn bind_once(
        &mut self,
        name: &str,
        password: &str,
    ) -> Result<(Ldap, BindMethod), SourceError> {
        let is_active_directory = self.kind == SourceKind::ActiveDirectory;
        let method = match self.protection {
            SourceTls::Kerberos => {
                return Ok((self.sealed_bind(name, password).await?, BindMethod::Sealed));
            }
            _ if is_active_directory && is_computer_account(name) => {
                self.computer_bind(name, password).await?
            }
            _ => self.user_bind(name, password).await?,
        };
        Ok((self.ldap.clone(), method))
    }

    /// Prefers Kerberos, as domain members do. Samba before 4.20 refuses it over TLS by default.
    async fn computer_bind(
        &mut self,
        name: &str,
        password: &str,
    ) -> Result<BindMethod, SourceError> {
        let Err(kerberos) = self.kerberos_bind(name, password).await else {
            return Ok(BindMethod::Kerberos);
        };
        match self.simple_bind(name, password).await {
            Ok(()) => Ok(BindMethod::SimpleFallback(kerberos.to_string())),
            // The KDC has accepted the password, so it is not wrong.
            Err(SourceError::WrongPassword) if matches!(kerberos, SourceError::Refused { .. }) => {
                Err(kerberos)
            }
            Err(simple) => Err(simple),
        }
    }

    /// Uses Kerberos only if the directory demands it, so that a wrong password counts once.
    async fn user_bind(&mut self, name: &str, password: &str) -> Result<BindMethod, SourceError> {
        let tickets_only = SourceError::AccountRefused(SignInRefusal::TicketsOnly);
        match self.simple_bind(name, password).await {
            Err(error) if error == tickets_only => match self.kerberos_bind(name, password).await {
                Ok(()) => Ok(BindMethod::Kerberos),
                Err(SourceError::Refused { .. }) => Err(tickets_only),
                Err(error) => Err(error),
            },
            result => result.map(|()| BindMethod::Simple),
        }
    }

    async fn simple_bind(&mut self, name: &str, password: &str) -> Result<(), SourceError> {
        let response = timeout(BIND_TIMEOUT, self.ldap.simple_bind(name, password))
            .await
            .map_err(|_| self.unreachable("the LDAP bind timed out"))?
            .map_err(|error| self.unreachable(&error.to_string()))?;
        let reported = ResultCode::from_bind_response(self.kind, response.rc, &response.text);
        match (response.rc, reported.map(|code| (code, code.refusal()))) {
            (code::SUCCESS, _) => Ok(()),
            (_, Some((_, Some(refusal)))) => Err(refusal.into()),
            // Other Windows errors concern the domain controller, not the password.
            (code::INVALID_CREDENTIALS, None | Some((ResultCode::OpenDirectory(_), _))) => {
                Err(SourceError::WrongPassword)
            }
            (other, _) => Err(self.refused(other, &response.text)),
        }
    }

    /// Binds with Kerberos over TLS. `ldap3` adds the channel binding (MS-ADTS §5.1.2.2).
    async fn kerberos_bind(&mut self, name: &str, password: &str) -> Result<(), SourceError> {
        let (ticket, instance) = self.request_ticket(name, password).await?;
        let bind = self.ldap.sasl_gssapi_cred_bind(ticket.credential().into(), &instance);
        let response = timeout(BIND_TIMEOUT, bind).await;
        match response.map_err(|_| self.unreachable("the LDAP bind timed out"))? {
            Ok(response) if response.rc == code::SUCCESS => Ok(()),
            Ok(response) => Err(self.refused(response.rc, &response.text)),
            Err(error) => Err(self.refused(code::INVALID_CREDENTIALS, &error.to_string())),
        }
    }

    async fn sealed_bind(&mut self, name: &str, password: &str) -> Result<Ldap, SourceError> {
        let (ticket, _) = self.request_ticket(name, password).await?;
        // The gate has admitted the first connection to this server.
        let stream = posthouse_net::egress::read_only(connect_tcp(&self.controller)).await?;
        let bound = timeout(BIND_TIMEOUT, sealing::bind(stream, ticket)).await;
        let bound = bound.map_err(|_| self.unreachable("the LDAP bind timed out"))?;
        bound.map_err(|cause| self.kerberos_error(&cause))
    }

    /// Returns a ticket from the controller's own KDC, and the service principal without `ldap/`.
    ///
    /// The configured name may be an alias or an address, so the controller is asked for its own.
    /// That answer is not authenticated, and need not be: only a controller of the domain can have
    /// a principal name that ends with the domain (MS-ADTS §3.1.1.5.3.1.1.4), whereas any member
    /// computer can register `ldap/` with its own host name.
    async fn request_ticket(
        &mut self,
        name: &str,
        password: &str,
    ) -> Result<(Ticket, String), SourceError> {
        self.check_domain_prefix(name).await?;
        let realm = self.domain.to_uppercase();
        let client = ClientName::from_bind_name(name, &realm)
            .ok_or_else(|| SourceError::NoPrincipal(name.to_owned()))?;
        let root = self.root_dse(&["dnsHostName"]).await?;
        let host = name::domain(root.text("dnshostname"))
            .ok_or_else(|| self.kerberos_error("the server does not report its host name"))?;
        let instance = format!("{host}/{}@{realm}", self.domain);
        match Ticket::request(&self.controller, &client, password, &format!("ldap/{instance}"))
            .await
        {
            Ok(ticket) => Ok((ticket, instance)),
            Err(TicketError::Refused(refusal)) => Err(refusal.into()),
            Err(TicketError::Unreachable(cause) | TicketError::NoResponse(cause)) => {
                let host = self.controller.at_port(KDC_PORT).to_string();
                Err(SourceError::Unreachable { host, cause })
            }
            Err(error) => Err(self.kerberos_error(&error.to_string())),
        }
    }

    /// Refuses `DOMAIN\user` of another domain, because the password would be tried on this domain's
    /// user of that name.
    async fn check_domain_prefix(&mut self, name: &str) -> Result<(), SourceError> {
        let Some((prefix, _)) = name.trim().split_once('\\') else { return Ok(()) };
        let Some(own) = self.ping().await? else { return Ok(()) };
        match [own.netbios_domain, own.domain].iter().any(|own| own.eq_ignore_ascii_case(prefix)) {
            true => Ok(()),
            false => Err(SourceError::NoPrincipal(name.to_owned())),
        }
    }

    fn refused(&self, code: u32, text: &str) -> SourceError {
        SourceError::Refused {
            host: self.controller.to_string(),
            code,
            text: sanitize_message(text),
        }
    }

    fn kerberos_error(&self, cause: &str) -> SourceError {
        SourceError::Kerberos { host: self.controller.to_string(), cause: sanitize_message(cause) }
    }
}
