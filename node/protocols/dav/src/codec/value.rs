//! Property values and their XML serialisation.

use std::borrow::Cow;

use posthouse_mime::utc;

use super::multistatus::{PropertyResult, status_line, write_propstats};
use super::name::{CALDAV, CS, DAV, NameRef, StaticName, cal, dav};
use super::writer::XmlWriter;

#[derive(Clone, Debug, PartialEq)]
pub enum PropertyValue<'a> {
    /// An empty element. A PROPPATCH response also uses this value.
    Empty,
    Text(Cow<'a, str>),
    /// Encoded hrefs, as in `current-user-principal`, `calendar-home-set` and `owner`.
    Hrefs(Vec<String>),
    /// The hrefs of `calendar-user-address-set`. The first is marked as preferred, as iCloud does,
    /// so that a client does not choose an alias as the organizer.
    Addresses(Vec<String>),
    /// Empty elements, as in `resourcetype`, `schedule-calendar-transp` and
    /// `allowed-sharing-modes`.
    Names(Vec<StaticName>),
    /// The value of `current-user-privilege-set`.
    Privileges(Vec<StaticName>),
    /// The value of `supported-privilege-set`: all privileges that this server supports.
    AllPrivileges,
    /// The value of `supported-report-set`.
    Reports(Vec<StaticName>),
    /// The value of `supported-calendar-component-set`.
    Components(Vec<Cow<'a, str>>),
    /// Strings, each in its own element, as in `email-address-set` and `supported-collation-set`.
    Texts(StaticName, Vec<String>),
    /// Media types with versions, each in its own element, as in `supported-calendar-data` and
    /// `supported-address-data`.
    Formats(StaticName, &'static [(&'static str, &'static str)]),
    /// The value of `acl`.
    Acl(Vec<Ace>),
    /// The value of `CS:invite`: the owner, followed by the sharees.
    Sharees(Vec<Sharee>),
    /// Resources with their properties, for `expand-property`. A missing resource has none.
    Resources(Vec<(String, Option<Vec<PropertyResult<'a>>>)>),
    /// The whole property element, as serialised by [`super::Element::to_xml`].
    Raw(Cow<'a, str>),
}

/// An access control entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ace {
    /// The URL of the principal.
    pub principal: String,
    /// The granted privileges.
    pub privileges: Vec<StaticName>,
    /// Whether the entry cannot be removed.
    pub protected: bool,
}

/// A user who has access to a shared calendar.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sharee {
    /// A `mailto:` URI or a principal URL.
    pub href: String,
    /// The display name.
    pub name: String,
    /// The access level, or `None` for the owner.
    pub access: Option<super::ShareAccess>,
    /// Whether the sharee has accepted, or `None` if there is no response yet.
    pub accepted: Option<bool>,
}

impl<'a> From<&'a str> for PropertyValue<'a> {
    fn from(text: &'a str) -> Self {
        Self::Text(text.into())
    }
}

impl From<String> for PropertyValue<'_> {
    fn from(text: String) -> Self {
        Self::Text(text.into())
    }
}

impl PropertyValue<'_> {
    /// Writes a property with this value.
    pub(super) fn write(&self, writer: &mut XmlWriter, name: NameRef<'_>) {
        match self {
            Self::Empty => writer.empty(name),
            Self::Text(text) => writer.text(name, text),
            Self::Raw(xml) => writer.raw(xml),
            _ => writer.element(name, &[], |writer| self.write_children(writer)),
        }
    }

    fn write_children(&self, writer: &mut XmlWriter) {
        match self {
            Self::Empty | Self::Text(_) | Self::Raw(_) => {}
            Self::Hrefs(hrefs) => hrefs.iter().for_each(|href| writer.text((DAV, "href"), href)),
            Self::Addresses(hrefs) => {
                if let Some((first, others)) = hrefs.split_first() {
                    writer.text_with((DAV, "href"), &[("preferred", "1")], first);
                    others.iter().for_each(|href| writer.text((DAV, "href"), href));
                }
            }
            Self::Names(names) => names.iter().for_each(|name| writer.empty(*name)),
            Self::Privileges(names) => write_privileges(writer, names),
            Self::AllPrivileges => write_privilege_tree(writer, &PRIVILEGES),
            Self::Reports(names) => {
                for name in names {
                    writer.element((DAV, "supported-report"), &[], |writer| {
                        writer.element((DAV, "report"), &[], |writer| writer.empty(*name));
                    });
                }
            }
            Self::Components(names) => {
                names
                    .iter()
                    .for_each(|name| writer.empty_with((CALDAV, "comp"), &[("name", name)]));
            }
            Self::Texts(name, texts) => texts.iter().for_each(|text| writer.text(*name, text)),
            Self::Formats(name, formats) => {
                for (kind, version) in *formats {
                    writer.empty_with(*name, &[("content-type", kind), ("version", version)]);
                }
            }
            Self::Acl(entries) => entries.iter().for_each(|entry| write_ace(writer, entry)),
            Self::Sharees(all) => all.iter().for_each(|one| write_sharee(writer, one)),
            Self::Resources(resources) => {
                for (href, results) in resources {
                    writer.element((DAV, "response"), &[], |writer| {
                        writer.text((DAV, "href"), href);
                        match results {
                            Some(results) => write_propstats(writer, results, false),
                            None => writer.text((DAV, "status"), &status_line(404)),
                        }
                    });
                }
            }
        }
    }
}

