//! Policy decisions that are made before and after credentials are verified.
//!
//! | Module | Decision |
//! | --- | --- |
//! | `lockout` | Has the account or address failed too often? |
//! | `upstream_throttle` | Could another attempt lock the account in the external directory? |
//! | `admission` | May the account be used from this address with this mechanism? |
//! | `source_access` | Has the external directory replaced the password, or lost the entry? |
//! | `access` | Do the access rules allow the service? |
//! | `two_factor` | Does the account need a second factor? |
//! | `proxy_authz`, `delegates` | May one user act as another? |
//! | `session_monitor` | May an open session continue? |
//! | `scram_availability` | Does SCRAM work for every user, so that it can be advertised? |

pub(crate) mod access;
pub(crate) mod admission;
pub(crate) mod delegates;
pub(crate) mod disabled_services;
pub(crate) mod lockout;
pub(crate) mod proxy_authz;
pub(crate) mod scram_availability;
pub(crate) mod session_monitor;
pub(crate) mod source_access;
pub(crate) mod two_factor;
pub(crate) mod upstream_throttle;
