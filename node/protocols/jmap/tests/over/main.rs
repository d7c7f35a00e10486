//! In-process JMAP tests against a real directory and store.
#![allow(clippy::unwrap_used, unreachable_pub)] // Tests fail by panicking.

mod attacks;
mod displayed_form;
mod file_shares;
mod fixtures;
mod groupware;
mod image_client;
mod mail;
mod mail_rules;
mod mailboxes;
mod marks;
mod message_actions;
mod other_mailboxes;
mod push;
mod query_changes;
mod requests;
mod sending;
mod support;
mod team;
