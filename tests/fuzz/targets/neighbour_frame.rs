//! Fuzzes the replies to an ARP probe or a neighbour solicitation. See
//! [`posthouse_floating_address::fuzz::frame`].
#![no_main]

use posthouse_floating_address::fuzz::{frame, seeds};

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(seeds()), |data: &[u8]| frame(data));
