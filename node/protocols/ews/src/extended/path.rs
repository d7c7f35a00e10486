//! The place of one value in an item, in requests and in responses.

use posthouse_net::xml::{Node, XmlName};

use crate::{
    edit::{Edit, FieldChange},
    xml::{Element, ElementExt, Xml, t},
};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct ValuePath {
    /// The name of the item's property.
    pub(crate) name: &'static str,
    /// The key of an entry of the property.
    pub(crate) key: Option<&'static str>,
    /// The name of a child of the property or of its entry.
    pub(crate) part: Option<&'static str>,
}

impl ValuePath {
    pub(crate) const fn of(name: &'static str) -> Self {
        Self { name, key: None, part: None }
    }

    fn is_list(self) -> bool {
        matches!(self.name, "Categories" | "Children" | "Companies" | "Contacts")
    }

    /// Returns the texts of the value in a rendered item.
    pub(super) fn read(self, item: &Xml) -> Vec<String> {
        let mut found = item.child(self.name);
        if self.key.is_some() {
            let is_entry = |entry: &&Xml| entry.attribute_value("Key") == self.key;
            found = found.and_then(|all| all.children.iter().find(is_entry));
        }
        if let Some(part) = self.part {
            found = found.and_then(|parent| parent.child(part));
        }
        let texts = found.map(Xml::texts).unwrap_or_default();
        texts.into_iter().filter(|text| !text.is_empty()).map(Into::into).collect()
    }

    /// Sets a value that is not an entry in a rendered item.
    pub(super) fn write(self, item: &mut Xml, texts: &[String]) {
        let (parent, name) = match self.part {
            Some(part) => (item.children.iter_mut().find(|one| one.name == self.name), part),
            None => (Some(item), self.name),
        };
        let Some(parent) = parent else { return };
        parent.children.retain(|one| one.name != name);
        parent.children.push(match self.is_list() {
            true => t(name).with_all(texts.iter().map(|text| t("String").text(text))),
            false => t(name).text(texts.concat()),
        });
    }

    /// Returns the elements with the texts to which an edit sets the value, or `None` if the edit
    /// leaves it unchanged.
    pub(super) fn written<'a>(self, edit: &Edit<'a>) -> Option<Vec<&'a Element>> {
        let covers = |named: &Option<String>, own| named.is_none() || named.as_deref() == own;
        let is_change = |change: &&FieldChange<'a>| {
            change.name == self.name
                && covers(&change.index, self.key)
                && covers(&change.part, self.part)
        };
        let mut found = edit.fields.iter().rfind(is_change)?.value;
        if self.key.is_some() {
            let is_entry = |entry: &&Element| entry.attribute_named("Key") == self.key;
            found = found.and_then(|all| all.children().find(is_entry));
        }
        if let Some(part) = self.part {
            found = found.and_then(|parent| parent.child_named(part));
        }
        let all = match self.is_list() {
            true => Vec::from_iter(found.into_iter().flat_map(Element::children)),
            false => Vec::from_iter(found),
        };
        Some(all.into_iter().filter(|one| !one.text().is_empty()).collect())
    }

    /// Returns the property as a request has it, or `None` for its deletion.
    pub(super) fn to_element(self, texts: &[String]) -> Option<Element> {
        let leaf = |name: &str, text: String| element(name, vec![Node::Text(text)]);
        if self.is_list() {
            let all = texts.iter().map(|text| Node::Element(leaf("String", text.clone())));
            return Some(element(self.name, all.collect()));
        }
        if texts.is_empty() && self.key.or(self.part).is_none() {
            return None;
        }
        let mut content = match self.part {
            Some(part) => Node::Element(leaf(part, texts.concat())),
            None => Node::Text(texts.concat()),
        };
        if let Some(key) = self.key {
            let mut entry = element("Entry", vec![content]);
            entry.attributes.push((XmlName::new("", "Key"), key.to_owned()));
            content = Node::Element(entry);
        }
        Some(element(self.name, vec![content]))
    }
}

fn element(name: &str, nodes: Vec<Node>) -> Element {
    Element { name: XmlName::new("", name), attributes: Vec::new(), nodes }
}
