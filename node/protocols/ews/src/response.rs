//! The response messages of operations.

use std::borrow::Cow;

use crate::{
    error::{Error, Result},
    xml::{Xml, m},
};

/// The maximum number of ids or changes in one request.
const MAX_BATCH: usize = 1000;
/// Once a response has this size, the client must request the remaining items again.
const MAX_RESPONSE_BYTES: usize = 64 << 20;

/// Collects the entries of a batch, and refuses one that is empty or too large.
pub(crate) fn batch<T>(entries: impl IntoIterator<Item = T>) -> Result<Vec<T>> {
    let entries: Vec<_> = entries.into_iter().take(MAX_BATCH + 1).collect();
    match entries.len() {
        1..=MAX_BATCH => Ok(entries),
        _ => Err(Error::invalid_request(format!("A request must have 1 to {MAX_BATCH} entries."))),
    }
}

/// Returns an element of the schema's `ResponseMessageType`, with the content that follows its code.
pub(crate) fn message(name: impl Into<Cow<'static, str>>, result: Result<Vec<Xml>>) -> Xml {
    match result {
        Ok(content) => m(name)
            .attribute("ResponseClass", "Success")
            .with(m("ResponseCode").text("NoError"))
            .with_all(content),
        Err(error) => problem(name, "Error", &error),
    }
}

/// Returns a response message of the class `Error` or `Warning`.
pub(crate) fn problem(name: impl Into<Cow<'static, str>>, class: &str, error: &Error) -> Xml {
    m(name)
        .attribute("ResponseClass", class)
        .with(m("MessageText").text(&error.text))
        .with(m("ResponseCode").text(error.code))
        .with(m("DescriptiveLinkKey").text(0))
}

/// Returns the response of an operation from its response messages.
pub(crate) fn wrap(operation: &str, messages: impl IntoIterator<Item = Xml>) -> Xml {
    m(format!("{operation}Response")).with(m("ResponseMessages").with_all(messages))
}

/// Returns a response message of an operation. Clients expect some lists even after an error.
fn message_of(operation: &str, result: Result<Vec<Xml>>) -> Xml {
    let required = match operation {
        _ if result.is_ok() => None,
        "GetItem" | "CreateItem" | "UpdateItem" | "MoveItem" | "CopyItem" => Some(m("Items")),
        "GetFolder" | "CreateFolder" | "UpdateFolder" | "MoveFolder" | "CopyFolder" => {
            Some(m("Folders"))
        }
        "GetAttachment" | "CreateAttachment" => Some(m("Attachments")),
        _ => None,
    };
    message(format!("{operation}ResponseMessage"), result).with_all(required)
}

/// Returns a response that has one response message.
pub(crate) fn single(operation: &str, result: Result<Vec<Xml>>) -> Xml {
    wrap(operation, [message_of(operation, result)])
}

/// The response to a batch, which has exactly one message for each entry, in their order.
pub(crate) struct Responses {
    operation: &'static str,
    messages: Vec<Xml>,
    size: usize,
    /// After a temporary failure the remaining entries are not attempted, because each would wait
    /// for the same timeout.
    is_stopped: bool,
}

impl Responses {
    pub(crate) fn new(operation: &'static str) -> Self {
        Self { operation, messages: Vec::new(), size: 0, is_stopped: false }
    }

    /// Executes one entry and adds its result.
    pub(crate) async fn add(&mut self, entry: impl Future<Output = Result<Vec<Xml>>>) {
        let may_run = !self.is_stopped && self.size < MAX_RESPONSE_BYTES;
        self.push(if may_run { entry.await } else { Err(Error::BUSY) });
    }

    /// Skips the remaining entries if the error is temporary.
    pub(crate) fn stop_after(&mut self, error: &Error) {
        self.is_stopped |= error.is_temporary();
    }

    pub(crate) fn push(&mut self, result: Result<Vec<Xml>>) {
        if let Err(error) = &result {
            self.stop_after(error);
        }
        let message = message_of(self.operation, result);
        self.size += message.size();
        self.messages.push(message);
    }

    pub(crate) fn finish(self) -> Xml {
        wrap(self.operation, self.messages)
    }
}
