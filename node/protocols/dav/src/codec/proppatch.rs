//! Parses PROPPATCH, MKCOL and MKCALENDAR requests (RFC 4918 §9.2, RFC 5689, RFC 4791 §5.3.1).

use super::Element;
use super::error::RequestError;
use super::filter;
use super::name::{CALDAV, DAV, XML, XmlName, cal, card, dav};

/// The property changes of a request, in order. They are applied atomically.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proppatch(pub Vec<PropertyChange>);

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PropertyChange {
    /// Sets a property to the whole element, including its language. [`Element::to_xml`] serialises
    /// it for storage.
    Set(Element),
    Remove(XmlName),
}

impl PropertyChange {
    pub fn name(&self) -> &XmlName {
        match self {
            Self::Set(element) => &element.name,
            Self::Remove(name) => name,
        }
    }
}

/// A request to create a collection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mkcol {
    pub collection_type: CollectionType,
    /// The supported component types of a calendar, such as `VEVENT` or `VTODO`. The list is empty
    /// if the client specifies none.
    pub components: Vec<String>,
    /// The remaining properties.
    pub properties: Vec<Element>,
}

/// The type of collection to create.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CollectionType {
    /// A collection that is neither a calendar nor an address book.
    Plain,
    /// A calendar or a task list.
    Calendar,
    AddressBook,
}

impl Proppatch {
    pub fn parse(body: &[u8]) -> Result<Self, RequestError> {
        let root = Element::parse(body)?;
        if root.name != (DAV, "propertyupdate") {
            return Err(RequestError::Malformed("This is not a DAV:propertyupdate."));
        }
        let mut changes = Vec::new();
        for instruction in root.children() {
            match instruction.name.parts() {
                (DAV, "set") => {
                    changes.extend(properties(&root, instruction).map(PropertyChange::Set))
                }
                (DAV, "remove") => changes.extend(
                    properties(&root, instruction)
                        .map(|property| PropertyChange::Remove(property.name)),
                ),
                _ => {}
            }
        }
        match changes.is_empty() {
            true => Err(RequestError::Malformed("The request changes no property.")),
            false => Ok(Self(changes)),
        }
    }
}

impl Mkcol {
    /// Parses the body of MKCOL, or of MKCALENDAR if `calendar` is set. The body may be empty.
    pub fn parse(body: &[u8], calendar: bool) -> Result<Self, RequestError> {
        let collection_type =
            if calendar { CollectionType::Calendar } else { CollectionType::Plain };
        let mut found = Self { collection_type, components: Vec::new(), properties: Vec::new() };
        if body.trim_ascii().is_empty() {
            return Ok(found);
        }
        let root = Element::parse(body)?;
        if !matches!(root.name.parts(), (DAV, "mkcol") | (CALDAV, "mkcalendar")) {
            return Err(RequestError::Malformed(
                "This is neither DAV:mkcol nor CALDAV:mkcalendar.",
            ));
        }
        let instructions = root.children().filter(|instruction| instruction.name == (DAV, "set"));
        for property in instructions.flat_map(|instruction| properties(&root, instruction)) {
            match property.name.parts() {
                dav::RESOURCE_TYPE if !calendar => {
                    found.collection_type = parse_resource_type(&property)?
                }
                // The method decides the type, but one such as a subscription must not be ignored.
                dav::RESOURCE_TYPE => {
                    if parse_resource_type(&property)? == CollectionType::AddressBook {
                        return Err(dav::VALID_RESOURCE_TYPE.into());
                    }
                }
                cal::SUPPORTED_CALENDAR_COMPONENT_SET => {
                    let components = property.children().filter(|one| one.name == (CALDAV, "comp"));
                    found.components =
                        components.map(filter::name_attribute).collect::<Result<_, _>>()?;
                }
                _ => found.properties.push(property),
            }
        }
        Ok(found)
    }
}

fn parse_resource_type(kind: &Element) -> Result<CollectionType, RequestError> {
    let mut collection_type = CollectionType::Plain;
    for child in kind.children() {
        collection_type = match (child.name.parts(), collection_type) {
            (dav::COLLECTION, _) => collection_type,
            (cal::CALENDAR, CollectionType::Plain) => CollectionType::Calendar,
            (card::ADDRESSBOOK, CollectionType::Plain) => CollectionType::AddressBook,
            _ => return Err(dav::VALID_RESOURCE_TYPE.into()),
        };
    }
    Ok(collection_type)
}

/// Returns the properties of a `set` or `remove` instruction, each with its inherited `xml:lang`.
fn properties<'a>(
    root: &'a Element,
    instruction: &'a Element,
) -> impl Iterator<Item = Element> + 'a {
    let language =
        |of: &Element| of.attributes.iter().find(|(name, _)| *name == (XML, "lang")).cloned();
    let outer = language(instruction).or_else(|| language(root));
    let lists = instruction.children().filter(|list| list.name == (DAV, "prop"));
    lists.flat_map(move |list| {
        let outer = language(list).or_else(|| outer.clone());
        list.children().map(move |property| {
            let mut property = property.clone();
            if language(&property).is_none() {
                property.attributes.extend(outer.clone());
            }
            property
        })
    })
}

