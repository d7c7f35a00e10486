//! Joins the table of kinds with the schemas of their operations.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::{
    kind::{Context, Kind, Naming, Operation, Origin, Target, without_query},
    kinds::{DOMAINS, KINDS, SETTINGS},
    parts::Part,
    shape::{Form, Shape},
    writer,
};

/// The sections of the file, with the types of their fields.
pub struct Model {
    pub(crate) sections: Vec<Section>,
}

/// Identifies an object. Keys sort in the order in which objects are applied.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Key {
    /// The position in [`Model::sections`].
    pub(crate) section: usize,
    /// The name of the object or its parent, in its folded spelling.
    pub(crate) name: String,
}

pub(crate) struct Section {
    pub(crate) kind: Kind,
    pub(crate) parent: Option<usize>,
    /// The fields in the file.
    pub(crate) shape: Shape,
    pub(crate) creation: Body,
    pub(crate) update: Body,
    /// Whether the list is returned in pages.
    pub(crate) is_paged: bool,
    /// Whether the path of the update also reads the one object.
    pub(crate) has_own_read: bool,
    /// The fields that the kind names and the requests lack. A test asserts that there are none.
    pub(crate) unknown_fields: Vec<String>,
}

/// The fields of a request.
#[derive(Default)]
pub(crate) struct Body {
    pub(crate) fields: BTreeMap<String, Shape>,
    /// Those that belong in the table [`Kind::inline`].
    pub(crate) inner: Vec<String>,
}

impl Body {
    fn read(openapi: &Value, operation: Option<Operation>, inline: Option<&str>) -> Self {
        let Some(operation) = operation else { return Self::default() };
        let mut fields = request_shape(openapi, operation).into_fields();
        let inner = inline.and_then(|name| fields.remove(name));
        let inner = inner.map(Shape::into_fields).unwrap_or_default();
        let names = inner.keys().cloned().collect();
        fields.extend(inner);
        Self { fields, inner: names }
    }
}

fn request_shape(openapi: &Value, (method, path): Operation) -> Shape {
    let operation = &openapi["paths"][without_query(path)][method.to_lowercase()];
    Shape::read(openapi, &operation["requestBody"]["content"]["application/json"]["schema"])
}

fn part_shape(openapi: &Value, part: Part) -> Option<Shape> {
    let mut shape = match part.schema() {
        (operation, Some(field)) => request_shape(openapi, operation).remove(field)?,
        (operation, None) => request_shape(openapi, operation),
    };
    part.adjust(&mut shape);
    if let Form::List { max_items, .. } = &mut shape.form {
        *max_items = None;
    }
    shape.make_optional();
    Some(shape)
}

impl Section {
    fn new(openapi: &Value, kind: Kind) -> Self {
        let creation = Body::read(openapi, kind.creation(), kind.inline);
        let update = Body::read(openapi, kind.update, kind.inline);
        let mut fields = update.fields.clone();
        fields.extend(creation.fields.clone());
        let parts = kind.parts.iter();
        fields
            .extend(parts.filter_map(|one| Some((one.field().into(), part_shape(openapi, *one)?))));
        if kind.creation().is_none() {
            fields.values_mut().for_each(Shape::make_optional);
        }
        let parent = kind.section.split_once('.').map(|(parent, _)| parent);
        let parameters = openapi["paths"][without_query(kind.read)]["get"]["parameters"].as_array();
        let reads_one = |(_, path): Operation| {
            path.ends_with('}') && openapi["paths"][path].get("get").is_some()
        };
        let mut section = Self {
            kind,
            parent: KINDS.iter().position(|other| Some(other.section) == parent),
            shape: Shape::new(Form::Table(fields)),
            creation,
            update,
            is_paged: parameters.into_iter().flatten().any(|one| one["name"] == "offset"),
            has_own_read: kind.naming == Naming::None || kind.update.is_some_and(reads_one),
            unknown_fields: Vec::new(),
        };
        section.declare_fields();
        section.remove_fields();
        section
    }

    fn edit(&mut self, path: &str, change: impl FnOnce(&mut Shape)) {
        match self.shape.at_mut(path) {
            Some(shape) => change(shape),
            None => self.unknown_fields.push(path.to_owned()),
        }
    }

    fn declare_fields(&mut self) {
        let kind = self.kind;
        for &(path, target) in kind.references {
            self.edit(path, |shape| {
                shape.is_set = true;
                shape.item_mut().form = Form::Reference(target);
            });
        }
        for path in kind.secrets.iter().chain(kind.credentials) {
            self.edit(path, |shape| shape.form = Form::Secret { may_be_text: *path == "user" });
        }
        for path in kind.sensitive {
            self.edit(path, |shape| shape.is_sensitive = true);
        }
        for path in kind.sets {
            self.edit(path, |shape| shape.is_set = true);
        }
        for path in kind.caseless {
            self.edit(path, |shape| shape.item_mut().is_caseless = true);
        }
        for path in [kind.parameters, kind.fixed, kind.kept].concat() {
            self.edit(path, |_| {});
        }
        let defaults = serde_json::from_str::<BTreeMap<String, Value>>(kind.defaults);
        self.unknown_fields.extend(defaults.as_ref().err().map(ToString::to_string));
        for (path, default) in defaults.unwrap_or_default() {
            self.edit(&path, |shape| {
                shape.is_nullable = default.is_null();
                shape.default = Some(default);
            });
        }
        // Null stands for what the directory says.
        if kind.origin == Origin::Synchronised {
            self.edit("published", |shape| {
                (shape.is_nullable, shape.default) = (true, Some(Value::Null));
            });
        }
    }

