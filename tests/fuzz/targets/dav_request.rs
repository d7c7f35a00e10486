//! Fuzzes the parsers of DAV requests. The first byte selects the parser. See
//! [`posthouse_dav::fuzz`].
#![no_main]

use posthouse_dav::fuzz::{
    headers, mkcol, path, propfind, proppatch, report, seeds, sharing, upload, xml,
};

const PARSERS: [fn(&[u8]); 9] =
    [xml, propfind, proppatch, mkcol, report, sharing, path, headers, upload];

/// Returns the inputs of the unit tests, once for each parser.
fn begin() -> Vec<Vec<u8>> {
    let mut inputs = seeds();
    inputs.extend([
        "/dav/cal/00000000-0000-0000-0000-000000000001/a%20b/c.ics",
        "([\"a\"]) (Not <b>)",
        "BEGIN:VCALENDAR\r\nMETHOD:PUB\r\n LISH\r\nEND:VCALENDAR\r\n",
    ]);
    let all =
        (0..PARSERS.len() as u8).flat_map(|parser| inputs.iter().map(move |seed| (parser, seed)));
    all.map(|(parser, seed)| [&[parser], seed.as_bytes()].concat()).collect()
}

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(begin()), |data: &[u8]| {
    if let Some((parser, input)) = data.split_first() {
        PARSERS[usize::from(*parser) % PARSERS.len()](input);
    }
});
