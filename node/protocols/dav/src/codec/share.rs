//! Parses the POST requests of Apple's calendar sharing extension, which are sent to a calendar or
//! a home.

use super::error::Refused;
use super::name::CS;
use super::xml::Element;

/// The body of a sharing request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Posted {
    /// `CS:share`: changes who has access to a calendar.
    Share(Vec<Invite>),
    /// `CS:invite-reply`: the response to a sharing invitation.
    Reply {
        /// The href of the shared calendar.
        shared: String,
        accepted: bool,
        /// The ID of the invitation.
        to: Option<String>,
        /// The name that the sharee gives the calendar.
        summary: Option<String>,
    },
}

/// A change to one sharee's access.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Invite {
    /// Grants access.
    Set {
        /// A `mailto:` URI or a principal URL.
        who: String,
        /// The sharee's display name.
        name: Option<String>,
        /// The name of the calendar for the sharee.
        summary: Option<String>,
        access: Access,
    },
    /// Revokes all access.
    Remove(String),
}

/// The access level of a sharee.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    Read,
    Write,
}

impl Posted {
    pub fn parse(body: &[u8]) -> Result<Self, Refused> {
        let root = Element::read(body)?;
        match root.name.parts() {
            (CS, "share") => {
                let entries = root.children().filter_map(|entry| match entry.name.parts() {
                    (CS, "set") => Some(set(entry)),
                    (CS, "remove") => Some(href(entry).map(Invite::Remove)),
                    _ => None,
                });
                Ok(Self::Share(entries.collect::<Result<_, _>>()?))
            }
            (CS, "invite-reply") => Ok(Self::Reply {
                shared: match root.child((CS, "hosturl")) {
                    Some(host) => href(host)?,
                    None => return Err(Refused::Malformed("The shared calendar is missing.")),
                },
                accepted: match ["invite-accepted", "invite-declined"]
                    .map(|name| root.child((CS, name)).is_some())
                {
                    [true, false] => true,
                    [false, true] => false,
                    _ => return Err(Refused::Malformed("An answer is yes or no.")),
                },
                to: text(&root, "in-reply-to"),
                summary: text(&root, "summary"),
            }),
            _ => Err(Refused::Malformed("This is neither CS:share nor CS:invite-reply.")),
        }
    }
}

fn set(entry: &Element) -> Result<Invite, Refused> {
    let has = |name| entry.child((CS, name)).is_some();
    let access = match (has("read"), has("read-write")) {
        (_, true) => Access::Write,
        (true, false) => Access::Read,
        _ => return Err(Refused::Malformed("It is not said what somebody may do.")),
    };
    let (name, summary) = (text(entry, "common-name"), text(entry, "summary"));
    Ok(Invite::Set { who: href(entry)?, name, summary, access })
}

fn href(of: &Element) -> Result<String, Refused> {
    let href = of.hrefs().into_iter().next().filter(|href| !href.is_empty());
    href.ok_or(Refused::Malformed("An address is missing."))
}

fn text(of: &Element, name: &str) -> Option<String> {
    let text = of.child((CS, name)).map(|one| one.text().trim().to_owned());
    text.filter(|text| !text.is_empty())
}

#[cfg(test)]
mod tests {
    use super::super::name::DAV;
    use super::*;

    #[test]
    fn sharing_is_read() {
        let body = r#"<?xml version="1.0" encoding="UTF-8"?>
<B:share xmlns:B="http://calendarserver.org/ns/">
  <B:set><A:href xmlns:A="DAV:">mailto:anna@example.com</A:href><B:common-name>Anna</B:common-name><B:read-write/></B:set>
  <B:set><A:href xmlns:A="DAV:">/dav/principals/x/</A:href><B:summary>Team</B:summary><B:read/></B:set>
  <B:remove><A:href xmlns:A="DAV:">mailto:bert@example.com</A:href></B:remove>
</B:share>"#;
        let set = |who: &str, name: Option<&str>, summary: Option<&str>, access| Invite::Set {
            who: who.into(),
            name: name.map(Into::into),
            summary: summary.map(Into::into),
            access,
        };
        let expected = vec![
            set("mailto:anna@example.com", Some("Anna"), None, Access::Write),
            set("/dav/principals/x/", None, Some("Team"), Access::Read),
            Invite::Remove("mailto:bert@example.com".into()),
        ];
        assert_eq!(Posted::parse(body.as_bytes()), Ok(Posted::Share(expected)));
        let reply = format!(
            "<s:invite-reply xmlns:s='{CS}' xmlns='{DAV}'><href>mailto:anna@example.com</href><s:invite-accepted/><s:hosturl><href>/dav/cal/x/work/</href></s:hosturl><s:in-reply-to>7</s:in-reply-to></s:invite-reply>"
        );
        let expected = Posted::Reply {
            shared: "/dav/cal/x/work/".into(),
            accepted: true,
            to: Some("7".into()),
            summary: None,
        };
        assert_eq!(Posted::parse(reply.as_bytes()), Ok(expected));
        for bad in [
            reply.replace("<s:invite-accepted/>", ""),
            reply.replace("hosturl", "host"),
            body.replace("<B:read/>", ""),
            body.replace("mailto:bert@example.com", ""),
            body.replace("share", "other"),
        ] {
            assert!(matches!(Posted::parse(bad.as_bytes()), Err(Refused::Malformed(_))), "{bad}");
        }
    }
}
