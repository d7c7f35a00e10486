//! Moving in and out: brings what other servers and files have into mailboxes, and writes mailboxes as files.
#![forbid(unsafe_code)]
