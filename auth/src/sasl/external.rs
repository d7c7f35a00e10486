//! EXTERNAL (RFC 4422 appendix A). The TLS handshake supplies the credential, and the only message
//! is the authorization identity.

use std::sync::Arc;

use super::Step;
use crate::{
    AuthError, LoginOrigin, Mechanism,
    auth_state::{AuthState, LoginFailure},
    verify::{certificates::CertificateLoginError, password::text::MAX_NAME_LEN},
};

pub(super) async fn step(inner: &Arc<AuthState>, origin: &LoginOrigin, input: &[u8]) -> Step {
    match authenticate(inner, origin, input).await {
        Ok(step) => step,
        Err(CertificateLoginError { reason, account }) => {
            let name = account.as_ref().map_or("", |account| account.name.as_str()).to_owned();
            let failure = LoginFailure::new(reason, &name, account);
            Step::Failed(inner.record_failure(failure, Mechanism::External, origin))
        }
    }
}

async fn authenticate(
    inner: &Arc<AuthState>,
    origin: &LoginOrigin,
    input: &[u8],
) -> Result<Step, CertificateLoginError> {
    let authzid = parse(input).map_err(|reason| CertificateLoginError { reason, account: None })?;
    // Chain verification uses public-key operations, so it must not run on the runtime's worker
    // threads.
    let (state, from) = (inner.clone(), origin.clone());
    let result = inner.kerberos_pool.run(move || state.certificates.authenticate(&from)).await;
    let (account, id) =
        result.map_err(|_| CertificateLoginError { reason: AuthError::Busy, account: None })??;
    let failed = |reason| CertificateLoginError { reason, account: Some(account.clone()) };
    let registered = id.map(|id| (account.id, id));
    inner
        .certificates
        .check_revocation(origin, registered, &inner.kerberos_pool)
        .await
        .map_err(failed)?;
    let (authenticated, external) = (account.clone(), Mechanism::External);
    let identity = inner
        .admission
        .admit_with_credential(authenticated, external, origin, id)
        .map_err(failed)?;
    let authorized = inner.proxy.authorize(identity, authzid, origin).await;
    let identity =
        authorized.map_err(|reason| CertificateLoginError { reason, account: Some(account) })?;
    inner.record_success(&identity, origin);
    Ok(Step::Done { identity, last: None })
}

fn parse(input: &[u8]) -> Result<&str, AuthError> {
    let malformed = |text: &str| AuthError::Malformed(text.to_owned());
    if input.len() > MAX_NAME_LEN {
        return Err(malformed("the authorization identity is too long"));
    }
    let text = std::str::from_utf8(input)
        .map_err(|_| malformed("the authorization identity is not UTF-8"))?;
    if text.contains('\0') {
        return Err(malformed("the authorization identity contains NUL"));
    }
    Ok(text)
}
