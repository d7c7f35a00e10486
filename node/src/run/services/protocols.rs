//! Starts the protocol server that belongs to each listening port.

use std::{net::SocketAddr, sync::Arc};

use posthouse_api::HttpContext;
use posthouse_auth::{ConnectionLimiter, ServerTls, client::TlsMode};
use posthouse_datadir::Port;
use posthouse_directory::{Directory, key};
use posthouse_http::{ConnectionLimits, ServeOptions};
use posthouse_jobs::{NodeState, ServiceTasks};
use posthouse_net::{Endpoints, ListenSocket, ServerFuture};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use super::{NodeResources, components::ServiceComponents, http, port_status::BoundPorts};

/// Where users can obtain the source code (AGPL-3.0 §13). The web UI links to it.
const SOURCE_CODE_NOTICE: &str = "see the Source link in the admin console or webmail";

/// The contexts of all protocol servers.
pub(super) struct ProtocolServers {
    smtp: Arc<posthouse_smtp::SmtpContext>,
    imap: Arc<posthouse_imap::ImapContext>,
    pop3: Arc<posthouse_pop3::Pop3Context>,
    ldap: Arc<posthouse_ldap::LdapContext>,
    sieve: Arc<posthouse_managesieve::ManageSieveContext>,
    nntp: Arc<posthouse_nntp::NntpContext>,
    pub(super) jmap: Arc<posthouse_jmap::JmapContext>,
    http: axum::Router,
    plain_http: axum::Router,
    http_limiter: ConnectionLimiter,
    bound: BoundPorts,
    directory: Directory,
    https_port: u16,
    tls: ServerTls,
}

impl ProtocolServers {
    /// Creates the contexts. `bound` holds the addresses of the listeners that are already bound.
    pub(super) fn new(
        node: &NodeResources<'_>,
        components: &ServiceComponents,
        api: Arc<HttpContext>,
        bound: &[(Port, SocketAddr)],
        stop: &CancellationToken,
    ) -> Self {
        let NodeState { directory, auth, stores, env, .. } = node.open.parts.clone();
        let (host, tls) = (node.config.host.clone(), node.tls.clone());
        let smtp = posthouse_smtp::SmtpContext::new(components.mta.clone(), Default::default());
        let imap = posthouse_imap::ImapContext::new(posthouse_imap::ImapServices {
            directory: directory.clone(),
            auth: auth.clone(),
            stores: stores.clone(),
            tls: tls.clone(),
            limiter: ConnectionLimiter::new(),
            env: env.clone(),
            host: host.clone(),
            folder_cache: Some(components.folder_cache.clone()),
            source_url: SOURCE_CODE_NOTICE.to_owned(),
        });
        let pop3 = posthouse_pop3::Pop3Context::new(posthouse_pop3::Pop3Services {
            directory: directory.clone(),
            auth: auth.clone(),
            stores: stores.clone(),
            tls: tls.clone(),
            limiter: ConnectionLimiter::new(),
            env: env.clone(),
            host,
        });
        let nntp = posthouse_nntp::NntpContext::new(
            directory.clone(),
            stores.clone(),
            auth.clone(),
            components.mta.clone(),
            tls.clone(),
        );
        let ldap = posthouse_ldap::LdapContext::new(
            directory.clone(),
            auth.clone(),
            tls.clone(),
            ConnectionLimiter::new(),
        )
        .with_stores(stores.clone());
        let sieve = posthouse_managesieve::ManageSieveContext {
            directory: directory.clone(),
            stores,
            auth,
            tls: tls.clone(),
            limiter: ConnectionLimiter::new(),
        };
        // The bound address takes precedence over the configured one, because the operating system
        // may have chosen the port.
        let mut addresses = bound.iter().copied().chain(node.config.addresses());
        let https = addresses.find(|(port, _)| *port == Port::Https);
        let https_port = https.map_or(443, |(_, address)| address.port());
        let (router, jmap) = http::router(node, components, api, stop);
        Self {
            smtp: Arc::new(smtp),
            imap,
            pop3,
            ldap: Arc::new(ldap),
            sieve: Arc::new(sieve),
            nntp,
            jmap,
            http: router,
            plain_http: http::plain_router(node, https_port),
            http_limiter: ConnectionLimiter::new(),
            bound: components.bound.clone(),
            directory,
            https_port,
            tls,
        }
    }

