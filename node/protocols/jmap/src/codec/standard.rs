//! Arguments and answers of the methods that every type has (RFC 8620 §5).

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, json};

use super::{MethodError, Object, SetError, limits};

/// Those arguments that `T` knows.
pub fn arguments<T: DeserializeOwned>(all: &Object) -> Result<T, MethodError> {
    T::deserialize(all).map_err(|why| MethodError::invalid(why.to_string()))
}

fn too_large(most: usize, what: &str) -> MethodError {
    MethodError::new("requestTooLarge", format!("at most {most} {what} in one call"))
}

/// Arguments of `/get`.
#[derive(Clone, Debug, Deserialize)]
pub struct Get {
    /// Which, each once; `None`: all.
    pub ids: Option<Vec<String>>,
    /// What of them; `None`: the usual.
    pub properties: Option<Vec<String>>,
}

impl Get {
    /// Within the limits.
    pub fn read(all: &Object) -> Result<Self, MethodError> {
        let mut get: Self = arguments(all)?;
        if get.properties.as_ref().is_some_and(|asked| asked.len() > limits::PROPERTIES) {
            return Err(too_large(limits::PROPERTIES, "properties"));
        }
        if let Some(ids) = &mut get.ids {
            if ids.len() > limits::GET {
                return Err(too_large(limits::GET, "ids"));
            }
            let mut seen = BTreeSet::new();
            ids.retain(|id| seen.insert(id.clone()));
        }
        Ok(get)
    }

    /// Whether a property is asked for, where the usual ones are all.
    pub fn wants(&self, property: &str) -> bool {
        self.properties.as_ref().is_none_or(|asked| asked.iter().any(|one| one == property))
    }

    /// Refuses properties that a type does not have.
    pub fn check(&self, known: &[&str]) -> Result<(), MethodError> {
        match self.properties.iter().flatten().find(|one| !known.contains(&one.as_str())) {
            Some(other) => Err(MethodError::invalid(format!("there is no property {other}"))),
            None => Ok(()),
        }
    }

    /// The answer, of whole records with their `id`. Those that are not asked for are left out.
    pub fn answer(&self, state: &str, records: impl IntoIterator<Item = Value>) -> Value {
        let id = |record: &Value| record["id"].as_str().unwrap_or_default().to_owned();
        let (mut list, mut missing) = (Vec::new(), Vec::new());
        match &self.ids {
            None => list.extend(records),
            Some(ids) => {
                let mut known: BTreeMap<_, _> =
                    records.into_iter().map(|record| (id(&record), record)).collect();
                for id in ids {
                    match known.remove(id) {
                        Some(record) => list.push(record),
                        None => missing.push(id),
                    }
                }
            }
        }
        for record in list.iter_mut().filter_map(Value::as_object_mut) {
            record.retain(|name, _| name == "id" || self.wants(name));
        }
        let mut answer = json!({ "state": state, "notFound": missing });
        answer["list"] = list.into();
        answer
    }
}

/// Arguments of `/changes`.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Changes {
    /// What the client has.
    pub since_state: String,
    max_changes: Option<usize>,
}

impl Changes {
    /// Within the limits.
    pub fn read(all: &Object) -> Result<Self, MethodError> {
        let changes: Self = arguments(all)?;
        match changes.max_changes {
            Some(0) => Err(MethodError::invalid("maxChanges is at least 1")),
            _ => Ok(changes),
        }
    }

    /// Most ids in the answer.
    pub fn most(&self) -> usize {
        self.max_changes.unwrap_or(limits::IDS).min(limits::IDS)
    }

    /// The answer, of what was made, changed and destroyed.
    pub fn answer(&self, state: &str, more: bool, ids: [Vec<String>; 3]) -> Value {
        let [created, updated, destroyed] = ids;
        json!({
            "oldState": self.since_state, "newState": state, "hasMoreChanges": more,
            "created": created, "updated": updated, "destroyed": destroyed,
        })
    }

    /// The answer for a type that keeps no history: nothing has changed, or the client gets all anew.
    pub fn none_but(&self, state: &str) -> Result<Value, MethodError> {
        match self.since_state == state {
            true => Ok(self.answer(state, false, Default::default())),
            false => Err(Self::forgotten()),
        }
    }

    /// `cannotCalculateChanges`.
    pub fn forgotten() -> MethodError {
        MethodError::new("cannotCalculateChanges", "")
    }
}

/// Arguments of `/set`.
#[derive(Clone, Debug, Default)]
pub struct Set {
    /// Only in this state.
    pub if_in_state: Option<String>,
    /// New records by the client's names for them.
    pub create: BTreeMap<String, Object>,
    /// Patches by id.
    pub update: BTreeMap<String, Object>,
    /// Ids.
    pub destroy: Vec<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SentSet {
    if_in_state: Option<String>,
    create: Option<BTreeMap<String, Object>>,
    update: Option<BTreeMap<String, Object>>,
    destroy: Option<Vec<String>>,
}

impl Set {
    /// Within the limits.
    pub fn read(all: &Object) -> Result<Self, MethodError> {
        let sent: SentSet = arguments(all)?;
        let set = Self {
            if_in_state: sent.if_in_state,
            create: sent.create.unwrap_or_default(),
            update: sent.update.unwrap_or_default(),
            destroy: sent.destroy.unwrap_or_default(),
        };
        if set.create.len() + set.update.len() + set.destroy.len() > limits::SET {
            return Err(too_large(limits::SET, "changes"));
        }
        Ok(set)
    }

