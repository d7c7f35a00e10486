//! Authentication: passwords, Kerberos, SASL, HTTP Negotiate, sessions, lockout and failure
//! diagnostics.
//!
//! Every protocol calls [`Authenticator`] and receives an [`Identity`] or an [`AuthError`]. SASL
//! exchanges are driven by [`Exchange`], which is independent of the application protocol.
// This is `deny` rather than `forbid` because the GSS-API bindings need unsafe code. Each such
// module states its reason.
#![deny(unsafe_code)]

mod authenticator;
mod bare_name;
mod credential;
mod credentials;
mod decide;
mod der;
mod explain;
#[cfg(test)]
mod fake;
#[cfg(test)]
mod fake_directory;
#[doc(hidden)]
pub mod fuzz;
mod gate;
mod generated;
mod grant;
mod ground;
mod hourly;
mod identity;
mod inner;
mod kdc_proxy;
mod machine;
mod mechanism;
pub mod membership;
mod people;
mod pool;
mod prove;
mod reason;
mod remember;
#[cfg(test)]
mod rooms;
mod sasl;
mod strength;
mod tls;
mod vault;

pub use authenticator::Authenticator;
pub use credential::CredentialId;
pub use credentials::{NewPassword, Unchanged};
pub use decide::{
    access::{AccessRule, Network},
    acting::ProxyGrant,
    leavers::{Ended, Standing},
};
pub use der::element as der_element;
pub use gate::{Gate, Pass, Refused, network};
pub use generated::generate_password;
pub use identity::{AuthOptions, Identity, Origin};
pub use kdc_proxy::{KdcProxyError, KdcRequest, KdcService, MAX_KDC_MESSAGE, encode_kdc_reply};
pub use mechanism::{MECHANISMS, Mechanism, MechanismSpec, Service, mechanisms_markdown};
pub use prove::{
    app_password::{APP_PASSWORD_SERVICES, AppPassword, LastUse},
    certificates::{RegisteredCertificate, Registrar, TrustedAuthority},
    kerberos::know_realms,
    ntlm::{ChannelHolder, NtlmRefusal},
    password::DirectoryRefusal,
    second_factor::{NewTotp, TotpState},
};
pub use reason::Reason;
pub use remember::{
    failures::FailureRecord,
    last_sign_on::SignedOn,
    password_record::PasswordState,
    sessions::{Computer, Seat, Terms},
};
pub use sasl::{Exchange, Step, TokenRefusal, TokenVerifier};
pub use strength::{PASSWORD_MIN, PasswordRules, password_problem};
pub use tls::{
    ClientChain, Misfit, Obstacle, PemPair, Presented, ServerTls, TlsError, TlsFacts, key_kind,
};
pub use vault::seed_vault;

/// Stored types that are exported only for the golden-file tests.
#[doc(hidden)]
pub mod stored {
    pub use crate::{
        decide::acting::Kept as Proxy,
        grant::Epoch as SessionEpoch,
        prove::{
            app_password::Document as AppPassword, ntlm::local::NtHash,
            scram::keys::Kept as ScramKeys, second_factor::Document as Totp,
        },
        remember::password_record::Record as PasswordRecord,
    };
}
