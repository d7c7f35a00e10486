//! Reads the server's configuration.

use std::collections::{BTreeMap, HashMap, HashSet};

use serde_json::{Value, json};

use crate::{
    Api, Error, Model, Response,
    interface::{fill_path, get},
    kind::{Context, Naming},
    kinds::adapters::hoist,
    model::{Key, Section},
    values::{Packed, at, text},
};

const PAGE_ITEMS: usize = 1000;

/// How often a list is read whose length changes between two pages.
const LIST_ATTEMPTS: usize = 3;

/// One object on the server.
#[derive(Clone, Default)]
pub(crate) struct Object {
    pub(crate) name: String,
    /// The parameter of its paths.
    pub(crate) id: String,
    /// The primary address of an account, if it is not the name.
    pub(crate) mail: Option<String>,
    /// The fields that are not at their defaults. References are ids.
    pub(crate) fields: Packed,
    pub(crate) notes: Value,
    /// Whether it exists without having been created, and so is never deleted.
    pub(crate) is_implicit: bool,
}

impl Object {
    /// Returns whether a file that is to reproduce the server must mention it.
    pub(crate) fn is_configured(&self) -> bool {
        !self.is_implicit || !self.fields.is_empty()
    }
}

pub(crate) struct State<'a> {
    pub(crate) model: &'a Model,
    pub(crate) api: &'a dyn Api,
    pub(crate) objects: BTreeMap<Key, Object>,
    /// The objects that can be referred to.
    pub(crate) by_id: HashMap<String, Key>,
    pub(crate) by_mail: HashMap<String, Key>,
}

impl Section {
    /// Gives a response the form of a request.
    pub(crate) fn adapted(&self, mut view: Value) -> Value {
        if let Some(table) = self.kind.inline {
            hoist(&mut view, table);
        }
        (self.kind.adapt)(&mut view);
        view
    }

    pub(crate) fn packed(&self, name: &str, view: &Value, notes: &Value) -> Packed {
        let context =
            Context { name, id: "", mentioned: &Value::Null, before: &Value::Null, notes };
        let mut fields = self.normalised(view, &context);
        self.shape.reduce(&mut fields);
        Packed::new(fields)
    }

    /// Returns the field that is the name or a part of it.
    fn name_in(&self, view: &Value) -> String {
        let field = |path| text(at(view, path));
        match self.kind.naming {
            Naming::Label(path) | Naming::Address(path) => field(path).to_owned(),
            Naming::Account => format!("{}@{}", field("name"), field("domain_name")),
            Naming::Login => format!("{}@{}", field("user"), field("host")),
            Naming::None | Naming::Holder => String::new(),
        }
    }

    pub(crate) fn id_in(&self, view: &Value) -> String {
        view["id"].as_str().map_or_else(|| self.name_in(view), str::to_owned)
    }

    fn object(&self, name: String, id: String, view: &Value) -> Object {
        let mail = view["mail"].as_str().filter(|_| self.kind.naming == Naming::Account);
        Object {
            id,
            mail: mail.filter(|mail| !mail.is_empty() && *mail != name).map(str::to_lowercase),
            fields: self.packed(&name, view, &view["notes"]),
            notes: view["notes"].clone(),
            is_implicit: self.kind.creation().is_none() || view["built_in"] == true,
            name,
        }
    }

    /// Takes the items out of a response. Those of a table get its keys as their names.
    pub(crate) fn take_items(
        &self,
        path: &str,
        response: &mut Response,
    ) -> Result<Vec<Value>, Error> {
        let named = |(name, mut item): (String, Value)| {
            item.as_object_mut()?.insert("name".to_owned(), name.into());
            Some(item)
        };
        let items = match response.body.pointer_mut(self.kind.items).map(Value::take) {
            Some(Value::Array(items)) => items.iter().all(Value::is_object).then_some(items),
            Some(Value::Object(items)) => items.into_iter().map(named).collect(),
            _ => None,
        };
        items.ok_or_else(|| unusable(path, 502, "the response has no list"))
    }
}

