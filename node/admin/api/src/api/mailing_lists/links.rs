//! The links of mailing lists, which work without signing in. A GET request changes nothing, because
//! mail scanners follow every link.

use std::sync::Arc;

use axum::{Json, Router, extract::State, http::StatusCode, response::Redirect, routing::get};
use posthouse_api_macros::operation;
use posthouse_api_types::HeldMessagePreview;
use posthouse_directory::ListFunction;
use posthouse_http::Peer;
use posthouse_mta::{List, ListAction, ListError, Requester};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{HttpContext, Input, Problem, api::quarantine::views, problem::PathParams};

/// A link from a message of a mailing list.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ListLinkInput {
    /// The text after `#` in the link.
    token: String,
    /// Whether the request is carried out or rejected. A preview ignores this field.
    #[serde(default)]
    accept: bool,
}

/// What a link does.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ListLinkKind {
    Subscribe,
    Unsubscribe,
    /// A moderator decides on a subscription.
    Admit,
    /// A moderator decides on a post.
    Moderate,
}

/// The request that a link stands for.
#[derive(Serialize, ToSchema)]
pub(crate) struct ListLinkView {
    kind: ListLinkKind,
    /// The address of the mailing list.
    list: String,
    /// The address of the member. It is empty for a post.
    address: String,
    /// The held post.
    post: Option<HeldMessagePreview>,
}

/// A request to subscribe or unsubscribe an address.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ListSubscriptionInput {
    /// The address of the mailing list.
    list: String,
    address: String,
    subscribe: bool,
}

/// Describes the request of a link, and changes nothing.
#[operation(POST "/list-link/preview", Anonymous, without_quorum, tag = "session")]
async fn preview_list_link(
    State(context): State<Arc<HttpContext>>,
    Input(link): Input<ListLinkInput>,
) -> Result<Json<ListLinkView>, Problem> {
    let lists = &context.lists;
    let request = lists.request_of(&link.token)?;
    let (kind, address, post) = match request.action {
        ListAction::Subscribe(address) => (ListLinkKind::Subscribe, address, None),
        ListAction::Unsubscribe(address) => (ListLinkKind::Unsubscribe, address, None),
        ListAction::Admit(address) => (ListLinkKind::Admit, address, None),
        ListAction::Moderate(mailbox, release) => {
            let held = lists.held_post(mailbox, release).await?;
            let by = Requester::Administrator(String::new());
            let Json(post) = views::preview(&lists.quarantine(), &held, &by).await?;
            (ListLinkKind::Moderate, String::new(), Some(post))
        }
    };
    Ok(Json(ListLinkView { kind, list: lists.list(request.list)?.address, address, post }))
}

/// Carries out or rejects the request of a link.
#[operation(POST "/list-link/confirm", Anonymous, tag = "session", responses((status = 204)))]
async fn confirm_list_link(
    State(context): State<Arc<HttpContext>>,
    peer: Peer,
    Input(link): Input<ListLinkInput>,
) -> Result<StatusCode, Problem> {
    let lists = &context.lists;
    let by = format!("a moderation link that was used from {}", peer.address());
    lists.confirm_link(&lists.request_of(&link.token)?, link.accept, &by).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Sends a confirmation request to an address. The response does not say whether the address is a
/// member or whether a message was sent.
#[operation(POST "/list-link/request", Anonymous, tag = "session", responses((status = 204)))]
async fn request_list_subscription(
    State(context): State<Arc<HttpContext>>,
    Input(input): Input<ListSubscriptionInput>,
) -> Result<StatusCode, Problem> {
    let lists = &context.lists;
    let to = context.directory.list_address(&input.list);
    let to = to.filter(|to| to.function == ListFunction::Post).ok_or(ListError::NoList)?;
    let address = List::parse_address(&input.address)
        .ok_or_else(|| Problem::invalid("address", "this is not a valid address"))?;
    lists.request_by_link(&lists.list(to.group)?, &address, input.subscribe).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Builds the route of one-click unsubscription (RFC 8058). It is outside the API, because the POST
/// comes from another origin and has neither a cookie nor the CSRF header. The token authorises it.
pub(crate) fn one_click_router(context: Arc<HttpContext>) -> Router {
    Router::new().route("/unsubscribe/{token}", get(ask).post(unsubscribe)).with_state(context)
}

async fn ask(PathParams(token): PathParams<String>) -> Redirect {
    let is_safe = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
    Redirect::to(&format!("/list-link#{}", token.replace(|c| !is_safe(c), "")))
}

async fn unsubscribe(
    State(context): State<Arc<HttpContext>>,
    PathParams(token): PathParams<String>,
) -> Result<StatusCode, Problem> {
    let lists = &context.lists;
    let request = lists.request_of(&token)?;
    if !matches!(request.action, ListAction::Unsubscribe(_)) {
        return Err(ListError::NoRequest.into());
    }
    lists.confirm_link(&request, true, "").await?;
    Ok(StatusCode::OK)
}
