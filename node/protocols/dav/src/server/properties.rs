//! Computes the properties of each resource.

use std::{borrow::Cow, collections::BTreeSet};

use posthouse_directory::{AccountId, ShareAccess};
use posthouse_groupware::MAX_SIZE;
use posthouse_store::{FolderUse, Object, ObjectKind, Property};

use super::{
    DavContext,
    address_list::{self, DirectoryCard},
    etag::{etag, schedule_tag},
    principals::Principal,
    proxies::{ProxyGroup, is_proxy_property, proxy_property},
    view::{CollectionView, DavCollection},
    viewer::Viewer,
    working_hours::is_availability,
};
use crate::codec::{
    Ace, DavPath, Home, HomeKind, PropertyResult, PropertyValue, Propfind, Sharee, XmlName,
    http_date,
    name::{CALDAV, CARDDAV, NameRef, StaticName, cal, card, cs, dav},
};

/// A resource whose properties can be requested.
pub(super) enum DavResource<'a> {
    Root,
    Principals,
    Principal(&'a Principal),
    ProxyGroup(&'a ProxyGroup),
    Home(Home),
    /// The scheduling inbox, with the calendar that receives invitations.
    Inbox(Option<&'a CollectionView>),
    Outbox,
    Folder(&'a CollectionView),
    Object(&'a CollectionView, &'a Object),
    AddressList(&'a str),
    AddressListCard(&'a DirectoryCard),
}

/// The live properties that `allprop` returns.
const ALLPROP_PROPERTIES: &[StaticName] = &[
    dav::DISPLAY_NAME,
    dav::RESOURCE_TYPE,
    dav::GET_ETAG,
    dav::GET_CONTENT_TYPE,
    dav::GET_CONTENT_LENGTH,
    dav::GET_LAST_MODIFIED,
    cs::GET_CTAG,
];
/// Further live properties that `propname` lists. RFC 6578 §4 and RFC 4791 §5.2.3 exclude them from
/// `allprop`.
const PROPNAME_PROPERTIES: &[StaticName] =
    &[dav::SYNC_TOKEN, cal::SUPPORTED_CALENDAR_COMPONENT_SET];

/// Returns the names of the properties that clients have stored on a resource. A viewer with
/// free/busy access cannot list them.
fn stored_property_names<'a>(
    resource: &DavResource<'a>,
) -> impl Iterator<Item = NameRef<'a>> + use<'a> {
    let stored: &'a [Property] = match *resource {
        DavResource::Folder(view) if view.masking_key.is_none() => &view.folder.properties,
        _ => &[],
    };
    stored.iter().filter_map(|one| one.name.strip_prefix('{')?.rsplit_once('}'))
}

pub(super) fn content_type(kind: ObjectKind) -> &'static str {
    match kind {
        ObjectKind::Event => "text/calendar; charset=utf-8; component=VEVENT",
        ObjectKind::Task => "text/calendar; charset=utf-8; component=VTODO",
        ObjectKind::Note => "text/calendar; charset=utf-8; component=VJOURNAL",
        ObjectKind::Contact | ObjectKind::Group => "text/vcard; charset=utf-8",
    }
}

fn hrefs(paths: &[DavPath]) -> PropertyValue<'static> {
    PropertyValue::Hrefs(paths.iter().map(ToString::to_string).collect())
}

fn mailto(addresses: &[String]) -> Vec<String> {
    addresses.iter().map(|address| format!("mailto:{address}")).collect()
}

impl DavContext {
    /// Returns the value or error status of each requested property of a resource.
    pub(super) fn property_results<'a>(
        &self,
        viewer: &Viewer,
        resource: &DavResource<'a>,
        requested: &'a Propfind,
    ) -> Vec<PropertyResult<'a>> {
        let result =
            |name: NameRef<'a>| (name, self.property_value(viewer, resource, name).ok_or(404));
        let existing = |names: BTreeSet<NameRef<'a>>| {
            names.into_iter().map(result).filter(|(_, value)| value.is_ok())
        };
        let mut names: BTreeSet<NameRef<'a>> = BTreeSet::new();
        match requested {
            Propfind::Properties(listed) => {
                listed.iter().map(|name| result(name.parts())).collect()
            }
            Propfind::All(included) => {
                names.extend(ALLPROP_PROPERTIES.iter().copied());
                // RFC 4791 §5.2 and RFC 6352 §6.2 exclude their properties from `allprop`.
                let stored = stored_property_names(resource);
                names.extend(stored.filter(|name| ![CALDAV, CARDDAV].contains(&name.0)));
                names.retain(|name| included.iter().all(|other| other.parts() != *name));
                existing(names).chain(included.iter().map(|name| result(name.parts()))).collect()
            }
            Propfind::Names => {
                names.extend(ALLPROP_PROPERTIES.iter().chain(PROPNAME_PROPERTIES).copied());
                names.extend(stored_property_names(resource));
                existing(names).map(|(name, _)| (name, Ok(PropertyValue::Empty))).collect()
            }
        }
    }

    pub(super) fn property_value<'a>(
        &self,
        viewer: &Viewer,
        resource: &DavResource<'a>,
        name: (&str, &str),
    ) -> Option<PropertyValue<'a>> {
        match name {
            dav::CURRENT_USER_PRINCIPAL => Some(hrefs(&[DavPath::Principal(viewer.id())])),
            dav::PRINCIPAL_COLLECTION_SET => Some(hrefs(&[DavPath::Principals])),
            dav::SUPPORTED_PRIVILEGE_SET => Some(PropertyValue::AllPrivileges),
            dav::CURRENT_USER_PRIVILEGE_SET => {
                Some(PropertyValue::Privileges(privileges(viewer, resource)))
            }
            dav::OWNER => Some(PropertyValue::Hrefs(vec![owner_href(viewer, resource)])),
            dav::QUOTA_USED_BYTES | dav::QUOTA_AVAILABLE_BYTES => {
                // The quota usage of other users' mailboxes is not disclosed.
                let is_own = match resource {
                    DavResource::Home(home) => home.owner == viewer.id(),
                    DavResource::Folder(view) => view.access.is_none(),
                    _ => false,
                };
                let (used, limit) = viewer.quota.filter(|_| is_own)?;
                let bytes =
                    if name == dav::QUOTA_USED_BYTES { used } else { limit?.saturating_sub(used) };
                Some(bytes.to_string().into())
            }
            _ => self.resource_property(viewer, resource, name),
        }
    }

    /// Returns a property that only some kinds of resource have.
    fn resource_property<'a>(
        &self,
        viewer: &Viewer,
        resource: &DavResource<'a>,
        name: (&str, &str),
    ) -> Option<PropertyValue<'a>> {
        match resource {
            DavResource::Root | DavResource::Principals => match name {
                dav::RESOURCE_TYPE => Some(PropertyValue::Names(vec![dav::COLLECTION])),
                // Some clients start principal discovery with this property.
                dav::PRINCIPAL_URL => Some(hrefs(&[DavPath::Principal(viewer.id())])),
                dav::SUPPORTED_REPORT_SET => Some(PropertyValue::Reports(vec![
                    dav::PRINCIPAL_PROPERTY_SEARCH,
                    dav::PRINCIPAL_SEARCH_PROPERTY_SET,
                    dav::PRINCIPAL_MATCH,
                    dav::EXPAND_PROPERTY,
                ])),
                _ => None,
            },
            DavResource::Principal(principal) => self.principal_property(viewer, principal, name),
            DavResource::ProxyGroup(group) => group.property(name),
            DavResource::Home(home) => match name {
                dav::RESOURCE_TYPE => Some(PropertyValue::Names(vec![dav::COLLECTION])),
                dav::SUPPORTED_REPORT_SET => {
                    Some(PropertyValue::Reports(vec![dav::EXPAND_PROPERTY]))
                }
                dav::DISPLAY_NAME => {
                    Some(self.directory.account(AccountId(home.owner))?.name.clone().into())
                }
                cal::SUPPORTED_CALENDAR_COMPONENT_SETS if home.kind == HomeKind::Calendars => None,
                _ => None,
            },
            DavResource::Inbox(_) if is_availability(name) => {
                viewer.availability.clone().map(PropertyValue::from)
            }
            DavResource::Inbox(default_calendar) => inbox_property(*default_calendar, name),
            DavResource::Outbox => match name {
                dav::RESOURCE_TYPE => {
                    Some(PropertyValue::Names(vec![dav::COLLECTION, cal::SCHEDULE_OUTBOX]))
                }
                dav::DISPLAY_NAME => Some("Outbox".into()),
                _ => None,
            },
            DavResource::Folder(view) => self.folder_property(viewer, view, name),
            DavResource::Object(view, object) => object_property(view, object, name),
            DavResource::AddressList(token) => match name {
                dav::RESOURCE_TYPE => {
                    Some(PropertyValue::Names(vec![dav::COLLECTION, card::ADDRESSBOOK]))
                }
                dav::DISPLAY_NAME => Some(address_list::NAME.into()),
                dav::SYNC_TOKEN | cs::GET_CTAG => Some((*token).to_owned().into()),
                dav::SUPPORTED_REPORT_SET => Some(supported_reports(HomeKind::AddressBooks)),
                card::SUPPORTED_ADDRESS_DATA => Some(SUPPORTED_CARD_FORMATS),
                _ => None,
            },
            DavResource::AddressListCard(one) => match name {
                dav::RESOURCE_TYPE => Some(PropertyValue::Empty),
                dav::SUPPORTED_REPORT_SET => {
                    Some(PropertyValue::Reports(object_reports(HomeKind::AddressBooks)))
                }
                dav::GET_ETAG => Some(one.etag().into()),
                dav::GET_CONTENT_TYPE => Some(content_type(ObjectKind::Contact).into()),
                // The length is optional, and unknown until the certificates are read.
                dav::GET_CONTENT_LENGTH if !one.has_certificates() => {
                    Some(one.text.len().to_string().into())
                }
                dav::GET_LAST_MODIFIED => Some(http_date(one.modified).into()),
                _ => None,
            },
        }
    }

    /// Adds the properties that concern proxies to those of [`principal_property`].
    fn principal_property<'a>(
        &self,
        viewer: &Viewer,
        principal: &Principal,
        name: (&str, &str),
    ) -> Option<PropertyValue<'a>> {
        let is_viewer = principal.id == viewer.id();
        let has_box =
            || is_viewer || self.directory.acts_for(viewer.account.id, AccountId(principal.id));
        match name {
            cal::SCHEDULE_INBOX_URL if has_box() => Some(hrefs(&[DavPath::Inbox(principal.id)])),
            cal::SCHEDULE_OUTBOX_URL if has_box() => Some(hrefs(&[DavPath::Outbox(principal.id)])),
            _ => match &viewer.proxy_for {
                Some(all) if is_viewer && is_proxy_property(name) => {
                    Some(proxy_property(all, name))
                }
                _ => principal_property(viewer, principal, name),
            },
        }
    }

    fn folder_property<'a>(
        &self,
        viewer: &Viewer,
        view: &'a CollectionView,
        name: (&str, &str),
    ) -> Option<PropertyValue<'a>> {
        let is_calendar = view.home_kind() == HomeKind::Calendars;
        Some(match name {
            dav::RESOURCE_TYPE => self.folder_resource_type(view),
            dav::DISPLAY_NAME => self.folder_display_name(view),
            dav::SYNC_TOKEN | cs::GET_CTAG => view.sync_token().into(),
            dav::SUPPORTED_REPORT_SET => supported_reports(view.home_kind()),
            cal::SUPPORTED_CALENDAR_COMPONENT_SET if is_calendar => {
                PropertyValue::Components(view.components().into_iter().map(Cow::Owned).collect())
            }
            cal::SUPPORTED_CALENDAR_DATA if is_calendar => {
                PropertyValue::Formats(cal::CALENDAR_DATA, &[("text/calendar", "2.0")])
            }
            cal::SUPPORTED_COLLATION_SET | card::SUPPORTED_COLLATION_SET => {
                let all = ["i;ascii-casemap", "i;octet", "i;unicode-casemap"];
                PropertyValue::Texts(
                    supported_collation(is_calendar),
                    all.map(str::to_owned).to_vec(),
                )
            }
            cal::MAX_RESOURCE_SIZE | card::MAX_RESOURCE_SIZE => MAX_SIZE.to_string().into(),
            cal::SCHEDULE_CALENDAR_TRANSP if is_calendar => {
                let stored =
                    view.folder.property("{urn:ietf:params:xml:ns:caldav}schedule-calendar-transp");
                match stored {
                    _ if view.folder.is_managed() => PropertyValue::Names(vec![cal::TRANSPARENT]),
                    Some(xml) => PropertyValue::Raw(xml.into()),
                    // Tasks, notes and shared calendars do not count as the viewer's busy time.
                    None if view.folder.purpose != FolderUse::Calendar || view.access.is_some() => {
                        PropertyValue::Names(vec![cal::TRANSPARENT])
                    }
                    None => PropertyValue::Names(vec![cal::OPAQUE]),
                }
            }
            card::SUPPORTED_ADDRESS_DATA if !is_calendar => SUPPORTED_CARD_FORMATS,
            dav::RESOURCE_ID => {
                PropertyValue::Hrefs(vec![format!("urn:posthouse:folder:{}", view.folder.id.0)])
            }
            cs::ALLOWED_SHARING_MODES if view.access.is_none_or(|own| own == ShareAccess::Own) => {
                PropertyValue::Names(vec![cs::CAN_BE_SHARED])
            }
            cs::INVITE => PropertyValue::Sharees(self.sharees(view)),
            dav::ACL => PropertyValue::Acl(vec![Ace {
                principal: viewer.principal(),
                privileges: privileges(viewer, &DavResource::Folder(view)),
                protected: true,
            }]),
            other => {
                let stored = view.folder.property(&XmlName::new(other.0, other.1).to_string())?;
                PropertyValue::Raw(stored.into())
            }
        })
    }

    fn folder_resource_type(&self, view: &CollectionView) -> PropertyValue<'static> {
        let is_calendar = view.home_kind() == HomeKind::Calendars;
        let mut kinds = vec![dav::COLLECTION];
        kinds.push(if is_calendar { cal::CALENDAR } else { card::ADDRESSBOOK });
        match view.access {
            Some(_) => kinds.extend(view.is_mounted().then_some(cs::SHARED)),
            None if self.directory.folder_shares(view.owner, view.folder.id.0).is_empty() => {}
            None => kinds.push(cs::SHARED_OWNER),
        }
        PropertyValue::Names(kinds)
    }

    fn folder_display_name<'a>(&self, view: &'a CollectionView) -> PropertyValue<'a> {
        let own = view.folder.property(Property::NAME).unwrap_or(&view.slug);
        match view.access {
            // The owner's name is appended, unless the viewer has renamed the folder.
            Some(_) if view.is_mounted() && !has_per_user_value(view, Property::NAME) => {
                match self.directory.account(view.owner).filter(|one| !one.is_public()) {
                    Some(owner) => format!("{own} ({})", owner.display_name_or_login()).into(),
                    None => own.into(),
                }
            }
            _ => own.into(),
        }
    }

    fn sharees(&self, view: &CollectionView) -> Vec<Sharee> {
        let one = |id: AccountId, access: Option<ShareAccess>| {
            // A share with a domain or with all users has no address that a client could display.
            let account = self.directory.account(id).filter(|one| !one.is_public())?;
            let address = self.directory.address_of(&account)?;
            let access = access.map(|access| match access {
                ShareAccess::Busy | ShareAccess::Read => crate::codec::ShareAccess::Read,
                ShareAccess::Write | ShareAccess::Own => crate::codec::ShareAccess::Write,
            });
            let name = account.display_name.clone();
            Some(Sharee { href: format!("mailto:{address}"), name, access, accepted: Some(true) })
        };
        let mut share = self.directory.folder_shares(view.owner, view.folder.id.0);
        if view.require(ShareAccess::Own).is_err() {
            share.retain(|share| share.grantee.0 == view.viewer);
        }
        let others = share.into_iter().filter_map(|share| one(share.grantee, Some(share.access)));
        one(view.owner, None).into_iter().chain(others).collect()
    }
}

