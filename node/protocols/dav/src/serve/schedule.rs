//! Handles POST: free/busy requests (RFC 6638) and calendar sharing.

use std::sync::Arc;

use axum::{
    http::StatusCode,
    response::{IntoResponse, Response},
};
use posthouse_directory::AccountId;

use super::{
    Call, Context,
    fault::Fault,
    place::{Addressed, Place},
    viewer::Viewer,
};
use crate::codec::{Access, Invite, Path, Posted};

impl Context {
    pub(super) async fn post(self: &Arc<Self>, call: Call) -> Result<Response, Fault> {
        match &call.path {
            Path::Outbox(_) => {
                // A cross-site HTML form cannot send this content type.
                if call.kind != "text/calendar" {
                    return Err(Fault::Status(415));
                }
                self.tell_times(&call).await
            }
            Path::Collection(home, slug) => {
                if !matches!(call.kind.as_str(), "text/xml" | "application/xml") {
                    return Err(Fault::Status(415));
                }
                let place = self.place(&call.viewer, *home, slug).await?;
                place.need(posthouse_directory::Access::Own)?;
                match self.parsed(&call.body, Posted::parse).await? {
                    Posted::Share(invites) => self.share(&call.viewer, &place, invites).await?,
                    // Shares take effect immediately and need no acceptance.
                    Posted::Reply { .. } => {}
                }
                Ok(StatusCode::OK.into_response())
            }
            _ => Err(Fault::Status(405)),
        }
    }

    async fn share(
        &self,
        viewer: &Viewer,
        place: &Place,
        invites: Vec<Invite>,
    ) -> Result<(), Fault> {
        let (owner, folder) = (place.owner, place.folder.id.0);
        let before: Vec<AccountId> =
            self.directory.share(owner, folder).into_iter().map(|share| share.who).collect();
        // Sharing must not reveal accounts that are hidden from the address list.
        let whose = |who: &str| -> Option<AccountId> {
            let id = match Path::parse(who) {
                Ok(Path::Principal(id)) => AccountId(id),
                _ => self.directory.holder_of(who.strip_prefix("mailto:").unwrap_or(who))?.id,
            };
            let is_seen = before.contains(&id) || self.somebody(viewer, id.0).is_some();
            (id != owner && is_seen).then_some(id)
        };
        let mut changes = Vec::new();
        for invite in invites {
            let (who, access) = match &invite {
                Invite::Set { who, access: Access::Read, .. } => {
                    (who, Some(posthouse_directory::Access::Read))
                }
                Invite::Set { who, .. } => (who, Some(posthouse_directory::Access::Write)),
                Invite::Remove(who) => (who, None),
            };
            // An external user has no home in which the calendar could appear.
            changes.push((whose(who).ok_or(Fault::Status(403))?, access));
        }
        match self.planner.share(&viewer.account, place, &changes).await {
            Err(posthouse_calendar::Fault::TooMuch) => Err(Fault::Status(507)),
            outcome => Ok(outcome?),
        }
    }
}
