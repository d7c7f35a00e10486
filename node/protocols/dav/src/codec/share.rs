//! Parses the POST requests of Apple's calendar sharing extension, which are sent to a calendar or
//! a home.

use super::Element;
use super::error::RequestError;
use super::name::{CS, dav};

/// The body of a sharing request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SharingRequest {
    /// `CS:share`: changes who has access to a calendar.
    Share(Vec<ShareChange>),
    /// `CS:invite-reply`: the response to a sharing invitation.
    Reply {
        /// The href of the shared calendar.
        calendar_href: String,
        accepted: bool,
        /// The ID of the invitation.
        in_reply_to: Option<String>,
        /// The name that the sharee gives the calendar.
        summary: Option<String>,
    },
}

/// A change to one sharee's access.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShareChange {
    /// Grants access.
    Set {
        /// A `mailto:` URI or a principal URL.
        href: String,
        /// The sharee's display name.
        name: Option<String>,
        /// The name of the calendar for the sharee.
        summary: Option<String>,
        access: ShareAccess,
    },
    /// Revokes all access.
    Remove(String),
}

/// The access level of a sharee.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShareAccess {
    Read,
    Write,
}

impl SharingRequest {
    pub fn parse(body: &[u8]) -> Result<Self, RequestError> {
        let root = Element::parse(body)?;
        match root.name.parts() {
            (CS, "share") => {
                let entries = root.children().filter_map(|entry| match entry.name.parts() {
                    (CS, "set") => Some(parse_set(entry)),
                    (CS, "remove") => Some(required_href(entry).map(ShareChange::Remove)),
                    _ => None,
                });
                Ok(Self::Share(entries.collect::<Result<_, _>>()?))
            }
            (CS, "invite-reply") => Ok(Self::Reply {
                calendar_href: match root.child((CS, "hosturl")) {
                    Some(host) => required_href(host)?,
                    None => return Err(RequestError::Malformed("The shared calendar is missing.")),
                },
                accepted: match ["invite-accepted", "invite-declined"]
                    .map(|name| root.child((CS, name)).is_some())
                {
                    [true, false] => true,
                    [false, true] => false,
                    _ => {
                        return Err(RequestError::Malformed(
                            "The reply must either accept or decline the invitation.",
                        ));
                    }
                },
                in_reply_to: child_text(&root, "in-reply-to"),
                summary: child_text(&root, "summary"),
            }),
            _ => Err(RequestError::Malformed("This is neither CS:share nor CS:invite-reply.")),
        }
    }
}

fn parse_set(entry: &Element) -> Result<ShareChange, RequestError> {
    let has = |name| entry.child((CS, name)).is_some();
    let access = match (has("read"), has("read-write")) {
        (_, true) => ShareAccess::Write,
        (true, false) => ShareAccess::Read,
        _ => return Err(RequestError::Malformed("The access level is missing.")),
    };
    let (name, summary) = (child_text(entry, "common-name"), child_text(entry, "summary"));
    Ok(ShareChange::Set { href: required_href(entry)?, name, summary, access })
}

fn required_href(parent: &Element) -> Result<String, RequestError> {
    let href = parent.child_texts(dav::HREF).into_iter().next().filter(|href| !href.is_empty());
    href.ok_or(RequestError::Malformed("An address is missing."))
}

fn child_text(parent: &Element, name: &str) -> Option<String> {
    let text = parent.child((CS, name)).map(|one| one.text().trim().to_owned());
    text.filter(|text| !text.is_empty())
}

#[cfg(test)]
mod tests {
    use super::super::name::DAV;
    use super::*;

    #[test]
    fn share_and_invite_reply_are_parsed() {
        let body = r#"<?xml version="1.0" encoding="UTF-8"?>
<B:share xmlns:B="http://calendarserver.org/ns/">
  <B:set><A:href xmlns:A="DAV:">mailto:anna@example.com</A:href><B:common-name>Anna</B:common-name><B:read-write/></B:set>
  <B:set><A:href xmlns:A="DAV:">/dav/principals/x/</A:href><B:summary>Team</B:summary><B:read/></B:set>
  <B:remove><A:href xmlns:A="DAV:">mailto:bert@example.com</A:href></B:remove>
</B:share>"#;
        let set =
            |href: &str, name: Option<&str>, summary: Option<&str>, access| ShareChange::Set {
                href: href.into(),
                name: name.map(Into::into),
                summary: summary.map(Into::into),
                access,
            };
        let expected = vec![
            set("mailto:anna@example.com", Some("Anna"), None, ShareAccess::Write),
            set("/dav/principals/x/", None, Some("Team"), ShareAccess::Read),
            ShareChange::Remove("mailto:bert@example.com".into()),
        ];
        assert_eq!(SharingRequest::parse(body.as_bytes()), Ok(SharingRequest::Share(expected)));
        let reply = format!(
            "<s:invite-reply xmlns:s='{CS}' xmlns='{DAV}'><href>mailto:anna@example.com</href><s:invite-accepted/><s:hosturl><href>/dav/cal/x/work/</href></s:hosturl><s:in-reply-to>7</s:in-reply-to></s:invite-reply>"
        );
        let expected = SharingRequest::Reply {
            calendar_href: "/dav/cal/x/work/".into(),
            accepted: true,
            in_reply_to: Some("7".into()),
            summary: None,
        };
        assert_eq!(SharingRequest::parse(reply.as_bytes()), Ok(expected));
        for bad in [
            reply.replace("<s:invite-accepted/>", ""),
            reply.replace("hosturl", "host"),
            body.replace("<B:read/>", ""),
            body.replace("mailto:bert@example.com", ""),
            body.replace("share", "other"),
        ] {
            assert!(
                matches!(SharingRequest::parse(bad.as_bytes()), Err(RequestError::Malformed(_))),
                "{bad}"
            );
        }
    }
}
