//! The node-to-node protocol of the stores: forwarded calls, bodies and change events.
//!
//! Every exchange is one request and one response over [`Network`]. A payload larger than a frame
//! is sent as a chunked transfer over the bulk connections, so that it never delays a small
//! request.

mod client;
mod parcel;
mod wire;

pub(crate) use client::Peers;
pub(crate) use parcel::Parcels;
pub(crate) use wire::{
    BulkAnswer, BulkQuestion, EventsAnswer, EventsQuestion, FRAME, Parcel, StoreAnswer,
    StoreQuestion, decode, encode,
};
