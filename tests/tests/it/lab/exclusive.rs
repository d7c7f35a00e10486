//! Labs that keep all processors busy, and therefore run alone.

mod directory_server;
mod sites;
