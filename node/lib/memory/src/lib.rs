//! The memory budget of a node for large messages, which all protocols share.
//!
//! Work on a large message waits for its [`Share`]. A slow client does not keep that share: its
//! upload is received into a temporary file, and its download continues from one as soon as other
//! work waits.
#![forbid(unsafe_code)]

mod pool;
mod request;
mod spill;
#[cfg(test)]
mod tests;

pub use pool::{Pool, RECEIVING, RECEIVING_BYTES, SENDING, Share, WORKING};
pub use request::{
    LARGE_BYTES, charge, charged, in_request, in_same_request, read_charged, take_share,
};
pub use spill::{ReceiveError, Spill, receive, send, set_spill_folder};
