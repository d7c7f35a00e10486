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
use posthouse_config::{Error, Model};
use posthouse_directory::AccountFilter;
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::{HttpContext, Problem};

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
