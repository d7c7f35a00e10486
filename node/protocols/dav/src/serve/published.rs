//! Serves published calendars, which anyone with the URL can read.

use std::sync::Arc;

use axum::{
    http::{Method, StatusCode, header},
    response::{IntoResponse, Response},
};
use posthouse_directory::{Access, AccountId, Publication};
use posthouse_store::MailboxId;
use tokio::sync::Semaphore;

use super::{
    Context,
    fault::Fault,
    place::{Addressed, Place},
};
use crate::codec::{Headers, Shelf};

/// The prefix of [`Publication::path`].
pub(super) const BELOW: &str = "/dav/published/";

/// Published calendars are exported one at a time, so that unauthenticated clients cannot take much
/// memory or all worker threads.
pub(super) struct Downloads(Semaphore);

impl Default for Downloads {
    fn default() -> Self {
        Self(Semaphore::new(1))
    }
}

impl Context {
    /// Serves a published calendar. `path` contains the secret, so it must not appear in logs or
    /// errors.
    pub(super) async fn published(
        self: &Arc<Self>,
        method: &Method,
        path: &str,
        headers: &Headers,
    ) -> Result<Response, Fault> {
        if method != Method::GET && method != Method::HEAD {
            let allowed = [(header::ALLOW, "OPTIONS, GET, HEAD")];
            return Ok((StatusCode::METHOD_NOT_ALLOWED, allowed).into_response());
        }
        let (owner, number, publication) = self.publication(path).ok_or(Fault::Status(404))?;
        let folders = self.folders(MailboxId(owner.0), None).await?;
        let place = folders.iter().find(|folder| folder.id.0 == number);
        let place = place.map(|folder| Place::own(owner, folder, &[]));
        let place =
            place.filter(|one| one.shelf() == Shelf::Calendars).ok_or(Fault::Status(404))?;
        let access = if publication.busy_only { Access::Busy } else { Access::Read };
        let place = self.foreign(place, access);
        let tag = format!("\"{}-{}{}\"", place.folder.validity, place.folder.modseq, place.mark());
        let fixed =
            [(header::ETAG, tag.clone()), (header::CACHE_CONTROL, "private, no-cache".into())];
        match headers.only.check(Some(&tag), None, true) {
            Ok(()) => {
                let turn = self.shared.downloads.0.acquire().await;
                let _turn = turn.map_err(|error| Fault::Later(error.to_string()))?;
                Ok((fixed, self.whole(&place).await?).into_response())
            }
            Err(status) => Ok((fixed, Fault::Status(status)).into_response()),
        }
    }

    fn publication(&self, path: &str) -> Option<(AccountId, u64, Publication)> {
        let mut parts = path.split('/');
        let (owner, folder) = (AccountId(parts.next()?.parse().ok()?), parts.next()?.parse().ok()?);
        let publication = self.directory.publication(owner, folder)?;
        // BLAKE3 hashes are compared in constant time.
        let is_it = blake3::hash(publication.path(owner, folder).as_bytes())
            == blake3::hash(format!("{BELOW}{path}").as_bytes());
        let account = self.directory.account(owner).filter(|_| is_it)?;
        let expires = account.user().and_then(|user| user.expires);
        let is_here =
            account.state.is_in_use() && expires.is_none_or(|at| at > self.env.clock.now());
        (is_here || account.is_public()).then_some((owner, folder, publication))
    }
}