const SUPPORTED_CARD_FORMATS: PropertyValue<'static> = PropertyValue::Formats(
    ("urn:ietf:params:xml:ns:carddav", "address-data-type"),
    &[("text/vcard", "3.0"), ("text/vcard", "4.0")],
);

fn supported_collation(is_calendar: bool) -> StaticName {
    (if is_calendar { CALDAV } else { CARDDAV }, "supported-collation")
}

fn has_per_user_value(view: &CollectionView, name: &str) -> bool {
    view.folder.properties.iter().any(|one| one.name == name && one.viewer.is_some())
}

pub(super) fn modified_seconds(object: &Object) -> i64 {
    i64::try_from(object.changed.0 / 1000).unwrap_or(0)
}

/// Returns the reports that apply to a single object.
fn object_reports(kind: HomeKind) -> Vec<StaticName> {
    let (query, multiget) = match kind {
        HomeKind::Calendars => (cal::CALENDAR_QUERY, cal::CALENDAR_MULTIGET),
        HomeKind::AddressBooks => (card::ADDRESSBOOK_QUERY, card::ADDRESSBOOK_MULTIGET),
    };
    vec![query, multiget, dav::EXPAND_PROPERTY]
}

/// Returns the reports that apply to a collection.
fn supported_reports(kind: HomeKind) -> PropertyValue<'static> {
    let mut all = object_reports(kind);
    all.extend((kind == HomeKind::Calendars).then_some(cal::FREE_BUSY_QUERY));
    all.push(dav::SYNC_COLLECTION);
    PropertyValue::Reports(all)
}

