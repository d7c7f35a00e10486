//! Fuzzes the configuration file. See [`posthouse_config::fuzz::file`].
#![no_main]

use std::sync::LazyLock;

use posthouse_config::Model;

const SEEDS: &[&[u8]] = &[include_bytes!("../../../node/admin/config/tests/every-kind.toml")];

static MODEL: LazyLock<Model> = LazyLock::new(|| {
    let openapi = include_str!("../../../node/web/openapi.json");
    Model::new(&serde_json::from_str(openapi).expect("the OpenAPI document is JSON"))
});

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(SEEDS), |data: &[u8]| {
    posthouse_config::fuzz::file(&MODEL, data);
});
