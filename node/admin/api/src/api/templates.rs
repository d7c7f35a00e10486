//! Templates for new users. Changing a template does not affect the users created from it.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::{Template, TemplateView};
use posthouse_directory::{AccountId, Change, name, new_id};
use uuid::Uuid;

use crate::{Caller, HttpContext, Input, Problem, problem::PathParams, validate};

/// The maximum number of address patterns, and of groups, in a template.
const MAX_LIST_LEN: usize = 50;

fn template_view(context: &HttpContext, id: Uuid, template: Template) -> TemplateView {
    let name = |id: &Uuid| {
        let group = context.directory.account(AccountId(*id));
        group.map(|group| group.name.clone()).unwrap_or_default()
    };
    let group_names = template.groups.iter().map(name).collect();
    TemplateView { id, template, group_names }
}

fn validate_template(mut template: Template) -> Result<Template, Problem> {
    template.name = validate::line("name", &template.name)?;
    template.description = validate::line("description", &template.description)?;
    if template.name.is_empty() {
        return Err(Problem::invalid("name", "a template needs a name"));
    }
    if template.groups.len() > MAX_LIST_LEN || template.addresses.len() > MAX_LIST_LEN {
        return Err(Problem::invalid(
            "groups",
            format!("at most {MAX_LIST_LEN} groups and {MAX_LIST_LEN} addresses are allowed"),
        ));
    }
    for pattern in &template.addresses {
        if expand_pattern(pattern, "a", "b", "c").is_none() {
            let text = format!(
                "{pattern:?} is not a valid address pattern, such as {{given}}.{{surname}}"
            );
            return Err(Problem::invalid("addresses", text));
        }
    }
    Ok(template)
}

/// Loads a stored template.
pub(crate) fn find(context: &HttpContext, id: Uuid) -> Result<Template, Problem> {
    context.directory.get(id)?.ok_or_else(not_found)
}

/// Expands the address patterns for a user.
pub(crate) fn expand_addresses(
    template: &Template,
    name: &str,
    given: &str,
    surname: &str,
) -> Vec<String> {
    let filled = template
        .addresses
        .iter()
        .filter_map(|pattern| expand_pattern(pattern, name, given, surname));
    let mut addresses: Vec<String> = filled.filter(|address| address != name).collect();
    addresses.dedup();
    addresses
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

/// Fails unless the template exists. The template is not decoded, so that a damaged one can still
/// be replaced or removed.
fn check_exists(context: &HttpContext, id: Uuid) -> Result<(), Problem> {
    context.directory.contains::<Template>(id).then_some(()).ok_or_else(not_found)
}

/// Lists templates.
#[operation(GET "/templates", SeeAccounts, tag = "users")]
async fn list_templates(State(context): State<Arc<HttpContext>>) -> Json<Vec<TemplateView>> {
    let all = context.directory.get_all::<Template>().into_iter();
    let mut found: Vec<_> =
        all.map(|(id, template)| template_view(&context, id, template)).collect();
    found.sort_by(|a, b| a.template.name.cmp(&b.template.name));
    Json(found)
}

/// Creates a template.
#[operation(POST "/templates", Full, tag = "users", responses((status = 201, body = TemplateView)))]
async fn create_template(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<Template>,
) -> Result<(StatusCode, Json<TemplateView>), Problem> {
    let (id, template) = (new_id(), validate_template(input)?);
    put(&context, &caller, id, Some(&template)).await?;
    Ok((StatusCode::CREATED, Json(template_view(&context, id, template))))
}

/// Updates a template. Users that were created from it are not changed.
#[operation(PUT "/templates/{id}", Full, tag = "users")]
async fn update_template(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<Template>,
) -> Result<Json<TemplateView>, Problem> {
    check_exists(&context, id)?;
    let template = validate_template(input)?;
    put(&context, &caller, id, Some(&template)).await?;
    Ok(Json(template_view(&context, id, template)))
}

/// Removes a template.
#[operation(DELETE "/templates/{id}", Full, tag = "users",
    responses((status = 204, description = "Removed")))]
async fn remove_template(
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