fn owner_href(viewer: &Viewer, resource: &DavResource<'_>) -> String {
    match resource {
        DavResource::Folder(view) | DavResource::Object(view, _) => {
            DavPath::Principal(view.owner.0).to_string()
        }
        DavResource::Principal(principal) => DavPath::Principal(principal.id).to_string(),
        DavResource::ProxyGroup(ProxyGroup { owner, .. })
        | DavResource::Home(Home { owner, .. }) => DavPath::Principal(*owner).to_string(),
        _ => viewer.principal(),
    }
}

fn privileges(viewer: &Viewer, resource: &DavResource<'_>) -> Vec<StaticName> {
    let mut all = vec![dav::READ, dav::READ_CURRENT_USER_PRIVILEGE_SET];
    let access = match resource {
        DavResource::Folder(view) | DavResource::Object(view, _) => {
            all.push(cal::READ_FREE_BUSY);
            let access = view.access.unwrap_or(ShareAccess::Own);
            if view.folder.is_managed() {
                return managed_privileges(all, access, matches!(resource, DavResource::Folder(_)));
            }
            if view.may_send && view.access >= Some(ShareAccess::Write) {
                all.push(cal::SCHEDULE_SEND);
            }
            match resource {
                DavResource::Object(_, object) if view.require_modifiable(object).is_err() => {
                    access.min(ShareAccess::Read)
                }
                _ => access,
            }
        }
        DavResource::Home(home) if home.owner == viewer.id() => ShareAccess::Write,
        DavResource::ProxyGroup(group) if group.owner == viewer.id() => ShareAccess::Own,
        DavResource::Inbox(_) => {
            all.extend([
                cal::SCHEDULE_DELIVER,
                cal::SCHEDULE_DELIVER_INVITE,
                cal::SCHEDULE_DELIVER_REPLY,
                cal::SCHEDULE_QUERY_FREEBUSY,
            ]);
            ShareAccess::Read
        }
        DavResource::Outbox => {
            all.extend([
                cal::SCHEDULE_SEND,
                cal::SCHEDULE_SEND_INVITE,
                cal::SCHEDULE_SEND_REPLY,
                cal::SCHEDULE_SEND_FREEBUSY,
            ]);
            ShareAccess::Read
        }
        _ => ShareAccess::Read,
    };
    if access == ShareAccess::Busy {
        all.retain(|one| *one != dav::READ);
    }
    if access >= ShareAccess::Write {
        all.extend([dav::WRITE_CONTENT, dav::BIND, dav::UNBIND]);
    }
    if access == ShareAccess::Own {
        all.extend([dav::WRITE, dav::WRITE_PROPERTIES, dav::READ_ACL, dav::WRITE_ACL]);
    }
    all
}

