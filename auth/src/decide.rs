//! What decides about who is proven, or wants to try.
//!
//! | module | question |
//! | --- | --- |
//! | `lockout` | were there too many failures, here? |
//! | `upstream` | may the directory be asked once more, or would that lock the account there? |
//! | `admission` | may the account be used, from there, by this mechanism? |
//! | `access` | what do the access rules say? |
//! | `acting`, `delegates` | may somebody act as somebody else? |
//! | `leavers` | may a session go on? |
//! | `offer` | is SCRAM offered, or would it fail for somebody? |

pub(crate) mod access;
pub(crate) mod acting;
pub(crate) mod admission;
pub(crate) mod delegates;
pub(crate) mod leavers;
pub(crate) mod lockout;
pub(crate) mod offer;
pub(crate) mod upstream;
