//! Rules for the repository itself. These tests start no server.

mod crate_directions;
mod workspace;