/// Adjusts the read privileges for a managed calendar or one of its events. Clients treat
/// `DAV:write`, `DAV:write-content` and `DAV:bind` as permission to change events.
fn managed_privileges(
    mut all: Vec<StaticName>,
    access: ShareAccess,
    is_collection: bool,
) -> Vec<StaticName> {
    if access == ShareAccess::Busy {
        all.retain(|one| *one != dav::READ);
    }
    if access == ShareAccess::Own && is_collection {
        all.extend([dav::WRITE_PROPERTIES, dav::READ_ACL, dav::WRITE_ACL]);
    }
    all
}

fn inbox_property<'a>(
    default_calendar: Option<&CollectionView>,
    name: (&str, &str),
) -> Option<PropertyValue<'a>> {
    match name {
        dav::RESOURCE_TYPE => {
            Some(PropertyValue::Names(vec![dav::COLLECTION, cal::SCHEDULE_INBOX]))
        }
        dav::DISPLAY_NAME => Some("Inbox".into()),
        cal::SCHEDULE_DEFAULT_CALENDAR_URL => {
            Some(PropertyValue::Hrefs(vec![default_calendar?.href()]))
        }
        // The inbox is always empty, because invitations are added directly to the
        // calendar.
        dav::SYNC_TOKEN | cs::GET_CTAG => Some("urn:posthouse:inbox:0".into()),
        dav::SUPPORTED_REPORT_SET => Some(PropertyValue::Reports(vec![
            cal::CALENDAR_QUERY,
            cal::CALENDAR_MULTIGET,
            dav::SYNC_COLLECTION,
        ])),
        _ => None,
    }
}

