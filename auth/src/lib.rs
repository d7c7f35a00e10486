//! Authentication: passwords, Kerberos, SASL, HTTP Negotiate, sessions, lockout and failure
//! diagnostics.
//!
//! Every protocol calls [`Authenticator`] and receives an [`Identity`] or an [`AuthError`]. SASL
//! exchanges are run by [`SaslDriver`], or by [`Base64Driver`] if the messages are still encoded.
//! HTTP uses an [`Exchange`] directly.
//!
//! The *directory* is the cluster's replicated database of accounts and settings. A *source* is an
//! external directory, such as Active Directory, from which accounts are synchronised. A *mapped*
//! user comes from a source, and a *local* user exists only in Posthouse. The *vault* encrypts the
//! secrets that are stored in the directory.
// The lint is `deny` rather than `forbid` because the GSS-API bindings need unsafe code. Each
// module that allows unsafe code states its reason.
#![deny(unsafe_code)]

mod api_tokens;
mod auth_state;
mod authenticator;
mod blocking_pool;
mod blocks;
pub mod client;
mod connection_limiter;
mod connection_registry;
mod context;
mod credential;
mod credentials;
mod default_domain;
mod directory_access;
mod error;
mod explain;
#[cfg(test)]
mod fake;
#[cfg(test)]
mod fake_ldap;
mod federation;
#[doc(hidden)]
pub mod fuzz;
mod grant;
mod hourly_throttle;
mod identity;
mod jobs;
mod kdc_proxy;
#[cfg(test)]
mod layering;
mod machine_account;
mod mechanism;
pub mod membership;
mod password_expiry;
mod password_generator;
mod password_policy;
mod policy;
mod protocol_trace;
mod sasl;
mod source_lookup;
mod state;
mod tls;
mod vault;
mod verify;

pub use api_tokens::{API_TOKEN_PREFIX, ApiToken, ApiTokenError, NewApiToken, NewApiTokenError};
pub use authenticator::{
    Authenticator,
    oidc::{OidcFlow, OidcRequest, OidcTrial},
    stored_login::StoredLogin,
    two_factor::{PendingLogin, SecondStep},
};
pub use blocks::{Block, BlockKind, Blocks};
pub use connection_limiter::{
    ConnectionLimitError, ConnectionLimiter, ConnectionPermit, client_network,
};
pub use connection_registry::{ConnectionInfo, ConnectionRegistry, RegisteredConnection};
pub use context::AuthOptions;
pub use credential::CredentialId;
pub use credentials::{NewPassword, PasswordChangeError};
pub use error::AuthError;
pub use identity::{Identity, LoginOrigin};
pub use kdc_proxy::{KdcProxyError, KdcRequest, KdcService, MAX_KDC_MESSAGE, encode_kdc_reply};
pub use mechanism::{MECHANISMS, Mechanism, MechanismSpec, Service, mechanisms_markdown};
pub use password_expiry::PasswordExpiry;
pub use password_generator::generate_password;
pub use password_policy::{MIN_PASSWORD_CHARS, PasswordOwner, PasswordPolicy, password_problem};
pub use policy::{
    access::{AccessRule, Network},
    disabled_services::DisabledServices,
    proxy_authz::ProxyGrant,
    session_monitor::{SessionEndReason, SessionWatch},
    two_factor::{TwoFactorPolicy, TwoFactorRequirement, TwoFactorScope},
};
pub use protocol_trace::{ConnectionTrace, TraceRecorder, allowed_word};
pub use sasl::{Base64Driver, Base64Step, Exchange, SaslDriver, SaslProfile, Step};
pub use state::{
    failures::FailureRecord,
    last_login::LastLogin,
    password_record::PasswordState,
    sessions::{DeviceKind, SessionClient, SessionTimeouts, WebSessionId, WebSessionInfo},
};
pub use tls::{
    CertificateInfo, ClientChain, HandshakeFailure, HandshakeFailureCause, PemPair, ServerTls,
    TlsError, TlsSessionInfo, key_type,
};
pub use vault::seed_vault;
pub use verify::{
    app_password::{APP_PASSWORD_SERVICES, AppPassword, LastUse},
    certificates::{RegisteredCertificate, Registrar, RevocationStatus, TrustedCa},
    kerberos::set_krb5_config_path,
    ntlm::{NetlogonForwarder, NtlmClient, NtlmError, NtlmTarget},
    oidc::{OidcLink, OidcProvider},
    one_time::LOGIN_STEP_TIMEOUT,
    passkey::{
        AuthenticatorResponse, PASSKEY_ALGORITHMS, Passkey, PasskeyAssertion, PasskeyRegistration,
    },
    password::DirectoryAuthError,
    totp::{TotpEnrolment, TotpState},
};

/// Stored types that are exported only for the golden-file tests.
#[doc(hidden)]
pub mod stored {
    pub use crate::{
        api_tokens::StoredApiToken as ApiToken,
        grant::SessionEpoch,
        policy::{
            proxy_authz::StoredProxyGrant as Proxy,
            source_access::{ObservedPassword, ReportedPassword},
        },
        state::password_record::PasswordRecord,
        verify::{
            app_password::StoredAppPassword as AppPassword, ntlm::local::NtHash,
            scram::keys::StoredScramKeys as ScramKeys, totp::StoredTotp as Totp,
        },
    };
}
