//! Joins an Active Directory domain: the machine account, its service principal names (SPNs) and
//! its keys. This module talks to domain controllers and builds keytabs. The `auth` crate, which
//! depends on this one and owns the vault, stores the results.
//!
//! ```text
//! probe (servers, clock, certificate) ── create account (SPNs, password) ── Machine::keytab ── auth verifies and stores it
//! ```

mod account;
mod commands;
mod error;
mod kadmin;
mod keys;
mod keytab;
mod lasting;
mod look;
mod machine;
mod names;
mod realms;
mod session;
mod trusts;
mod user;

pub use account::{
    AccountState, Administrator, Made, Wanted, change_password, make, preflight, quoted_password,
    remove, set_hosts, state,
};
pub use commands::{Commands, commands};
pub use error::{Conflict, JoinError};
pub use kadmin::{MadeKeys, make_keys};
pub use keys::{AES_ONLY, Key, keys_of, machine_salt};
pub use keytab::KeytabWriter;
pub use lasting::{Lasting, is_pinned, lasting, trust_ends};
pub use look::{Look, MAX_SKEW, Shown, look, pem};
pub use machine::{Machine, MachineKey, machine_password};
pub use names::{MAX_HOSTS, account_of, principals};
pub use realms::{host_of, listed_hosts, realms};
pub use session::Target;
pub use trusts::trusts;
pub use user::{UserAccount, user_account};
