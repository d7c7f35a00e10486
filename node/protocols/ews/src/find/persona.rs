//! The restrictions of FindPeople.

use super::{property::Property, restriction::Restriction};
use crate::{
    error::Result,
    xml::{Element, ElementExt, Xml},
};

/// The properties of a persona that a restriction can name.
const PROPERTIES: &str = "PersonaType DisplayName DisplayNameFirstLast FileAs DisplayNamePrefix \
    GivenName MiddleName Surname Generation Nickname Title Department CompanyName EmailAddress \
    EmailAddresses";

pub(crate) struct PersonaFilter(Restriction);

impl PersonaFilter {
    /// Returns `None` if a request has no restriction. A persona has only one source, so
    /// `Restriction` and `AggregationRestriction` mean the same.
    pub(crate) fn parse(request: &Element) -> Result<Option<Self>> {
        let mut all = Vec::new();
        for name in ["Restriction", "AggregationRestriction"] {
            if let Some(element) = request.child_named(name) {
                all.push(Restriction::parse_with(element, property)?);
            }
        }
        Ok(if all.is_empty() { None } else { Some(Self(Restriction::And(all))) })
    }

    pub(crate) fn matches(&self, persona: &Xml) -> bool {
        self.0.matches(persona)
    }
}

fn property(path: &Element) -> Option<Property> {
    let name = path.attribute_named("FieldURI")?.strip_prefix("persona:")?;
    PROPERTIES.split_whitespace().find(|known| *known == name).map(Property::field)
}
