//! Keeps the names of objects unique that are stored under an id. Commands and the configuration
//! file identify them by these names.
//!
//! Only a name that an object gains is checked, so that duplicates of an earlier release that could
//! not be merged can still be edited.

use rusqlite::params;
use serde_json::Value;

use super::{
    context::{CommandContext, CommandResult},
    rows,
};
use crate::{ChangeRefusedError, DocumentSpace, Feature, SourceSpec, name};

/// The documents of one space that have a name.
pub(super) struct NamedSpace {
    pub(super) space: DocumentSpace,
    /// The JSON pointer of the field that an administrator chooses freely, if there is one.
    pub(super) label: Option<&'static str>,
    /// The JSON pointers of the other fields that identify a document.
    identity: &'static [&'static str],
}

const fn labelled(space: DocumentSpace, label: &'static str) -> NamedSpace {
    NamedSpace { space, label: Some(label), identity: &[] }
}

pub(super) const NAMED_SPACES: &[NamedSpace] = &[
    labelled(DocumentSpace::AccessRule, "/name"),
    labelled(DocumentSpace::AlertChannel, "/name"),
    labelled(DocumentSpace::BackupPlan, "/name"),
    labelled(DocumentSpace::Migration, "/settings/name"),
    labelled(DocumentSpace::Template, "/name"),
    NamedSpace { space: DocumentSpace::Hold, label: Some("/reason"), identity: &["/address"] },
    NamedSpace {
        space: DocumentSpace::CollectionAccount,
        label: None,
        identity: &[
            "/settings/user",
            "/settings/host",
            "/settings/port",
            "/settings/folders",
            "/settings/deliver_to",
        ],
    },
    NamedSpace {
        space: DocumentSpace::EtrnServer,
        label: None,
        identity: &["/server/host", "/domains"],
    },
];

/// The length of an object's key. Some spaces also hold the parts of objects, under longer keys.
const ID_BYTES: usize = 16;

impl NamedSpace {
    /// Returns the name of a document in the form in which names are compared. A document that
    /// cannot be decoded has none.
    pub(super) fn name_of(&self, text: &str) -> Option<String> {
        let document: Value = serde_json::from_str(text).ok()?;
        let mut parts = Vec::new();
        for field in self.identity.iter().copied().chain(self.label) {
            let mut words: Vec<_> = match document.pointer(field) {
                Some(Value::Array(items)) => items.iter().filter_map(folded).collect(),
                value => Vec::from_iter(value.and_then(folded)),
            };
            words.sort_unstable();
            parts.extend(words);
        }
        parts.retain(|part| !part.is_empty());
        (!parts.is_empty()).then(|| parts.join(", "))
    }
}

fn folded(value: &Value) -> Option<String> {
    let text = value.as_str().map(|text| name::fold(text.trim()));
    text.or_else(|| value.as_u64().map(|number| number.to_string()))
}

impl CommandContext<'_> {
    /// Returns the keys and texts of the objects in a space, in key order.
    pub(super) fn objects_in(&self, space: DocumentSpace) -> CommandResult<Vec<(Vec<u8>, String)>> {
        let sql =
            "select key, value from document where space = ? and length(key) = ? order by key";
        let mut statement = self.db.prepare_cached(sql)?;
        let found = statement.query_map(params![space.key(), ID_BYTES as i64], |row| {
            Ok((row.get(0)?, row.get(1)?))
        })?;
        Ok(found.collect::<rusqlite::Result<_>>()?)
    }

    /// Refuses a document that gains the name of another one in its space.
    pub(super) fn check_document_name(
        &self,
        space: DocumentSpace,
        key: &[u8],
        text: &str,
    ) -> CommandResult<()> {
        let named = NAMED_SPACES.iter().find(|one| one.space == space && key.len() == ID_BYTES);
        let Some(named) = named else { return Ok(()) };
        let Some(name) = named.name_of(text) else { return Ok(()) };
        let has_name = |text: &str| named.name_of(text).is_some_and(|other| other == name);
        if !self.supports(Feature::UniqueNames)?
            || rows::document(self.db, space, key)?.is_some_and(|stored| has_name(&stored))
            || !self.objects_in(space)?.iter().any(|(_, other)| has_name(other))
        {
            return Ok(());
        }
        Err(ChangeRefusedError::NameTaken { kind: space.label().to_owned(), name }.into())
    }

    /// Refuses a source that gains the name of another one.
    pub(super) fn check_source_name(
        &self,
        before: Option<&SourceSpec>,
        source: &SourceSpec,
    ) -> CommandResult<()> {
        let has_name = |other: &SourceSpec| name::fold(&other.name) == name::fold(&source.name);
        if !self.supports(Feature::UniqueNames)?
            || before.is_some_and(has_name)
            || !rows::all::<SourceSpec>(self.db, "source")?.iter().any(has_name)
        {
            return Ok(());
        }
        let (kind, name) = ("directory connection".to_owned(), source.name.clone());
        Err(ChangeRefusedError::NameTaken { kind, name }.into())
    }
}
