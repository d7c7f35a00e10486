//! Reads objects together with their content.

use bytes::Bytes;

use super::{Store, query::QueryResult};
use crate::{Request, Response, StoreError, read, stored_body::load_body};

impl Store {
    /// Executes [`Request::Objects`].
    pub(super) async fn objects(&self, request: Request) -> QueryResult<Response> {
        let Request::Objects { mailbox, folder, selector, after, content } = request else {
            return Ok(Ok(Response::Objects { objects: Vec::new(), more: false }));
        };
        let found =
            self.query(move |db| read::objects(db, (mailbox, folder), &selector, &after, content));
        let (found, more) = match found.await? {
            Ok(found) => found,
            Err(refusal) => return Ok(Err(refusal)),
        };
        let bodies = self.inner.bodies.clone();
        let loaded = self.inner.env.blocking(move || {
            let read = found.into_iter().map(|(object, body)| {
                let content = body.map(|body| load_body(&bodies, body));
                (object, content)
            });
            read.collect::<Vec<(_, Option<Result<Bytes, StoreError>>)>>()
        });
        let mut objects = Vec::new();
        for (mut object, content) in loaded.await.map_err(StoreError::Unavailable)? {
            object.content = match content {
                Some(Ok(bytes)) => Some(bytes),
                Some(Err(error)) => Some(self.repair_body(object.body, error).await?),
                None => None,
            };
            objects.push(object);
        }
        Ok(Ok(Response::Objects { objects, more }))
    }
}
