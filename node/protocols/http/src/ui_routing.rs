//! Decides whether a path belongs to the admin console or to webmail.

use axum::{Extension, Router};

/// The path prefix of the admin console on every port.
const ADMIN_PREFIX: &str = "/admin";

/// The paths that lead to webmail even on the admin port.
const WEBMAIL_PATHS: &[&str] = &["mail", "calendar", "tasks", "notes"];

/// Marks requests that arrived on the admin port.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AdminPort {
    /// The port on which webmail is served.
    https: u16,
}

/// Adapts a router for the admin port, where top-level paths lead to the admin console. Webmail is
/// on the port `https`.
pub fn for_admin_port(router: Router, https: u16) -> Router {
    router.layer(Extension(AdminPort { https }))
}

/// The target of a path that is not a static file.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum UiRoute {
    AdminConsole,
    Webmail,
    /// A redirect to this URL, to which the query is appended.
    Redirect(String),
}

impl UiRoute {
    /// Returns the route for a path. Redirects to another port use `host`, the name that the
    /// browser requested, because no other name works until the node is in DNS.
    pub(crate) fn from_path(path: &str, port: Option<AdminPort>, host: &str) -> Self {
        let first = path.split('/').nth(1).unwrap_or_default();
        match port {
            _ if first == "admin" || first == "index.html" => Self::AdminConsole,
            Some(AdminPort { https }) if WEBMAIL_PATHS.contains(&first) => {
                let port = if https == 443 { String::new() } else { format!(":{https}") };
                Self::Redirect(format!("https://{host}{port}{path}"))
            }
            None => Self::Webmail,
            Some(_) => Self::Redirect(format!("{ADMIN_PREFIX}{path}")),
        }
    }
}