fn object_property<'a>(
    view: &CollectionView,
    object: &Object,
    name: (&str, &str),
) -> Option<PropertyValue<'a>> {
    match name {
        dav::RESOURCE_TYPE => Some(PropertyValue::Empty),
        dav::SUPPORTED_REPORT_SET => Some(PropertyValue::Reports(object_reports(view.home_kind()))),
        dav::GET_ETAG => Some(etag(view, object).into()),
        dav::GET_CONTENT_TYPE => Some(content_type(object.row.facts.kind).into()),
        dav::GET_CONTENT_LENGTH if view.access.is_none() => Some(object.size.to_string().into()),
        dav::GET_LAST_MODIFIED => Some(http_date(modified_seconds(object)).into()),
        cal::SCHEDULE_TAG if view.home_kind() == HomeKind::Calendars => {
            Some(schedule_tag(view, object).into())
        }
        _ => None,
    }
}

fn principal_property<'a>(
    viewer: &Viewer,
    principal: &Principal,
    name: (&str, &str),
) -> Option<PropertyValue<'a>> {
    let is_viewer = principal.id == viewer.id();
    Some(match name {
        dav::RESOURCE_TYPE => PropertyValue::Names(vec![dav::COLLECTION, dav::PRINCIPAL]),
        dav::DISPLAY_NAME => principal.name.clone().into(),
        dav::PRINCIPAL_URL => hrefs(&[DavPath::Principal(principal.id)]),
        dav::RESOURCE_ID => PropertyValue::Hrefs(vec![format!("urn:uuid:{}", principal.id)]),
        dav::GROUP_MEMBERSHIP | dav::GROUP_MEMBER_SET => PropertyValue::Hrefs(Vec::new()),
        cal::CALENDAR_USER_ADDRESS_SET => {
            let mut all = mailto(&principal.addresses);
            all.push(DavPath::Principal(principal.id).to_string());
            all.push(format!("urn:uuid:{}", principal.id));
            PropertyValue::Addresses(all)
        }
        cal::CALENDAR_USER_TYPE => principal.kind.into(),
        cs::EMAIL_ADDRESS_SET => {
            PropertyValue::Texts(cs::EMAIL_ADDRESS, principal.addresses.clone())
        }
        // The calendar home is reported for every principal, although only proxies can open
        // that of another user, because clients skip search results that have no home.
        cal::CALENDAR_HOME_SET => {
            hrefs(&[DavPath::Home(Home { kind: HomeKind::Calendars, owner: principal.id })])
        }
        card::ADDRESSBOOK_HOME_SET if is_viewer => {
            hrefs(&[DavPath::Home(viewer.home(HomeKind::AddressBooks))])
        }
        dav::SUPPORTED_REPORT_SET => PropertyValue::Reports(vec![
            dav::EXPAND_PROPERTY,
            dav::PRINCIPAL_PROPERTY_SEARCH,
            dav::PRINCIPAL_SEARCH_PROPERTY_SET,
            dav::PRINCIPAL_MATCH,
        ]),
        _ => return None,
    })
}
