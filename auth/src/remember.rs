//! Authentication state, which is stored on one node or replicated to all.
//!
//! | Module | State |
//! | --- | --- |
//! | `failures` | Recent login failures and their causes |
//! | `last_login` | The last login of each user |
//! | `sessions` | Web sessions |
//! | `password_record` | The age and history of local passwords |
//! | `auth_cache` | HTTP Basic credentials verified in the last minute |
//! | `verifier_cache` | Password verifiers for use during a directory outage |
//! | `replay_cache` | Used Kerberos authenticators |
//! | `write_batcher` | Concurrent writes that are combined into one command |

pub(crate) mod failures;
pub(crate) mod last_sign_on;
pub(crate) mod password_record;
pub(crate) mod proofs;
pub(crate) mod replays;
pub(crate) mod sessions;
mod together;
pub(crate) mod verifiers;
