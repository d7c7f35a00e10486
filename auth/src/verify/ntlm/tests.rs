//! Tests with the vectors of MS-NLMP §4.2.4, and with forged exchanges against a complete
//! authenticator.

mod client;
mod forged;
mod forwarding;
mod vectors;
