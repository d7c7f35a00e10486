//! What proves: one mechanism a module. Each is given what the client sent and what it needs to compare it with; whether somebody who
//! is proven may come in is decided elsewhere.
//!
//! | module | proof |
//! | --- | --- |
//! | `password` | passwords: argon2id here, or the directory that the user comes from |
//! | `app_password` | passwords that were made here for one program |
//! | `second_factor` | codes of a telephone |
//! | `kerberos`, `keytab`, `spnego` | tickets |
//! | `ntlm` | NTLMv2 responses |
//! | `scram` | what SCRAM-SHA-256 compares |
//! | `certificates` | client certificates |

pub(crate) mod app_password;
pub(crate) mod certificates;
pub(crate) mod kerberos;
pub(crate) mod keytab;
pub(crate) mod ntlm;
pub(crate) mod password;
pub(crate) mod scram;
pub(crate) mod second_factor;
pub(crate) mod spnego;
