//! Requests and the forms that all methods share. No IO, no clock.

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

/// Reads any bytes as a request, and follows its references and patches as if each call were answered with its arguments.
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
