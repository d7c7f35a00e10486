//! Lets a request continue after its middleware has returned.
//!
//! Every layer around a handler keeps a future and a copy of the layers below it until the response
//! is ready. Together they are several times larger than a waiting Ping, and thousands of those wait
//! for up to an hour. Such a handler therefore returns a placeholder at once, and the listener
//! awaits the real response.

use std::{pin::Pin, sync::Arc};

use axum::{body::Body, http::header::CONTENT_LENGTH, response::Response};
use parking_lot::Mutex;

use crate::layers::count;

type ResponseFuture = Pin<Box<dyn Future<Output = Response> + Send>>;

/// The extension that marks a placeholder. Extensions must be `Clone` and `Sync`.
#[derive(Clone)]
struct Deferred(Arc<Mutex<Option<ResponseFuture>>>);

/// Returns a placeholder for `response`. Middleware may add headers to it, but sees neither the real
/// status nor the real body.
pub(crate) fn defer(response: impl Future<Output = Response> + Send + 'static) -> Response {
    let mut placeholder = Response::new(Body::empty());
    placeholder.extensions_mut().insert(Deferred(Arc::new(Mutex::new(Some(Box::pin(response))))));
    placeholder
}

pub(crate) fn is_placeholder(response: &Response) -> bool {
    response.extensions().get::<Deferred>().is_some()
}

/// Replaces a placeholder with its response, which gets those headers of the placeholder that it
/// does not have. [`crate::serve()`] applies this to every response of its router.
pub async fn resolve_deferred(mut response: Response) -> Response {
    let deferred = response.extensions_mut().remove::<Deferred>();
    let Some(future) = deferred.and_then(|deferred| deferred.0.lock().take()) else {
        return response;
    };
    let added = response.headers().iter().filter(|(name, _)| *name != CONTENT_LENGTH);
    let added: Box<[_]> = added.map(|(name, value)| (name.clone(), value.clone())).collect();
    drop(response);
    let mut response = future.await;
    for (name, value) in added {
        response.headers_mut().entry(name).or_insert(value);
    }
    count(&response);
    response
}

#[cfg(test)]
mod tests {
    use axum::{Router, extract::Request, http::StatusCode, response::IntoResponse};
    use tower::ServiceExt;

    use super::*;
    use crate::with_response_layers;

    #[tokio::test]
    async fn deferred_response_keeps_its_own_headers_and_gets_those_of_the_middleware() {
        let real = (StatusCode::GONE, [("cache-control", "private")], "gone");
        let handler = move || async move { defer(async move { real.into_response() }) };
        let router = with_response_layers(Router::new().fallback(handler));
        let placeholder = router.oneshot(Request::new(Body::empty())).await.unwrap();
        assert!(is_placeholder(&placeholder));
        let response = resolve_deferred(placeholder).await;
        assert_eq!(response.status(), StatusCode::GONE);
        assert_eq!(response.headers()["cache-control"], "private");
        assert_eq!(response.headers()["x-frame-options"], "DENY");
        assert!(!response.headers().contains_key(CONTENT_LENGTH));
        assert_eq!(axum::body::to_bytes(response.into_body(), 100).await.unwrap(), "gone");
    }
}