fn unusable(path: &str, status: u16, message: &str) -> Error {
    let body = json!({ "status": status, "code": "unavailable", "message": message, "remedy": "Try again." });
    Error::Refused { path: path.to_owned(), response: Response { status, body, version: None } }
}

/// Reads one object.
pub(crate) async fn get_table(api: &dyn Api, path: String) -> Result<Response, Error> {
    let response = get(api, path.clone()).await?;
    match response.body.is_object() {
        true => Ok(response),
        false => Err(unusable(&path, 502, "the response is not an object")),
    }
}

impl<'a> State<'a> {
    pub(crate) fn empty(model: &'a Model, api: &'a dyn Api) -> Self {
        let (objects, by_id, by_mail) = Default::default();
        Self { model, api, objects, by_id, by_mail }
    }

    /// Reads every section. A section that `is_needed` denies is left out if the caller may not
    /// read it, or if `skips_others` is set.
    pub(crate) async fn read(
        &mut self,
        is_needed: &[bool],
        skips_others: bool,
    ) -> Result<(), Error> {
        let model = self.model;
        let mut is_read = vec![false; model.sections.len()];
        for position in 0..model.sections.len() {
            if is_read[position] || (skips_others && !is_needed[position]) {
                continue;
            }
            let together = self.read_together(position);
            together.iter().for_each(|other| is_read[*other] = true);
            let is_needed = together.iter().any(|other| is_needed[*other]);
            match self.refresh(position).await {
                Err(Error::Refused { response, .. }) if response.status == 403 && !is_needed => {}
                result => result?,
            }
        }
        Ok(())
    }

    /// Returns the sections that share the list of this one.
    pub(crate) fn read_together(&self, position: usize) -> Vec<usize> {
        let (all, kind) = (&self.model.sections, &self.model.sections[position].kind);
        let shares = |other: &usize| {
            let other = &all[*other].kind;
            (other.read, other.items) == (kind.read, kind.items) && kind.naming != Naming::None
        };
        (0..all.len()).filter(|other| *other == position || shares(other)).collect()
    }

    pub(crate) fn section(&self, section: usize) -> impl Iterator<Item = (&Key, &Object)> {
        let start = |section| Key { section, name: String::new() };
        self.objects.range(start(section)..start(section + 1))
    }

    /// Reads a section again. If that fails, the state stays as it is.
    pub(crate) async fn refresh(&mut self, position: usize) -> Result<(), Error> {
        let together = self.read_together(position);
        let found = match self.model.sections[position].kind.naming {
            Naming::None => self.read_singles(position).await?,
            _ => self.read_list(&together).await?,
        };
        self.objects.retain(|key, _| !together.contains(&key.section));
        self.by_id.retain(|_, key| !together.contains(&key.section));
        self.by_mail.retain(|_, key| !together.contains(&key.section));
        self.insert_all(found);
        Ok(())
    }

    /// Objects that share a name are numbered in the order of their ids, which is that of their age.
    fn insert_all(&mut self, mut found: Vec<(usize, Object)>) {
        found.sort_by(|(_, a), (_, b)| a.id.cmp(&b.id));
        let mut duplicates = Vec::new();
        for (section, object) in found {
            match self.objects.contains_key(&self.model.key(section, &object.name)) {
                true => duplicates.push((section, object)),
                false => self.insert(section, object),
            }
        }
        for (section, object) in duplicates {
            let mut names = (2..usize::MAX).map(|number| format!("{} ({number})", object.name));
            let free =
                names.find(|name| !self.objects.contains_key(&self.model.key(section, name)));
            self.insert(section, Object { name: free.unwrap_or_default(), ..object });
        }
    }

