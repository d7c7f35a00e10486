//! The types, bounds and defaults of values, read from the OpenAPI document.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::kind::Target;

/// The field that selects one of several tables.
pub(crate) const TAG: &str = "kind";

/// What a value may be.
#[derive(Clone, Debug)]
pub(crate) struct Shape {
    pub(crate) form: Form,
    pub(crate) description: String,
    pub(crate) is_nullable: bool,
    /// `None` if the value is required.
    pub(crate) default: Option<Value>,
    /// Whether the order of a list has no meaning.
    pub(crate) is_set: bool,
    /// Whether the server stores a text in lower case.
    pub(crate) is_caseless: bool,
    /// Whether a reference to a secret can stand for a text.
    pub(crate) is_sensitive: bool,
}

#[derive(Clone, Debug)]
pub(crate) enum Form {
    Flag,
    Integer {
        min: i128,
        max: i128,
    },
    Text {
        max_bytes: Option<usize>,
    },
    Choice(Vec<String>),
    List {
        item: Box<Shape>,
        max_items: Option<usize>,
    },
    Map(Box<Shape>),
    Table(BTreeMap<String, Shape>),
    /// Tables by the value of their field [`TAG`].
    Variants(BTreeMap<String, Shape>),
    /// The value of a setting, whose type only the server knows.
    Setting,
    /// An id. No file has one: its kind must declare a reference.
    Id,
    /// An id in the API, and a name in the file.
    Reference(Target),
    /// A reference to a variable or a file. `may_be_text` admits the value itself.
    Secret {
        may_be_text: bool,
    },
}

impl Shape {
    pub(crate) fn new(form: Form) -> Self {
        Self {
            form,
            description: String::new(),
            is_nullable: false,
            default: None,
            is_set: false,
            is_caseless: false,
            is_sensitive: false,
        }
    }

    /// Reads a schema of the OpenAPI document.
    pub(crate) fn read(openapi: &Value, schema: &Value) -> Self {
        let mut shape = if let Some(pointer) = schema["$ref"].as_str() {
            let target = openapi.pointer(pointer.trim_start_matches('#'));
            Self::read(openapi, target.unwrap_or(&Value::Null))
        } else if let Some(parts) = schema["allOf"].as_array() {
            let fields = parts.iter().flat_map(|part| Self::read(openapi, part).into_fields());
            Self::new(Form::Table(fields.collect()))
        } else if let Some(options) = schema["oneOf"].as_array() {
            Self::read_options(openapi, options)
        } else {
            let is_nullable =
                schema["type"].as_array().is_some_and(|all| all.contains(&json!("null")));
            Self { is_nullable, ..Self::new(Form::read(openapi, schema)) }
        };
        if let Some(text) = schema["description"].as_str() {
            shape.description = text.replace('\n', " ");
        }
        shape
    }

    fn read_options(openapi: &Value, options: &[Value]) -> Self {
        let present = options.iter().filter(|option| option["type"] != "null");
        let mut shapes: Vec<_> = present.map(|option| Self::read(openapi, option)).collect();
        let is_nullable = shapes.len() < options.len();
        if shapes.len() == 1 {
            return Self { is_nullable, ..shapes.remove(0) };
        }
        let tagged = shapes.into_iter().filter_map(|shape| match &shape.field(TAG)?.form {
            Form::Choice(names) => Some((names.first()?.clone(), shape)),
            _ => None,
        });
        Self { is_nullable, ..Self::new(Form::Variants(tagged.collect())) }
    }

    /// Makes the value optional, with the default that Serde gives to its type.
    pub(crate) fn make_optional(&mut self) {
        let empty = match &self.form {
            _ if self.is_nullable => Value::Null,
            Form::Flag => json!(false),
            Form::Integer { .. } => json!(0),
            Form::Text { .. } => json!(""),
            Form::Choice(names) => json!(names.first()),
            Form::List { .. } => json!([]),
            Form::Map(_) | Form::Table(_) => json!({}),
            _ => Value::Null,
        };
        self.default.get_or_insert(empty);
    }

