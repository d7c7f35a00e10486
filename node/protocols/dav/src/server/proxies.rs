//! Delegation for Apple's Calendar (`calendar-proxy`, from CalendarServer's `caldav-proxy.txt`).
//!
//! Proxies are no separate record. A write proxy is a delegate who can edit the owner's default
//! calendar, and a read proxy is any other user with whom that calendar is shared for reading.

use axum::response::Response;
use posthouse_calendar::CalendarError;
use posthouse_directory::{AccountId, AccountKind, Actor, MailboxAccess, Share, ShareAccess};
use posthouse_mailbox::{AccessError, AccessUpdate};
use posthouse_store::FolderUse;
use uuid::Uuid;

use super::{
    DavContext, DavRequest,
    error::DavError,
    multistatus,
    resource::default_calendar,
    view::{CollectionView, DavCollection},
    viewer::Viewer,
};
use crate::codec::{
    DavPath, Element, HomeKind, Multistatus, PropertyChange, PropertyValue, Proppatch, ProxyAccess,
    name::{NameRef, cs, dav},
};

/// The group principal of those who have one level of access to an owner's calendars.
pub(super) struct ProxyGroup {
    pub(super) owner: Uuid,
    pub(super) access: ProxyAccess,
    /// Only the owner sees the members.
    members: Vec<AccountId>,
}

impl ProxyGroup {
    pub(super) fn path(&self) -> DavPath {
        DavPath::ProxyGroup(self.owner, self.access)
    }

    pub(super) fn property(&self, name: NameRef<'_>) -> Option<PropertyValue<'static>> {
        let kind = match self.access {
            ProxyAccess::Read => cs::CALENDAR_PROXY_READ,
            ProxyAccess::Write => cs::CALENDAR_PROXY_WRITE,
        };
        let members = self.members.iter().map(|member| DavPath::Principal(member.0).to_string());
        Some(match name {
            dav::RESOURCE_TYPE => PropertyValue::Names(vec![dav::COLLECTION, dav::PRINCIPAL, kind]),
            dav::DISPLAY_NAME => self.access.slug().into(),
            dav::PRINCIPAL_URL => PropertyValue::Hrefs(vec![self.path().to_string()]),
            dav::GROUP_MEMBER_SET => PropertyValue::Hrefs(members.collect()),
            _ => return None,
        })
    }
}

/// Returns whether a property lists the accounts whose proxy the viewer is.
pub(super) fn is_proxy_property(name: NameRef<'_>) -> bool {
    [cs::CALENDAR_PROXY_READ_FOR, cs::CALENDAR_PROXY_WRITE_FOR, dav::GROUP_MEMBERSHIP]
        .contains(&name)
}

/// Returns the value of a property for which [`is_proxy_property`] holds.
pub(super) fn proxy_property(
    proxy_for: &[(Uuid, ProxyAccess)],
    name: NameRef<'_>,
) -> PropertyValue<'static> {
    let paths = proxy_for.iter().filter_map(|&(owner, access)| match (name, access) {
        (dav::GROUP_MEMBERSHIP, _) => Some(DavPath::ProxyGroup(owner, access)),
        (cs::CALENDAR_PROXY_READ_FOR, ProxyAccess::Read)
        | (cs::CALENDAR_PROXY_WRITE_FOR, ProxyAccess::Write) => Some(DavPath::Principal(owner)),
        _ => None,
    });
    PropertyValue::Hrefs(paths.map(|path| path.to_string()).collect())
}

fn proxy_access(access: ShareAccess, is_delegate: bool) -> Option<ProxyAccess> {
    match access {
        ShareAccess::Busy => None,
        ShareAccess::Write | ShareAccess::Own if is_delegate => Some(ProxyAccess::Write),
        _ => Some(ProxyAccess::Read),
    }
}

/// Returns the viewer's access as a proxy, given the viewer's views of an owner's calendars.
fn access_to(views: &[CollectionView]) -> Option<ProxyAccess> {
    let view = default_calendar(views)?;
    proxy_access(view.access?, view.may_send)
}

fn refusal(reason: impl ToString) -> DavError {
    DavError::RejectedWithReason(dav::CANNOT_MODIFY_PROTECTED_PROPERTY.into(), reason.to_string())
}

