//! Ends sessions whose account, credentials or permissions have become invalid, regardless of the
//! node on which the change was made.

mod grant;
mod standing;
#[cfg(test)]
mod tests;

pub use grant::Ended;
pub use standing::Standing;
pub(crate) use standing::{Leavers, follow};
