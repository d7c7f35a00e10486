//! The mapping of a source: attributes, filters and selected entries. A mapping can be previewed on
//! a real entry before it is applied.

use std::{collections::BTreeMap, sync::Arc};

use axum::{Json, extract::State};
use posthouse_api_types::SourceEntryPreview;
use posthouse_directory::{
    AccountEntry, AccountOriginView, AccountStateView, Change, DocumentSpace, SourceKind,
    SourceSpec,
};
use posthouse_sources::{
    PasswordChange, SelectionMode, SourceOptions,
    options::{CLASSES, EffectiveOptions, FIELDS, Field, format_key},
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use super::sources::{find, sync_error};
use crate::{Caller, HttpContext, Input, Problem, problem::PathParams};

/// Which entries are mapped.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ModeName {
    /// All entries that match the filters.
    #[default]
    All,
    /// Only the selected entries.
    Chosen,
}

/// The customised parts of a source's mapping. Everything else uses the defaults for its kind of
/// directory.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct MappingInput {
    /// The attributes for each field. The first one with a value is used, and an empty list leaves
    /// the field empty.
    #[serde(default)]
    attributes: BTreeMap<String, Vec<String>>,
    /// The LDAP filter for each class. An empty filter maps no entries of that class. Not supported
    /// for Active Directory.
    #[serde(default)]
    filters: BTreeMap<String, String>,
    /// The search bases. If the list is empty, the base of the source is used. Not supported for
    /// Active Directory.
    #[serde(default)]
    bases: Vec<String>,
    /// The Kerberos realm. If empty, the directory's domain in upper case is used.
    #[serde(default)]
    realm: String,
    /// Which entries are mapped.
    #[serde(default)]
    mode: ModeName,
    /// The keys of the users, groups and other entries that are mapped in `chosen` mode. Selecting
    /// a group includes all its members.
    #[serde(default)]
    chosen: Vec<String>,
    /// How users' password changes are sent to the directory.
    #[serde(default)]
    password_change: PasswordChangeName,
    /// The number of hours for which cached passwords are accepted while the directory is
    /// unreachable; 0 disables the cache. If omitted, the global setting applies.
    #[serde(default)]
    cached_passwords_hours: Option<u64>,
}

/// How the password changes of a source's users are sent to the directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum PasswordChangeName {
    /// The method depends on the kind of directory.
    #[default]
    Auto,
    /// Through LDAP.
    Ldap,
    /// Through the KDC (kpasswd).
    Kerberos,
    /// Password changes are disabled.
    Never,
}

impl From<PasswordChangeName> for PasswordChange {
    fn from(name: PasswordChangeName) -> Self {
        match name {
            PasswordChangeName::Auto => Self::Auto,
            PasswordChangeName::Ldap => Self::Ldap,
            PasswordChangeName::Kerberos => Self::Kerberos,
            PasswordChangeName::Never => Self::Never,
        }
    }
}

impl From<PasswordChange> for PasswordChangeName {
    fn from(change: PasswordChange) -> Self {
        match change {
            PasswordChange::Auto => Self::Auto,
            PasswordChange::Ldap => Self::Ldap,
            PasswordChange::Kerberos => Self::Kerberos,
            PasswordChange::Never => Self::Never,
        }
    }
}

/// The mapping of one field.
#[derive(Serialize, ToSchema)]
pub(crate) struct FieldView {
    /// The field name.
    name: &'static str,
    /// A description of the field.
    description: &'static str,
    /// The default attributes for this kind of directory.
    defaults: Vec<&'static str>,
    /// The attributes in use.
    attributes: Vec<String>,
}

/// The mapping of one class of entries.
#[derive(Serialize, ToSchema)]
pub(crate) struct ClassView {
    /// The class name.
    name: &'static str,
    /// The default filter for this kind of directory; empty if no entries are mapped.
    default: &'static str,
    /// The filter in use.
    filter: String,
}

/// The mapping of a source.
#[derive(Serialize, ToSchema)]
pub(crate) struct MappingView {
    /// The customised values.
    mapping: MappingInput,
    /// All fields that can be changed.
    fields: Vec<FieldView>,
    /// All classes; empty for Active Directory, whose classes are fixed.
    classes: Vec<ClassView>,
    /// The reason why the stored mapping is unusable; empty if it is valid.
    problem: String,
}

/// An entry on which to preview a mapping.
#[derive(Deserialize, ToSchema)]
pub(crate) struct EntryInput {
    /// Login name, address, name, key or distinguished name.
    entry: String,
    /// The mapping to preview. The default is the stored mapping.
    #[serde(default)]
    mapping: Option<MappingInput>,
}

/// Accounts to select or deselect.
#[derive(Deserialize, ToSchema)]
pub(crate) struct ChooseInput {
    /// Login name, address, name, key or distinguished name of each.
    entries: Vec<String>,
    /// Deselects the accounts.
    #[serde(default)]
    remove: bool,
}

