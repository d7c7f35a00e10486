//! Resolves the X.500 names by which Exchange refers to the recipients of its own organisation.

use std::collections::HashMap;

use posthouse_ews_types::xml::{Element, ElementExt, m};
use posthouse_import::SourceError;
use posthouse_net::xml::Node;

use crate::{client::EwsClient, soap::CallError};

/// The SMTP address for each name that has been looked up, if it has one.
#[derive(Default)]
pub(crate) struct Addresses(HashMap<String, Option<String>>);

pub(crate) fn is_x500(text: &str) -> bool {
    text.trim().get(..3).is_some_and(|start| start.eq_ignore_ascii_case("/o="))
}

/// Returns whether a text can be stored as an email address.
pub(crate) fn is_smtp(text: &str) -> bool {
    let is_forbidden = |c: char| c.is_whitespace() || c.is_control();
    text.contains('@') && !is_x500(text) && !text.contains(is_forbidden)
}

/// Visits the texts of an element's descendants that hold an address.
fn visit(element: &mut Element, found: &mut impl FnMut(&mut String)) {
    let holds_address = matches!(element.local_name(), "EmailAddress" | "Entry");
    for node in &mut element.nodes {
        match node {
            Node::Element(child) => visit(child, found),
            Node::Text(text) if holds_address => found(text),
            Node::Text(_) => {}
        }
    }
}

impl Addresses {
    /// Returns the primary address of the one recipient that has this address or X.500 name.
    pub(crate) async fn resolve(
        &mut self,
        client: &mut EwsClient,
        name: &str,
    ) -> Result<Option<String>, SourceError> {
        let key = name.trim().to_lowercase();
        if let Some(known) = self.0.get(&key) {
            return Ok(known.clone());
        }
        let prefix = if is_x500(name) { "" } else { "smtp:" };
        let request = m("ResolveNames")
            .attribute("ReturnFullContactData", false)
            .attribute("SearchScope", "ActiveDirectory")
            .with(m("UnresolvedEntry").text(format!("{prefix}{}", name.trim())));
        let address = match client.call(request).await {
            Ok(message) => match *Vec::from_iter(message.list("ResolutionSet")) {
                [only] => only.child_named("Mailbox").and_then(|it| it.text_of("EmailAddress")),
                _ => None,
            },
            Err(CallError::Source(error)) => return Err(error),
            Err(_) => None,
        };
        let address = address.filter(|address| is_smtp(address));
        self.0.insert(key, address.clone());
        Ok(address)
    }

    /// Replaces the X.500 names within an element. Those of deleted recipients remain.
    pub(crate) async fn rewrite(
        &mut self,
        client: &mut EwsClient,
        element: &mut Element,
    ) -> Result<(), SourceError> {
        let mut names = Vec::new();
        visit(element, &mut |text| names.extend(is_x500(text).then(|| text.clone())));
        for name in &names {
            self.resolve(client, name).await?;
        }
        visit(element, &mut |text| {
            let known = is_x500(text).then(|| self.0.get(&text.trim().to_lowercase()));
            if let Some(Some(address)) = known.flatten() {
                text.clone_from(address);
            }
        });
        Ok(())
    }
}
