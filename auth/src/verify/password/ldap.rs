//! Verifies a password with an LDAP simple bind (RFC 4513 §5.1.3, MS-ADTS §5.1.1.1.1), always over
//! TLS.

use std::time::Duration;

use ldap3::SearchEntry;
use posthouse_directory::SourceSpec;
use posthouse_sources::{UnboundConnection, result_codes::code};
use tokio::time::Instant;

use super::{
    VerifyError,
    bind_result::check_bind_result,
    controllers::{Attempt, ControllerPool},
    entry::UserEntry,
    ppolicy,
};

/// The timeout for a verification across all controllers, including queueing. It is below the five
/// seconds that a login may take, to leave time for checking the cached verifier.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(4);

/// What a successful bind has revealed.
pub(super) struct Bound {
    pub(super) own_entry: Option<SearchEntry>,
    /// The time until the password expires, if the server has warned of it.
    pub(super) expires_in: Option<Duration>,
}

/// Tries the controllers until one has checked the password, and then reads the user's own entry.
/// Returns [`VerifyError::Unreachable`] if none received it before the deadline, and
/// [`VerifyError::NoResponse`] if one did but did not respond.
pub(super) async fn bind(
    pool: &ControllerPool,
    source: &SourceSpec,
    entry: &UserEntry,
    password: &str,
    deadline: Instant,
) -> Result<Bound, VerifyError> {
    let attempt = |connection: UnboundConnection| async move {
        let Some(mut ldap) = connection.over_tls() else {
            return Attempt::Final(Err(VerifyError::misconfigured("a simple bind needs TLS")));
        };
        match ldap.with_controls(ppolicy::request()).simple_bind(&entry.name, password).await {
            Ok(result) if matches!(result.rc, code::BUSY | code::UNAVAILABLE) => {
                Attempt::Failed(VerifyError::Unreachable(format!("LDAP result code {}", result.rc)))
            }
            Ok(result) => Attempt::Final(match check_bind_result(source.kind, &result) {
                Ok(()) => Ok(Bound {
                    own_entry: entry.read(&mut ldap).await,
                    expires_in: ppolicy::parse_warning(&result.ctrls),
                }),
                Err(reason) => Err(VerifyError::Rejected(reason)),
            }),
            Err(error) => Attempt::Failed(VerifyError::NoResponse(error.to_string())),
        }
    };
    pool.ask_ldap(source, deadline, attempt).await
}
