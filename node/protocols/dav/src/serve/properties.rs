//! Computes the properties of each resource.

use std::borrow::Cow;

use posthouse_directory::{Access, AccountId};
use posthouse_groupware::MAX_SIZE;
use posthouse_store::{BodyHash, FolderUse, Object, ObjectId, ObjectKind, Property};

use super::{
    Context,
    company::{self, CompanyCard},
    people::Somebody,
    place::{Addressed, Place},
    viewer::Viewer,
};
use crate::codec::{
    Ace, Answer, Home, Name, Path, Propfind, Sharee, Shelf, Value, http_date,
    name::{Known, cal, card, cs, dav},
};

/// A resource whose properties can be requested.
pub(super) enum Resource<'a> {
    Root,
    Principals,
    Principal(&'a Somebody),
    Home(Home),
    Inbox,
    Outbox,
    Folder(&'a Place),
    Object(&'a Place, &'a Object),
    Company(&'a str),
    CompanyCard(&'a CompanyCard),
}

/// The properties that `allprop` returns: the common ones of RFC 4918 and of calendars.
const USUAL: &[Known] = &[
    dav::DISPLAY_NAME,
    dav::RESOURCE_TYPE,
    dav::GET_ETAG,
    dav::GET_CONTENT_TYPE,
    dav::GET_CONTENT_LENGTH,
    dav::GET_LAST_MODIFIED,
    dav::SYNC_TOKEN,
    cs::GET_CTAG,
    cal::SUPPORTED_CALENDAR_COMPONENT_SET,
];

/// Returns the ETag of an object, which normally depends on its content rather than its
/// modification time.
pub(super) fn tag(place: &Place, object: &Object) -> String {
    match place.veil {
        // A content hash would let a viewer with free/busy access confirm guesses about the
        // content.
        Some(_) => format!("\"{}{}\"", object.row.modseq, place.mark()),
        None => tag_of(place, object.body),
    }
}

/// Returns the ETag for a content hash.
pub(super) fn tag_of(place: &Place, body: BodyHash) -> String {
    let hash: String = body.0.iter().take(16).map(|byte| format!("{byte:02x}")).collect();
    format!("\"{hash}{}\"", place.mark())
}

pub(super) fn schedule_tag(object: &Object) -> String {
    schedule_tag_of(object.row.id, object.row.schedule)
}

pub(super) fn schedule_tag_of(id: ObjectId, schedule: u64) -> String {
    format!("\"{}-{schedule}\"", id.0)
}

pub(super) fn content_type(kind: ObjectKind) -> &'static str {
    match kind {
        ObjectKind::Event => "text/calendar; charset=utf-8; component=VEVENT",
        ObjectKind::Task => "text/calendar; charset=utf-8; component=VTODO",
        ObjectKind::Note => "text/calendar; charset=utf-8; component=VJOURNAL",
        ObjectKind::Contact | ObjectKind::Group => "text/vcard; charset=utf-8",
    }
}

fn hrefs(paths: &[Path]) -> Value<'static> {
    Value::Hrefs(paths.iter().map(ToString::to_string).collect())
}

fn mailto(addresses: &[String]) -> Vec<String> {
    addresses.iter().map(|address| format!("mailto:{address}")).collect()
}

impl Context {
    /// Returns the value or error status of each requested property of a resource.
    pub(super) fn answers<'a>(
        &self,
        viewer: &Viewer,
        resource: &Resource<'a>,
        wanted: &'a Propfind,
    ) -> Vec<Answer<'a>> {
        let one =
            |name: &'a Name| (name.parts(), self.value(viewer, resource, name.parts()).ok_or(404));
        match wanted {
            Propfind::Properties(names) => names.iter().map(one).collect(),
            Propfind::All(more) => {
                let usual = USUAL
                    .iter()
                    .filter_map(|name| Some((*name, Ok(self.value(viewer, resource, *name)?))));
                usual.chain(more.iter().map(one)).collect()
            }
            Propfind::Names => {
                let there =
                    USUAL.iter().filter(|name| self.value(viewer, resource, **name).is_some());
                there.map(|name| (*name, Ok(Value::Empty))).collect()
            }
        }
    }

    fn value<'a>(
        &self,
        viewer: &Viewer,
        resource: &Resource<'a>,
        name: (&str, &str),
    ) -> Option<Value<'a>> {
        // These properties are common to all resources.
        match name {
            dav::CURRENT_USER_PRINCIPAL => return Some(hrefs(&[Path::Principal(viewer.id())])),
            dav::PRINCIPAL_COLLECTION_SET => return Some(hrefs(&[Path::Principals])),
            dav::SUPPORTED_PRIVILEGE_SET => return Some(Value::AllPrivileges),
            dav::CURRENT_USER_PRIVILEGE_SET => {
                return Some(Value::Privileges(privileges(resource)));
            }
            dav::OWNER => return Some(Value::Hrefs(vec![owner(viewer, resource)])),
            dav::QUOTA_USED_BYTES | dav::QUOTA_AVAILABLE_BYTES => {
                // The quota usage of other users' mailboxes is not disclosed.
                let is_own = matches!(
                    resource,
                    Resource::Home(_) | Resource::Folder(Place { access: None, .. })
                );
                let (used, most) = viewer.quota.filter(|_| is_own)?;
                let bytes =
                    if name == dav::QUOTA_USED_BYTES { used } else { most?.saturating_sub(used) };
                return Some(bytes.to_string().into());
            }
            _ => {}
        }
        match resource {
            Resource::Root | Resource::Principals => match name {
                dav::RESOURCE_TYPE => Some(Value::Names(vec![dav::COLLECTION])),
                // Some clients start principal discovery with this property.
                dav::PRINCIPAL_URL => Some(hrefs(&[Path::Principal(viewer.id())])),
                dav::SUPPORTED_REPORT_SET => Some(Value::Reports(vec![
                    dav::PRINCIPAL_PROPERTY_SEARCH,
                    dav::PRINCIPAL_SEARCH_PROPERTY_SET,
                    dav::PRINCIPAL_MATCH,
                    dav::EXPAND_PROPERTY,
                ])),
                _ => None,
            },
            Resource::Principal(who) => principal(viewer, who, name),
            Resource::Home(home) => match name {
                dav::RESOURCE_TYPE => Some(Value::Names(vec![dav::COLLECTION])),
                dav::SUPPORTED_REPORT_SET => Some(Value::Reports(vec![dav::EXPAND_PROPERTY])),
                dav::DISPLAY_NAME => Some(viewer.account.name.clone().into()),
                cal::SUPPORTED_CALENDAR_COMPONENT_SETS if home.shelf == Shelf::Calendars => None,
                _ => None,
            },
            Resource::Inbox => match name {
                dav::RESOURCE_TYPE => {
                    Some(Value::Names(vec![dav::COLLECTION, cal::SCHEDULE_INBOX]))
                }
                dav::DISPLAY_NAME => Some("Inbox".into()),
                cal::SCHEDULE_DEFAULT_CALENDAR_URL => {
                    let home = viewer.home(Shelf::Calendars);
                    Some(hrefs(&[Path::Collection(home, "calendar".to_owned())]))
                }
                // The inbox is always empty, because invitations are added directly to the
                // calendar.
                dav::SYNC_TOKEN | cs::GET_CTAG => Some("urn:posthouse:inbox:0".into()),
                dav::SUPPORTED_REPORT_SET => Some(Value::Reports(vec![
                    cal::CALENDAR_QUERY,
                    cal::CALENDAR_MULTIGET,
                    dav::SYNC_COLLECTION,
                ])),
                _ => None,
            },
            Resource::Outbox => match name {
                dav::RESOURCE_TYPE => {
                    Some(Value::Names(vec![dav::COLLECTION, cal::SCHEDULE_OUTBOX]))
                }
                dav::DISPLAY_NAME => Some("Outbox".into()),
                _ => None,
            },
            Resource::Folder(place) => self.of_folder(viewer, place, name),
            Resource::Object(place, object) => match name {
                dav::RESOURCE_TYPE => Some(Value::Empty),
                dav::GET_ETAG => Some(tag(place, object).into()),
                dav::GET_CONTENT_TYPE => Some(content_type(object.row.facts.kind).into()),
                dav::GET_CONTENT_LENGTH if place.access.is_none() => {
                    Some(object.size.to_string().into())
                }
                dav::GET_LAST_MODIFIED => Some(http_date(seconds(object)).into()),
                cal::SCHEDULE_TAG if place.shelf() == Shelf::Calendars => {
                    Some(schedule_tag(object).into())
                }
                _ => None,
            },
            Resource::Company(token) => match name {
                dav::RESOURCE_TYPE => Some(Value::Names(vec![dav::COLLECTION, card::ADDRESSBOOK])),
                dav::DISPLAY_NAME => Some(company::NAME.into()),
                dav::SYNC_TOKEN | cs::GET_CTAG => Some((*token).to_owned().into()),
                dav::SUPPORTED_REPORT_SET => Some(reports(Shelf::Cards)),
                card::SUPPORTED_ADDRESS_DATA => Some(CARDS),
                _ => None,
            },
            Resource::CompanyCard(one) => match name {
                dav::RESOURCE_TYPE => Some(Value::Empty),
                dav::GET_ETAG => Some(one.tag().into()),
                dav::GET_CONTENT_TYPE => Some(content_type(ObjectKind::Contact).into()),
                dav::GET_CONTENT_LENGTH => Some(one.text.len().to_string().into()),
                dav::GET_LAST_MODIFIED => Some(http_date(one.changed).into()),
                _ => None,
            },
        }
    }

    fn of_folder<'a>(
        &self,
        viewer: &Viewer,
        place: &'a Place,
        name: (&str, &str),
    ) -> Option<Value<'a>> {
        let is_calendar = place.shelf() == Shelf::Calendars;
        Some(match name {
            dav::RESOURCE_TYPE => {
                let mut kinds = vec![dav::COLLECTION];
                kinds.push(if is_calendar { cal::CALENDAR } else { card::ADDRESSBOOK });
                match place.access {
                    Some(_) => kinds.push(cs::SHARED),
                    None if self.directory.share(place.owner, place.folder.id.0).is_empty() => {}
                    None => kinds.push(cs::SHARED_OWNER),
                }
                Value::Names(kinds)
            }
            dav::DISPLAY_NAME => {
                let own = place.folder.property(Property::NAME).unwrap_or(&place.slug);
                match place.access {
                    // The owner's name is appended, unless the viewer has renamed the folder.
                    Some(_) if !has_own(place, Property::NAME) => {
                        match self.directory.account(place.owner).filter(|one| !one.is_public()) {
                            Some(owner) => format!("{own} ({})", owner.shown_name()).into(),
                            None => own.into(),
                        }
                    }
                    _ => own.into(),
                }
            }
            dav::SYNC_TOKEN | cs::GET_CTAG => place.token().into(),
            dav::SUPPORTED_REPORT_SET => reports(place.shelf()),
            cal::SUPPORTED_CALENDAR_COMPONENT_SET if is_calendar => {
                Value::Components(place.components().into_iter().map(Cow::Owned).collect())
            }
            cal::SUPPORTED_CALENDAR_DATA if is_calendar => {
                Value::Formats(cal::CALENDAR_DATA, &[("text/calendar", "2.0")])
            }
            cal::SUPPORTED_COLLATION_SET | card::SUPPORTED_COLLATION_SET => {
                let all = ["i;ascii-casemap", "i;octet", "i;unicode-casemap"];
                Value::Texts(supported_collation(is_calendar), all.map(str::to_owned).to_vec())
            }
            cal::MAX_RESOURCE_SIZE | card::MAX_RESOURCE_SIZE => MAX_SIZE.to_string().into(),
            cal::SCHEDULE_CALENDAR_TRANSP if is_calendar => {
                let stored = place
                    .folder
                    .property("{urn:ietf:params:xml:ns:caldav}schedule-calendar-transp");
                match stored {
                    Some(xml) => Value::Raw(xml.into()),
                    // Tasks, notes and shared calendars do not count as the viewer's busy time.
                    None if place.folder.purpose != FolderUse::Calendar
                        || place.access.is_some() =>
                    {
                        Value::Names(vec![cal::TRANSPARENT])
                    }
                    None => Value::Names(vec![cal::OPAQUE]),
                }
            }
            card::SUPPORTED_ADDRESS_DATA if !is_calendar => CARDS,
            dav::RESOURCE_ID => {
                Value::Hrefs(vec![format!("urn:posthouse:folder:{}", place.folder.id.0)])
            }
            cs::ALLOWED_SHARING_MODES if place.access.is_none_or(|own| own == Access::Own) => {
                Value::Names(vec![cs::CAN_BE_SHARED])
            }
            cs::INVITE => Value::Sharees(self.sharees(place)),
            dav::ACL => Value::Acl(vec![Ace {
                who: viewer.principal(),
                privileges: privileges(&Resource::Folder(place)),
                protected: true,
            }]),
            other => {
                let stored = place.folder.property(&Name::new(other.0, other.1).to_string())?;
                Value::Raw(stored.into())
            }
        })
    }

    fn sharees(&self, place: &Place) -> Vec<Sharee> {
        let one = |id: AccountId, access: Option<Access>| {
            // A share with a domain or with all users has no address that a client could display.
            let account = self.directory.account(id).filter(|one| !one.is_public())?;
            let address = self.directory.address_of(&account)?;
            let access = access.map(|access| match access {
                Access::Busy | Access::Read => crate::codec::Access::Read,
                Access::Write | Access::Own => crate::codec::Access::Write,
            });
            let name = account.display_name.clone();
            Some(Sharee { who: format!("mailto:{address}"), name, access, accepted: Some(true) })
        };
        let mut share = self.directory.share(place.owner, place.folder.id.0);
        if place.need(Access::Own).is_err() {
            share.retain(|share| share.who.0 == place.viewer);
        }
        let others = share.into_iter().filter_map(|share| one(share.who, Some(share.access)));
        one(place.owner, None).into_iter().chain(others).collect()
    }
}

