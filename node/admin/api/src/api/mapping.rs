//! The mapping of a source (an external directory), which defines how its entries become accounts:
//! attributes, filters and selected entries. A mapping can be previewed on a real entry before it
//! is applied.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::{
    ClassMappingView, FieldMappingView, MappingInput, MappingPreviewInput, MappingView,
    SourceEntryPreview, SourceSelectionInput,
};
use posthouse_directory::{
    AccountEntry, AccountOriginView, Change, DocumentSpace, SourceKind, SourceSpec, SourceState,
};
use posthouse_sources::{
    SelectionMode, SourceOptions,
    options::{CLASSES, EffectiveOptions, FIELDS, Field, format_key},
};
use uuid::Uuid;

use super::sources::{
    find_ldap,
    options::{from_mapping, to_mapping},
    sync_error,
};
use crate::{Caller, HttpContext, Input, Problem, problem::PathParams};

fn view(context: &HttpContext, spec: &SourceSpec) -> MappingView {
    let (given, problem) = match SourceOptions::load(&context.directory, spec.id) {
        Ok(given) => {
            let problem = given.validate(spec.kind).err().map(|bad| bad.to_string());
            (given, problem.unwrap_or_default())
        }
        Err(bad) => (SourceOptions::default(), bad.to_string()),
    };
    let options = EffectiveOptions::new(spec.kind, given.clone());
    let attributes = |field: Field| options.attributes(field).into_iter().map(str::to_owned);
    let fields =
        FIELDS.iter().filter(|row| row.is_editable(spec.kind)).map(|row| FieldMappingView {
            name: row.name.to_owned(),
            description: row.description.to_owned(),
            defaults: row.defaults(spec.kind).iter().map(|&name| name.to_owned()).collect(),
            attributes: attributes(row.field).collect(),
        });
    let classes = CLASSES.iter().filter(|_| spec.kind != SourceKind::ActiveDirectory);
    let classes = classes.map(|row| ClassMappingView {
        name: row.name.to_owned(),
        default: row.default_filter(spec.kind).to_owned(),
        filter: options.filter(row.class).unwrap_or_default().to_owned(),
    });
    MappingView {
        mapping: to_mapping(&given),
        fields: fields.collect(),
        classes: classes.collect(),
        problem,
    }
}

async fn store(
    context: &HttpContext,
    caller: &Caller,
    spec: &SourceSpec,
    options: &SourceOptions,
) -> Result<(), Problem> {
    // The previous release would reject the whole mapping, and stop synchronising.
    let mut mapped = FIELDS.iter().filter(|row| options.attributes.contains_key(row.name));
    let is_missing = |feature| !context.directory.supports(feature);
    if let Some(row) = mapped.find(|row| row.field.feature().is_some_and(is_missing)) {
        let text = format!("some nodes run a release that does not support the field {}", row.name);
        return Err(Problem::new(StatusCode::CONFLICT, "level_too_low", text)
            .remedy("Update all nodes first."));
    }
    let value = (*options != SourceOptions::default()).then(|| options.to_document());
    let text = format!("changed the attribute mapping of the directory connection {}", spec.name);
    let change = Change::All(vec![
        Change::PutDocument {
            space: DocumentSpace::SourceOptions,
            key: spec.id.0.as_bytes().to_vec(),
            value,
        },
        Change::Audit(text),
    ]);
    context.directory.change(caller.actor.clone(), change).await?;
    Ok(())
}

