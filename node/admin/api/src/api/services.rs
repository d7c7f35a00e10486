//! The services of a node and their listening addresses.

use std::sync::Arc;

use axum::{Json, extract::State};
use posthouse_api_macros::operation;
use posthouse_api_types::ServiceList;

use crate::HttpContext;

/// Lists the services of this node with the addresses on which they are listening.
#[operation(GET "/services", Read, tag = "status")]
async fn list_services(State(context): State<Arc<HttpContext>>) -> Json<ServiceList> {
    Json(ServiceList { host: context.host.clone(), items: (context.services)() })
}
