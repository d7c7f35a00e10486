//! Templates for new users. Changing a template does not affect the users created from it.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_directory::{AccountId, Change, Document, DocumentSpace, name, new_id};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use super::accounts::RightsName;
use crate::{Caller, HttpContext, Input, Problem, problem::PathParams, validate};

/// The maximum number of address patterns, and of groups, in a template.
const MAX_LIST_LEN: usize = 50;

/// The initial settings of new users.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct Template {
    /// The template name.
    pub(crate) name: String,
    /// The description, which is copied to the users.
    pub(crate) description: String,
    /// Restricts the template to this domain.
    pub(crate) domain: Option<Uuid>,
    /// The users' administrative rights.
    pub(crate) rights: RightsName,
    /// The storage quota in bytes; 0 means unlimited. If omitted, the setting `mailbox.quota_bytes`
    /// applies.
    pub(crate) quota_bytes: Option<u64>,
    /// The maximum number of items; unlimited if omitted or 0.
    pub(crate) quota_items: Option<u64>,
    /// Whether the users can exchange mail only within their own domain.
    pub(crate) own_domain_only: bool,
    /// The maximum size in bytes of a message that the users send. If omitted or 0, the global
    /// limit applies.
    pub(crate) max_message_bytes: Option<u64>,
    /// Local groups that the users become members of.
    pub(crate) groups: Vec<Uuid>,
    /// Patterns for additional addresses, which can contain `{name}`, `{given}` and `{surname}`,
    /// such as `{given}.{surname}`. A pattern is skipped if the user lacks one of its parts.
    pub(crate) addresses: Vec<String>,
}

impl Document for Template {
    const SPACE: DocumentSpace = DocumentSpace::Template;
    type Key = Uuid;
}

/// A template with its id.
#[derive(Serialize, ToSchema)]
pub(crate) struct TemplateView {
    id: Uuid,
    #[serde(flatten)]
    template: Template,
    /// The names of the groups in the same order; an empty string for a removed group.
    group_names: Vec<String>,
}

impl TemplateView {
    fn new(context: &HttpContext, id: Uuid, template: Template) -> Self {
        let name = |id: &Uuid| {
            let group = context.directory.account(AccountId(*id));
            group.map(|group| group.name.clone()).unwrap_or_default()
        };
        let group_names = template.groups.iter().map(name).collect();
        Self { id, template, group_names }
    }
}

impl Template {
    fn validate(mut self) -> Result<Self, Problem> {
        self.name = validate::line("name", &self.name)?;
        self.description = validate::line("description", &self.description)?;
        if self.name.is_empty() {
            return Err(Problem::invalid("name", "a template needs a name"));
        }
        if self.groups.len() > MAX_LIST_LEN || self.addresses.len() > MAX_LIST_LEN {
            return Err(Problem::invalid("groups", format!("at most {MAX_LIST_LEN} of each")));
        }
        for pattern in &self.addresses {
            if expand_pattern(pattern, "a", "b", "c").is_none() {
                let text = format!("{pattern:?} is no pattern such as {{given}}.{{surname}}");
                return Err(Problem::invalid("addresses", text));
            }
        }
        Ok(self)
    }

    /// Loads a stored template.
    pub(crate) fn find(context: &HttpContext, id: Uuid) -> Result<Self, Problem> {
        context.directory.get(id)?.ok_or_else(not_found)
    }

    /// Expands the address patterns for a user.
    pub(crate) fn addresses_of(&self, name: &str, given: &str, surname: &str) -> Vec<String> {
        let filled = self
            .addresses
            .iter()
            .filter_map(|pattern| expand_pattern(pattern, name, given, surname));
        let mut addresses: Vec<String> = filled.filter(|address| address != name).collect();
        addresses.dedup();
        addresses
    }
}

