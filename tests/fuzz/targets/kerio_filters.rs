//! Fuzzes the conversion of Kerio Connect's `filter.siv`.
#![no_main]

const SEEDS: &[&[u8]] = &[
    b"#!1 R\nif allof (not address :contains [\"To\", \"Cc\"] \"a\", size :over 1K) { fileinto \"INBOX\"; stop; }\n",
    b"#!0 R\n#if body :matches \"*a\" { redirect \"a@b\"; addflag \"\\\\Seen\"; }\n",
    b"#!1 __WebmailAutoreply__\nif currentdate :value \"le\" \"date\" \"2026-12-24\" { vacation :subject \"a\" \"b\"; }\n",
];

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(SEEDS), |data: &[u8]| {
    posthouse_migration::fuzz_kerio_filters(data)
});
