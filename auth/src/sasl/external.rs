//! EXTERNAL (RFC 4422 appendix A). The TLS handshake supplies the credential, and the only message
//! is the authorization identity.

use std::sync::Arc;

use super::Step;
use crate::{
    Mechanism, Origin, Reason,
    inner::{Failure, Inner},
    prove::{certificates::Failed, password::text::MAX_NAME},
};

pub(super) async fn step(inner: &Arc<Inner>, origin: &Origin, input: &[u8]) -> Step {
    match sign_on(inner, origin, input).await {
        Ok(step) => step,
        Err(Failed { reason, account }) => {
            let name = account.as_ref().map_or("", |account| account.name.as_str()).to_owned();
            let failure = Failure::new(reason, &name, account);
            Step::Failed(inner.refused(failure, Mechanism::External, origin))
        }
    }
}

async fn sign_on(inner: &Arc<Inner>, origin: &Origin, input: &[u8]) -> Result<Step, Failed> {
    let authzid = parse(input).map_err(|reason| Failed { reason, account: None })?;
    // Chain verification uses public-key operations, so it must not run on the runtime's worker
    // threads.
    let (work, from) = (inner.clone(), origin.clone());
    let judged = inner.kerberos.run(move || work.certificates.whose(&from)).await;
    let (account, id) = judged.map_err(|_| Failed { reason: Reason::Busy, account: None })??;
    let failed = |reason| Failed { reason, account: Some(account.clone()) };
    let (proven, external) = (account.clone(), Mechanism::External);
    let identity = inner.admission.identity_by(proven, external, origin, id).map_err(failed)?;
    let acting = inner.acting.act(identity, authzid, origin).await;
    let identity = acting.map_err(|reason| Failed { reason, account: Some(account) })?;
    inner.accepted(&identity, origin);
    Ok(Step::Done { identity, last: None })
}

fn parse(input: &[u8]) -> Result<&str, Reason> {
    let malformed = |text: &str| Reason::Malformed(text.to_owned());
    if input.len() > MAX_NAME {
        return Err(malformed("the authorization identity is too long"));
    }
    let text = std::str::from_utf8(input)
        .map_err(|_| malformed("the authorization identity is not UTF-8"))?;
    if text.contains('\0') {
        return Err(malformed("the authorization identity holds NUL"));
    }
    Ok(text)
}