impl MappingInput {
    /// Validates the mapping for the given kind of directory.
    pub(crate) fn options(&self, kind: SourceKind) -> Result<SourceOptions, Problem> {
        let trimmed = |text: &String| text.trim().to_owned();
        let list = |list: &Vec<String>| -> Vec<String> {
            list.iter().map(trimmed).filter(|text| !text.is_empty()).collect()
        };
        let options = SourceOptions {
            attributes: self.attributes.iter().map(|(name, a)| (name.clone(), list(a))).collect(),
            filters: self.filters.iter().map(|(name, f)| (name.clone(), trimmed(f))).collect(),
            bases: list(&self.bases),
            realm: trimmed(&self.realm),
            mode: match self.mode {
                ModeName::All => SelectionMode::All,
                ModeName::Chosen => SelectionMode::Chosen,
            },
            chosen: list(&self.chosen),
            password_change: self.password_change.into(),
            cached_passwords_hours: self.cached_passwords_hours,
        };
        options.validate(kind).map_err(|bad| Problem::invalid("mapping", bad.to_string()))?;
        let fixed = |name: &&String| {
            FIELDS.iter().any(|row| row.name == name.as_str() && !row.is_editable(kind))
        };
        let unused = match kind == SourceKind::ActiveDirectory {
            true if !options.bases.is_empty() => Some("bases"),
            true if !options.filters.is_empty() => Some("filters"),
            _ => options.attributes.keys().find(fixed).map(String::as_str),
        };
        match unused {
            Some(name) => {
                let text = format!("{name} cannot be set for this kind of directory");
                Err(Problem::invalid("mapping", text))
            }
            None => Ok(options),
        }
    }
}

impl From<&SourceOptions> for MappingInput {
    fn from(options: &SourceOptions) -> Self {
        Self {
            attributes: options.attributes.clone(),
            filters: options.filters.clone(),
            bases: options.bases.clone(),
            realm: options.realm.clone(),
            mode: match options.mode {
                SelectionMode::All => ModeName::All,
                SelectionMode::Chosen => ModeName::Chosen,
            },
            chosen: options.chosen.clone(),
            password_change: options.password_change.into(),
            cached_passwords_hours: options.cached_passwords_hours,
        }
    }
}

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
    let fields = FIELDS.iter().filter(|row| row.is_editable(spec.kind)).map(|row| FieldView {
        name: row.name,
        description: row.description,
        defaults: row.defaults(spec.kind).to_vec(),
        attributes: attributes(row.field).collect(),
    });
    let classes = CLASSES.iter().filter(|_| spec.kind != SourceKind::ActiveDirectory);
    let classes = classes.map(|row| ClassView {
        name: row.name,
        default: row.default_filter(spec.kind),
        filter: options.filter(row.class).unwrap_or_default().to_owned(),
    });
    MappingView {
        mapping: (&given).into(),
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
    let value = (*options != SourceOptions::default()).then(|| options.to_document());
    let text = format!("changed the mapping of the source {}", spec.name);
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
#[utoipa::path(get, path = "/sources/{id}/mapping", tag = "sources", params(("id" = Uuid, Path)),
    responses((status = 200, body = MappingView)))]
pub(crate) async fn get_mapping(
    State(context): State<Arc<HttpContext>>,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<MappingView>, Problem> {
    Ok(Json(view(&context, &*find(&context, id)?)))
}

/// Updates the mapping of a source, which is then synchronised immediately.
#[utoipa::path(put, path = "/sources/{id}/mapping", tag = "sources", params(("id" = Uuid, Path)),
    request_body = MappingInput, responses((status = 200, body = MappingView)))]
pub(crate) async fn set_mapping(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<MappingInput>,
) -> Result<Json<MappingView>, Problem> {
    let spec = find(&context, id)?;
    store(&context, &caller, &spec, &input.options(spec.kind)?).await?;
    Ok(Json(view(&context, &spec)))
}

/// Reads one directory entry and shows how it would be mapped. This operation changes nothing.
#[utoipa::path(post, path = "/sources/{id}/entry", tag = "sources", params(("id" = Uuid, Path)),
    request_body = EntryInput, responses((status = 200, body = SourceEntryPreview)))]
pub(crate) async fn preview_entry(
    State(context): State<Arc<HttpContext>>,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<EntryInput>,
) -> Result<Json<SourceEntryPreview>, Problem> {
    let spec = find(&context, id)?;
    let options = match &input.mapping {
        Some(mapping) => mapping.options(spec.kind)?,
        None => stored_options(&context, &spec)?,
    };
    fetch_preview(&context, &spec, options, &input.entry).await.map(Json)
}

/// Selects or deselects directory accounts by name.
#[utoipa::path(post, path = "/sources/{id}/chosen", tag = "sources", params(("id" = Uuid, Path)),
    request_body = ChooseInput, responses((status = 200, body = MappingView)))]
pub(crate) async fn choose_entries(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<ChooseInput>,
) -> Result<Json<MappingView>, Problem> {
    let spec = find(&context, id)?;
    let mut options = stored_options(&context, &spec)?;
    if input.entries.len() > 100 {
        return Err(Problem::invalid("entries", "at most 100 at a time"));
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
                // An account that is already mapped keeps its existing key.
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
            if dn == entry
                && account.state
                    != AccountStateView::Disabled(
                        posthouse_directory::AccountState::REMOVED_FROM_SOURCE,
                    ) =>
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
        return Err(Problem::invalid("entry", "which entry?"));
    }
    let password = context
        .auth
        .unseal(SourceSpec::SECRET_CONTEXT, &spec.bind_secret)
        .and_then(|secret| String::from_utf8(secret).ok())
        .ok_or_else(|| Problem::invalid("bind_password", "the stored password cannot be read"))?;
    let found = context.sources.preview_entry(spec.clone(), options, password, entry.clone());
    let found = found.await.map_err(sync_error)?;
    found.ok_or_else(|| {
        Problem::new(
            axum::http::StatusCode::NOT_FOUND,
            "no_entry",
            format!("the directory has no {entry} that would be mapped"),
        )
        .remedy("Check the name, the bases and the filters.")
    })
}
