//! Formats timestamps for display.

pub use posthouse_api_types::format_utc;