/// Expands an address pattern. Returns `None` if a part is missing or contains characters that are
/// not valid in an address.
fn expand_pattern(pattern: &str, name: &str, given: &str, surname: &str) -> Option<String> {
    let mut address = pattern.to_owned();
    for (placeholder, part) in [("{name}", name), ("{given}", given), ("{surname}", surname)] {
        if address.contains(placeholder) && part.trim().is_empty() {
            return None;
        }
        address = address.replace(placeholder, part.trim());
    }
    let address = address.to_lowercase().replace(' ', "-");
    let (local, host) = address.rsplit_once('@').unwrap_or((&address, "a.test"));
    let is_valid = name::local(local).is_some() && name::domain(host).is_some();
    is_valid.then_some(address)
}

async fn put(
    context: &HttpContext,
    caller: &Caller,
    id: Uuid,
    template: Option<&Template>,
) -> Result<(), Problem> {
    context.directory.change(caller.actor.clone(), Change::put_or_remove(id, template)).await?;
    Ok(())
}

fn not_found() -> Problem {
    Problem::not_found("template").field("template")
}

/// Fails unless the template exists. An unreadable template can be replaced and removed.
fn check_exists(context: &HttpContext, id: Uuid) -> Result<(), Problem> {
    context.directory.contains::<Template>(id).then_some(()).ok_or_else(not_found)
}

/// Lists templates.
#[utoipa::path(get, path = "/templates", tag = "users", responses((status = 200, body = Vec<TemplateView>)))]
pub(crate) async fn list_templates(
    State(context): State<Arc<HttpContext>>,
) -> Json<Vec<TemplateView>> {
    let all = context.directory.get_all::<Template>().into_iter();
    let mut found: Vec<_> =
        all.map(|(id, template)| TemplateView::new(&context, id, template)).collect();
    found.sort_by(|a, b| a.template.name.cmp(&b.template.name));
    Json(found)
}

/// Creates a template.
#[utoipa::path(post, path = "/templates", tag = "users", request_body = Template,
    responses((status = 201, body = TemplateView)))]
pub(crate) async fn create_template(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<Template>,
) -> Result<(StatusCode, Json<TemplateView>), Problem> {
    let (id, template) = (new_id(), input.validate()?);
    put(&context, &caller, id, Some(&template)).await?;
    Ok((StatusCode::CREATED, Json(TemplateView::new(&context, id, template))))
}

/// Updates a template. Users that were created from it are not changed.
#[utoipa::path(put, path = "/templates/{id}", tag = "users", params(("id" = Uuid, Path)), request_body = Template,
    responses((status = 200, body = TemplateView)))]
pub(crate) async fn update_template(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<Template>,
) -> Result<Json<TemplateView>, Problem> {
    check_exists(&context, id)?;
    let template = input.validate()?;
    put(&context, &caller, id, Some(&template)).await?;
    Ok(Json(TemplateView::new(&context, id, template)))
}

/// Removes a template.
#[utoipa::path(delete, path = "/templates/{id}", tag = "users", params(("id" = Uuid, Path)),
    responses((status = 204, description = "Removed")))]
pub(crate) async fn remove_template(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<StatusCode, Problem> {
    check_exists(&context, id)?;
    put(&context, &caller, id, None).await?;
    Ok(StatusCode::NO_CONTENT)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_expand_to_valid_addresses_or_are_skipped() {
        for (pattern, given, surname, want) in [
            ("{given}.{surname}", "Anna", "Berg", Some("anna.berg")),
            ("{given}.{surname}", "Anna Maria", "Berg", Some("anna-maria.berg")),
            ("{given}.{surname}", "", "Berg", None),
            ("{given}.{surname}", "Zoë", "Berg", None),
            ("{given}.{surname}", "Sean", "O'Brien", None),
            ("{name}@sales.test", "", "", Some("ab@sales.test")),
            ("{name}{", "", "", None),
            ("", "", "", None),
        ] {
            assert_eq!(
                expand_pattern(pattern, "ab", given, surname).as_deref(),
                want,
                "{pattern} {given}"
            );
        }
    }
}
