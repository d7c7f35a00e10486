//! Handles POST: free/busy requests (RFC 6638) and calendar sharing.

use std::sync::Arc;

use axum::{
    http::StatusCode,
    response::{IntoResponse, Response},
};
use posthouse_directory::AccountId;

use super::{
    DavContext, DavRequest,
    error::DavError,
    view::{CollectionView, DavCollection},
    viewer::Viewer,
};
use crate::codec::{DavPath, ShareAccess, ShareChange, SharingRequest};

impl DavContext {
    pub(super) async fn post(self: &Arc<Self>, request: DavRequest) -> Result<Response, DavError> {
        match &request.path {
            DavPath::Outbox(_) => {
                // Requiring this content type prevents cross-site request forgery, because an HTML
                // form cannot send it.
                if request.content_type != "text/calendar" {
                    return Err(DavError::Status(415));
                }
                self.free_busy_request(&request).await
            }
            DavPath::Collection(home, slug) => {
                if !matches!(request.content_type.as_str(), "text/xml" | "application/xml") {
                    return Err(DavError::Status(415));
                }
                let view = self.find_collection(&request.viewer, *home, slug).await?;
                view.require(posthouse_directory::ShareAccess::Own)?;
                match self.parse_body(&request.body, SharingRequest::parse).await? {
                    SharingRequest::Share(requested) => {
                        self.share(&request.viewer, &view, requested).await?
                    }
                    // Shares take effect immediately and need no acceptance.
                    SharingRequest::Reply { .. } => {}
                }
                Ok(StatusCode::OK.into_response())
            }
            _ => Err(DavError::Status(405)),
        }
    }

    async fn share(
        &self,
        viewer: &Viewer,
        view: &CollectionView,
        requested: Vec<ShareChange>,
    ) -> Result<(), DavError> {
        let (owner, folder) = (view.owner, view.folder.id.0);
        let before: Vec<AccountId> = self
            .directory
            .folder_shares(owner, folder)
            .into_iter()
            .map(|share| share.grantee)
            .collect();
        // Sharing must not reveal accounts that are hidden from the address list.
        let resolve = |href: &str| -> Option<AccountId> {
            let id = match DavPath::parse(href) {
                Ok(DavPath::Principal(id)) => AccountId(id),
                _ => self.directory.address_owner(href.strip_prefix("mailto:").unwrap_or(href))?.id,
            };
            let is_visible = before.contains(&id) || self.find_principal(viewer, id.0).is_some();
            (id != owner && is_visible).then_some(id)
        };
        let mut changes = Vec::new();
        for change in requested {
            let (href, access) = match &change {
                ShareChange::Set { href, access: ShareAccess::Read, .. } => {
                    (href, Some(posthouse_directory::ShareAccess::Read))
                }
                ShareChange::Set { href, .. } => {
                    (href, Some(posthouse_directory::ShareAccess::Write))
                }
                ShareChange::Remove(href) => (href, None),
            };
            // Sharing with an external user is rejected, because such a user has no calendar home
            // in which the calendar could appear.
            changes.push((resolve(href).ok_or(DavError::Status(403))?, access));
        }
        match self.service.share(&viewer.account, view, &changes).await {
            Err(posthouse_calendar::CalendarError::LimitExceeded) => Err(DavError::Status(507)),
            outcome => Ok(outcome?),
        }
    }
}
