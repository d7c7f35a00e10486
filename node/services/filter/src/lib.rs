//! Whether a message is wanted: who it is from, what is in it, what it looks like. Verdicts, no deliveries.
//!
//! | module | what |
//! | --- | --- |
//! | [`sender`] | SPF, DKIM, DMARC |
//! | [`results`] | what of it is written into the message, and what strangers may not write |
//! | [`attachments`] | kinds of files by their content, within archives too |
//! | [`lists`] | DNS lists |
//! | [`reports`] | what other servers report about us |
//! | [`scan`] | virus scanners and filters of others |
//! | [`lessons`] | learning from what people sort |
//! | [`words`] | what a domain has learnt to be spam |
//! | [`rating`] | the rules, each with its weight and a sentence |
//! | [`rules`] | lists of senders, rules of the administrator and of the users |
//! | [`sign`] | signing our own mail |
//! | [`verdict`] | what becomes of the message |
//! | [`noted`] | what of all that a reader is told |
//! | [`addresses`] | which addresses are inside |
#![forbid(unsafe_code)]

pub mod addresses;
pub mod attachments;
#[doc(hidden)]
pub mod fuzz;
pub mod lessons;
pub mod lists;
pub mod noted;
pub mod rating;
pub mod reports;
pub mod results;
pub mod rules;
pub mod scan;
pub mod sender;
pub mod sign;
pub mod verdict;
pub mod words;
