//! How long mail stays: the bin, clean-out by age, mailboxes of those who were removed.
#![forbid(unsafe_code)]
