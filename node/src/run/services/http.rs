//! Assembles the router of the HTTPS and admin ports: the admin API, the web UI, JMAP, DAV,
//! ActiveSync, EWS and SCIM.

use std::sync::Arc;

use anyhow::{Context, Result};
use posthouse_activesync::ActiveSync;
use posthouse_api::{Backups, HttpContext};
use posthouse_api_types::LocalToken;
use posthouse_auth::{Authenticator, ServerTls};
use posthouse_calendar::{CalendarService, CalendarServiceState};
use posthouse_certificates::http_challenge_response;
use posthouse_dav::{DavContext, DavState};
use posthouse_ews::Ews;
use posthouse_http::Peer;
use posthouse_internet_calendars::{HttpTransport, InternetCalendars};
use posthouse_items::ItemService;
use posthouse_jmap::{JmapContext, JmapSharedState};
use posthouse_jobs::NodeState;
use posthouse_mta::{HttpClient, Mta};
use posthouse_push::PushService;
use posthouse_scim::ScimContext;
use tokio_util::sync::CancellationToken;

use super::{
    NodeResources,
    components::{ServiceComponents, zones},
};
use crate::{
    run::{
        VERSION, alerts, backups::BackupService, push_client::HttpsPushClient,
        remote_images::RemoteImageFetcher,
    },
    web_ui::WEB_UI,
};

/// Returns the router, and the JMAP context for the task that sends push messages.
///
/// `stop` is cancelled when the node begins to stop. Waiting phones then get their responses while
/// this node still has the floating address on which they are connected.
pub(super) fn router(
    node: &NodeResources<'_>,
    components: &ServiceComponents,
    api: Arc<HttpContext>,
    stop: &CancellationToken,
) -> (axum::Router, Arc<JmapContext>) {
    let NodeState { directory, auth, stores, env, .. } = node.open.parts.clone();
    let calendar = api.calendar.clone();
    let shared = DavState::with_folder_cache(components.folder_cache.clone());
    let dav = DavContext { service: calendar.clone(), shared };
    let items = ItemService {
        directory: directory.clone(),
        stores: stores.clone(),
        env: env.clone(),
        host: node.config.host.clone(),
        calendar: calendar.clone(),
        submission: components.mta.clone(),
        shutdown: stop.child_token(),
        watchers: Default::default(),
        answered: Default::default(),
    }
    .start();
    let ews = Ews::new(items.clone(), api.devices.clone(), auth.clone());
    let activesync = ActiveSync { items, devices: api.devices.clone(), state: Default::default() };
    let free_busy = posthouse_http::free_busy::router(calendar.clone(), auth.clone());
    let push_client = Arc::new(HttpsPushClient::new(components.resolver.clone()));
    let push_service = Arc::new(PushService::new(calendar.clone(), auth.clone(), push_client));
    let jmap = Arc::new(JmapContext {
        directory: directory.clone(),
        auth: auth.clone(),
        stores,
        env,
        host: node.config.host.clone(),
        calendar_service: calendar,
        submission_service: components.mta.clone(),
        shared: JmapSharedState::default(),
        image_client: Arc::new(RemoteImageFetcher(HttpClient::new(components.resolver.clone()))),
        push_service,
    });
    let router = posthouse_api::router(api.clone(), &WEB_UI).merge(scim_router(api.clone()));
    let router = router.merge(free_busy);
    // The CA follows the redirect of a proxy that sends all requests on port 80 to HTTPS.
    let challenges = challenge_router(auth.clone());
    let router = router.merge(posthouse_http::with_response_layers(challenges));
    let router = posthouse_api::with_jmap(router, posthouse_jmap::router(jmap.clone()), api);
    let dav = posthouse_dav::router(Arc::new(dav));
    let router = posthouse_http::with_dav(router, dav, auth.clone(), directory.clone());
    let ews = posthouse_ews::router(Arc::new(ews));
    let router = posthouse_http::with_ews(router, ews, auth.clone(), directory.clone());
    let activesync = posthouse_activesync::router(Arc::new(activesync));
    (posthouse_http::with_activesync(router, activesync, auth, directory), jmap)
}