const CARDS: Value<'static> = Value::Formats(
    ("urn:ietf:params:xml:ns:carddav", "address-data-type"),
    &[("text/vcard", "3.0"), ("text/vcard", "4.0")],
);

fn supported_collation(is_calendar: bool) -> Known {
    let space = if is_calendar { crate::codec::name::CALDAV } else { crate::codec::name::CARDDAV };
    (space, "supported-collation")
}

fn has_own(place: &Place, name: &str) -> bool {
    place.folder.properties.iter().any(|one| one.name == name && one.viewer.is_some())
}

pub(super) fn seconds(object: &Object) -> i64 {
    i64::try_from(object.changed.0 / 1000).unwrap_or(0)
}

fn reports(shelf: Shelf) -> Value<'static> {
    let own: &[Known] = match shelf {
        Shelf::Calendars => &[cal::CALENDAR_QUERY, cal::CALENDAR_MULTIGET, cal::FREE_BUSY_QUERY],
        Shelf::Cards => &[card::ADDRESSBOOK_QUERY, card::ADDRESSBOOK_MULTIGET],
    };
    let all = own.iter().copied().chain([dav::SYNC_COLLECTION, dav::EXPAND_PROPERTY]);
    Value::Reports(all.collect())
}

fn owner(viewer: &Viewer, resource: &Resource<'_>) -> String {
    match resource {
        Resource::Folder(place) | Resource::Object(place, _) => {
            Path::Principal(place.owner.0).to_string()
        }
        Resource::Principal(who) => Path::Principal(who.id).to_string(),
        _ => viewer.principal(),
    }
}

