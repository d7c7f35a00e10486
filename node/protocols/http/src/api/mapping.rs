//! How a source is mapped: the table of fields, filters, and who is chosen; tried on a real entry before it is applied.

use std::{collections::BTreeMap, sync::Arc};

use axum::{Json, extract::State};
use posthouse_directory::{
    Change, OriginView, PersonEntry, SourceKind, SourceSpec, Space, StateView,
};
use posthouse_sources::{
    Mode, PasswordChange, SourceOptions,
    options::{CLASSES, FIELDS, Field, Options, key_text},
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use super::sources::{find, not_read};
use crate::{Caller, Context, Input, Problem, SourceEntryPreview, problem::At};

/// Who is mapped.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ModeName {
    /// Everybody that the filters let through.
    #[default]
    All,
    /// Those that were chosen.
    Chosen,
}

/// What an administrator decided about the mapping of a source; everything else has the defaults of its kind.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct MappingInput {
    /// Attributes by field; the first that has a value counts. An empty list leaves the field empty.
    #[serde(default)]
    attributes: BTreeMap<String, Vec<String>>,
    /// LDAP filters by class; an empty one maps none of the class. Not for Active Directory.
    #[serde(default)]
    filters: BTreeMap<String, String>,
    /// Distinguished names below which is searched; empty: the base of the source. Not for Active Directory.
    #[serde(default)]
    bases: Vec<String>,
    /// Kerberos realm; empty: the directory's domain in upper case.
    #[serde(default)]
    realm: String,
    /// Who is mapped.
    #[serde(default)]
    mode: ModeName,
    /// Keys of the users, groups and other entries that are mapped where some are chosen; with a group everybody in it.
    #[serde(default)]
    chosen: Vec<String>,
    /// How users change their passwords here.
    #[serde(default)]
    password_change: PasswordChangeName,
    /// Hours that passwords count while the directory is away: 0 is never; missing: as the setting for all has it.
    #[serde(default)]
    cached_passwords_hours: Option<u64>,
}

/// How users of a source change their passwords here.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum PasswordChangeName {
    /// As suits the kind of directory.
    #[default]
    Auto,
    /// By LDAP.
    Ldap,
    /// At the KDC (kpasswd).
    Kerberos,
    /// Not at all.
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

/// A row of the table of fields.
#[derive(Serialize, ToSchema)]
pub(crate) struct FieldView {
    /// Its name.
    name: &'static str,
    /// What it is.
    description: &'static str,
    /// What the kind of directory has for it.
    defaults: Vec<&'static str>,
    /// What is used.
    attributes: Vec<String>,
}

/// A row of the table of classes.
#[derive(Serialize, ToSchema)]
pub(crate) struct ClassView {
    /// Its name.
    name: &'static str,
    /// The filter of the kind of directory; empty: none are mapped.
    default: &'static str,
    /// What is used.
    filter: String,
}

/// The mapping of a source.
#[derive(Serialize, ToSchema)]
pub(crate) struct MappingView {
    /// What was changed.
    mapping: MappingInput,
    /// All fields that can be changed.
    fields: Vec<FieldView>,
    /// All classes; empty for Active Directory, whose classes are fixed.
    classes: Vec<ClassView>,
    /// Why what is stored cannot be used; empty if it can.
    problem: String,
}

/// An entry to try a mapping on.
#[derive(Deserialize, ToSchema)]
pub(crate) struct EntryInput {
    /// Login name, address, name, key or distinguished name.
    entry: String,
    /// The mapping to try; missing: the stored one.
    #[serde(default)]
    mapping: Option<MappingInput>,
}

/// Accounts to choose, or to choose no longer.
#[derive(Deserialize, ToSchema)]
pub(crate) struct ChooseInput {
    /// Login name, address, name, key or distinguished name of each.
    entries: Vec<String>,
    /// Choose them no longer.
    #[serde(default)]
    remove: bool,
}

impl MappingInput {
    /// Checked for the kind of directory.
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
                ModeName::All => Mode::All,
                ModeName::Chosen => Mode::Chosen,
            },
            chosen: list(&self.chosen),
            password_change: self.password_change.into(),
            cached_passwords_hours: self.cached_passwords_hours,
        };
        options.check(kind).map_err(|bad| Problem::invalid("mapping", bad.to_string()))?;
        let fixed = |name: &&String| {
            FIELDS.iter().any(|row| row.name == name.as_str() && !row.editable(kind))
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
                Mode::All => ModeName::All,
                Mode::Chosen => ModeName::Chosen,
            },
            chosen: options.chosen.clone(),
            password_change: options.password_change.into(),
            cached_passwords_hours: options.cached_passwords_hours,
        }
    }
}