impl DavContext {
    /// Returns the viewer's views of an owner's calendars, with the paths of the owner's home.
    /// Shares with a whole domain or a group make no proxy, or clients would list every colleague.
    async fn owner_views(
        &self,
        viewer: &Viewer,
        opened: MailboxAccess,
    ) -> Result<Vec<CollectionView>, DavError> {
        let user = viewer.account.id;
        let owner = self.directory.account(opened.owner);
        let is_user =
            owner.is_some_and(|one| matches!(one.kind, AccountKind::User(_)) && !one.is_public());
        let is_delegate = self.directory.acts_for(user, opened.owner);
        let mut named = self.directory.shares_of(opened.owner);
        named.retain(|share| share.grantee == user);
        if !is_user || (!is_delegate && named.is_empty()) {
            return Ok(Vec::new());
        }
        let mut views = self.shared_views(viewer, &opened).await?;
        views.retain(|view| view.home_kind() == HomeKind::Calendars);
        for view in &mut views {
            view.slug.clone_from(&view.folder.slug);
        }
        let calendar = default_calendar(&views).map(|view| view.folder.id.0);
        let is_named =
            named.iter().any(|one| one.folder == Share::ALL || Some(one.folder) == calendar);
        Ok(if is_delegate || is_named { views } else { Vec::new() })
    }

    /// Returns the calendars in another user's home, which only that user's proxies can see.
    pub(super) async fn proxied_collections(
        &self,
        viewer: &Viewer,
        owner: Uuid,
    ) -> Result<Vec<CollectionView>, DavError> {
        let opened = self.directory.mailbox_access(viewer.account.id, AccountId(owner));
        let views = self.owner_views(viewer, opened.ok_or(DavError::Status(404))?).await?;
        access_to(&views).map(|_| views).ok_or(DavError::Status(404))
    }

    /// Fails with 404 if a path is in the home of another user whose proxy the viewer is not.
    pub(super) async fn check_home(&self, viewer: &Viewer, path: &DavPath) -> Result<(), DavError> {
        let Some(owner) = path.owner().filter(|owner| *owner != viewer.id()) else { return Ok(()) };
        match path {
            DavPath::Home(home) | DavPath::Collection(home, _) | DavPath::Object(home, ..)
                if home.kind == HomeKind::AddressBooks =>
            {
                Err(DavError::Status(404))
            }
            _ => self.proxied_collections(viewer, owner).await.map(drop),
        }
    }

    /// Loads the accounts whose proxy the viewer is.
    pub(super) async fn load_proxy_for(&self, viewer: &mut Viewer) -> Result<(), DavError> {
        if !viewer.uses_proxies {
            return Ok(());
        }
        let mut proxy_for = Vec::new();
        for opened in self.directory.shared_with(viewer.account.id) {
            let owner = opened.owner.0;
            let views = self.owner_views(viewer, opened).await?;
            proxy_for.extend(access_to(&views).map(|access| (owner, access)));
        }
        viewer.proxy_for = Some(proxy_for);
        Ok(())
    }

    pub(super) async fn proxy_group(
        &self,
        viewer: &Viewer,
        owner: Uuid,
        access: ProxyAccess,
    ) -> Result<ProxyGroup, DavError> {
        let members = match owner == viewer.id() {
            true => self.proxies(&self.own_collections(viewer).await?, access),
            false => self.proxied_collections(viewer, owner).await.map(|_| Vec::new())?,
        };
        Ok(ProxyGroup { owner, access, members })
    }

    /// Returns the users and groups that have this access to the owner's `views`.
    fn proxies(&self, views: &[CollectionView], access: ProxyAccess) -> Vec<AccountId> {
        let Some(view) = default_calendar(views) else { return Vec::new() };
        let delegates = self.directory.delegates_of(view.owner);
        let mut shares = self.directory.folder_shares(view.owner, view.folder.id.0);
        shares.extend(self.directory.folder_shares(view.owner, Share::ALL));
        shares.sort_by_key(|share| (share.grantee, std::cmp::Reverse(share.access)));
        shares.dedup_by_key(|share| share.grantee);
        let is_member = |share: &Share| {
            let is_delegate = delegates.contains(&share.grantee);
            let account = self.directory.account(share.grantee).filter(|one| !one.is_public());
            account.is_some_and(|one| is_delegate || matches!(one.kind, AccountKind::User(_)))
                && proxy_access(share.access, is_delegate) == Some(access)
        };
        shares.into_iter().filter(is_member).map(|share| share.grantee).collect()
    }

