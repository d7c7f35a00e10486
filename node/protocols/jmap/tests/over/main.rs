//! JMAP over a real directory and store, in this process.
#![allow(clippy::unwrap_used, unreachable_pub)] // a test fails by panicking

mod attacks;
mod groupware;
mod letters;
mod mail;
mod mailboxes;
mod requests;
mod sending;
mod support;
mod web;