fn privileges(resource: &Resource<'_>) -> Vec<Known> {
    let mut all = vec![dav::READ, dav::READ_CURRENT_USER_PRIVILEGE_SET];
    let access = match resource {
        Resource::Folder(place) | Resource::Object(place, _) => {
            all.push(cal::READ_FREE_BUSY);
            let access = place.access.unwrap_or(Access::Own);
            if place.may_send && place.access >= Some(Access::Write) {
                all.push(cal::SCHEDULE_SEND);
            }
            match resource {
                Resource::Object(_, object) if place.may_change(object).is_err() => {
                    access.min(Access::Read)
                }
                _ => access,
            }
        }
        Resource::Home(_) => Access::Write,
        Resource::Inbox => {
            all.extend([
                cal::SCHEDULE_DELIVER,
                cal::SCHEDULE_DELIVER_INVITE,
                cal::SCHEDULE_DELIVER_REPLY,
                cal::SCHEDULE_QUERY_FREEBUSY,
            ]);
            Access::Read
        }
        Resource::Outbox => {
            all.extend([
                cal::SCHEDULE_SEND,
                cal::SCHEDULE_SEND_INVITE,
                cal::SCHEDULE_SEND_REPLY,
                cal::SCHEDULE_SEND_FREEBUSY,
            ]);
            Access::Read
        }
        _ => Access::Read,
    };
    if access == Access::Busy {
        all.retain(|one| *one != dav::READ);
    }
    if access >= Access::Write {
        all.extend([dav::WRITE_CONTENT, dav::BIND, dav::UNBIND]);
    }
    if access == Access::Own {
        all.extend([dav::WRITE, dav::WRITE_PROPERTIES, dav::READ_ACL, dav::WRITE_ACL]);
    }
    all
}

