//! Calls the admin API with the types that the CLI shares with the server.

use std::ops::Deref;

use anyhow::{Context, Result};
use hyper::Method;
use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;

use super::CliSession;

/// A response of the API, parsed as `T`.
pub(super) struct ApiResponse<T> {
    pub body: T,
    /// The response as the node sent it. `--json` prints this, so it includes fields that `T` lacks.
    pub json: Value,
}

impl<T: DeserializeOwned> ApiResponse<T> {
    fn parse(json: Value) -> Result<Self> {
        let body = T::deserialize(&json).context(
            "the node's response has an unexpected format: use the posthouse binary of the \
             release that the node runs",
        )?;
        Ok(Self { body, json })
    }
}

impl<T> Deref for ApiResponse<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.body
    }
}

/// Use the methods that return an untyped [`Value`] only for responses that are printed without
/// being inspected.
impl CliSession {
    pub(super) async fn get(&self, path: &str) -> Result<Value> {
        self.client.call(Method::GET, path, None).await
    }

    pub(super) async fn post(&self, path: &str, body: &impl Serialize) -> Result<Value> {
        self.client.call(Method::POST, path, Some(&serde_json::to_value(body)?)).await
    }

    pub(super) async fn put(&self, path: &str, body: &impl Serialize) -> Result<Value> {
        self.client.call(Method::PUT, path, Some(&serde_json::to_value(body)?)).await
    }

    pub(super) async fn patch(&self, path: &str, body: &impl Serialize) -> Result<Value> {
        self.client.call(Method::PATCH, path, Some(&serde_json::to_value(body)?)).await
    }

    pub(super) async fn delete(&self, path: &str) -> Result<Value> {
        self.client.call(Method::DELETE, path, None).await
    }

    pub(super) async fn get_as<T: DeserializeOwned>(&self, path: &str) -> Result<ApiResponse<T>> {
        ApiResponse::parse(self.get(path).await?)
    }

    pub(super) async fn post_as<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &impl Serialize,
    ) -> Result<ApiResponse<T>> {
        ApiResponse::parse(self.post(path, body).await?)
    }

    pub(super) async fn put_as<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &impl Serialize,
    ) -> Result<ApiResponse<T>> {
        ApiResponse::parse(self.put(path, body).await?)
    }
}

impl CliSession {
    /// Use an `Option` for `T` if the response can be empty.
    pub(super) async fn delete_as<T: DeserializeOwned>(
        &self,
        path: &str,
    ) -> Result<ApiResponse<T>> {
        ApiResponse::parse(self.delete(path).await?)
    }

    /// Posts the contents of a file.
    pub(super) async fn upload_as<T: DeserializeOwned>(
        &self,
        path: &str,
        file: Vec<u8>,
    ) -> Result<ApiResponse<T>> {
        let response =
            self.client.send(Method::POST, path, "application/octet-stream", file).await?;
        ApiResponse::parse(
            serde_json::from_slice(&response).context("the node's response is not valid JSON")?,
        )
    }
}
