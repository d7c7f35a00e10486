//! Property values and their XML serialisation.

use std::borrow::Cow;

use time::OffsetDateTime;
use time::macros::format_description;

use super::multistatus::{Answer, propstats};
use super::name::{CALDAV, CS, DAV, Known, Parts, cal, dav};
use super::writer::Writer;

#[derive(Clone, Debug, PartialEq)]
pub enum Value<'a> {
    /// An empty element. A PROPPATCH response also uses this value.
    Empty,
    Text(Cow<'a, str>),
    /// Encoded hrefs, as in `current-user-principal`, `calendar-home-set` and `owner`.
    Hrefs(Vec<String>),
    /// Empty elements, as in `resourcetype`, `schedule-calendar-transp` and
    /// `allowed-sharing-modes`.
    Names(Vec<Known>),
    /// The value of `current-user-privilege-set`.
    Privileges(Vec<Known>),
    /// The value of `supported-privilege-set`: all privileges that this server supports.
    AllPrivileges,
    /// The value of `supported-report-set`.
    Reports(Vec<Known>),
    /// The value of `supported-calendar-component-set`.
    Components(Vec<Cow<'a, str>>),
    /// Strings, each in its own element, as in `email-address-set` and `supported-collation-set`.
    Texts(Known, Vec<String>),
    /// Media types with versions, each in its own element, as in `supported-calendar-data` and
    /// `supported-address-data`.
    Formats(Known, &'static [(&'static str, &'static str)]),
    /// The value of `acl`.
    Acl(Vec<Ace>),
    /// The value of `CS:invite`: the owner, followed by the sharees.
    Sharees(Vec<Sharee>),
    /// Resources with their properties, for `expand-property`.
    Resources(Vec<(String, Vec<Answer<'a>>)>),
    /// The whole property element, as serialised by [`super::Element::to_xml`].
    Raw(Cow<'a, str>),
}

/// An access control entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ace {
    /// The URL of the principal.
    pub who: String,
    /// The granted privileges.
    pub privileges: Vec<Known>,
    /// Whether the entry cannot be removed.
    pub protected: bool,
}

/// A user who has access to a shared calendar.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sharee {
    /// A `mailto:` URI or a principal URL.
    pub who: String,
    /// The display name.
    pub name: String,
    /// The access level, or `None` for the owner.
    pub access: Option<super::Access>,
    /// Whether the sharee has accepted, or `None` if there is no response yet.
    pub accepted: Option<bool>,
}

impl<'a> From<&'a str> for Value<'a> {
    fn from(text: &'a str) -> Self {
        Self::Text(text.into())
    }
}

impl From<String> for Value<'_> {
    fn from(text: String) -> Self {
        Self::Text(text.into())
    }
}

impl Value<'_> {
    /// Writes a property with this value.
    pub(super) fn write(&self, writer: &mut Writer, name: Parts<'_>) {
        match self {
            Self::Empty => writer.empty(name),
            Self::Text(text) => writer.text(name, text),
            Self::Raw(xml) => writer.raw(xml),
            _ => writer.inside(name, &[], |writer| self.write_inside(writer)),
        }
    }

    fn write_inside(&self, writer: &mut Writer) {
        match self {
            Self::Empty | Self::Text(_) | Self::Raw(_) => {}
            Self::Hrefs(hrefs) => hrefs.iter().for_each(|href| writer.text((DAV, "href"), href)),
            Self::Names(names) => names.iter().for_each(|name| writer.empty(*name)),
            Self::Privileges(names) => privileges(writer, names),
            Self::AllPrivileges => tree(writer, &PRIVILEGES),
            Self::Reports(names) => {
                for name in names {
                    writer.inside((DAV, "supported-report"), &[], |writer| {
                        writer.inside((DAV, "report"), &[], |writer| writer.empty(*name));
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
            Self::Acl(entries) => entries.iter().for_each(|entry| ace(writer, entry)),
            Self::Sharees(all) => all.iter().for_each(|one| sharee(writer, one)),
            Self::Resources(resources) => {
                for (href, answers) in resources {
                    writer.inside((DAV, "response"), &[], |writer| {
                        writer.text((DAV, "href"), href);
                        propstats(writer, answers, false);
                    });
                }
            }
        }
    }
}

/// Formats a time as `Thu, 01 Jan 2026 00:00:00 GMT`, for `getlastmodified` and HTTP headers.
pub fn http_date(seconds: i64) -> String {
    let format = format_description!(
        "[weekday repr:short], [day] [month repr:short] [year] [hour]:[minute]:[second] GMT"
    );
    let date = OffsetDateTime::from_unix_timestamp(seconds);
    date.ok().and_then(|date| date.format(format).ok()).unwrap_or_default()
}

fn privileges(writer: &mut Writer, names: &[Known]) {
    for name in names {
        writer.inside((DAV, "privilege"), &[], |writer| writer.empty(*name));
    }
}

fn ace(writer: &mut Writer, entry: &Ace) {
    writer.inside((DAV, "ace"), &[], |writer| {
        writer.inside((DAV, "principal"), &[], |writer| writer.text((DAV, "href"), &entry.who));
        writer.inside((DAV, "grant"), &[], |writer| privileges(writer, &entry.privileges));
        if entry.protected {
            writer.empty((DAV, "protected"));
        }
    });
}

fn sharee(writer: &mut Writer, one: &Sharee) {
    let element = if one.access.is_some() { "user" } else { "organizer" };
    writer.inside((CS, element), &[], |writer| {
        writer.text((DAV, "href"), &one.who);
        writer.text((CS, "common-name"), &one.name);
        let Some(access) = one.access else { return };
        writer.empty(match one.accepted {
            None => (CS, "invite-noresponse"),
            Some(true) => (CS, "invite-accepted"),
            Some(false) => (CS, "invite-declined"),
        });
        writer.inside((CS, "access"), &[], |writer| {
            writer.empty(match access {
                super::Access::Read => (CS, "read"),
                super::Access::Write => (CS, "read-write"),
            });
        });
    });
}

/// A privilege, its description, and the privileges that it aggregates.
struct Privilege(Known, &'static str, &'static [Self]);

const PRIVILEGES: Privilege = Privilege(
    dav::ALL,
    "Everything",
    &[
        Privilege(
            dav::READ,
            "Look at it",
            &[
                Privilege(cal::READ_FREE_BUSY, "See when somebody is busy", &[]),
                Privilege(dav::READ_CURRENT_USER_PRIVILEGE_SET, "See one's own rights", &[]),
            ],
        ),
        Privilege(
            dav::WRITE,
            "Change it",
            &[
                Privilege(dav::WRITE_CONTENT, "Change entries", &[]),
                Privilege(dav::BIND, "Add entries", &[]),
                Privilege(dav::UNBIND, "Remove entries", &[]),
                Privilege(dav::WRITE_PROPERTIES, "Change name and colour", &[]),
            ],
        ),
        Privilege(dav::READ_ACL, "See who has rights", &[]),
        Privilege(dav::WRITE_ACL, "Share it", &[]),
        Privilege(cal::SCHEDULE_SEND, "Invite", &[]),
        Privilege(cal::SCHEDULE_DELIVER, "Get invitations", &[]),
    ],
);

fn tree(writer: &mut Writer, Privilege(name, meaning, inside): &Privilege) {
    writer.inside((DAV, "supported-privilege"), &[], |writer| {
        privileges(writer, &[*name]);
        writer.text((DAV, "description"), meaning);
        inside.iter().for_each(|one| tree(writer, one));
    });
}
