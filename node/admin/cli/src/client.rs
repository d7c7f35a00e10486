//! Calls the admin API with the types that the CLI shares with the server.

use std::ops::Deref;

use anyhow::{Context, Result};
use hyper::Method;
use posthouse_datadir::client::ApiError;
use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;

use super::{CliSession, output::NOTHING_CHANGED};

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

    /// Posts a request that only previews or tests, and so does not count as a write.
    pub(super) async fn preview_as<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &impl Serialize,
    ) -> Result<ApiResponse<T>> {
        let earlier = self.client.take_changed();
        let response = self.post_as(path, body).await;
        self.client.take_changed();
        self.client.note_changed(earlier);
        response
    }

    /// Takes a right or a credential from an account. If it has none, nothing changes.
    pub(super) async fn delete_if_present(&self, path: &str) -> Result<Value> {
        match self.delete(path).await {
            Err(error) if error.downcast_ref::<ApiError>().is_some_and(|it| it.status == 404) => {
                self.client.note_changed(Some(false));
                Ok(Value::Null)
            }
            result => result,
        }
    }

    /// Creates an object whose secret is shown only once. If the same object exists, this prints that
    /// and returns `None`, and the command must not present a secret of its own as the valid one.
    pub(super) async fn add_with_secret<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &impl Serialize,
    ) -> Result<Option<ApiResponse<T>>> {
        let earlier = self.client.take_changed();
        let json = self.post(path, body).await?;
        let changed = self.client.take_changed();
        self.client.note_changed(earlier.max(changed));
        if changed != Some(false) {
            return ApiResponse::parse(json).map(Some);
        }
        match self.json {
            true => self.print_object(&json)?,
            // A script may take the standard output for the secret.
            false => eprintln!("It already exists, and keeps its secret. {NOTHING_CHANGED}"),
        }
        Ok(None)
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