    fn remove_fields(&mut self) {
        let kind = self.kind;
        for path in kind.ignored {
            if self.shape.remove(path).is_none() {
                self.unknown_fields.push((*path).to_owned());
            }
        }
        let in_key = match kind.naming {
            Naming::Label(field) | Naming::Address(field) => vec![field],
            Naming::Account => vec!["name", "domain"],
            Naming::Login => vec!["user", "host"],
            Naming::None | Naming::Holder => Vec::new(),
        };
        for path in in_key {
            self.shape.remove(path);
        }
        if let Form::Table(fields) = &mut self.shape.form {
            fields.retain(|name, _| kind.only.is_empty() || kind.only.contains(&name.as_str()));
        }
        self.shape.default = Some(Value::Object(serde_json::Map::new()));
    }

    /// Returns the name within the parent, or else within the file.
    pub(crate) fn name(&self) -> &'static str {
        self.kind.section.rsplit('.').next().unwrap_or_default()
    }

    /// Returns whether an object is a single value in the place of a table.
    pub(crate) fn is_settings(&self) -> bool {
        self.kind.section == SETTINGS
    }

    pub(crate) fn is_domains(&self) -> bool {
        self.kind.section == DOMAINS
    }

    /// Returns all fields in their usual form.
    pub(crate) fn complete(&self, fields: &Value) -> Value {
        self.shape.complete(Some(fields)).unwrap_or_default()
    }

    pub(crate) fn normalised(&self, fields: &Value, context: &Context<'_>) -> Value {
        let mut fields = self.complete(fields);
        (self.kind.normalise)(&mut fields, context);
        fields
    }

    /// Returns the TOML key of the object with this name, or with a parent of this name.
    pub(crate) fn key_text(&self, name: &str) -> String {
        match (self.kind.section.split_once('.'), self.kind.naming) {
            (Some((parent, child)), _) => format!("{parent}.{}.{child}", writer::key(name)),
            (None, Naming::None) => self.kind.section.to_owned(),
            (None, _) => format!("{}.{}", self.kind.section, writer::key(name)),
        }
    }

    /// Returns whether a field, or the key, can refer to an object of `other`.
    pub(crate) fn refers_to(&self, other: &Self) -> bool {
        let of_key = match self.kind.naming {
            Naming::Account => Some(Target::Domain),
            Naming::Holder => Some(Target::Account),
            _ => None,
        };
        let mut targets = self.kind.references.iter().map(|(_, target)| *target).chain(of_key);
        targets.any(|target| other.kind.targets.contains(&target))
    }
}

impl Model {
    /// Reads the types from the API's OpenAPI document.
    pub fn new(openapi: &Value) -> Self {
        Self { sections: KINDS.iter().map(|kind| Section::new(openapi, *kind)).collect() }
    }

    /// Returns the write operations that the sections use, as methods and path templates.
    pub fn operations(&self) -> Vec<(&'static str, &'static str)> {
        let mut all: Vec<_> = KINDS.iter().flat_map(Kind::operations).collect();
        all.sort_unstable();
        all.dedup();
        all
    }

    /// Returns the stored secrets that an [`Api`](crate::Api) is asked about, as the path template
    /// of the update and the field.
    pub fn secret_fields(&self) -> Vec<(&'static str, &'static str)> {
        let of_kind = |kind: &'static Kind| {
            kind.secrets.iter().filter_map(|field| Some((kind.update?.1, *field)))
        };
        KINDS.iter().flat_map(of_kind).collect()
    }

    /// Returns the names of the sections, such as `users` and `domains.relay`.
    pub fn section_names(&self) -> Vec<&'static str> {
        self.sections.iter().map(|section| section.kind.section).collect()
    }

    pub(crate) fn of(&self, key: &Key) -> &Section {
        &self.sections[key.section]
    }

    /// Returns the sections within the objects of `parent`, or those at the top of the file.
    pub(crate) fn children(
        &self,
        parent: Option<usize>,
    ) -> impl Iterator<Item = (usize, &Section)> {
        self.sections.iter().enumerate().filter(move |(_, section)| section.parent == parent)
    }

    pub(crate) fn parent_of(&self, key: &Key) -> Option<Key> {
        self.of(key).parent.map(|section| Key { section, name: key.name.clone() })
    }
}
