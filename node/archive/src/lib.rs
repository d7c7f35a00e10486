//! The archive: what is kept of all mail, for how long, who finds it, and the proof that it is unchanged.
#![forbid(unsafe_code)]

mod holds;

pub use holds::{Held, Hold, holds};