    /// Serves the HTTPS port or the admin port on `listener` until the node stops.
    pub(super) fn start(&self, port: Port, listener: TcpListener, tasks: &mut ServiceTasks) {
        let listener = self.with_trusted_proxies(port, listener);
        tasks.spawn_fallible(port.name(), self.serve_http(port, listener, tasks.stop.clone()));
    }

    /// Serves the protocol of `port` on `listener` until `stop` is cancelled.
    pub(super) fn serve(
        &self,
        port: Port,
        listener: TcpListener,
        stop: CancellationToken,
    ) -> ServerFuture {
        let listener = self.with_trusted_proxies(port, listener);
        let mode = match port {
            Port::Imaps | Port::Pop3s | Port::Nntps => TlsMode::Implicit,
            _ => TlsMode::StartTls,
        };
        match port {
            Port::Smtp | Port::Submission | Port::Submissions => {
                use posthouse_smtp::session::ListenerMode;
                let mode = match port {
                    Port::Smtp => ListenerMode::Transfer,
                    Port::Submission => ListenerMode::Submission,
                    _ => ListenerMode::SubmissionTls,
                };
                posthouse_smtp::serve(listener, mode, self.smtp.clone(), stop)
            }
            Port::Imap | Port::Imaps => {
                posthouse_imap::serve(listener, mode, self.imap.clone(), stop)
            }
            Port::Pop3 | Port::Pop3s => {
                posthouse_pop3::serve(listener, mode, self.pop3.clone(), stop)
            }
            Port::Sieve => posthouse_managesieve::serve(listener, self.sieve.clone(), stop),
            Port::Ldap | Port::Ldaps => {
                use posthouse_ldap::ListenerMode::{ImplicitTls, StartTls};
                let mode = if port == Port::Ldap { StartTls } else { ImplicitTls };
                posthouse_ldap::serve(listener, mode, self.ldap.clone(), stop)
            }
            Port::Nntp | Port::Nntps => {
                posthouse_nntp::serve(listener, mode, self.nntp.clone(), stop)
            }
            Port::Http | Port::Https | Port::Admin => {
                let server = self.serve_http(port, listener, stop);
                Box::pin(async move {
                    if let Err(error) = server.await {
                        tracing::error!(target: "error", %error, "{} exited", port.name());
                    }
                })
            }
            // The cluster links listen on this port.
            Port::Nodes => Box::pin(stop.cancelled_owned()),
        }
    }

    fn serve_http(
        &self,
        port: Port,
        listener: ListenSocket,
        stop: CancellationToken,
    ) -> ServerFuture<std::io::Result<()>> {
        let router = match port {
            Port::Http => self.plain_http.clone(),
            Port::Admin => posthouse_http::for_admin_port(self.http.clone(), self.https_port),
            _ => self.http.clone(),
        };
        let options = self.http_options((port != Port::Http).then(|| self.tls.clone()));
        posthouse_http::serve(listener, options, router, stop)
    }

    /// Applies the PROXY protocol settings to a listener. The command line is exempt from them, so
    /// that it can always correct them.
    fn with_trusted_proxies(&self, port: Port, socket: TcpListener) -> ListenSocket {
        let (directory, bound) = (self.directory.clone(), self.bound.clone());
        // The command line uses the HTTPS port only if the admin port is unavailable.
        let serves_command_line =
            move || port == Port::Admin || (port == Port::Https && !bound.contains(Port::Admin));
        let requires_header = move |direct: Endpoints| {
            directory.requires_proxy_header(port.name(), direct.remote.ip())
                && !(direct.is_from_localhost() && serves_command_line())
        };
        ListenSocket { socket, requires_proxy_header: Box::new(requires_header) }
    }

    fn http_options(&self, tls: Option<ServerTls>) -> ServeOptions {
        let directory = self.directory.clone();
        let limits = move || ConnectionLimits {
            total: directory.integer(key::SESSIONS_TOTAL),
            per_address: directory.integer(key::SESSIONS_PER_ADDRESS),
        };
        let directory = self.directory.clone();
        ServeOptions {
            tls,
            limiter: self.http_limiter.clone(),
            limits: Arc::new(limits),
            is_reverse_proxy: Arc::new(move |address| directory.trusts_forwarded_for(address)),
        }
    }
}
