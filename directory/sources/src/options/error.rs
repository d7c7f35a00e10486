//! Errors in the options of a source.

/// The reason why a source's options are invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OptionsError {
    #[error("there is no field {0:?}; the fields are {1}")]
    UnknownField(String, String),
    #[error("there is no class of entries {0:?}; the classes are {1}")]
    UnknownClass(String, String),
    /// An attribute name or a rule is malformed.
    #[error("{field}: {text:?} is not {expected}")]
    BadAttribute {
        field: String,
        /// The rejected value.
        text: String,
        expected: &'static str,
    },
    /// The password cache lifetime exceeds this maximum, in hours.
    #[error("passwords are kept for {0} hours at most")]
    CacheTimeTooLong(u64),
    /// A required field has no attribute.
    #[error("the field {0} needs an attribute")]
    MissingField(&'static str),
    #[error("{0:?} is not an LDAP filter; write it as in (department=Sales), brackets in pairs")]
    BadFilter(String),
    /// A search base is not a valid DN.
    #[error("{0:?} is not a distinguished name")]
    BadBase(String),
    /// A list exceeds its limit.
    #[error("more than {0}")]
    TooMany(String),
    /// The stored document cannot be parsed.
    #[error("the mapping cannot be read: {0}")]
    Unreadable(String),
}
