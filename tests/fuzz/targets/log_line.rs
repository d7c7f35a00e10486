//! Fuzzes the reduction of log lines for a support bundle. See [`posthouse_logging::fuzz_shareable`].
#![no_main]

const SEEDS: &[&str] =
    &["a \"b\" c=`d`", r#"{"level":"INFO","fields":{"message":"a","id":"\"b\""}}"#];

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(SEEDS), |data: &[u8]| {
    posthouse_logging::fuzz_shareable(&String::from_utf8_lossy(data));
});
