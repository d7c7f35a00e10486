//! The handlers of the admin API, one module per resource.

mod account_links;
mod account_rules;
mod accounts;
mod address_conflicts;
mod alerts;
mod aliases;
mod antivirus;
mod api_tokens;
mod appearance;
mod archive;
mod audit;
mod backup_plans;
mod backups;
mod bootstrap;
mod calendars;
mod client_certificates;
mod clock;
mod cluster;
mod collection;
mod config;
mod config_history;
mod connections;
mod contacts;
mod credentials;
mod deliverability;
mod demo;
mod devices;
mod disclaimers;
mod disks;
mod domain_join;
mod domains;
mod etrn;
mod exports;
mod floating_address;
mod forwards;
mod group_activity;
mod groups;
mod http_proxy;
mod imports;
mod jobs;
mod journaling;
mod keytab;
mod leavers;
mod login_failures;
mod logos;
mod logs;
mod mail_rules;
mod mail_statistics;
mod mailing_lists;
mod managed_mailboxes;
mod mapping;
mod message_removals;
mod message_tracking;
mod migration_users;
mod migrations;
mod mobile_devices;
mod negotiate;
mod networks;
mod newsgroups;
mod notice_languages;
mod oidc_login;
mod oidc_provider;
mod outlook;
pub(crate) mod passkeys;
mod password_expiry;
mod performance;
mod permissions;
mod photos;
mod procedures;
mod proxy_auth;
mod quarantine;
mod queue;
mod recoverable_items;
mod relay;
mod releases;
mod remote_storage;
mod resolve;
mod resources;
mod restores;
mod retained_mailboxes;
mod retention;
mod rule_summary;
mod rule_targets;
pub(crate) mod schema_limits;
mod search_index;
mod second_step;
mod services;
mod session;
mod settings;
mod setup;
mod sharing;
mod sieve;
mod sites;
mod sort;
mod sources;
mod spam_filter;
mod status;
mod support_bundle;
mod takeover;
mod templates;
mod time_ranges;
mod tls;
mod tls_policies;
mod trusted_proxies;
mod two_factor_policy;
mod updates;
mod user_filter;
mod user_state;
mod users;

use std::sync::Arc;

use axum::{Router, middleware};
use posthouse_api_types::API_PREFIX;

use crate::{
    HttpContext, access, changes, operation, repeatable, repetition, unknown_fields, versions,
};

pub(crate) use archive::authorize_search;
pub(crate) use bootstrap::BootstrapData;
pub(crate) use cluster::check_writable;
pub(crate) use mailing_lists::links::one_click_router;
pub(crate) use session::login_error;

/// Builds the API routes, each guarded by [`access::enforce`].
pub(crate) fn router(context: Arc<HttpContext>) -> Router {
    let guard = middleware::from_fn_with_state(context.clone(), access::enforce);
    let repetitions = repetition::Repetitions::new(context.clone());
    let routes = operation::routes()
        .route_layer(middleware::from_fn_with_state(context.clone(), versions::check))
        .route_layer(middleware::from_fn_with_state(context.clone(), repeatable::answer_existing))
        .route_layer(middleware::from_fn_with_state(context.clone(), changes::report))
        .route_layer(middleware::from_fn(unknown_fields::refuse))
        .route_layer(middleware::from_fn_with_state(repetitions, repetition::answer_once))
        .route_layer(middleware::from_fn(operation::limit_body));
    Router::new().nest(API_PREFIX, routes.route_layer(guard)).with_state(context)
}
