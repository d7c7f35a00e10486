//! Supplies the HTTP clients of this process with the cluster's proxy.

use posthouse_directory::{HttpProxyConfig, parse_networks};
use posthouse_jobs::NodeState;
use posthouse_net::http_proxy::{HttpProxy, InstalledProxy};

/// Makes all outgoing requests use the configured proxy until the result is dropped.
pub(super) fn install(parts: NodeState) -> InstalledProxy {
    HttpProxy::install(move || {
        // The directory reports an unreadable document. Requests are sent directly in the meantime.
        let config: HttpProxyConfig = parts.directory.get(HttpProxyConfig::KEY).ok()??;
        let password = parts.auth.unseal(HttpProxyConfig::SECRET_CONTEXT, &config.password);
        let password = String::from_utf8(password.unwrap_or_default()).unwrap_or_default();
        Some(HttpProxy {
            host: config.host,
            port: config.port,
            user: config.user,
            password: password.into(),
            bypass: parse_networks(&config.bypass_networks).unwrap_or_default(),
        })
    })
}
