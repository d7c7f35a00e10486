//! Request parsing and the structures that all methods share. This module performs no I/O and does
//! not read the clock.

mod date;
mod error;
mod patch;
mod pointer;
mod reference;
mod request;
mod standard_methods;
#[cfg(test)]
mod tests;

pub use date::{format_utc_date, parse_date};
pub use error::{MethodError, RequestError, SetError};
pub use patch::{apply_patch, parse_patch};
pub use reference::MethodResponses;
pub use request::{Invocation, Request, limits};
pub use standard_methods::{
    ChangesRequest, Comparator, GetRequest, QueryRequest, QueryWindow, SetRequest, SetResponse,
    parse_arguments,
};

/// A JSON object.
pub type Object = serde_json::Map<String, serde_json::Value>;

/// Fuzz target. Parses arbitrary bytes as a request, then resolves its result references and
/// applies its patches as if each call returned its own arguments.
#[doc(hidden)]
pub fn fuzz(bytes: &[u8]) {
    let Ok(request) = Request::parse(bytes) else { return };
    let mut responses = MethodResponses::default();
    for Invocation { name, arguments, id } in request.calls {
        let Ok(arguments) = responses.resolve(arguments) else { continue };
        let _ = apply_patch(&mut arguments.clone(), &arguments);
        let _ = (
            GetRequest::parse(&arguments),
            SetRequest::parse(&arguments),
            QueryRequest::parse(&arguments),
        );
        responses.push(name, arguments.into(), id);
    }
}
