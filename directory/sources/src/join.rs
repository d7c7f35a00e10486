//! Joins an Active Directory domain: the machine account, its service principal names (SPNs) and
//! its keys. This module talks to domain controllers and builds keytabs. The `auth` crate, which
//! depends on this one and owns the vault, stores the results.
//!
//! ```text
//! probe (servers, clock, certificate) ── create account (SPNs, password) ── Machine::keytab ── auth verifies and stores it
//! ```

mod account;
mod ca_discovery;
mod commands;
mod error;
mod kadmin;
mod keytab;
mod machine;
mod names;
mod preflight;
mod probe;
mod realms;
mod session;
mod string_to_key;
mod trusts;
mod user;

pub use account::{
    AccountSpec, AccountState, DirectoryCredentials, JoinResult, change_password, create_account,
    encode_unicode_pwd, read_account_state, remove_account, set_hosts, undo_join,
};
pub use ca_discovery::{CaDiscovery, discover_cas, is_pinned, trust_expiry};
pub use commands::{KeytabCommands, keytab_commands};
pub use error::{JoinError, SpnConflict};
pub use kadmin::{CreatedKeys, create_keys};
pub use keytab::KeytabWriter;
pub use machine::{Machine, MachineKey, generate_machine_password};
pub use names::{MAX_HOSTS, computer_account_name, service_principals};
pub use preflight::{JoinScope, Preflight, preflight};
pub use probe::{CertificateInfo, DomainProbe, MAX_SKEW, probe_domain, select_protection, to_pem};
pub use realms::{configured_hosts, controller_host, realms_section};
pub use session::JoinTarget;
pub use string_to_key::{AES_ONLY, KerberosKey, derive_keys, machine_salt};
pub use trusts::list_trusts;
pub use user::{UserAccount, read_user_account};
