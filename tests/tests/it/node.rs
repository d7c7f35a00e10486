//! The class `node`: one server process, with real or simulated clients.

pub(crate) mod activesync;
mod activesync_clients;
mod addressbook;
mod attacks;
mod calendars;
mod cli;
mod compatibility;
mod conversations;
mod diagnostics;
mod disclaimers;
pub(crate) mod ews;
mod ews_library;
mod http_proxy;
mod imap_clients;
mod import;
mod ldap_source_faults;
mod mailing_lists;
mod migration;
mod migration_files;
mod notice_languages;
mod pop3_clients;
mod recoverable_items;
mod scheduling_model;
mod server;
mod smtp_clients;
mod spam_filter;
mod text_extraction;