/// Formats a time as `Thu, 01 Jan 2026 00:00:00 GMT`, for `getlastmodified` and HTTP headers.
pub fn http_date(seconds: i64) -> String {
    utc::format(seconds, "%a, %d %b %Y %T GMT").unwrap_or_default()
}

fn write_privileges(writer: &mut XmlWriter, names: &[StaticName]) {
    for name in names {
        writer.element((DAV, "privilege"), &[], |writer| writer.empty(*name));
    }
}

fn write_ace(writer: &mut XmlWriter, entry: &Ace) {
    writer.element((DAV, "ace"), &[], |writer| {
        writer.element((DAV, "principal"), &[], |writer| {
            writer.text((DAV, "href"), &entry.principal)
        });
        writer.element((DAV, "grant"), &[], |writer| write_privileges(writer, &entry.privileges));
        if entry.protected {
            writer.empty((DAV, "protected"));
        }
    });
}

fn write_sharee(writer: &mut XmlWriter, one: &Sharee) {
    let element = if one.access.is_some() { "user" } else { "organizer" };
    writer.element((CS, element), &[], |writer| {
        writer.text((DAV, "href"), &one.href);
        writer.text((CS, "common-name"), &one.name);
        let Some(access) = one.access else { return };
        writer.empty(match one.accepted {
            None => (CS, "invite-noresponse"),
            Some(true) => (CS, "invite-accepted"),
            Some(false) => (CS, "invite-declined"),
        });
        writer.element((CS, "access"), &[], |writer| {
            writer.empty(match access {
                super::ShareAccess::Read => (CS, "read"),
                super::ShareAccess::Write => (CS, "read-write"),
            });
        });
    });
}

/// A privilege, its description, and the privileges that it aggregates.
struct Privilege(StaticName, &'static str, &'static [Self]);

const PRIVILEGES: Privilege = Privilege(
    dav::ALL,
    "Everything",
    &[
        Privilege(
            dav::READ,
            "Read",
            &[
                Privilege(cal::READ_FREE_BUSY, "Read free/busy information", &[]),
                Privilege(dav::READ_CURRENT_USER_PRIVILEGE_SET, "Read own privileges", &[]),
            ],
        ),
        Privilege(
            dav::WRITE,
            "Write",
            &[
                Privilege(dav::WRITE_CONTENT, "Modify items", &[]),
                Privilege(dav::BIND, "Add items", &[]),
                Privilege(dav::UNBIND, "Delete items", &[]),
                Privilege(dav::WRITE_PROPERTIES, "Modify properties", &[]),
            ],
        ),
        Privilege(dav::READ_ACL, "Read the access control list", &[]),
        Privilege(dav::WRITE_ACL, "Share", &[]),
        Privilege(cal::SCHEDULE_SEND, "Invite", &[]),
        Privilege(cal::SCHEDULE_DELIVER, "Receive invitations", &[]),
    ],
);

fn write_privilege_tree(
    writer: &mut XmlWriter,
    Privilege(name, description, children): &Privilege,
) {
    writer.element((DAV, "supported-privilege"), &[], |writer| {
        write_privileges(writer, &[*name]);
        writer.text((DAV, "description"), description);
        children.iter().for_each(|one| write_privilege_tree(writer, one));
    });
}
