//! The importance that the sender has given a message.

use serde::{Deserialize, Serialize};

use crate::Header;

/// The store keeps this type with each message, so the order of the variants must not change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Importance {
    Low,
    #[default]
    Normal,
    High,
}

impl Importance {
    /// The header fields that state the importance, in order of precedence. `Importance` and
    /// `Priority` are defined in RFC 2156.
    pub const FIELDS: [&str; 4] = ["Importance", "X-Priority", "X-MSMail-Priority", "Priority"];

    /// Returns the value of the first of [`Self::FIELDS`] that has a known one.
    pub fn from_header(header: &Header<'_>) -> Self {
        let values = header.fields().filter_map(|field| {
            let rank = Self::FIELDS.iter().position(|name| field.is(name))?;
            Some((rank, Self::parse(&header.text(&field))?))
        });
        values.min_by_key(|(rank, _)| *rank).map_or(Self::Normal, |(_, value)| value)
    }

    /// Clients mix the vocabularies of the fields, and add comments as in `1 (Highest)`.
    fn parse(value: &str) -> Option<Self> {
        let word = value.trim_start().split([' ', '\t', '(', ';']).next()?;
        match word.to_ascii_lowercase().as_str() {
            "high" | "highest" | "urgent" | "1" | "2" => Some(Self::High),
            "normal" | "3" => Some(Self::Normal),
            "low" | "lowest" | "non-urgent" | "4" | "5" => Some(Self::Low),
            _ => None,
        }
    }
}
