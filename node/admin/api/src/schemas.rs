//! The fields that the OpenAPI document declares for requests that create or change an object.

use std::{collections::HashMap, sync::LazyLock};

use serde_json::Value;

use crate::Operation;

/// The schemas of one operation.
struct Bodies {
    request: Value,
    /// The forms in which the API returns the object. Clients send back what they have read.
    responses: Vec<Value>,
}

struct Document {
    /// By method and path.
    bodies: HashMap<(&'static str, &'static str), Bodies>,
    components: Value,
}

/// The operations that read a directory which the request describes. They store nothing, but a misspelt
/// filter would select other accounts.
const SOURCE_READERS: &[&str] = &["/sources/preview", "/users/import/directory"];

static DOCUMENT: LazyLock<Document> = LazyLock::new(|| {
    let mut document = crate::openapi::document();
    let bodies = |operation: &&'static Operation| {
        let (item, method) = (&document["paths"][operation.path], operation.method.to_lowercase());
        let schema = |body: &str| {
            item.pointer(&format!("/{body}/content/application~1json/schema")).cloned()
        };
        let responses = match operation.method {
            "POST" if SOURCE_READERS.contains(&operation.path) => {
                let created = &document["paths"]["/sources"]["post"]["responses"]["201"];
                vec![created["content"]["application/json"]["schema"].clone()]
            }
            "POST" => vec![schema("post/responses/201")?],
            _ => {
                ["get/responses/200", "put/responses/200"].into_iter().filter_map(schema).collect()
            }
        };
        let request = schema(&format!("{method}/requestBody"))?;
        Some(((operation.method, operation.path), Bodies { request, responses }))
    };
    let bodies = crate::operations().iter().filter_map(bodies).collect();
    Document { bodies, components: document["components"]["schemas"].take() }
});

/// All schemas that may describe one value.
#[derive(Default)]
pub(crate) struct Shape(Vec<&'static Value>);

impl Shape {
    /// Returns the shape of what the operation stores, if it creates or changes an object.
    pub(crate) fn writable(operation: &Operation) -> Option<Self> {
        let bodies = DOCUMENT.bodies.get(&(operation.method, operation.path))?;
        Some(Self::of([&bodies.request]))
    }

    /// Returns [`Self::writable`] together with the read-only fields.
    pub(crate) fn accepted(operation: &Operation) -> Option<Self> {
        let bodies = DOCUMENT.bodies.get(&(operation.method, operation.path))?;
        Some(Self::of(bodies.responses.iter().chain([&bodies.request])))
    }

    fn of(schemas: impl IntoIterator<Item = &'static Value>) -> Self {
        let mut shape = Self::default();
        schemas.into_iter().for_each(|schema| shape.add(schema));
        shape
    }

    /// Adds `schema` and all that it refers to, includes or offers as alternatives.
    fn add(&mut self, schema: &'static Value) {
        self.0.push(schema);
        if let Some(name) = schema["$ref"].as_str().and_then(|path| path.rsplit('/').next()) {
            self.add(&DOCUMENT.components[name]);
        }
        for keyword in ["allOf", "anyOf", "oneOf"] {
            schema[keyword].as_array().into_iter().flatten().for_each(|part| self.add(part));
        }
    }

    /// Returns the declared fields. An object without any is a map, or has any content.
    pub(crate) fn fields(&self) -> impl Iterator<Item = &'static str> {
        let declared = self.0.iter().filter_map(|&part| part["properties"].as_object());
        declared.flat_map(|fields| fields.keys().map(String::as_str))
    }

    /// Returns the shape of a field, if it is declared.
    pub(crate) fn field(&self, name: &str) -> Option<Self> {
        let shape = Self::of(self.0.iter().filter_map(|&part| part["properties"].get(name)));
        (!shape.0.is_empty()).then_some(shape)
    }

    /// Returns the shape of the items of an array.
    pub(crate) fn items(&self) -> Self {
        Self::of(self.0.iter().filter_map(|&part| part.get("items")))
    }
}