fn principal<'a>(viewer: &Viewer, who: &Somebody, name: (&str, &str)) -> Option<Value<'a>> {
    let is_me = who.id == viewer.id();
    Some(match name {
        dav::RESOURCE_TYPE => Value::Names(vec![dav::COLLECTION, dav::PRINCIPAL]),
        dav::DISPLAY_NAME => who.name.clone().into(),
        dav::PRINCIPAL_URL => hrefs(&[Path::Principal(who.id)]),
        dav::RESOURCE_ID => Value::Hrefs(vec![format!("urn:uuid:{}", who.id)]),
        dav::GROUP_MEMBERSHIP | dav::GROUP_MEMBER_SET => Value::Hrefs(Vec::new()),
        cal::CALENDAR_USER_ADDRESS_SET => {
            let mut all = mailto(&who.addresses);
            all.push(Path::Principal(who.id).to_string());
            all.push(format!("urn:uuid:{}", who.id));
            Value::Hrefs(all)
        }
        cal::CALENDAR_USER_TYPE => who.kind.into(),
        cs::EMAIL_ADDRESS_SET => Value::Texts(cs::EMAIL_ADDRESS, who.addresses.clone()),
        // Other users' homes are inaccessible, but clients that search for principals skip those
        // without a home.
        cal::CALENDAR_HOME_SET => {
            hrefs(&[Path::Home(Home { shelf: Shelf::Calendars, owner: who.id })])
        }
        card::ADDRESSBOOK_HOME_SET if is_me => hrefs(&[Path::Home(viewer.home(Shelf::Cards))]),
        cal::SCHEDULE_INBOX_URL if is_me => hrefs(&[Path::Inbox(who.id)]),
        cal::SCHEDULE_OUTBOX_URL if is_me => hrefs(&[Path::Outbox(who.id)]),
        dav::SUPPORTED_REPORT_SET => Value::Reports(vec![
            dav::EXPAND_PROPERTY,
            dav::PRINCIPAL_PROPERTY_SEARCH,
            dav::PRINCIPAL_SEARCH_PROPERTY_SET,
            dav::PRINCIPAL_MATCH,
        ]),
        _ => return None,
    })
}