fn challenge_router(auth: Authenticator) -> axum::Router {
    posthouse_http::acme_challenge_router(move |token| http_challenge_response(&auth, token))
}

fn scim_router(api: Arc<HttpContext>) -> axum::Router {
    let router = posthouse_scim::router(ScimContext {
        directory: api.directory.clone(),
        public_url: Box::new(move || api.public_url()),
        client_address: |request| request.extensions.get::<Peer>().map(Peer::address),
    });
    let router = posthouse_http::with_request_limits(router, posthouse_scim::MAX_BODY);
    posthouse_http::with_response_layers(router)
}

/// Builds the router of port 80: client autoconfiguration, ACME challenges and a redirect to HTTPS.
pub(super) fn plain_router(node: &NodeResources<'_>, https_port: u16) -> axum::Router {
    let NodeState { directory, auth, .. } = node.open.parts.clone();
    let host = node.config.host.clone();
    let redirect = posthouse_http::redirect_to_https({
        let (directory, host) = (directory.clone(), host.clone());
        move || directory.public_origin(https_port).unwrap_or_else(|| (host.clone(), https_port))
    });
    let challenges = challenge_router(auth.clone());
    let settings =
        move || posthouse_http::ClientSettings::load(&directory, &auth, &host, https_port);
    posthouse_http::autodiscover_router(settings).merge(challenges).merge(redirect)
}

fn calendar_service(node: &NodeResources<'_>, mta: &Arc<Mta>) -> Arc<CalendarService> {
    let NodeState { directory, stores, env, .. } = node.open.parts.clone();
    let policy_mta = mta.clone();
    let service = Arc::new(CalendarService {
        send_policy: Box::new(move |account, to| {
            let mta = policy_mta.clone();
            Box::pin(async move { mta.check_invitation_recipients(&account, &to).await })
        }),
        state: CalendarServiceState::default(),
        directory,
        stores,
        env,
        host: node.config.host.clone(),
        zones: zones(),
    });
    mta.set_calendar(&service);
    service
}

/// Builds the context of the admin API. This also writes the local token for the CLI to the data
/// directory.
pub(super) fn api_context(
    node: &NodeResources<'_>,
    components: &ServiceComponents,
) -> Result<HttpContext> {
    let parts = &node.open.parts;
    let NodeState { directory, auth, stores, env, .. } = parts.clone();
    let token =
        LocalToken::create(&node.layout.data).context("the data directory is not writable")?;
    let (metrics, tls) = (node.metrics.clone(), node.tls.clone());
    let backups = BackupService::new(&components.nodes, node.config);
    let calendar = calendar_service(node, &components.mta);
    let transport = Arc::new(HttpTransport::new(components.resolver.clone()));
    let internet_calendars = InternetCalendars::new(calendar.clone(), auth.clone(), transport);
    Ok(HttpContext {
        directory,
        auth,
        stores,
        internet_calendars: Arc::new(internet_calendars),
        calendar,
        usage_cache: Default::default(),
        tls: tls.clone(),
        host: node.config.host.clone(),
        version: VERSION.to_owned(),
        data_dir: node.layout.data.clone(),
        started: env.clock.now(),
        env,
        token,
        sources: components.sources.clone(),
        cluster: components.cluster.control(),
        updates: components.updates.control(),
        backups: Backups::new(Arc::new(backups)),
        mta: components.mta.clone(),
        lists: components.lists.clone(),
        collector: components.collector.clone(),
        nodes: components.nodes.clone(),
        alerts: alerts::service(
            parts,
            &node.config.host,
            &node.layout.data,
            &components.mta,
            &components.queue,
        ),
        devices: components.devices.clone(),
        health: Arc::new(components.health(node)),
        metrics: Arc::new(move || {
            record_certificate_expiry(&tls);
            metrics.render()
        }),
    })
}

/// Exports the expiry time of the node's primary certificate as a metric.
fn record_certificate_expiry(tls: &ServerTls) {
    if let Some(certificate) = tls.certificate_info() {
        metrics::gauge!("posthouse_certificate_end_timestamp_seconds")
            .set(certificate.validity.1 as f64);
    }
}
