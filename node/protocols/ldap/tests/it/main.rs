//! Integration tests. They form one binary, so that the crate is linked only once.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod address_books;
mod attacks;
mod clients;
mod controls;
mod devices;
mod openldap;
mod search;
mod support;
