//! The JSON Schema of the file, for editors.

use serde_json::{Map, Value, json};

use crate::{
    Model,
    kind::Naming,
    model::Section,
    shape::{Form, Shape, TAG},
    units::size_unit,
};

impl Model {
    /// Returns the JSON Schema of the file.
    pub fn json_schema(&self) -> Value {
        let source = |name: &str| {
            let properties = json!({ name: { "type": "string" } });
            json!({ "properties": properties, "required": [name], "additionalProperties": false })
        };
        json!({
            "$schema": "http://json-schema.org/draft-07/schema#",
            "title": "Posthouse configuration",
            "type": "object",
            "properties": self.section_schemas(None),
            "additionalProperties": false,
            "definitions": {
                "secret": { "type": "object", "oneOf": [source("env"), source("file")] },
            },
        })
    }

    fn section_schemas(&self, parent: Option<usize>) -> Map<String, Value> {
        let schema = |(position, section): (usize, &Section)| {
            let mut object = match section.shape.field("value").filter(|_| section.is_settings()) {
                Some(value) => form_schema(&value.form, false),
                None => form_schema(&section.shape.form, false),
            };
            if let Some(Value::Object(fields)) = object.get_mut("properties") {
                fields.extend(self.section_schemas(Some(position)));
            }
            if section.kind.naming != Naming::None {
                object = json!({ "type": "object", "additionalProperties": object });
            }
            (section.name().to_owned(), object)
        };
        self.children(parent).map(schema).collect()
    }
}

/// `is_whole` is set within lists. Elsewhere, a file can leave out what the server already has.
fn schema(shape: &Shape, is_whole: bool) -> Value {
    let mut schema = form_schema(&shape.form, is_whole);
    if shape.is_sensitive {
        schema = json!({ "anyOf": [schema, { "$ref": "#/definitions/secret" }] });
    }
    if shape.is_unset_by_false() {
        schema = json!({ "anyOf": [schema, { "const": false }] });
    }
    if !shape.description.is_empty() {
        schema["description"] = shape.description.as_str().into();
    }
    if let Some(default) = shape.complete(None).filter(|one| !one.is_null() && !one.is_object()) {
        schema["default"] = default;
    }
    schema
}

fn field_schema(name: &str, shape: &Shape, is_whole: bool) -> Value {
    let mut schema = schema(shape, is_whole);
    if size_unit(name).is_some() {
        let number = if shape.is_unset_by_false() { &mut schema["anyOf"][0] } else { &mut schema };
        number["type"] = json!(["integer", "string"]);
    }
    schema
}

fn form_schema(form: &Form, is_whole: bool) -> Value {
    let secret = json!({ "$ref": "#/definitions/secret" });
    let mut result = match form {
        Form::Flag => json!({ "type": "boolean" }),
        Form::Integer { min, max } => {
            let [min, max] = [min, max].map(|bound| i64::try_from(*bound).ok());
            json!({ "type": "integer", "minimum": min, "maximum": max })
        }
        Form::Text { max_bytes } => json!({ "type": "string", "maxLength": max_bytes }),
        Form::Id | Form::Reference(_) => json!({ "type": "string" }),
        Form::Choice(names) => json!({ "enum": names }),
        Form::List { item, max_items } => {
            json!({ "type": "array", "items": schema(item, true), "maxItems": max_items })
        }
        Form::Map(entry) => {
            json!({ "type": "object", "additionalProperties": schema(entry, is_whole) })
        }
        Form::Table(fields) => {
            let properties =
                fields.iter().map(|(name, one)| (name.clone(), field_schema(name, one, is_whole)));
            let required = fields
                .iter()
                .filter(|(name, one)| one.default.is_none() && (is_whole || *name == TAG));
            let required: Vec<_> = required.map(|(name, _)| name).collect();
            json!({
                "type": "object",
                "properties": properties.collect::<Map<_, _>>(),
                "required": Some(required).filter(|names| !names.is_empty()),
                "additionalProperties": false,
            })
        }
        Form::Variants(all) => {
            json!({ "oneOf": Vec::from_iter(all.values().map(|one| schema(one, is_whole))) })
        }
        Form::Setting => json!({ "type": ["string", "integer", "boolean", "object"] }),
        Form::Secret { may_be_text: true } => json!({ "anyOf": [{ "type": "string" }, secret] }),
        Form::Secret { may_be_text: false } => json!({ "allOf": [secret] }),
    };
    if let Some(keywords) = result.as_object_mut() {
        keywords.retain(|_, value| !value.is_null());
    }
    result
}
