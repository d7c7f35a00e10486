//! Who must go: sessions end when what they were begun with no longer holds, whoever changed it and on whichever node.

mod grant;
mod standing;
#[cfg(test)]
mod tests;

pub use grant::Ended;
pub use standing::Standing;
pub(crate) use standing::{Leavers, follow};
