//! Query parameters: filtering, paging and attribute selection (RFC 7644 §3.4.2).

use serde::Deserialize;
use serde_json::{Value, json};

use crate::{
    error::Result,
    filter::{Filter, Step, parse_filter, parse_path},
    patch::prune,
};

/// The maximum number of resources in one response.
pub(crate) const MAX_RESULTS: usize = 200;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Parameters {
    filter: Option<String>,
    start_index: Option<i64>,
    count: Option<i64>,
    attributes: Option<String>,
    excluded_attributes: Option<String>,
}

pub(crate) struct Query {
    filter: Filter,
    /// The index of the first result, starting at 1.
    start_index: usize,
    count: usize,
    /// The attributes to return if `includes` is set, and otherwise the attributes to omit.
    paths: Vec<Vec<Step>>,
    includes: bool,
}

impl Query {
    pub(crate) fn parse(parameters: Parameters) -> Result<Self> {
        let Parameters { filter, start_index, count, attributes, excluded_attributes } = parameters;
        let non_negative = |number: i64| usize::try_from(number).unwrap_or(0);
        let includes = attributes.is_some();
        let paths = attributes.or(excluded_attributes).unwrap_or_default();
        Ok(Self {
            filter: filter.as_deref().map(parse_filter).transpose()?.unwrap_or_default(),
            start_index: start_index.map_or(1, non_negative).max(1),
            count: count.map_or(MAX_RESULTS, non_negative).min(MAX_RESULTS),
            paths: paths.split_terminator(',').map(parse_path).collect::<Result<_>>()?,
            includes,
        })
    }

    /// Returns the list response with the requested page of the resources that match the filter.
    pub(crate) fn list(&self, resources: impl IntoIterator<Item = Value>) -> Value {
        let (mut page, mut total) = (Vec::new(), 0);
        for resource in resources.into_iter().filter(|resource| self.filter.matches(resource)) {
            total += 1;
            if total >= self.start_index && page.len() < self.count {
                page.push(self.select(resource));
            }
        }
        json!({
            "schemas": ["urn:ietf:params:scim:api:messages:2.0:ListResponse"],
            "totalResults": total,
            "startIndex": self.start_index,
            "itemsPerPage": page.len(),
            "Resources": page,
        })
    }

    /// Reduces a resource to the requested attributes. `id` and `schemas` are always returned.
    pub(crate) fn select(&self, mut resource: Value) -> Value {
        let always = ["id", "schemas"].map(|name| (name, resource[name].clone()));
        self.retain(&mut resource, &self.paths.iter().map(Vec::as_slice).collect::<Vec<_>>());
        for (name, value) in always {
            resource[name] = value;
        }
        prune(&mut resource);
        resource
    }

    fn retain(&self, value: &mut Value, paths: &[&[Step]]) {
        match value {
            Value::Array(items) => items.iter_mut().for_each(|item| self.retain(item, paths)),
            Value::Object(members) => members.retain(|name, member| {
                let heads = paths.iter().filter_map(|path| path.split_first());
                let named = heads.filter(|(step, _)| step.name.eq_ignore_ascii_case(name));
                let tails: Vec<&[Step]> = named.map(|(_, tail)| tail).collect();
                if tails.is_empty() {
                    return !self.includes;
                }
                if tails.iter().any(|tail| tail.is_empty()) {
                    return self.includes;
                }
                self.retain(member, &tails);
                true
            }),
            _ => {}
        }
    }
}
