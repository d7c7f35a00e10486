//! Verifies a password with Kerberos by obtaining a ticket for a local service and accepting it
//! with the keytab.

use std::sync::Arc;

use libgssapi::{
    context::{ClientCtx, CtxFlags},
    credential::{Cred, CredUsage},
    name::Name,
    oid::{GSS_MECH_KRB5, GSS_NT_KRB5_PRINCIPAL, OidSet},
};

use crate::{
    AuthError,
    verify::{
        kerberos::{AcceptStep, Acceptor, AcceptorContext, GssError, principal::KerberosClient},
        password::VerifyError,
    },
};

/// Returns the client of the accepted ticket. If no KDC responds, this blocks for a very long time,
/// so the caller must limit both duration and concurrency.
pub(crate) fn verify_password(
    principal: &str,
    password: &str,
    acceptor: Arc<Acceptor>,
) -> Result<KerberosClient, VerifyError> {
    let (_, realm) = principal.rsplit_once('@').unwrap_or(("", ""));
    let service = acceptor
        .keytab
        .entries
        .iter()
        .find(|entry| entry.realm.eq_ignore_ascii_case(realm) && !entry.is_weak())
        .ok_or_else(|| VerifyError::misconfigured(format!("the keytab has no key in {realm}")))?
        .principal();
    let token =
        request_ap_req(principal, password, &service).map_err(|error| error.to_verify_error())?;
    match AcceptorContext::new(acceptor, None).step(&token) {
        Ok(AcceptStep::Complete { client, .. }) => Ok(client),
        Ok(AcceptStep::Continue(_)) => Err(VerifyError::Rejected(AuthError::Kerberos(
            "the Kerberos exchange did not complete".to_owned(),
        ))),
        // The KDC issued a ticket that the keytab cannot verify, so the KDC may be spoofed. The
        // user did not cause this failure, so it is not reported as a wrong password.
        Err(error) => Err(VerifyError::Rejected(AuthError::DirectoryDown(format!(
            "the KDC's ticket cannot be verified with the keytab: {}",
            error.text
        )))),
    }
}

/// Obtains an AP-REQ for `service` through an AS exchange with the password and a TGS exchange.
fn request_ap_req(principal: &str, password: &str, service: &str) -> Result<Vec<u8>, GssError> {
    let kerberos = OidSet::singleton(GSS_MECH_KRB5)?;
    let client = Name::new(principal.as_bytes(), Some(GSS_NT_KRB5_PRINCIPAL))?;
    let service = Name::new(service.as_bytes(), Some(GSS_NT_KRB5_PRINCIPAL))?;
    let usage = CredUsage::Initiate;
    let cred = Cred::acquire_with_password(Some(&client), password, None, usage, Some(&kerberos))?;
    let mut context = ClientCtx::new(Some(cred), service, CtxFlags::empty(), Some(GSS_MECH_KRB5));
    let token = context.step(None, None)?;
    token.map(|token| token.to_vec()).ok_or_else(|| GssError {
        major: 13 << 16,
        text: "the Kerberos library returned no token".to_owned(),
    })
}
