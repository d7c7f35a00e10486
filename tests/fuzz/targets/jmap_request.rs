//! Fuzzes JMAP requests, including result references and patches. See
//! [`posthouse_jmap::codec::fuzz`].
#![no_main]

const SEEDS: [&str; 2] = [
    r##"{"using":[],"methodCalls":[["A/query",{"ids":[{"a":["x"]}],"sort":[{"property":"a"}],"position":-1},"0"],
        ["A/get",{"#ids":{"resultOf":"0","name":"A/query","path":"/ids/*/a"}},"1"]]}"##,
    r##"{"using":["a"],"createdIds":{"a":"b"},"methodCalls":[["A/set",{"update":{"#a":{}},"update/a~1b":null,"destroy":["c"]},"0"]]}"##,
];

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(SEEDS), |data: &[u8]| posthouse_jmap::codec::fuzz(data));