    /// Begins the answer, if the state is the one that the client counts on.
    pub fn begin(&self, state: &str) -> Result<SetAnswer, MethodError> {
        if self.if_in_state.as_ref().is_some_and(|wanted| wanted != state) {
            return Err(MethodError::new("stateMismatch", ""));
        }
        Ok(SetAnswer(Object::from_iter([("oldState".to_owned(), json!(state))])))
    }
}

/// The answer to `/set`, record by record.
#[derive(Clone, Debug)]
pub struct SetAnswer(Object);

impl SetAnswer {
    /// What the server gave a new record, with its `id`; or why there is none.
    pub fn created(&mut self, name: &str, outcome: Result<Value, SetError>) {
        self.tell(("created", "notCreated"), name, outcome);
    }

    /// What the server changed besides the patch, or null; or why nothing was changed.
    pub fn updated(&mut self, id: &str, outcome: Result<Value, SetError>) {
        self.tell(("updated", "notUpdated"), id, outcome);
    }

    /// Whether a record is gone.
    pub fn destroyed(&mut self, id: &str, outcome: Result<(), SetError>) {
        match outcome {
            Ok(()) => {
                if let Value::Array(all) = self.0.entry("destroyed").or_insert(json!([])) {
                    all.push(json!(id));
                }
            }
            Err(error) => self.tell(("destroyed", "notDestroyed"), id, Err(error)),
        }
    }

    fn tell(&mut self, (done, not): (&str, &str), id: &str, outcome: Result<Value, SetError>) {
        let (list, value) = match outcome {
            Ok(value) => (done, value),
            Err(error) => (not, error.0.into()),
        };
        self.0.entry(list).or_insert(json!({}))[id] = value;
    }

    /// The whole answer.
    pub fn end(mut self, state: &str) -> Value {
        for list in ["created", "updated", "destroyed", "notCreated", "notUpdated", "notDestroyed"]
        {
            self.0.entry(list).or_insert(Value::Null);
        }
        self.0.insert("newState".to_owned(), json!(state));
        self.0.into()
    }
}

/// One key of an order.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Comparator {
    /// By what.
    pub property: String,
    is_ascending: Option<bool>,
    /// For orders by a keyword.
    pub keyword: Option<String>,
}

impl Comparator {
    /// Smallest first.
    pub fn is_ascending(&self) -> bool {
        self.is_ascending.unwrap_or(true)
    }
}

/// Arguments of `/query`.
#[derive(Clone, Debug)]
pub struct Query {
    /// An operator or a condition.
    pub filter: Option<Object>,
    /// The first one counts most.
    pub sort: Vec<Comparator>,
    /// Which part of the result.
    pub window: Window,
}

/// A part of the result of a query.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Window {
    /// From the beginning; below 0 from the end.
    pub position: Option<i64>,
    /// Or from this id on.
    pub anchor: Option<String>,
    /// So far behind it.
    pub anchor_offset: Option<i64>,
    limit: Option<usize>,
    calculate_total: Option<bool>,
}

#[derive(Deserialize)]
struct SentQuery {
    filter: Option<Object>,
    sort: Option<Vec<Comparator>>,
}

impl Query {
    /// Most keys of an order.
    const KEYS: usize = 16;

    /// Within the limits.
    pub fn read(all: &Object) -> Result<Self, MethodError> {
        let SentQuery { filter, sort } = arguments(all)?;
        let sort = sort.unwrap_or_default();
        if sort.len() > Self::KEYS {
            return Err(MethodError::new("unsupportedSort", format!("{} keys", Self::KEYS)));
        }
        Ok(Self { filter, sort, window: arguments(all)? })
    }
}

impl Window {
    /// Most ids in the answer.
    pub fn most(&self) -> usize {
        self.limit.unwrap_or(limits::IDS).min(limits::IDS)
    }

    /// Whether the number of all is asked for.
    pub fn wants_total(&self) -> bool {
        self.calculate_total.unwrap_or(false)
    }

    /// The answer, of a whole result.
    pub fn cut(&self, state: &str, all: &[String]) -> Result<Value, MethodError> {
        let total = all.len() as i64;
        let first = match (&self.anchor, self.position.unwrap_or(0)) {
            (Some(anchor), _) => {
                let found = all.iter().position(|id| id == anchor);
                let found = found.ok_or_else(|| MethodError::new("anchorNotFound", ""))?;
                (found as i64).saturating_add(self.anchor_offset.unwrap_or(0))
            }
            (None, position) if position < 0 => total.saturating_add(position),
            (None, position) => position,
        };
        let first = first.clamp(0, total) as usize;
        let last = all.len().min(first + self.most());
        Ok(self.answer(state, first as u64, &all[first..last], all.len() as u64))
    }

    /// The answer, of the part that was asked for.
    pub fn answer(&self, state: &str, position: u64, ids: &[String], total: u64) -> Value {
        let mut answer = json!({
            "queryState": state, "canCalculateChanges": false, "position": position, "ids": ids,
        });
        if self.wants_total() {
            answer["total"] = json!(total);
        }
        if self.limit != Some(self.most()) {
            answer["limit"] = json!(self.most());
        }
        answer
    }
}