#[cfg(test)]
mod tests {
    use super::super::name::{APPLE, CARDDAV, apple};
    use super::*;

    #[test]
    fn changes_keep_their_order_and_language() {
        // This body extends what Apple Calendar sends.
        let body = r##"<?xml version="1.0" encoding="UTF-8"?>
<A:propertyupdate xmlns:A="DAV:" xml:lang="de">
  <A:set><A:prop>
    <D:calendar-color xmlns:D="http://apple.com/ns/ical/" symbolic-color="red">#FF2968FF</D:calendar-color>
    <A:displayname xml:lang="en">Work &amp; more</A:displayname>
  </A:prop></A:set>
  <A:remove><A:prop><x:odd xmlns:x="urn:x"/></A:prop></A:remove>
  <A:set><A:prop><x:odd xmlns:x="urn:x"><x:in/></x:odd></A:prop></A:set>
</A:propertyupdate>"##;
        let Proppatch(changes) = Proppatch::parse(body.as_bytes()).unwrap();
        let [
            PropertyChange::Set(color),
            PropertyChange::Set(name),
            PropertyChange::Remove(gone),
            PropertyChange::Set(odd),
        ] = &*changes
        else {
            panic!("{changes:?}")
        };
        assert_eq!(color.name, apple::CALENDAR_COLOR);
        assert_eq!(color.text(), "#FF2968FF");
        assert_eq!(
            color.to_xml(),
            format!(
                "<calendar-color xmlns=\"{APPLE}\" symbolic-color=\"red\" xml:lang=\"de\">#FF2968FF</calendar-color>"
            )
        );
        assert_eq!(name.text(), "Work & more");
        assert!(name.to_xml().contains("xml:lang=\"en\""));
        assert_eq!(*gone, ("urn:x", "odd"));
        assert_eq!(odd.to_xml(), "<odd xmlns=\"urn:x\" xml:lang=\"de\"><in/></odd>");
        for bad in
            ["", "<propertyupdate xmlns='DAV:'/>", "<set xmlns='DAV:'><prop><a/></prop></set>"]
        {
            assert!(
                matches!(Proppatch::parse(bad.as_bytes()), Err(RequestError::Malformed(_))),
                "{bad}"
            );
        }
    }

    #[test]
    fn mkcol_and_mkcalendar_bodies_are_parsed() {
        let empty = Mkcol {
            collection_type: CollectionType::Calendar,
            components: vec![],
            properties: vec![],
        };
        assert_eq!(Mkcol::parse(b"", true), Ok(empty.clone()));
        assert_eq!(
            Mkcol::parse(b"", false),
            Ok(Mkcol { collection_type: CollectionType::Plain, ..empty })
        );
        // Apple Reminders
        let tasks = r#"<B:mkcalendar xmlns:B="urn:ietf:params:xml:ns:caldav"><A:set xmlns:A="DAV:"><A:prop>
            <B:supported-calendar-component-set><B:comp name="VTODO"/></B:supported-calendar-component-set>
            <A:displayname>Einkauf</A:displayname>
            <D:calendar-order xmlns:D="http://apple.com/ns/ical/">3</D:calendar-order></A:prop></A:set></B:mkcalendar>"#;
        let tasks = Mkcol::parse(tasks.as_bytes(), true).unwrap();
        assert_eq!(
            (tasks.collection_type, &*tasks.components),
            (CollectionType::Calendar, &["VTODO".to_owned()][..])
        );
        let names: Vec<_> = tasks.properties.iter().map(|property| property.name.parts()).collect();
        assert_eq!(names, [dav::DISPLAY_NAME, apple::CALENDAR_ORDER]);
        let subscription = format!(
            "<mkcalendar xmlns='{CALDAV}'><set xmlns='DAV:'><prop><resourcetype><collection/><subscribed xmlns='http://calendarserver.org/ns/'/></resourcetype></prop></set></mkcalendar>"
        );
        let refused = Mkcol::parse(subscription.as_bytes(), true);
        assert_eq!(refused, Err(dav::VALID_RESOURCE_TYPE.into()));
        // DAVx5
        let book = format!(
            "<mkcol xmlns=\"DAV:\" xmlns:CARD=\"{CARDDAV}\"><set><prop><resourcetype><collection/><CARD:addressbook/></resourcetype><displayname>Leute</displayname><CARD:addressbook-description/></prop></set></mkcol>"
        );
        let book = Mkcol::parse(book.as_bytes(), false).unwrap();
        assert_eq!((book.collection_type, book.properties.len()), (CollectionType::AddressBook, 2));
        for kind in ["<collection/><principal/>", "<C:calendar/><CR:addressbook/>"] {
            let odd = format!(
                "<mkcol xmlns='DAV:' xmlns:C='{CALDAV}' xmlns:CR='{CARDDAV}'><set><prop><resourcetype>{kind}</resourcetype></prop></set></mkcol>"
            );
            let odd = Mkcol::parse(odd.as_bytes(), false);
            assert_eq!(odd, Err(dav::VALID_RESOURCE_TYPE.into()), "{kind}");
        }
    }
}
