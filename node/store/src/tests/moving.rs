//! Tests mailbox moves between stores, with a mock directory that tracks only moves and a client
//! that writes continuously.

mod client;
mod crashes;
mod fences;
mod lost;
mod model;
mod running;
mod set_back;
mod sizes;
mod world;

use super::*;
use crate::{Mark, MoveId, Standing};
use client::Client;
use world::Fault;
pub(super) use world::World;