/// Returns the mapping of a source.
#[operation(GET "/sources/{id}/mapping", Read, tag = "sources")]
async fn get_mapping(
    State(context): State<Arc<HttpContext>>,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<MappingView>, Problem> {
    Ok(Json(view(&context, &*find_ldap(&context, id)?)))
}

/// Updates the mapping of a source, which is then synchronised immediately.
#[operation(PUT "/sources/{id}/mapping", Full, tag = "sources")]
async fn set_mapping(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<MappingInput>,
) -> Result<Json<MappingView>, Problem> {
    let spec = find_ldap(&context, id)?;
    store(&context, &caller, &spec, &from_mapping(&input, spec.kind)?).await?;
    Ok(Json(view(&context, &spec)))
}

/// Reads one directory entry and shows how it would be mapped. This operation changes nothing.
#[operation(POST "/sources/{id}/entry", Full, tag = "sources")]
async fn preview_entry(
    State(context): State<Arc<HttpContext>>,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<MappingPreviewInput>,
) -> Result<Json<SourceEntryPreview>, Problem> {
    let spec = find_ldap(&context, id)?;
    let options = match &input.mapping {
        Some(mapping) => from_mapping(mapping, spec.kind)?,
        None => stored_options(&context, &spec)?,
    };
    fetch_preview(&context, &spec, options, &input.entry).await.map(Json)
}

/// Selects or deselects directory accounts by name.
#[operation(POST "/sources/{id}/chosen", Full, tag = "sources")]
async fn choose_entries(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<SourceSelectionInput>,
) -> Result<Json<MappingView>, Problem> {
    let spec = find_ldap(&context, id)?;
    let mut options = stored_options(&context, &spec)?;
    if input.entries.len() > 100 {
        return Err(Problem::invalid("entries", "at most 100 entries are allowed in one request"));
    }
    for entry in &input.entries {
        let key = match input
            .remove
            .then(|| find_selected_key(&context, &spec, &options, entry))
            .flatten()
        {
            Some(key) => key,
            None => {
                let found = fetch_preview(&context, &spec, options.clone(), entry).await?;
                // If the entry is already mapped to an account, select it by that account's key.
                known_key(&context, &spec, &found.dn).unwrap_or(found.key)
            }
        };
        options.chosen.retain(|chosen| *chosen != key);
        if !input.remove {
            options.chosen.push(key);
        }
    }
    if !input.remove {
        options.mode = SelectionMode::Chosen;
    }
    options.validate(spec.kind).map_err(|bad| Problem::invalid("entries", bad.to_string()))?;
    store(&context, &caller, &spec, &options).await?;
    Ok(Json(view(&context, &spec)))
}

/// Returns the key of the account that is mapped from the entry with this distinguished name.
fn known_key(context: &HttpContext, spec: &SourceSpec, entry: &str) -> Option<String> {
    if spec.kind == SourceKind::ActiveDirectory {
        return None; // Active Directory keys never change.
    }
    let accounts = context.directory.accounts_of(spec.id);
    accounts.iter().map(AccountEntry::view).find_map(|account| match account.origin {
        AccountOriginView::Mapped { key, dn, .. }
            if dn == entry && account.state.source_state() != Some(SourceState::Removed) =>
        {
            Some(format_key(spec.kind, key))
        }
        _ => None,
    })
}

/// Finds the key of a selected entry from local data only, because the entry may have been deleted
/// from the directory.
fn find_selected_key(
    context: &HttpContext,
    spec: &SourceSpec,
    options: &SourceOptions,
    entry: &str,
) -> Option<String> {
    let entry = entry.trim();
    let is = |text: &str| text.eq_ignore_ascii_case(entry);
    if let Some(key) = options.chosen.iter().find(|key| is(key)) {
        return Some(key.clone());
    }
    let accounts = context.directory.accounts_of(spec.id);
    let mut keys =
        accounts.iter().map(AccountEntry::view).filter_map(|account| match account.origin {
            AccountOriginView::Mapped { key, dn, .. } => {
                let named = is(account.name) || is(dn) || account.addresses().any(is);
                named.then(|| format_key(spec.kind, key))
            }
            AccountOriginView::Local => None,
        });
    keys.find(|key| options.chosen.contains(key))
}

fn stored_options(context: &HttpContext, spec: &SourceSpec) -> Result<SourceOptions, Problem> {
    SourceOptions::load(&context.directory, spec.id)
        .map_err(|bad| Problem::invalid("mapping", bad.to_string()))
}

async fn fetch_preview(
    context: &HttpContext,
    spec: &SourceSpec,
    options: SourceOptions,
    entry: &str,
) -> Result<SourceEntryPreview, Problem> {
    let entry = crate::validate::line("entry", entry)?;
    if entry.is_empty() {
        return Err(Problem::invalid("entry", "a directory entry is required"));
    }
    let password = context
        .auth
        .unseal(SourceSpec::SECRET_CONTEXT, &spec.bind_secret)
        .and_then(|secret| String::from_utf8(secret).ok())
        .ok_or_else(|| {
            Problem::invalid("bind_password", "the stored password cannot be decrypted")
        })?;
    let found = context.sources.preview_entry(spec.clone(), options, password, entry.clone());
    let found = found.await.map_err(sync_error)?;
    found.ok_or_else(|| {
        Problem::new(
            axum::http::StatusCode::NOT_FOUND,
            "no_entry",
            format!("the directory has no entry {entry} that would be synchronised"),
        )
        .remedy("Check the name, the search bases and the filters.")
    })
}
