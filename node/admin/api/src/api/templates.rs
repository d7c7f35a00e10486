//! Endpoints for the templates of new users.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_accounts::templates;
use posthouse_api_macros::operation;
use posthouse_api_types::{Template, TemplateView};
use posthouse_directory::AccountId;
use uuid::Uuid;

use crate::{Caller, HttpContext, Input, Problem, problem::PathParams};

fn template_view(context: &HttpContext, id: Uuid, template: Template) -> TemplateView {
    let name = |id: &Uuid| {
        let group = context.directory.account(AccountId(*id));
        group.map(|group| group.name.clone()).unwrap_or_default()
    };
    let group_names = template.groups.iter().map(name).collect();
    TemplateView { id, template, group_names }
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
    let (id, template) = templates::create(&context.admin(&caller), input).await?;
    Ok((StatusCode::CREATED, Json(template_view(&context, id, template))))
}

/// Updates a template. Only the users who get it through an account rule are changed.
#[operation(PUT "/templates/{id}", Full, tag = "users")]
async fn update_template(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<Template>,
) -> Result<Json<TemplateView>, Problem> {
    let template = templates::update(&context.admin(&caller), id, input).await?;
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
    templates::remove(&context.admin(&caller), id).await?;
    Ok(StatusCode::NO_CONTENT)
}
