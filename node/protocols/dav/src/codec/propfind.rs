//! Parses PROPFIND requests (RFC 4918 §9.1).

use super::Element;
use super::error::RequestError;
use super::name::{DAV, XmlName};

/// The maximum number of properties in one request. Each one is looked up for every resource. Apple
/// clients request about 50.
const MAX_PROPERTIES: usize = 250;

/// The properties that a request selects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Propfind {
    /// `prop`: the listed properties.
    Properties(Vec<XmlName>),
    /// `allprop`: the default properties, and those listed in `include`.
    All(Vec<XmlName>),
    /// `propname`: the names of all properties, without values.
    Names,
}

impl Propfind {
    /// Parses a request body. An empty body means `allprop`.
    pub fn parse(body: &[u8]) -> Result<Self, RequestError> {
        if body.trim_ascii().is_empty() {
            return Ok(Self::All(Vec::new()));
        }
        let root = Element::parse(body)?;
        match root.name == (DAV, "propfind") {
            true => Self::from_element(&root)?
                .ok_or(RequestError::Malformed("The request names no property.")),
            false => Err(RequestError::Malformed("This is not a DAV:propfind.")),
        }
    }

    /// Parses the property selection within `root`. Reports use the same elements.
    pub(super) fn from_element(root: &Element) -> Result<Option<Self>, RequestError> {
        if let Some(properties) = root.child((DAV, "prop")) {
            return Ok(Some(Self::Properties(child_names(properties)?)));
        }
        if root.child((DAV, "allprop")).is_some() {
            let include = root.child((DAV, "include")).map(child_names).transpose()?;
            return Ok(Some(Self::All(include.unwrap_or_default())));
        }
        Ok(root.child((DAV, "propname")).map(|_| Self::Names))
    }
}

/// Returns the distinct names of the child elements.
pub(super) fn child_names(parent: &Element) -> Result<Vec<XmlName>, RequestError> {
    let mut names = Vec::new();
    for child in parent.children() {
        if !names.contains(&child.name) {
            names.push(child.name.clone());
        }
        if names.len() > MAX_PROPERTIES {
            return Err(RequestError::TooLarge("The request names too many properties."));
        }
    }
    Ok(names)
}

#[cfg(test)]
mod tests {
    use super::super::name::{CS, cal, cs, dav};
    use super::*;

    fn names(parent: &[super::super::name::StaticName]) -> Vec<XmlName> {
        parent.iter().map(|name| XmlName::from(*name)).collect()
    }

    #[test]
    fn all_propfind_forms_are_parsed() {
        for (body, expected) in [
            ("", Propfind::All(vec![])),
            (" \r\n", Propfind::All(vec![])),
            // Apple Calendar
            (
                r#"<?xml version="1.0" encoding="UTF-8"?>
<A:propfind xmlns:A="DAV:">
  <A:prop>
    <B:calendar-home-set xmlns:B="urn:ietf:params:xml:ns:caldav"/>
    <A:current-user-principal/>
    <C:email-address-set xmlns:C="http://calendarserver.org/ns/"/>
    <A:current-user-principal/>
  </A:prop>
</A:propfind>"#,
                Propfind::Properties(names(&[
                    cal::CALENDAR_HOME_SET,
                    dav::CURRENT_USER_PRINCIPAL,
                    cs::EMAIL_ADDRESS_SET,
                ])),
            ),
            // DAVx5
            (
                "<?xml version='1.0' encoding='UTF-8' ?><propfind xmlns=\"DAV:\" xmlns:CAL=\"urn:ietf:params:xml:ns:caldav\" xmlns:CARD=\"urn:ietf:params:xml:ns:carddav\"><prop><resourcetype /><sync-token /><n0:getctag xmlns:n0=\"http://calendarserver.org/ns/\" /></prop></propfind>",
                Propfind::Properties(names(&[dav::RESOURCE_TYPE, dav::SYNC_TOKEN, cs::GET_CTAG])),
            ),
            // tsdav
            (
                "<d:propfind xmlns:c=\"urn:ietf:params:xml:ns:caldav\" xmlns:d=\"DAV:\"><d:prop><d:displayname/></d:prop></d:propfind>",
                Propfind::Properties(names(&[dav::DISPLAY_NAME])),
            ),
            (
                "<propfind xmlns='DAV:'><allprop/><include><owner/></include></propfind>",
                Propfind::All(names(&[dav::OWNER])),
            ),
            ("<propfind xmlns='DAV:'><propname/></propfind>", Propfind::Names),
        ] {
            assert_eq!(Propfind::parse(body.as_bytes()), Ok(expected), "{body}");
        }
    }

    #[test]
    fn malformed_and_oversized_bodies_are_rejected() {
        for bad in [
            "<propfind/>",
            "<propfind xmlns='DAV:'/>",
            "<propfind xmlns='DAV:'><prop><owner/></prop>",
            "<D:propfind xmlns:D='DAV:'><D:prop><b:foo xmlns:b=''/></D:prop></D:propfind>",
            "x",
        ] {
            let refused = Propfind::parse(bad.as_bytes());
            assert!(matches!(refused, Err(RequestError::Malformed(_))), "{bad} {refused:?}");
        }
        let many: String = (0..=MAX_PROPERTIES).map(|number| format!("<p{number}/>")).collect();
        let many = format!("<propfind xmlns='DAV:'><prop xmlns='{CS}'>{many}</prop></propfind>");
        assert!(Propfind::parse(many.as_bytes()).is_err());
        let many = many.replace("<prop xmlns='http://calendarserver.org/ns/'>", "<prop>");
        assert!(matches!(Propfind::parse(many.as_bytes()), Err(RequestError::TooLarge(_))));
    }
}
