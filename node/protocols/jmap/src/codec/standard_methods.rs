//! Arguments and responses of the standard methods (RFC 8620 §5).

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, json};

use super::{MethodError, Object, SetError, limits};

/// Deserialises the arguments that `T` defines and ignores the others.
pub fn parse_arguments<T: DeserializeOwned>(arguments: &Object) -> Result<T, MethodError> {
    T::deserialize(arguments).map_err(|error| MethodError::invalid_arguments(error.to_string()))
}

fn too_large(max: usize, what: &str) -> MethodError {
    MethodError::new("requestTooLarge", format!("at most {max} {what} are allowed in one call"))
}

/// The arguments of `/get`.
#[derive(Clone, Debug, Deserialize)]
pub struct GetRequest {
    /// The requested ids, without duplicates. `None` requests all records.
    pub ids: Option<Vec<String>>,
    /// The requested properties. `None` requests the default properties.
    pub properties: Option<Vec<String>>,
}

impl GetRequest {
    /// Parses the arguments and enforces the limits on ids and properties.
    pub fn parse(arguments: &Object) -> Result<Self, MethodError> {
        let mut get: Self = parse_arguments(arguments)?;
        if get.properties.as_ref().is_some_and(|requested| requested.len() > limits::MAX_PROPERTIES)
        {
            return Err(too_large(limits::MAX_PROPERTIES, "properties"));
        }
        if let Some(ids) = &mut get.ids {
            if ids.len() > limits::MAX_OBJECTS_IN_GET {
                return Err(too_large(limits::MAX_OBJECTS_IN_GET, "ids"));
            }
            let mut seen = BTreeSet::new();
            ids.retain(|id| seen.insert(id.clone()));
        }
        Ok(get)
    }

    /// Returns whether a property is requested, for a type that returns all properties by default.
    pub fn wants_property(&self, property: &str) -> bool {
        self.properties.as_ref().is_none_or(|requested| requested.iter().any(|one| one == property))
    }

    /// Fails if a requested property is not in `known`.
    pub fn check_properties(&self, known: &[&str]) -> Result<(), MethodError> {
        match self.properties.iter().flatten().find(|one| !known.contains(&one.as_str())) {
            Some(other) => Err(MethodError::invalid_arguments(format!("unknown property {other}"))),
            None => Ok(()),
        }
    }

    /// Builds the response from complete records, each with its `id`. Records and properties that
    /// were not requested are omitted.
    pub fn response(&self, state: &str, records: impl IntoIterator<Item = Value>) -> Value {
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
            record.retain(|name, _| name == "id" || self.wants_property(name));
        }
        let mut answer = json!({ "state": state, "notFound": missing });
        answer["list"] = list.into();
        answer
    }
}

/// The arguments of `/changes`.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ChangesRequest {
    /// The client's current state.
    pub since_state: String,
    max_changes: Option<usize>,
}

impl ChangesRequest {
    /// Parses the arguments and rejects a `maxChanges` of 0.
    pub fn parse(arguments: &Object) -> Result<Self, MethodError> {
        let changes: Self = parse_arguments(arguments)?;
        match changes.max_changes {
            Some(0) => Err(MethodError::invalid_arguments("maxChanges must be at least 1")),
            _ => Ok(changes),
        }
    }

    /// Returns the maximum number of ids in the response.
    pub fn max_ids(&self) -> usize {
        self.max_changes.unwrap_or(limits::MAX_IDS).min(limits::MAX_IDS)
    }

    /// Builds the response from the created, updated and destroyed ids, in that order.
    pub fn response(&self, state: &str, more: bool, ids: [Vec<String>; 3]) -> Value {
        let [created, updated, destroyed] = ids;
        json!({
            "oldState": self.since_state, "newState": state, "hasMoreChanges": more,
            "created": created, "updated": updated, "destroyed": destroyed,
        })
    }

    /// Builds the response for a type that has no change log. If the state has changed, this fails
    /// with `cannotCalculateChanges` and the client must fetch all records again.
    pub fn unchanged_response(&self, state: &str) -> Result<Value, MethodError> {
        match self.since_state == state {
            true => Ok(self.response(state, false, Default::default())),
            false => Err(Self::cannot_calculate()),
        }
    }

    /// Returns a `cannotCalculateChanges` error.
    pub fn cannot_calculate() -> MethodError {
        MethodError::new("cannotCalculateChanges", "")
    }
}

/// The arguments of `/set`.
#[derive(Clone, Debug, Default)]
pub struct SetRequest {
    /// If set, the call fails unless this is the current state.
    pub if_in_state: Option<String>,
    /// The records to create, by creation id.
    pub create: BTreeMap<String, Object>,
    /// The patches to apply, by record id.
    pub update: BTreeMap<String, Object>,
    /// The ids of the records to destroy.
    pub destroy: Vec<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RawSetRequest {
    if_in_state: Option<String>,
    create: Option<BTreeMap<String, Object>>,
    update: Option<BTreeMap<String, Object>>,
    destroy: Option<Vec<String>>,
}

impl SetRequest {
    /// Parses the arguments and enforces `maxObjectsInSet`.
    pub fn parse(arguments: &Object) -> Result<Self, MethodError> {
        let raw: RawSetRequest = parse_arguments(arguments)?;
        let set = Self {
            if_in_state: raw.if_in_state,
            create: raw.create.unwrap_or_default(),
            update: raw.update.unwrap_or_default(),
            destroy: raw.destroy.unwrap_or_default(),
        };
        if set.create.len() + set.update.len() + set.destroy.len() > limits::MAX_OBJECTS_IN_SET {
            return Err(too_large(limits::MAX_OBJECTS_IN_SET, "changes"));
        }
        Ok(set)
    }

