//! Runs CPU-intensive processing of whole messages on blocking threads, with concurrency limits.

use posthouse_directory::AccountId;
use uuid::Uuid;

use super::transfer::PATIENCE;
use crate::{
    codec::MethodError,
    serve::{Context, Viewer},
};

const OF_ONE: usize = 2;
const OF_ALL: usize = 8;

pub(super) async fn apart<T: Send + 'static>(
    context: &Context,
    viewer: &Viewer,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, MethodError> {
    let (turns, busy) =
        (&context.shared.turns, || MethodError::new("serverUnavailable", "the node is busy"));
    let own = turns.take(viewer.id(), ("messages", OF_ONE), PATIENCE).await.ok_or_else(busy)?;
    let all = turns
        .take(AccountId(Uuid::nil()), ("messages", OF_ALL), PATIENCE)
        .await
        .ok_or_else(busy)?;
    let working = tokio::task::spawn_blocking(move || {
        let _turns = (own, all);
        work()
    });
    working.await.map_err(|_| MethodError::new("serverFail", "the message cannot be read"))
}
