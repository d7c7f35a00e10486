//! Fuzzes the responses of a remote IMAP server. See [`posthouse_import::imap::fuzz`].
#![no_main]

const SEEDS: &[&str] = &[
    "* NAMESPACE ((\"INBOX.\" \".\")) NIL NIL\r\n* LIST (\\All) \".\" {9}\r\nINBOX.&-a\r\n* LSUB () NIL a\r\n",
    "* 2 EXISTS\r\n* OK [UIDVALIDITY 7]\r\np1 NO Suggested Backoff Time: 5 milliseconds\r\n",
    "* 1 FETCH (UID 1 FLAGS (\\Seen a) INTERNALDATE \" 3-Feb-2001 04:05:06 +0100\" X-GM-LABELS (\\Inbox))\r\n",
    "* 1 FETCH (BODY[] {3}\r\na\r\n UID 1)\r\n+ go\r\n",
];

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(SEEDS), |data: &[u8]| posthouse_import::imap::fuzz(data));