fn view(context: &Context, spec: &SourceSpec) -> MappingView {
    let (given, problem) = match SourceOptions::of(&context.directory, spec.id) {
        Ok(given) => {
            let problem = given.check(spec.kind).err().map(|bad| bad.to_string());
            (given, problem.unwrap_or_default())
        }
        Err(bad) => (SourceOptions::default(), bad.to_string()),
    };
    let options = Options::new(spec.kind, given.clone());
    let attributes = |field: Field| options.attributes(field).into_iter().map(str::to_owned);
    let fields = FIELDS.iter().filter(|row| row.editable(spec.kind)).map(|row| FieldView {
        name: row.name,
        description: row.description,
        defaults: row.defaults(spec.kind).to_vec(),
        attributes: attributes(row.field).collect(),
    });
    let classes = CLASSES.iter().filter(|_| spec.kind != SourceKind::ActiveDirectory);
    let classes = classes.map(|row| ClassView {
        name: row.name,
        default: row.default(spec.kind),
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
    context: &Context,
    caller: &Caller,
    spec: &SourceSpec,
    options: &SourceOptions,
) -> Result<(), Problem> {
    let value = (*options != SourceOptions::default()).then(|| options.to_document());
    let text = format!("changed the mapping of the source {}", spec.name);
    let change = Change::All(vec![
        Change::PutDocument {
            space: Space::SourceOptions,
            key: spec.id.0.as_bytes().to_vec(),
            value,
        },
        Change::Audit(text),
    ]);
    context.directory.change(caller.actor.clone(), change).await?;
    Ok(())
}

/// How a source is mapped.
#[utoipa::path(get, path = "/sources/{id}/mapping", tag = "sources", params(("id" = Uuid, Path)),
    responses((status = 200, body = MappingView)))]
pub(crate) async fn get_mapping(
    State(context): State<Arc<Context>>,
    At(id): At<Uuid>,
) -> Result<Json<MappingView>, Problem> {
    Ok(Json(view(&context, &*find(&context, id)?)))
}

/// Changes how a source is mapped; it is read at once.
#[utoipa::path(put, path = "/sources/{id}/mapping", tag = "sources", params(("id" = Uuid, Path)),
    request_body = MappingInput, responses((status = 200, body = MappingView)))]
pub(crate) async fn set_mapping(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
    Input(input): Input<MappingInput>,
) -> Result<Json<MappingView>, Problem> {
    let spec = find(&context, id)?;
    store(&context, &caller, &spec, &input.options(spec.kind)?).await?;
    Ok(Json(view(&context, &spec)))
}

/// Reads one entry of the directory and shows what the mapping makes of it. Writes nothing.
#[utoipa::path(post, path = "/sources/{id}/entry", tag = "sources", params(("id" = Uuid, Path)),
    request_body = EntryInput, responses((status = 200, body = SourceEntryPreview)))]
pub(crate) async fn preview_entry(
    State(context): State<Arc<Context>>,
    At(id): At<Uuid>,
    Input(input): Input<EntryInput>,
) -> Result<Json<SourceEntryPreview>, Problem> {
    let spec = find(&context, id)?;
    let options = match &input.mapping {
        Some(mapping) => mapping.options(spec.kind)?,
        None => stored(&context, &spec)?,
    };
    look(&context, &spec, options, &input.entry).await.map(Json)
}

/// Chooses accounts of a directory by name, or chooses them no longer.
#[utoipa::path(post, path = "/sources/{id}/chosen", tag = "sources", params(("id" = Uuid, Path)),
    request_body = ChooseInput, responses((status = 200, body = MappingView)))]
pub(crate) async fn choose_entries(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
    Input(input): Input<ChooseInput>,
) -> Result<Json<MappingView>, Problem> {
    let spec = find(&context, id)?;
    let mut options = stored(&context, &spec)?;
    if input.entries.len() > 100 {
        return Err(Problem::invalid("entries", "at most 100 at a time"));
    }
    for entry in &input.entries {
        let key =
            match input.remove.then(|| chosen_here(&context, &spec, &options, entry)).flatten() {
                Some(key) => key,
                None => {
                    let found = look(&context, &spec, options.clone(), entry).await?;
                    // one that is here stays known by the key that it has here
                    known_key(&context, &spec, &found.dn).unwrap_or(found.key)
                }
            };
        options.chosen.retain(|chosen| *chosen != key);
        if !input.remove {
            options.chosen.push(key);
        }
    }
    if !input.remove {
        options.mode = Mode::Chosen;
    }
    options.check(spec.kind).map_err(|bad| Problem::invalid("entries", bad.to_string()))?;
    store(&context, &caller, &spec, &options).await?;
    Ok(Json(view(&context, &spec)))
}

/// The key of the account that comes from the entry of this name.
fn known_key(context: &Context, spec: &SourceSpec, entry: &str) -> Option<String> {
    if spec.kind == SourceKind::ActiveDirectory {
        return None; // it has one for ever
    }
    let accounts = context.directory.accounts_of(spec.id);
    accounts.iter().map(PersonEntry::view).find_map(|account| match account.origin {
        OriginView::Mapped { key, dn, .. }
            if dn == entry
                && account.state != StateView::Disabled(posthouse_directory::State::GONE_THERE) =>
        {
            Some(key_text(spec.kind, key))
        }
        _ => None,
    })
}

/// The key of one that is chosen, by what is known here: the directory may have it no more.
fn chosen_here(
    context: &Context,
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
        accounts.iter().map(PersonEntry::view).filter_map(|account| match account.origin {
            OriginView::Mapped { key, dn, .. } => {
                let named = is(account.name) || is(dn) || account.addresses().any(is);
                named.then(|| key_text(spec.kind, key))
            }
            OriginView::Local => None,
        });
    keys.find(|key| options.chosen.contains(key))
}

fn stored(context: &Context, spec: &SourceSpec) -> Result<SourceOptions, Problem> {
    SourceOptions::of(&context.directory, spec.id)
        .map_err(|bad| Problem::invalid("mapping", bad.to_string()))
}

async fn look(
    context: &Context,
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
    let found = found.await.map_err(not_read)?;
    found.ok_or_else(|| {
        Problem::new(
            axum::http::StatusCode::NOT_FOUND,
            "no_entry",
            format!("the directory has no {entry} that would be mapped"),
        )
        .remedy("Check the name, the bases and the filters.")
    })
}
