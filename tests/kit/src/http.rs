//! Sends requests to the router of an HTTP-based protocol, without a socket.

use axum::{
    Router,
    body::{Body, Bytes, to_bytes},
    http::{HeaderMap, request::Builder},
    response::Response,
};
use futures_util::future::BoxFuture;
use posthouse_auth::Identity;
use posthouse_net::xml::Element;
use tower::ServiceExt;

/// A client of a router. It is unauthenticated if it has no identity.
#[derive(Clone)]
pub struct RouterClient {
    pub router: Router,
    pub identity: Option<Identity>,
}

impl RouterClient {
    /// Completes and sends a request, and returns the response without reading its body.
    pub fn send(
        &self,
        mut request: Builder,
        headers: &[(&str, &str)],
        body: Body,
    ) -> BoxFuture<'static, Response> {
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        if let Some(identity) = &self.identity {
            request = request.extension(identity.clone());
        }
        let response = self.router.clone().oneshot(request.body(body).unwrap());
        Box::pin(async move { response.await.unwrap() })
    }
}

#[derive(Debug)]
pub struct TestResponse {
    pub status: u16,
    pub headers: HeaderMap,
    pub body: Bytes,
    /// The body, in which invalid UTF-8 is replaced.
    pub text: String,
}

impl TestResponse {
    pub fn read(response: Response) -> BoxFuture<'static, Self> {
        Box::pin(async move {
            let (parts, body) = response.into_parts();
            let body = to_bytes(body, usize::MAX).await.unwrap();
            let text = String::from_utf8_lossy(&body).into_owned();
            Self { status: parts.status.as_u16(), headers: parts.headers, body, text }
        })
    }

    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().unwrap())
    }

    pub fn json(&self) -> serde_json::Value {
        serde_json::from_str(&self.text).unwrap_or_else(|_| panic!("{self:?}"))
    }

    /// Returns the text of all XML elements with this local name.
    pub fn element_texts(&self, name: &str) -> Vec<String> {
        fn gather(element: &Element, name: &str, found: &mut Vec<String>) {
            if element.name.parts().1 == name {
                found.push(element.text().into_owned());
            }
            element.children().for_each(|child| gather(child, name, found));
        }
        let root = Element::parse(&self.body).unwrap_or_else(|_| panic!("{self:?}"));
        let mut found = Vec::new();
        gather(&root, name, &mut found);
        found
    }

    pub fn has_element(&self, name: &str) -> bool {
        !self.element_texts(name).is_empty()
    }
}
