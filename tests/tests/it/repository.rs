//! Rules for the repository itself. These tests start no server.

mod crate_directions;
mod egress;
mod levels;
mod raw_writes;
mod text_files;
mod workspace;
