//! Verifies a password with Kerberos, by obtaining a ticket for a local service and accepting it
//! with the keytab. A spoofed KDC cannot produce such a ticket.

use std::sync::Arc;

use posthouse_directory::SourceSpec;
use posthouse_sources::{ClientName, Ticket, TicketError, result_codes::SignInRefusal};
use tokio::time::Instant;

use super::{
    VerifyError,
    controllers::{Attempt, ControllerPool},
};
use crate::{
    AuthError,
    verify::kerberos::{AcceptStep, Acceptor, AcceptorContext, principal::KerberosClient},
};

/// Asks the source's controllers in turn, and returns the client of the accepted ticket.
pub(crate) async fn verify_password(
    pool: &ControllerPool,
    source: &SourceSpec,
    principal: &str,
    password: &str,
    acceptor: Arc<Acceptor>,
    deadline: Instant,
) -> Result<KerberosClient, VerifyError> {
    let (client, service) = (&ClientName::principal(principal), &service(&acceptor, principal)?);
    let acceptor = &acceptor;
    let attempt = |controller| async move {
        let ticket = match Ticket::request(&controller, client, password, service).await {
            Ok(ticket) => ticket,
            Err(error) => return failed_attempt(error),
        };
        match accept(ticket, acceptor.clone()).await {
            Ok(client) => Attempt::Final(Ok(client)),
            // The KDC is spoofed, or has not replicated this cluster's current key.
            Err(cause) => {
                undecided(format!("the KDC's ticket cannot be verified with the keytab: {cause}"))
            }
        }
    };
    pool.ask_kdcs(source, deadline, attempt).await
}

/// Returns what a KDC says of a password. The answer is not authenticated, so it may explain a
/// rejection but must not admit anybody.
pub(crate) async fn check_password(
    pool: &ControllerPool,
    source: &SourceSpec,
    principal: &str,
    password: &str,
    deadline: Instant,
) -> Result<(), VerifyError> {
    let realm = realm(principal);
    let (client, service) = (&ClientName::principal(principal), &format!("krbtgt/{realm}@{realm}"));
    let attempt = |controller| async move {
        match Ticket::request(&controller, client, password, service).await {
            Ok(_) => Attempt::Final(Ok(())),
            Err(error) => failed_attempt(error),
        }
    };
    pool.ask_kdcs(source, deadline, attempt).await
}

fn realm(principal: &str) -> &str {
    principal.rsplit_once('@').map_or("", |(_, realm)| realm)
}

/// Returns a local service in the user's realm, or else one that the user reaches through a trust.
fn service(acceptor: &Acceptor, principal: &str) -> Result<String, VerifyError> {
    let usable = acceptor.keytab.entries.iter().filter(|entry| !entry.is_weak());
    let entry = usable.min_by_key(|entry| !entry.realm.eq_ignore_ascii_case(realm(principal)));
    entry.map(|entry| entry.principal()).ok_or_else(|| {
        VerifyError::misconfigured("the keytab has no key to verify the KDC's ticket")
    })
}

async fn accept(ticket: Ticket, acceptor: Arc<Acceptor>) -> Result<KerberosClient, String> {
    // The library writes to its replay cache.
    let accepted = tokio::task::spawn_blocking(move || {
        match AcceptorContext::new(acceptor, None).step(&ticket.token()?) {
            Ok(AcceptStep::Complete { client, .. }) => Ok(client),
            Ok(AcceptStep::Continue(_)) => Err("the exchange did not complete".to_owned()),
            Err(error) => Err(error.text),
        }
    });
    accepted.await.map_err(|error| error.to_string())?
}

fn failed_attempt<T>(error: TicketError) -> Attempt<T> {
    match error {
        // The controller may not have replicated a new user yet.
        TicketError::Refused(SignInRefusal::UnknownUser) => {
            Attempt::Undecided(VerifyError::Rejected(AuthError::WrongPassword))
        }
        TicketError::Refused(refusal) => Attempt::Final(Err(VerifyError::Rejected(refusal.into()))),
        TicketError::Unreachable(cause) => Attempt::Failed(VerifyError::Unreachable(cause)),
        TicketError::NoResponse(cause) => Attempt::Failed(VerifyError::NoResponse(cause)),
        TicketError::NoServiceTicket(cause) | TicketError::Failed(cause) => undecided(cause),
    }
}

/// The KDC has responded, so the cached verifier must not stand in for it. The user did not cause
/// the failure, so it does not count as a wrong password.
fn undecided<T>(cause: String) -> Attempt<T> {
    Attempt::Undecided(VerifyError::Rejected(AuthError::DirectoryDown(cause)))
}
