//! Runs CPU-intensive processing of whole messages on blocking threads, with concurrency limits.

use posthouse_directory::AccountId;
use uuid::Uuid;

use super::PERMIT_TIMEOUT;
use crate::{
    codec::MethodError,
    server::{JmapContext, Viewer},
};

const MAX_TASKS_PER_USER: usize = 2;
const MAX_TASKS_PER_NODE: usize = 8;

pub(super) async fn run_blocking<T: Send + 'static>(
    context: &JmapContext,
    viewer: &Viewer,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, MethodError> {
    let (limiter, busy) =
        (&context.shared.limiter, || MethodError::new("serverUnavailable", "the node is busy"));
    let user_permit = limiter
        .acquire(viewer.id(), ("messages", MAX_TASKS_PER_USER), PERMIT_TIMEOUT)
        .await
        .ok_or_else(busy)?;
    let node_permit = limiter
        .acquire(AccountId(Uuid::nil()), ("messages", MAX_TASKS_PER_NODE), PERMIT_TIMEOUT)
        .await
        .ok_or_else(busy)?;
    let task = tokio::task::spawn_blocking(move || {
        let _permits = (user_permit, node_permit);
        work()
    });
    task.await.map_err(|_| MethodError::new("serverFail", "the message cannot be read"))
}
