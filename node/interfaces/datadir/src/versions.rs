//! The versions of the objects that a command has read. A save names the version, so that it cannot
//! undo what somebody else has saved since.

use std::collections::HashMap;

use hyper::{Method, header::HeaderValue};

/// The versions by URI.
#[derive(Default)]
pub(crate) struct Versions(HashMap<String, HeaderValue>);

/// Returns the path that a request changes. A preview changes nothing.
fn changed_path<'a>(method: &Method, uri: &'a str) -> Option<&'a str> {
    let (path, query) = uri.split_once('?').unwrap_or((uri, ""));
    let is_preview = path.ends_with("/preview") || query.split('&').any(|it| it == "dry_run=true");
    (*method != Method::GET && !is_preview).then_some(path)
}

impl Versions {
    /// Returns the value of `If-Match` for a request.
    pub(crate) fn named_by(&self, method: &Method, uri: &str) -> Option<HeaderValue> {
        let path = changed_path(method, uri).filter(|_| *method == Method::PUT)?;
        self.0.get(path).cloned()
    }

    /// Records a successful request and the `ETag` of its response.
    pub(crate) fn record(&mut self, method: &Method, uri: &str, version: Option<&HeaderValue>) {
        if changed_path(method, uri).is_some() {
            // A change can alter any object that has been read.
            self.0.clear();
        } else if let Some(version) = version {
            self.0.insert(uri.to_owned(), version.clone());
        }
    }

    /// Gives an object the version of its list.
    pub(crate) fn inherit(&mut self, uri: &str) {
        let version = uri.rsplit_once('/').and_then(|(list, _)| self.0.get(list)).cloned();
        self.0.extend(version.map(|version| (uri.to_owned(), version)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after_reading(uri: &str) -> Versions {
        let mut versions = Versions::default();
        versions.record(&Method::GET, uri, Some(&HeaderValue::from_static("1")));
        versions
    }

    #[test]
    fn save_names_the_version_until_the_command_has_changed_something() {
        for (method, between, save, is_named) in [
            (Method::GET, "/volumes", "/rules", true),
            (Method::POST, "/rules/preview", "/rules", true),
            (Method::PUT, "/rules?dry_run=true", "/rules?dry_run=false", true),
            (Method::GET, "/volumes", "/rules/part", false),
            (Method::PUT, "/rules?dry_run=false", "/rules", false),
            (Method::DELETE, "/users/anna", "/rules", false),
        ] {
            let mut versions = after_reading("/rules");
            versions.record(&method, between, None);
            let version = versions.named_by(&Method::PUT, save);
            assert_eq!(version.is_some(), is_named, "{method} {between}, then PUT {save}");
        }
    }

    #[test]
    fn listed_object_has_the_version_of_its_list() {
        let mut versions = after_reading("/channels");
        versions.inherit("/channels/7");
        assert_eq!(versions.named_by(&Method::PUT, "/channels/7").unwrap(), "1");
    }
}
