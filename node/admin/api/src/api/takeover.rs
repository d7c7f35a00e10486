//! The takeover, which ends the standby of a restored cluster.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::{Takeover, TakeoverInput};
use posthouse_control::takeover::{TakeoverError, TakeoverService};
use posthouse_net::egress::OnStandby;

use crate::{Caller, HttpContext, Input, Problem};

impl From<OnStandby> for Problem {
    fn from(refusal: OnStandby) -> Self {
        Self::new(StatusCode::CONFLICT, "standby", refusal.to_string()).remedy(OnStandby::REMEDY)
    }
}

impl From<TakeoverError> for Problem {
    fn from(error: TakeoverError) -> Self {
        let message = error.to_string();
        match error {
            TakeoverError::NotOnStandby => Self::new(StatusCode::CONFLICT, "refused", message),
            TakeoverError::OriginalIsRunning(_) => Self::new(
                StatusCode::CONFLICT,
                "original_running",
                message,
            )
            .remedy(
                "Shut down its nodes permanently. If another machine has the address, take over \
                     with --force.",
            ),
            TakeoverError::Change(error) => error.into(),
        }
    }
}

fn service(context: &HttpContext) -> TakeoverService<'_> {
    let parts = context.nodes.state.clone();
    TakeoverService { parts, plans: context.plans(), cluster: &*context.cluster }
}

/// Returns whether this cluster is on standby after a restore, and lists the steps of the takeover.
#[operation(GET "/takeover", Read, tag = "backups")]
async fn get_takeover(State(context): State<Arc<HttpContext>>) -> Json<Takeover> {
    Json(service(&context).preview().await)
}

/// Ends the standby, so that this cluster replaces the one whose backup it was restored from. The
/// response states the result of each step.
#[operation(POST "/takeover", Full, tag = "backups")]
async fn take_over(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<TakeoverInput>,
) -> Result<Json<Takeover>, Problem> {
    // The steps must not end halfway if the client disconnects.
    let work = tokio::spawn(async move { service(&context).run(caller.actor, input.force).await });
    Ok(Json(work.await.map_err(|error| Problem::internal(&error.to_string()))??))
}
