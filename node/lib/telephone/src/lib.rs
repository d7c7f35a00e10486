//! Finds telephone numbers by their digits.
//!
//! An index stores the [`number_key`] of each number, which depends on no setting. The default
//! country applies only to the search text: a [`NumberQuery`] lists the forms in which that number
//! can be stored. A change of the country therefore invalidates no index.
#![forbid(unsafe_code)]

mod country;
mod key;
mod query;
#[cfg(test)]
mod tests;

pub use country::CountryCode;
pub use key::number_key;
pub use query::{NumberQuery, Position};
