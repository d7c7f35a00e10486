//! The restriction, sort order and page of FindItem and FindFolder.

mod items;
mod mail;
mod paging;
mod persona;
mod property;
mod restriction;

pub(crate) use items::find_item;
pub(crate) use persona::PersonaFilter;
use posthouse_exchange::message::BodyFormat;

use self::{paging::Paging, property::Property, restriction::Restriction};
use crate::{
    error::{Error, Result},
    shape::Shape,
    xml::{Element, ElementExt, Xml},
};

const MAX_SORT_KEYS: usize = 8;
const UNSUPPORTED_ORDER: Error = Error::of(
    "ErrorUnsupportedPathForSortGroup",
    "Results can be sorted by up to 8 known properties, and cannot be grouped.",
);
const TOO_MANY: Error = Error::of(
    "ErrorExceededFindCountLimit",
    "The search would have to examine too many items. Restrict it, for example by the time received.",
);

/// One key of a sort order.
struct Order {
    property: Property,
    is_descending: bool,
}

impl Order {
    fn parse_all(request: &Element) -> Result<Vec<Self>> {
        let parse = |key: &Element| {
            let is_descending = key.attribute_named("Order") == Some("Descending");
            Some(Self { property: Property::parse(key.children().next()?)?, is_descending })
        };
        let is_grouped = request.children().any(|child| child.local_name().ends_with("GroupBy"));
        let all: Option<Vec<_>> = request.list("SortOrder").map(parse).collect();
        all.filter(|all| all.len() <= MAX_SORT_KEYS && !is_grouped).ok_or(UNSUPPORTED_ORDER)
    }
}

/// The restriction and the page of a FindFolder or FindItem request.
pub(crate) struct Query {
    restriction: Restriction,
    paging: Paging,
}

impl Query {
    pub(crate) fn parse(request: &Element) -> Result<Self> {
        let view = request.children().find(|child| child.local_name().ends_with("View"));
        let restriction = request.child_named("Restriction").map(Restriction::parse).transpose()?;
        let names =
            request.child_named("ContactsView").into_iter().flat_map(Restriction::name_range);
        Ok(Self {
            restriction: Restriction::And(restriction.into_iter().chain(names).collect()),
            paging: view.map(Paging::parse).transpose()?.unwrap_or_default(),
        })
    }

    /// Returns the properties that [`Self::matches`] needs.
    pub(crate) fn shape(&self) -> Shape {
        let mut shape = Shape::default();
        shape.body_format = Some(BodyFormat::Text);
        self.restriction.add_to(&mut shape);
        shape
    }

    /// Evaluates the restriction for an element that was rendered with [`Self::shape`].
    pub(crate) fn matches(&self, element: &Xml) -> bool {
        self.restriction.matches(element)
    }

    /// Returns the requested page of all matches, and `RootFolder` with its paging attributes.
    pub(crate) fn page<T>(&self, all: Vec<T>) -> (Vec<T>, Xml) {
        self.paging.page(all)
    }
}
