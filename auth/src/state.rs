//! Authentication state, which is stored on one node or replicated to all.
//!
//! | Module | State |
//! | --- | --- |
//! | `failures` | Recent login failures and their causes |
//! | `last_login` | The last login of each user |
//! | `known_addresses` | The addresses from which each user has signed in |
//! | `sessions` | Web sessions |
//! | `password_record` | The age and history of local passwords |
//! | `auth_cache` | HTTP Basic credentials verified in the last minute |
//! | `verifier_cache` | Password verifiers for use during a directory outage |
//! | `replay_cache` | Used Kerberos authenticators |
//! | `write_batcher` | Concurrent writes that are combined into one command |

pub(crate) mod auth_cache;
pub(crate) mod failures;
mod known_addresses;
pub(crate) mod last_login;
pub(crate) mod password_record;
pub(crate) mod replay_cache;
pub(crate) mod sessions;
pub(crate) mod verifier_cache;
mod write_batcher;