    /// Handles PROPPATCH for a proxy group, which replaces its members.
    pub(super) async fn set_proxies(
        &self,
        request: &DavRequest,
        owner: Uuid,
        access: ProxyAccess,
    ) -> Result<Response, DavError> {
        let viewer = &request.viewer;
        let Proppatch(changes) = Proppatch::parse(&request.body)?;
        let hrefs: Vec<&Element> = match &changes[..] {
            _ if owner != viewer.id() => return Err(DavError::Status(403)),
            [PropertyChange::Set(set)] if set.name == dav::GROUP_MEMBER_SET => {
                set.children().collect()
            }
            [PropertyChange::Remove(name)] if *name == dav::GROUP_MEMBER_SET => Vec::new(),
            _ => return Err(refusal("Only the members of a proxy group can be changed.")),
        };
        if hrefs.len() > Share::MAX {
            return Err(refusal(AccessError::TooManyShares));
        }
        let views = self.own_collections(viewer).await?;
        let before = self.proxies(&views, access);
        let resolve = |href: &&Element| self.resolve_proxy(viewer, href.text().trim(), &views);
        let after = hrefs.iter().map(resolve).collect::<Result<Vec<_>, _>>()?;
        let removed = before.iter().filter(|one| !after.contains(one)).map(|one| (*one, None));
        let added =
            after.iter().filter(|one| !before.contains(one)).map(|one| (*one, Some(access)));
        let changed: Vec<_> = removed.chain(added).collect();
        // The shares of single calendars cannot reduce a share of the whole mailbox.
        let whole = self.directory.folder_shares(viewer.account.id, Share::ALL);
        let is_overruled = |&(user, access): &(AccountId, Option<ProxyAccess>)| {
            let limit = access.map_or(ShareAccess::Busy, share_access);
            access != Some(ProxyAccess::Write)
                && whole.iter().any(|share| share.grantee == user && share.access > limit)
        };
        if changed.iter().any(is_overruled) {
            return Err(refusal(
                "The user has access to the whole mailbox. Change that in webmail.",
            ));
        }
        for (user, access) in changed {
            let update = self.proxy_update(viewer, &views, user, access).map_err(refusal)?;
            update
                .apply(Actor::Account(viewer.account.id), None)
                .await
                .map_err(CalendarError::from)?;
        }
        let mut response = Multistatus::new(request.headers.minimal);
        let results = [(dav::GROUP_MEMBER_SET, Ok(PropertyValue::Empty))];
        response.add_properties(&request.path.to_string(), &results);
        Ok(multistatus(response.finish()))
    }

    /// Resolves a member's href, without revealing accounts that are hidden from the address list.
    fn resolve_proxy(
        &self,
        viewer: &Viewer,
        href: &str,
        views: &[CollectionView],
    ) -> Result<AccountId, DavError> {
        let unknown = || refusal("A proxy must be another user of this server.");
        let Ok(DavPath::Principal(id)) = DavPath::parse(href) else { return Err(unknown()) };
        let account = self.directory.account(AccountId(id)).ok_or_else(unknown)?;
        let is_user = matches!(account.kind, AccountKind::User(_)) && id != viewer.id();
        let is_listed = is_user && self.find_principal(viewer, id).is_some();
        let is_member = |access| self.proxies(views, access).contains(&account.id);
        (is_listed || ProxyAccess::ALL.into_iter().any(is_member))
            .then_some(account.id)
            .ok_or_else(unknown)
    }

    /// Returns the update that gives a user this access to all calendars, or none.
    fn proxy_update(
        &self,
        viewer: &Viewer,
        views: &[CollectionView],
        user: AccountId,
        access: Option<ProxyAccess>,
    ) -> Result<AccessUpdate<'_>, AccessError> {
        let mut update = AccessUpdate::new(&self.directory, viewer.account.id, user);
        for view in views.iter().filter(|view| view.folder.purpose == FolderUse::Calendar) {
            update.share(view.folder.id.0, access.map(share_access))?;
        }
        if access == Some(ProxyAccess::Write) {
            update.add_delegate(None)?;
        } else if self.proxies(views, ProxyAccess::Write).contains(&user) {
            update.remove_delegate()?;
        }
        Ok(update)
    }
}

fn share_access(access: ProxyAccess) -> ShareAccess {
    match access {
        ProxyAccess::Read => ShareAccess::Read,
        ProxyAccess::Write => ShareAccess::Write,
    }
}
