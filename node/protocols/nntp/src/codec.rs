//! Parses the commands of a client.

mod command;
#[cfg(test)]
mod tests;
mod wildmat;

pub use command::{
    ArticlePart, Command, HeaderQuery, ListKind, MAX_LINE, ParseError, Selection, parse,
};
pub use wildmat::{Pattern, Wildmat};
