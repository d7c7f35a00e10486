//! The XML helpers that the server shares with the EWS client.

pub(crate) use posthouse_ews_types::xml::{
    Element, ElementExt, MESSAGES_NAMESPACE, TYPES_NAMESPACE, Xml, format_time, m, parse_bool,
    parse_time, t,
};
