//! Implements `posthouse demo users`, which fills a domain with sample data for tests and
//! evaluations.

use std::{convert::Infallible, sync::Arc};

use axum::{
    body::{Body, Bytes},
    extract::State,
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};
use posthouse_accounts::demo::{
    DemoError, DemoGenerator, DemoSize, MAX_DEMO_OBJECTS, MAX_DEMO_USERS,
};
use posthouse_api_macros::operation;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use crate::{Caller, HttpContext, Input, Problem};

/// The default number of events, and of contacts, per user.
const DEFAULT_OBJECTS: u32 = 5;

/// The demo users to create.
#[derive(Deserialize, ToSchema)]
pub(crate) struct DemoInput {
    /// The number of users, up to 100,000.
    count: u32,
    /// The domain. The default is the primary domain.
    #[serde(default)]
    domain: Option<Uuid>,
    /// The number of events per user, up to 20,000. The default is 5.
    #[serde(default)]
    events: Option<u32>,
    /// The number of contacts per user, up to 20,000. The default is 5.
    #[serde(default)]
    contacts: Option<u32>,
}

/// One progress line of the response.
#[derive(Default, Serialize, ToSchema)]
pub(crate) struct DemoProgress {
    /// The number of users created so far.
    done: u32,
    /// The total number of users to create.
    total: u32,
    /// Whether this is the last line.
    finished: bool,
    /// The random password that all the users share. It appears only in the last line.
    #[serde(skip_serializing_if = "Option::is_none")]
    password: Option<String>,
    /// The error that ended the run early.
    #[serde(skip_serializing_if = "Option::is_none")]
    problem: Option<Problem>,
}

/// Creates demo users, each with a name, a department and a few messages, events and contacts. The
/// response has one line of JSON per step (NDJSON). The run stops if the caller disconnects.
#[operation(POST "/demo/users", Full, tag = "demo",
    responses((status = 200, body = DemoProgress, content_type = "application/x-ndjson")))]
async fn make_demo_users(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<DemoInput>,
) -> Result<Response, Problem> {
    if !(1..=MAX_DEMO_USERS).contains(&input.count) {
        return Err(Problem::invalid(
            "count",
            format!("the number of users must be between 1 and {MAX_DEMO_USERS}"),
        ));
    }
    let count = |field, wanted: Option<u32>| match wanted.unwrap_or(DEFAULT_OBJECTS) {
        count @ 0..=MAX_DEMO_OBJECTS => Ok(count),
        _ => Err(Problem::invalid(field, format!("the number must not exceed {MAX_DEMO_OBJECTS}"))),
    };
    let (events, contacts) = (count("events", input.events)?, count("contacts", input.contacts)?);
    let domain = context
        .directory
        .domains()
        .into_iter()
        .find(|domain| input.domain.map_or(domain.primary, |id| domain.id.0 == id))
        .ok_or_else(|| Problem::not_found("domain").field("domain"))?;
    let (admin, calendar) = (context.admin(&caller), context.calendar.clone());
    let size = DemoSize { users: input.count, events, contacts };
    let generator = DemoGenerator::new(admin, calendar, domain, size).await?;
    let lines = futures_util::stream::unfold(
        (generator, 0, false),
        |(generator, done, ended)| async move {
            if ended {
                return None;
            }
            let line = step(&generator, done).await;
            let state = (line.done, line.finished || line.problem.is_some());
            let mut text = serde_json::to_vec(&line).unwrap_or_default();
            text.push(b'\n');
            Some((Ok::<_, Infallible>(Bytes::from(text)), (generator, state.0, state.1)))
        },
    );
    let kind = [(header::CONTENT_TYPE, "application/x-ndjson")];
    Ok((StatusCode::OK, kind, Body::from_stream(lines)).into_response())
}

/// Creates the users that follow the first `done`, and returns the line that reports them.
async fn step(generator: &DemoGenerator, done: u32) -> DemoProgress {
    let line = DemoProgress { done, total: generator.total, ..DemoProgress::default() };
    if done >= generator.total {
        return DemoProgress { finished: true, password: Some(generator.password.clone()), ..line };
    }
    match generator.create_batch(done).await {
        Ok(done) => DemoProgress { done, ..line },
        Err(error) => DemoProgress { problem: Some(error.into()), ..line },
    }
}

impl From<DemoError> for Problem {
    fn from(error: DemoError) -> Self {
        match error {
            DemoError::Account(error) => error.into(),
            DemoError::Calendar(error) => error.into(),
            DemoError::Mailbox(error) => error.into(),
            DemoError::Templates(cause) => Self::internal(&cause),
        }
    }
}
