//! Credential verification, with one module per mechanism. Each module compares the client's input
//! with the stored data. Whether an authenticated user is admitted is decided elsewhere.
//!
//! | Module | Credential |
//! | --- | --- |
//! | `password` | Passwords, verified with Argon2id or by the user's external directory |
//! | `app_password` | App passwords, each generated for one client |
//! | `totp` | TOTP and recovery codes |
//! | `kerberos`, `keytab`, `spnego` | Kerberos tickets |
//! | `ntlm` | NTLMv2 responses |
//! | `scram` | SCRAM-SHA-256 proofs |
//! | `certificates` | Client certificates |
//! | `oidc` | The ID tokens and access tokens of an identity provider |
//! | `passkey` | WebAuthn assertions |
//! | `one_time` | Challenges and other values that are valid only once |

pub(crate) mod app_password;
pub(crate) mod certificates;
pub(crate) mod kerberos;
pub(crate) mod keytab;
pub(crate) mod ntlm;
pub(crate) mod oidc;
pub(crate) mod one_time;
pub(crate) mod passkey;
pub(crate) mod password;
pub(crate) mod scram;
pub(crate) mod spnego;
pub(crate) mod totp;