    fn insert(&mut self, section: usize, mut object: Object) {
        let key = self.model.key(section, &object.name);
        if !self.model.of(&key).kind.targets.is_empty() {
            self.by_id.insert(object.id.clone(), key.clone());
            self.by_mail.extend(object.mail.take().map(|mail| (mail, key.clone())));
        }
        self.objects.insert(key, object);
    }

    async fn read_singles(&self, position: usize) -> Result<Vec<(usize, Object)>, Error> {
        let section = &self.model.sections[position];
        let owners: Vec<_> = match section.parent {
            Some(parent) => {
                self.section(parent).map(|(_, one)| (one.name.clone(), one.id.clone())).collect()
            }
            None => vec![Default::default()],
        };
        let mut found = Vec::new();
        for (name, id) in owners {
            let response = get_table(self.api, fill_path(section.kind.read, &id)).await?;
            found.push((position, section.object(name, id, &section.adapted(response.body))));
        }
        Ok(found)
    }

    async fn read_list(&self, sections: &[usize]) -> Result<Vec<(usize, Object)>, Error> {
        for _ in 0..LIST_ATTEMPTS {
            if let Some(found) = self.read_pages(sections).await? {
                return Ok(found);
            }
        }
        let path = self.model.sections[sections[0]].kind.read;
        Err(unusable(path, 503, "the list keeps changing while it is read"))
    }

    /// Returns `None` if the list has changed in between, so that an item may have been skipped.
    async fn read_pages(&self, sections: &[usize]) -> Result<Option<Vec<(usize, Object)>>, Error> {
        let first = &self.model.sections[sections[0]];
        let (mut found, mut seen, mut total) = (Vec::new(), HashSet::new(), None);
        let list = first.kind.read;
        let separator = if list.contains('?') { '&' } else { '?' };
        loop {
            let path = match first.is_paged {
                true => format!("{list}{separator}limit={PAGE_ITEMS}&offset={}", seen.len()),
                false => list.to_owned(),
            };
            let mut response = get(self.api, path.clone()).await?;
            let items = first.take_items(&path, &mut response)?;
            let count = response.body["total"].as_u64().unwrap_or_default();
            let is_empty = items.is_empty();
            for item in items {
                if first.is_paged && !seen.insert(text(&item["id"]).to_owned()) {
                    return Ok(None);
                }
                if let Some(&position) = sections.iter().find(|one| self.selects(**one, &item)) {
                    found.extend(self.read_item(position, item).await?.map(|one| (position, one)));
                }
            }
            let is_complete = !first.is_paged || seen.len() as u64 >= count;
            if *total.get_or_insert(count) != count || (is_empty && !is_complete) {
                return Ok(None);
            } else if is_complete {
                return Ok(Some(found));
            }
        }
    }

    fn selects(&self, position: usize, item: &Value) -> bool {
        let kind = &self.model.sections[position].kind;
        let is_excepted = |name| {
            let other = self.model.sections.iter().position(|one| one.kind.section == name);
            other.is_some_and(|other| self.section(other).any(|(_, one)| item["id"] == *one.id))
        };
        (kind.select)(item) && !kind.except.is_some_and(is_excepted)
    }

    /// Returns `None` for the right of an account that no section has, or that is gone.
    async fn read_item(&self, position: usize, mut item: Value) -> Result<Option<Object>, Error> {
        let section = &self.model.sections[position];
        for path in section.kind.details {
            let more = get_table(self.api, fill_path(path, text(&item["id"]))).await?.body;
            if let (Some(item), Value::Object(more)) = (item.as_object_mut(), more) {
                item.extend(more);
            }
        }
        let view = section.adapted(item);
        let id = section.id_in(&view);
        let name = match section.kind.naming {
            Naming::Holder => self.by_id.get(&id).map(|key| self.objects[key].name.clone()),
            _ => Some(section.name_in(&view)),
        };
        Ok(name.map(|name| section.object(name, id, &view)))
    }
}
