//! Rules for the repository itself. These tests start no server.

mod crate_directions;
mod raw_writes;
mod workspace;