    /// Starts the response. Fails with `stateMismatch` if `ifInState` differs from `state`.
    pub fn begin_response(&self, state: &str) -> Result<SetResponse, MethodError> {
        if self.if_in_state.as_ref().is_some_and(|expected| expected != state) {
            return Err(MethodError::new("stateMismatch", ""));
        }
        Ok(SetResponse(Object::from_iter([("oldState".to_owned(), json!(state))])))
    }
}

/// Builds the response to `/set` one record at a time.
#[derive(Clone, Debug)]
pub struct SetResponse(Object);

impl SetResponse {
    /// Adds the result of a creation: the server-set properties, including `id`, or the error.
    pub fn created(&mut self, name: &str, outcome: Result<Value, SetError>) {
        self.insert_result("created", "notCreated", name, outcome);
    }

    /// Adds the result of an update: the properties that the server changed beyond the patch (null
    /// if there are none), or the error.
    pub fn updated(&mut self, id: &str, outcome: Result<Value, SetError>) {
        self.insert_result("updated", "notUpdated", id, outcome);
    }

    /// Adds the result of destroying a record.
    pub fn destroyed(&mut self, id: &str, outcome: Result<(), SetError>) {
        match outcome {
            Ok(()) => {
                if let Value::Array(all) = self.0.entry("destroyed").or_insert(json!([])) {
                    all.push(json!(id));
                }
            }
            Err(error) => self.insert_result("destroyed", "notDestroyed", id, Err(error)),
        }
    }

    fn insert_result(
        &mut self,
        success_key: &str,
        failure_key: &str,
        id: &str,
        outcome: Result<Value, SetError>,
    ) {
        let (list, value) = match outcome {
            Ok(value) => (success_key, value),
            Err(error) => (failure_key, error.0.into()),
        };
        self.0.entry(list).or_insert(json!({}))[id] = value;
    }

    /// Completes the response with the new state.
    pub fn finish(mut self, state: &str) -> Value {
        for list in ["created", "updated", "destroyed", "notCreated", "notUpdated", "notDestroyed"]
        {
            self.0.entry(list).or_insert(Value::Null);
        }
        self.0.insert("newState".to_owned(), json!(state));
        self.0.into()
    }
}

/// One sort key of a query.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Comparator {
    /// The property to sort by.
    pub property: String,
    is_ascending: Option<bool>,
    /// The keyword, for sort properties such as `hasKeyword`.
    pub keyword: Option<String>,
}

impl Comparator {
    pub fn is_ascending(&self) -> bool {
        self.is_ascending.unwrap_or(true)
    }
}

/// The arguments of `/query`.
#[derive(Clone, Debug)]
pub struct QueryRequest {
    /// A FilterOperator or a FilterCondition.
    pub filter: Option<Object>,
    /// The sort keys, most significant first.
    pub sort: Vec<Comparator>,
    pub window: QueryWindow,
}

/// The range of query results that the client requests.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct QueryWindow {
    /// The index of the first result. A negative value counts from the end.
    pub position: Option<i64>,
    /// The id from which the range is counted. It takes precedence over `position`.
    pub anchor: Option<String>,
    /// The offset of the first result from the anchor.
    pub anchor_offset: Option<i64>,
    limit: Option<usize>,
    calculate_total: Option<bool>,
}

#[derive(Deserialize)]
struct RawQueryRequest {
    filter: Option<Object>,
    sort: Option<Vec<Comparator>>,
}

impl QueryRequest {
    const MAX_SORT_KEYS: usize = 16;

    /// Parses the arguments and enforces the limit on sort keys.
    pub fn parse(arguments: &Object) -> Result<Self, MethodError> {
        let RawQueryRequest { filter, sort } = parse_arguments(arguments)?;
        let sort = sort.unwrap_or_default();
        if sort.len() > Self::MAX_SORT_KEYS {
            return Err(MethodError::new(
                "unsupportedSort",
                format!("{} keys", Self::MAX_SORT_KEYS),
            ));
        }
        Ok(Self { filter, sort, window: parse_arguments(arguments)? })
    }
}

impl QueryWindow {
    /// Returns the maximum number of ids in the response.
    pub fn max_ids(&self) -> usize {
        self.limit.unwrap_or(limits::MAX_IDS).min(limits::MAX_IDS)
    }

    /// Returns whether the client requested the total number of results.
    pub fn wants_total(&self) -> bool {
        self.calculate_total.unwrap_or(false)
    }

    /// Builds the response by selecting the requested range from the complete result list.
    pub fn paginate(&self, state: &str, all: &[String]) -> Result<Value, MethodError> {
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
        let last = all.len().min(first + self.max_ids());
        Ok(self.response(state, first as u64, &all[first..last], all.len() as u64))
    }

    /// Builds the response from ids that are already limited to the requested range.
    pub fn response(&self, state: &str, position: u64, ids: &[String], total: u64) -> Value {
        let mut answer = json!({
            "queryState": state, "canCalculateChanges": false, "position": position, "ids": ids,
        });
        if self.wants_total() {
            answer["total"] = json!(total);
        }
        if self.limit != Some(self.max_ids()) {
            answer["limit"] = json!(self.max_ids());
        }
        answer
    }
}
