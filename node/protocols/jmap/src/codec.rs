//! Request parsing and the structures that all methods share. This module performs no I/O and does
//! not read the clock.

mod date;
mod error;
mod patch;
mod pointer;
mod reference;
mod request;
mod standard;
#[cfg(test)]
mod tests;

pub use date::{read_date, utc_date};
pub use error::{MethodError, RequestError, SetError};
pub use patch::{patch, patch_paths};
pub use reference::Answers;
pub use request::{Invocation, Request, limits};
pub use standard::{Changes, Comparator, Get, Query, Set, SetAnswer, Window, arguments};

/// A JSON object.
pub type Object = serde_json::Map<String, serde_json::Value>;

/// Fuzz target. Parses arbitrary bytes as a request, then resolves its result references and
/// applies its patches as if each call returned its own arguments.
#[doc(hidden)]
pub fn fuzz(bytes: &[u8]) {
    let Ok(request) = Request::read(bytes) else { return };
    let mut answers = Answers::default();
    for Invocation { name, arguments, id } in request.calls {
        let Ok(arguments) = answers.resolve(arguments) else { continue };
        let _ = patch(&mut arguments.clone(), &arguments);
        let _ = (Get::read(&arguments), Set::read(&arguments), Query::read(&arguments));
        answers.push(name, arguments.into(), id);
    }
}