    /// Returns whether `false` stands for null, which TOML lacks.
    pub(crate) fn is_unset_by_false(&self) -> bool {
        self.is_nullable && !matches!(self.form, Form::Flag | Form::Setting | Form::Secret { .. })
    }

    pub(crate) fn fields(&self) -> impl Iterator<Item = (&String, &Shape)> {
        let fields = match &self.form {
            Form::Table(fields) => Some(fields),
            _ => None,
        };
        fields.into_iter().flatten()
    }

    pub(crate) fn field(&self, name: &str) -> Option<&Shape> {
        match &self.form {
            Form::Table(fields) => fields.get(name),
            _ => None,
        }
    }

    pub(crate) fn into_fields(self) -> BTreeMap<String, Shape> {
        match self.form {
            Form::Table(fields) => fields,
            Form::List { item, .. } => item.into_fields(),
            _ => BTreeMap::new(),
        }
    }

    /// Returns the shape of the items of a list, and otherwise the shape itself.
    pub(crate) fn item_mut(&mut self) -> &mut Shape {
        match self.form {
            Form::List { ref mut item, .. } => item,
            _ => self,
        }
    }

    /// Follows a dotted path through tables and lists. `*` stands for the entries of a map.
    pub(crate) fn at_mut(&mut self, path: &str) -> Option<&mut Shape> {
        path.split('.').try_fold(self, |shape, name| match &mut shape.item_mut().form {
            Form::Table(fields) => fields.get_mut(name),
            Form::Map(entry) if name == "*" => Some(&mut **entry),
            _ => None,
        })
    }

    /// Removes the field at a dotted path.
    pub(crate) fn remove(&mut self, path: &str) -> Option<Shape> {
        let (parent, name) = match path.rsplit_once('.') {
            Some((parent, name)) => (self.at_mut(parent)?, name),
            None => (self, path),
        };
        match &mut parent.item_mut().form {
            Form::Table(fields) => fields.remove(name),
            _ => None,
        }
    }
}

impl Form {
    fn read(openapi: &Value, schema: &Value) -> Self {
        if let Some(names) = schema["enum"].as_array() {
            return Self::Choice(names.iter().filter_map(Value::as_str).map(Into::into).collect());
        }
        let types =
            schema["type"].as_array().map_or(std::slice::from_ref(&schema["type"]), |all| all);
        let size = |name: &str| schema[name].as_u64().and_then(|max| usize::try_from(max).ok());
        let inner = |name: &str| Box::new(Shape::read(openapi, &schema[name]));
        match types.iter().filter_map(Value::as_str).find(|name| *name != "null") {
            Some("boolean") => Self::Flag,
            Some("integer") => Self::integer(schema),
            Some("string") if schema["format"] == "uuid" => Self::Id,
            Some("string") => Self::Text { max_bytes: size("maxLength") },
            Some("array") => Self::List { item: inner("items"), max_items: size("maxItems") },
            Some("object") if schema["additionalProperties"].is_object() => {
                Self::Map(inner("additionalProperties"))
            }
            Some("object") => Self::table(openapi, schema),
            _ => Self::Setting,
        }
    }

    fn integer(schema: &Value) -> Self {
        let bound = |name: &str| schema[name].as_number().and_then(|number| number.as_i128());
        let (min, max): (i128, i128) = match (schema["format"] == "int32", bound("minimum")) {
            (true, Some(min)) => (min, u32::MAX.into()),
            (true, None) => (i32::MIN.into(), i32::MAX.into()),
            (false, Some(min)) => (min, u64::MAX.into()),
            (false, None) => (i64::MIN.into(), i64::MAX.into()),
        };
        Self::Integer { min, max: bound("maximum").unwrap_or(max) }
    }

    fn table(openapi: &Value, schema: &Value) -> Self {
        let required = schema["required"].as_array().map_or(&[][..], |names| names);
        let field = |(name, property): (&String, &Value)| {
            let mut shape = Shape::read(openapi, property);
            shape.default = property.get("default").cloned();
            if !required.iter().any(|one| one == name) {
                shape.make_optional();
            }
            (name.clone(), shape)
        };
        Self::Table(schema["properties"].as_object().into_iter().flatten().map(field).collect())
    }
}
