//! The XML helpers of [`posthouse_ews_types::xml`], with the server's error type.

use std::str::FromStr;

use posthouse_ews_types::xml as shared;
pub(crate) use posthouse_ews_types::xml::{
    Element, MESSAGES_NAMESPACE, TYPES_NAMESPACE, Xml, format_time, m, parse_bool, parse_time, t,
};

use crate::error::{Error, Result};

/// The methods of [`shared::ElementExt`]. Coherence forbids a `From` conversion of its error.
pub(crate) trait ElementExt {
    fn local_name(&self) -> &str;
    fn required(&self, name: &str) -> Result<&Element>;
    fn list(&self, name: &str) -> impl Iterator<Item = &Element>;
    fn text_of(&self, name: &str) -> Option<String>;
    fn attribute_named(&self, name: &str) -> Option<&str>;
    fn value<T: FromStr>(&self) -> Result<T>;
    fn bool_value(&self) -> Result<bool>;
    fn time_value(&self) -> Result<i64>;
    fn base64_value(&self) -> Result<Vec<u8>>;
    fn invalid(&self) -> Error;
}

impl ElementExt for Element {
    fn local_name(&self) -> &str {
        shared::ElementExt::local_name(self)
    }

    fn required(&self, name: &str) -> Result<&Element> {
        shared::ElementExt::required(self, name).map_err(Error::parsed)
    }

    fn list(&self, name: &str) -> impl Iterator<Item = &Element> {
        shared::ElementExt::list(self, name)
    }

    fn text_of(&self, name: &str) -> Option<String> {
        shared::ElementExt::text_of(self, name)
    }

    fn attribute_named(&self, name: &str) -> Option<&str> {
        shared::ElementExt::attribute_named(self, name)
    }

    fn value<T: FromStr>(&self) -> Result<T> {
        shared::ElementExt::value(self).map_err(Error::parsed)
    }

    fn bool_value(&self) -> Result<bool> {
        shared::ElementExt::bool_value(self).map_err(Error::parsed)
    }

    fn time_value(&self) -> Result<i64> {
        shared::ElementExt::time_value(self).map_err(Error::parsed)
    }

    fn base64_value(&self) -> Result<Vec<u8>> {
        shared::ElementExt::base64_value(self).map_err(Error::parsed)
    }

    fn invalid(&self) -> Error {
        Error::parsed(shared::ElementExt::invalid(self))
    }
}
