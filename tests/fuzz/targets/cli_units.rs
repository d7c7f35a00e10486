//! Fuzzes the parser of sizes and durations on the command line.
#![no_main]

// The module is self-contained, so the target need not compile the whole command line.
#[allow(dead_code)]
#[path = "../../../node/admin/cli/src/units.rs"]
mod units;

const SEEDS: &[&[u8]] = &[b"5GB", b"1.5 GiB", b"20MB/s", b"0.5d", b"null"];

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(SEEDS), |data: &[u8]| {
    let text = String::from_utf8_lossy(data);
    for name in ["quota_bytes", "move_bytes_per_second", "idle_seconds", "window_days"] {
        // An accepted value must parse to itself when it is printed without a unit.
        if let Ok(value) = units::parse_value(name, &text) {
            assert_eq!(units::parse_value(name, &value.to_string()).ok(), Some(value));
        }
    }
});
