//! Connects the configuration file to the single operations of this API.

mod operations;
pub(crate) mod rehearsal;
mod secrets;

use std::{
    sync::{Arc, LazyLock},
    time::Duration,
};

use axum::{
    extract::FromRequestParts,
    http::{StatusCode, request::Parts},
};
pub use operations::Operations;
use posthouse_config::{
    Error, Model,
    api::{ConfigInput, ConfigOutcome},
};
use posthouse_datadir::notice::CONFIGURATION_ERROR_FILE;
use posthouse_directory::{AccountFilter, Rights, Writes, note_write, observe_writes};
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::{Caller, HttpContext, Problem, config_history};

/// A run holds the whole configuration in memory and keeps a core busy.
static RUNS: Semaphore = Semaphore::const_new(2);
/// Together with the time limit of a run, this stays below the HTTP timeout of two minutes.
const MAX_WAIT: Duration = Duration::from_secs(45);
/// The estimated size of an account as JSON.
const ACCOUNT_BYTES: usize = 2 << 10;

/// Returns the description of the configuration file, which is built at the first call.
pub fn model() -> &'static Model {
    static MODEL: LazyLock<Model> = LazyLock::new(|| Model::new(&crate::openapi::document()));
    &MODEL
}

/// Applies a file, or the state of one `object`, for the caller of a request, and records that in
/// the history.
pub(crate) async fn apply(
    context: &Arc<HttpContext>,
    parts: &Parts,
    object: Option<&str>,
    input: &ConfigInput,
) -> Result<ConfigOutcome, Problem> {
    let run = Box::pin(async {
        config_history::before_apply(context).await;
        let operations = Operations::for_request(context.clone(), parts);
        let outcome = match object {
            Some(object) => model().apply_object(&operations, object, input).await?,
            None => model().apply(&operations, input).await?,
        };
        config_history::after_apply(context, &outcome).await;
        Ok::<_, Problem>(outcome)
    });
    // The writes of the history do not count as a change by the request.
    let outcome = observe_writes(run).await.0?;
    let is_complete = outcome.errors.is_empty() && outcome.missing_secrets.is_empty();
    if object.is_none() && is_complete && outcome.next_plan.is_none() {
        end_initial_failure(context, parts);
    }
    note_write(if outcome.changed { Writes::Changed } else { Writes::Unchanged });
    Ok(outcome)
}

/// Ends the finding about the configuration of the answers file, which the request's file has
/// superseded. The file of a domain administrator cannot do that.
pub(crate) fn end_initial_failure(context: &HttpContext, parts: &Parts) {
    if parts.extensions.get::<Caller>().is_some_and(|caller| caller.rights == Rights::Full) {
        let _ = std::fs::remove_file(context.data_dir.join(CONFIGURATION_ERROR_FILE));
    }
}

/// The permission to work on the whole configuration, with the memory for it. The extractor waits
/// for both.
pub(crate) struct Turn {
    _permit: SemaphorePermit<'static>,
}

impl FromRequestParts<Arc<HttpContext>> for Turn {
    type Rejection = Problem;

    async fn from_request_parts(
        _: &mut Parts,
        context: &Arc<HttpContext>,
    ) -> Result<Self, Problem> {
        let take = async {
            let permit = RUNS.acquire().await.ok()?;
            let filter = AccountFilter { limit: 1, ..AccountFilter::default() };
            let accounts = context.directory.list(&filter).1;
            posthouse_memory::charge(accounts * ACCOUNT_BYTES).await;
            Some(Self { _permit: permit })
        };
        tokio::time::timeout(MAX_WAIT, take).await.ok().flatten().ok_or_else(|| {
            let message = "the node is busy with other large requests";
            Problem::new(StatusCode::SERVICE_UNAVAILABLE, "busy", message)
                .remedy("Nothing was changed. Try again in a minute.")
        })
    }
}

impl From<Error> for Problem {
    fn from(error: Error) -> Self {
        match error {
            Error::Refused { path, response } => {
                let text = |field: &str| response.body[field].as_str().unwrap_or_default();
                let status = StatusCode::from_u16(response.status);
                let status = status.unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
                let message = format!("cannot read {path}: {}", text("message"));
                Self::new(status, text("code"), message).remedy(text("remedy"))
            }
            Error::Stale => {
                let message = "the configuration or the file has changed since the plan was made";
                Self::new(StatusCode::PRECONDITION_FAILED, "stale", message)
                    .remedy("Review the new plan, and apply that one.")
            }
        }
    }
}
