//! Errors in the options of a source.

/// The reason why a source's options are invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OptionsError {
    #[error("unknown field {0:?}; the valid fields are {1}")]
    UnknownField(String, String),
    #[error("unknown entry class {0:?}; the valid classes are {1}")]
    UnknownClass(String, String),
    /// An attribute name or a rule is malformed.
    #[error("{field}: {text:?} is not {expected}")]
    BadAttribute {
        field: String,
        /// The rejected value.
        text: String,
        expected: &'static str,
    },
    /// An attribute with passwords or keys is mapped to a field that users can see.
    #[error(
        "{field}: the attribute {name} holds passwords or keys, which other users must not see; \
         remove it from the mapping"
    )]
    Secret { field: &'static str, name: String },
    /// The password cache lifetime exceeds this maximum, in hours.
    #[error("passwords can be cached for at most {0} hours")]
    CacheTimeTooLong(u64),
    /// A required field has no attribute.
    #[error("the field {0} needs an attribute")]
    MissingField(&'static str),
    #[error(
        "{0:?} is not an LDAP filter; use a filter such as (department=Sales), with balanced \
         parentheses"
    )]
    BadFilter(String),
    /// A search base is not a valid DN.
    #[error("{0:?} is not a distinguished name")]
    BadBase(String),
    /// A list exceeds its limit.
    #[error("the mapping has more than {0}")]
    TooMany(String),
    /// The stored document cannot be parsed.
    #[error("the mapping cannot be read: {0}")]
    Unreadable(String),
}
