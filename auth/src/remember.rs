//! What is remembered of sign-ons, on this node or by all of them.
//!
//! | module | what |
//! | --- | --- |
//! | `failures` | the newest refusals with their causes |
//! | `last_sign_on` | when users signed on last |
//! | `sessions` | sessions of the pages |
//! | `password_record` | since when there is a local password, and those before it |
//! | `proofs` | names and passwords of the last minute |
//! | `verifiers` | passwords that count while their directory is away |
//! | `replays` | tickets that were used |
//! | `together` | one command for what comes at the same time |

pub(crate) mod failures;
pub(crate) mod last_sign_on;
pub(crate) mod password_record;
pub(crate) mod proofs;
pub(crate) mod replays;
pub(crate) mod sessions;
mod together;
pub(crate) mod verifiers;
