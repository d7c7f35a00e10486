//! In-process JMAP tests against a real directory and store.
#![allow(clippy::unwrap_used, unreachable_pub)] // Tests fail by panicking.

mod attacks;
mod groupware;
mod letters;
mod mail;
mod mailboxes;
mod requests;
mod sending;
mod support;
mod web;
