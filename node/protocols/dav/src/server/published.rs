//! Serves published calendars, which anyone with the URL can read.

use std::sync::Arc;

use axum::{
    http::{Method, StatusCode, header},
    response::{IntoResponse, Response},
};
use posthouse_directory::{AccountId, Publication};
use posthouse_store::MailboxId;
use tokio::sync::Semaphore;

use super::{
    DavContext,
    error::DavError,
    view::{CollectionView, DavCollection},
};
use crate::codec::{DavHeaders, HomeKind};

/// The prefix of [`Publication::path`].
pub(super) const PATH_PREFIX: &str = "/dav/published/";

/// Published calendars are exported one at a time, so that unauthenticated clients cannot take much
/// memory or all worker threads.
pub(super) struct DownloadPermits(Semaphore);

impl Default for DownloadPermits {
    fn default() -> Self {
        Self(Semaphore::new(1))
    }
}

impl DavContext {
    /// Serves a published calendar. `path` contains the secret, so it must not appear in logs or
    /// errors.
    pub(super) async fn get_published(
        self: &Arc<Self>,
        method: &Method,
        path: &str,
        headers: &DavHeaders,
    ) -> Result<Response, DavError> {
        if method != Method::GET && method != Method::HEAD {
            let allowed = [(header::ALLOW, "OPTIONS, GET, HEAD")];
            return Ok((StatusCode::METHOD_NOT_ALLOWED, allowed).into_response());
        }
        let (owner, folder_id, publication) =
            self.find_publication(path).ok_or(DavError::Status(404))?;
        let folders = self.folders(MailboxId(owner.0), None).await?;
        let view = folders.iter().find(|folder| folder.id.0 == folder_id);
        let view = view.map(|folder| CollectionView::for_owner(owner, folder, &[]));
        let view = view
            .filter(|one| one.home_kind() == HomeKind::Calendars)
            .ok_or(DavError::Status(404))?;
        let view = self.published_view(view, &publication);
        let tag =
            format!("\"{}-{}{}\"", view.folder.validity, view.folder.modseq, view.access_suffix());
        let fixed =
            [(header::ETAG, tag.clone()), (header::CACHE_CONTROL, "private, no-cache".into())];
        match headers.preconditions.check(Some(&tag), None, true) {
            Ok(()) => {
                let permit = self.shared.downloads.0.acquire().await;
                let _permit = permit.map_err(|error| DavError::Transient(error.to_string()))?;
                Ok((fixed, self.export(&view).await?).into_response())
            }
            Err(status) => Ok((fixed, DavError::Status(status)).into_response()),
        }
    }

    fn find_publication(&self, path: &str) -> Option<(AccountId, u64, Publication)> {
        let mut parts = path.split('/');
        let (owner, folder) = (AccountId(parts.next()?.parse().ok()?), parts.next()?.parse().ok()?);
        let publication = self.directory.publication(owner, folder)?;
        // BLAKE3 hashes are compared in constant time.
        let is_match = blake3::hash(publication.path(owner, folder).as_bytes())
            == blake3::hash(format!("{PATH_PREFIX}{path}").as_bytes());
        let account = self.directory.account(owner).filter(|_| is_match)?;
        let expires = account.user().and_then(|user| user.expires);
        let is_active =
            account.state.is_in_use() && expires.is_none_or(|at| at > self.env.clock.now());
        (is_active || account.is_public()).then_some((owner, folder, publication))
    }
}
