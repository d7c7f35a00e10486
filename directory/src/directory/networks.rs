//! Looks up and expands named network groups.

use serde_json::Value;

use super::Directory;
use crate::{
    DocumentSpace, NetworkGroup, SettingType, UnreadableDocument, network_group_names, settings,
};

/// The maximum nesting depth to which groups are expanded.
const MAX_DEPTH: usize = 5;

/// Collects the network lists in a document, at any depth.
fn network_lists(document: &Value) -> Vec<&str> {
    let Value::Object(fields) = document else { return Vec::new() };
    let lists = fields.iter().flat_map(|(name, value)| match value {
        Value::String(list) if name == "networks" => vec![list.as_str()],
        Value::Array(parts) if name == "networks" => {
            parts.iter().filter_map(Value::as_str).collect()
        }
        inner => network_lists(inner),
    });
    lists.collect()
}

impl Directory {
    pub fn network_group(&self, name: &str) -> Result<Option<NetworkGroup>, UnreadableDocument> {
        self.get(name.to_lowercase())
    }

    /// Returns all groups, sorted by name.
    pub fn network_groups(&self) -> Vec<(String, NetworkGroup)> {
        self.get_all()
    }

    /// Replaces the group names in a network list with the groups' contents. An unknown or
    /// unreadable group is treated as empty, so this is suitable for lists that grant access.
    pub fn expand_network_groups(&self, list: &str) -> String {
        self.expand(list, 0, &mut None)
    }

    /// Works like [`Self::expand_network_groups`], but fails if a group is unreadable. It is meant for
    /// lists that deny access.
    pub fn try_expand_network_groups(&self, list: &str) -> Result<String, UnreadableDocument> {
        let mut unreadable = None;
        let expanded = self.expand(list, 0, &mut unreadable);
        unreadable.map_or(Ok(expanded), Err)
    }

    fn expand(
        &self,
        list: &str,
        depth: usize,
        unreadable: &mut Option<UnreadableDocument>,
    ) -> String {
        if !list.contains('@') {
            return list.to_owned();
        }
        let parts = list.split(',').map(str::trim).filter(|part| !part.is_empty());
        let plain = parts.filter_map(|part| match part.strip_prefix('@') {
            None => Some(part.to_owned()),
            Some(_) if depth >= MAX_DEPTH => None,
            Some(name) => {
                let group = self.network_group(name).unwrap_or_else(|error| {
                    *unreadable = Some(error);
                    None
                })?;
                let inner = self.expand(&group.networks, depth + 1, unreadable);
                (!inner.is_empty()).then_some(inner)
            }
        });
        plain.collect::<Vec<_>>().join(", ")
    }

    /// Returns the first name in a list that does not refer to an existing group.
    pub fn find_unknown_network_group(&self, list: &str) -> Option<String> {
        let names = network_group_names(list).unwrap_or_default();
        let unknown = names.into_iter().find(|name| self.network_group(name) == Ok(None));
        unknown.map(str::to_owned)
    }

    /// Returns the settings, rules and groups that refer to this group. The group cannot be removed
    /// while there are any.
    pub fn network_group_references(&self, name: &str) -> Vec<String> {
        let references_group = |list: &str| {
            network_group_names(list)
                .is_ok_and(|all| all.iter().any(|one| one.to_lowercase() == name.to_lowercase()))
        };
        let network_settings =
            settings::SETTINGS.iter().filter(|s| matches!(s.kind, SettingType::Networks { .. }));
        let settings = network_settings.filter(|spec| {
            let text =
                self.setting(spec.name).and_then(|json| serde_json::from_str::<String>(&json).ok());
            text.is_some_and(|text| references_group(&text))
        });
        let settings = settings.map(|spec| spec.name.to_owned());
        let groups = self
            .network_groups()
            .into_iter()
            .filter(|(_, group)| references_group(&group.networks));
        let groups = groups.map(|(name, _)| format!("@{name}"));
        let rules = [DocumentSpace::AccessRule, DocumentSpace::Proxy].into_iter().filter(|space| {
            let texts = self.documents(*space, &[]).into_iter().map(|(_, text)| text);
            let mut lists = texts.filter_map(|text| serde_json::from_str(&text).ok());
            lists.any(|document| network_lists(&document).into_iter().any(&references_group))
        });
        settings
            .chain(groups)
            .chain(rules.map(|space| format!("at least one {}", space.label())))
            .collect()
    }
}
