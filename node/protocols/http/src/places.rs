//! Which of the two programs of pages is at a path, and where older addresses lead.

use axum::{Extension, Router};

/// Where the administration lives, at every port.
const ADMIN: &str = "/admin";

/// Pages of the administration that were at the top before the webmail came. Those that it has taken are not among them.
const MOVED: &[&str] = &[
    "access",
    "aliases",
    "audit",
    "backup",
    "causes",
    "certificate",
    "check",
    "client-certificates",
    "cluster",
    "domains",
    "failures",
    "figures",
    "filter",
    "groups",
    "import",
    "kerberos",
    "log",
    "membership",
    "messages",
    "networks",
    "public-folders",
    "queue",
    "records",
    "resources",
    "sending",
    "service-accounts",
    "setup",
    "shared-mailboxes",
    "source",
    "sources",
    "templates",
    "updates",
    "users",
];

/// Pages of the webmail that the administration never had.
const OF_WEBMAIL: &[&str] = &["mail", "calendar", "tasks", "notes"];

/// Marks requests that came to the port of the administration.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AdminPort {
    /// Where the webmail is.
    https: u16,
}

/// The same answers for the port of the administration, whose pages are at the top there. The webmail is at port `https`.
pub fn for_administration(router: Router, https: u16) -> Router {
    router.layer(Extension(AdminPort { https }))
}

/// What is at a path that is no file.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Place {
    Administration,
    Webmail,
    /// It leads here, with its query.
    Moved(String),
}

impl Place {
    /// `host` is the name that the browser has used: before DNS knows the node, only that one works.
    pub(crate) fn of(path: &str, port: Option<AdminPort>, host: &str) -> Self {
        let first = path.split('/').nth(1).unwrap_or_default();
        match port {
            _ if first == "admin" || first == "index.html" => Self::Administration,
            Some(AdminPort { https }) if OF_WEBMAIL.contains(&first) => {
                let port = if https == 443 { String::new() } else { format!(":{https}") };
                Self::Moved(format!("https://{host}{port}{path}"))
            }
            None if !MOVED.contains(&first) => Self::Webmail,
            _ => Self::Moved(format!("{ADMIN}{path}")),
        }
    }
}
