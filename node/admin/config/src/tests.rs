//! Tests against the OpenAPI document. The API's own tests apply files to its handlers.

mod coverage;
mod plans;
mod reader;
mod runs;
mod safety;

use std::sync::LazyLock;

use serde_json::Value;

use crate::Model;

const EVERY_KIND: &str = include_str!("../tests/every-kind.toml");

static OPENAPI: LazyLock<Value> = LazyLock::new(|| {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../web/openapi.json");
    serde_json::from_str(&std::fs::read_to_string(path).unwrap()).unwrap()
});

static MODEL: LazyLock<Model> = LazyLock::new(|| Model::new(&OPENAPI));
