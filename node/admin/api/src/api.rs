//! The admin API. The routes, the access checks and the OpenAPI document are all derived from one
//! table of operations.

mod accounts;
mod aliases;
mod appearance;
mod archive;
mod audit;
mod backup_plans;
mod backups;
mod bootstrap;
mod calendars;
mod client_certificates;
mod cluster;
mod contacts;
mod credentials;
mod demo;
mod demo_names;
mod demo_objects;
mod devices;
mod domain_join;
mod domains;
mod escalation;
mod etrn;
mod exports;
mod group_senders;
mod groups;
mod imports;
mod keytab;
mod leavers;
mod login_failures;
mod logos;
mod mail_rules;
mod mapping;
mod message_tracking;
mod migration_users;
mod migrations;
mod negotiate;
mod networks;
mod photos;
mod proxy_auth;
mod queue;
mod recoverable_items;
mod relay;
mod remote_storage;
mod removal;
mod resolve;
mod resources;
mod restores;
mod retained_mailboxes;
mod retention;
mod rights;
mod schema_limits;
mod session;
mod settings;
mod setup;
mod sharing;
mod sieve;
mod sort;
mod sources;
mod status;
mod templates;
mod time_ranges;
mod tls;
mod updates;
mod user_patch;
mod user_state;
mod users;

use std::{collections::HashMap, sync::Arc, sync::LazyLock};

use axum::{
    Router,
    extract::{DefaultBodyLimit, Request},
    handler::Handler,
    http::Method,
    middleware,
    response::Response,
    routing::MethodFilter,
};
use futures_util::future::BoxFuture;
use posthouse_api_types::API_PREFIX;
use serde_json::json;
use utoipa::OpenApi;

use crate::{HttpContext, Permission, access};

pub(crate) use archive::authorize_search;
pub(crate) use bootstrap::BootstrapData;
pub(crate) use cluster::check_writable;
#[doc(hidden)]
pub use imports::fuzz_table;
pub use login_failures::newest_failures;
pub(crate) use session::login_error;
pub use tls::{
    ACME_STATE_SECRET, AcmeNames, AcmeState, ExpiryWarning, INTERNAL_CA_SECRET, KeyPair,
    SERVER_CERTIFICATE_SECRET,
};

/// One operation of the API.
#[derive(Clone, Copy, Debug)]
pub struct Operation {
    /// HTTP method.
    pub method: &'static str,
    /// Path below [`API_PREFIX`], with `{parameters}`.
    pub path: &'static str,
    /// The permission that the caller must have.
    pub need: Permission,
}

/// A type-erased handler. Without it, axum's service stack is compiled once for each of several
/// hundred operations, which takes minutes.
#[derive(Clone, Copy)]
struct ErasedHandler(fn(Request, Arc<HttpContext>) -> BoxFuture<'static, Response>);

impl Handler<(), Arc<HttpContext>> for ErasedHandler {
    type Future = BoxFuture<'static, Response>;

    fn call(self, request: Request, context: Arc<HttpContext>) -> Self::Future {
        self.0(request, context)
    }
}

macro_rules! operations {
    ($($method:ident $path:literal $need:ident $module:ident::$handler:ident $(, up to $limit:expr)?;)*) => {
        /// All operations.
        pub const OPERATIONS: &[Operation] = &[$(
            Operation { method: stringify!($method), path: $path, need: Permission::$need },
        )*];

        fn routes() -> Router<Arc<HttpContext>> {
            Router::new()$(.route(
                $path,
                axum::routing::on(
                    MethodFilter::$method,
                    ErasedHandler(|request, context| Handler::call($module::$handler, request, context)),
                )
                    $(.layer(DefaultBodyLimit::max($limit)))?,
            ))*
        }

        #[derive(OpenApi)]
        #[openapi(
            info(
                title = "Posthouse administration",
                description = "What the pages and the command line use. Errors are problem documents (RFC 9457).",
                license(name = "AGPL-3.0-or-later", identifier = "AGPL-3.0-or-later"),
            ),
            servers((url = "/api/v1")),
            paths($($module::$handler),*),
            components(schemas(crate::Problem)),
        )]
        struct Document;
    };
}

operations! {
    GET    "/setup"                    Anonymous         setup::setup_state;
    POST   "/session"                  Anonymous         session::login;
    GET    "/session/negotiate"        Anonymous         negotiate::negotiate;
    GET    "/start"                    Anonymous         bootstrap::start;
    GET    "/logos/{name}"             Anonymous         logos::get_logo;
    POST   "/session/activity"         Authenticated       session::activity;
    GET    "/session"                  Authenticated       session::who_am_i;
    DELETE "/session"                  Authenticated       session::logout;
    GET    "/session/failures"         Authenticated       session::own_failures;
    GET    "/session/password"         Authenticated       session::own_password;
    PUT    "/session/password"         Authenticated       session::change_own_password;
    GET    "/openapi.json"             Authenticated       setup::openapi_document;
    GET    "/domains"                  SeeAccounts    domains::list_domains;
    POST   "/domains"                  Full           domains::create_domain;
    GET    "/domains/{id}"             SeeAccounts    domains::get_domain;
    PUT    "/domains/{id}"             Full           domains::update_domain;
    DELETE "/domains/{id}"             Full           domains::remove_domain;
    GET    "/domains/{id}/leaver-mail" SeeAccounts    leavers::get_domain_leaver_mail;
    PUT    "/domains/{id}/leaver-mail" Full           leavers::set_domain_leaver_mail;
    GET    "/keeping"                  SeeAccounts    retention::get_retention;
    PUT    "/keeping"                  Full           retention::put_retention;
    GET    "/domains/{id}/keeping"     SeeAccounts    retention::get_domain_retention;
    PUT    "/domains/{id}/keeping"     Full           retention::put_domain_retention;
    GET    "/users/{id}/keeping"       SeeAccounts    retention::get_user_retention;
    PUT    "/users/{id}/keeping"       ChangeAccounts retention::put_user_retention;
    GET    "/session/keeping"          Authenticated       retention::own_retention;
    GET    "/clean-out"                Read           retention::last_retention_run;
    POST   "/clean-out"                Full           retention::start_retention_run;
    GET    "/kept-mailboxes"           SeeAccounts    retained_mailboxes::list_retained_mailboxes;
    GET    "/kept-mailboxes/{id}"      SeeAccounts    retained_mailboxes::get_retained_mailbox;
    DELETE "/kept-mailboxes/{id}"      ChangeAccounts retained_mailboxes::erase_retained_mailbox;
    POST   "/kept-mailboxes/{id}/give" ChangeAccounts retained_mailboxes::transfer_retained_mailbox;
    POST   "/kept-mailboxes/{id}/user" ChangeAccounts retained_mailboxes::reconnect_retained_mailbox;
    GET    "/kept-mailboxes/{id}/folders" ChangeAccounts retained_mailboxes::list_retained_folders;
    GET    "/kept-mailboxes/{id}/folders/{folder}" ChangeAccounts retained_mailboxes::list_retained_messages;
    GET    "/kept-mailboxes/{id}/folders/{folder}/{uid}" ChangeAccounts retained_mailboxes::get_retained_message;
    GET    "/kept-mailboxes/{id}/folders/{folder}/{uid}/file" ChangeAccounts retained_mailboxes::download_retained_message;
    GET    "/domains/{id}/relay"       Full           relay::get_domain_relay;
    PUT    "/domains/{id}/relay"       Full           relay::set_domain_relay;
    GET    "/migrations"               Full           migrations::list_migrations;
    POST   "/migrations"               Full           migrations::add_migration;
    GET    "/migrations/{id}"          Full           migrations::get_migration;
    PUT    "/migrations/{id}"          Full           migrations::change_migration;
    DELETE "/migrations/{id}"          Full           migrations::remove_migration;
    POST   "/migrations/{id}/start"    Full           migrations::start_migration;
    POST   "/migrations/{id}/stop"     Full           migrations::stop_migration;
    POST   "/migrations/{id}/finish"   Full           migrations::finish_migration;
    GET    "/migrations/{id}/found"    Full           migration_users::discover_migration_users;
    GET    "/migrations/{id}/people"   Full           migration_users::list_migration_users;
    POST   "/migrations/{id}/people"   Full           migration_users::add_migration_users;
    DELETE "/migrations/{id}/people/{user}" Full           migration_users::remove_migration_user;
    GET    "/migrations/{id}/people/{user}/report" Full           migration_users::migration_user_report;
    POST   "/migrations/{id}/runs"     Full           migration_users::run_migration;
    POST   "/migrations/{id}/switch"   Full           migration_users::cut_over_migration_users;
    GET    "/domains/{id}/elsewhere"   Full           relay::get_split_domain_host;
    PUT    "/domains/{id}/elsewhere"   Full           relay::set_split_domain_host;
    GET    "/domains/{id}/records"     SeeAccounts    message_tracking::domain_records;
    GET    "/domains/{id}/senders"     SeeAccounts    mail_rules::get_domain_senders;
    PUT    "/domains/{id}/senders"     ChangeAccounts mail_rules::put_domain_senders;
    GET    "/domains/{id}/appearance"  SeeAccounts    appearance::get_domain_appearance;
    PUT    "/domains/{id}/appearance"  ChangeAccounts appearance::put_domain_appearance;
    PUT    "/domains/{id}/appearance/logo" ChangeAccounts logos::put_domain_logo;
    GET    "/appearance"               SeeAccounts    appearance::get_appearance;
    PUT    "/appearance"               Full           appearance::put_appearance;
    PUT    "/appearance/logo"          Full           logos::put_logo;
    GET    "/senders"                  Read           mail_rules::get_senders;
    PUT    "/senders"                  Full           mail_rules::put_senders;
    GET    "/mail-rules"               Read           mail_rules::get_mail_rules;
    PUT    "/mail-rules"               Full           mail_rules::put_mail_rules;
    GET    "/messages"                 Read           message_tracking::list_messages;
    GET    "/messages/counts"          Read           message_tracking::mail_counts;
    POST   "/messages/{id}/wrong"      Full           message_tracking::correct_message;
    GET    "/logs"                     Read           message_tracking::list_log;
    GET    "/reports"                  Read           message_tracking::mail_reports;
    GET    "/archive/rules"            Read           archive::get_archive_rules;
    PUT    "/archive/rules"            Full           archive::put_archive_rules;
    GET    "/archive/holds"            Read           archive::list_holds;
    POST   "/archive/holds"            Full           archive::place_hold;
    DELETE "/archive/holds/{id}"       Full           archive::lift_hold;
    GET    "/archive/searchers"        Read           archive::list_searchers;
    POST   "/archive/searchers"        Full           archive::grant_search;
    DELETE "/archive/searchers/{id}"   Full           archive::revoke_search;
    GET    "/archive/volumes"          Read           archive::list_volumes;
    GET    "/archive/volumes/{id}/check" Read         archive::check_volume;
    GET    "/archive/messages"         SearchArchive  archive::search_archive;
    GET    "/archive/messages/{id}"    SearchArchive  archive::open_archived;
    GET    "/archive/messages/{id}/file" SearchArchive archive::take_archived;
    GET    "/archive/export"           SearchArchive  archive::export_archive;
    GET    "/networks"                 Read           networks::list_networks;
    PUT    "/networks/{name}"          Full           networks::put_networks;
    DELETE "/networks/{name}"          Full           networks::remove_networks;
    GET    "/times"                    Read           time_ranges::list_times;
    PUT    "/times/{name}"             Full           time_ranges::put_times;
    DELETE "/times/{name}"             Full           time_ranges::remove_times;
    GET    "/pickups"                  Read           etrn::list_etrn_servers;
    POST   "/pickups"                  Full           etrn::create_etrn_server;
    PUT    "/pickups/{id}"             Full           etrn::update_etrn_server;
    DELETE "/pickups/{id}"             Full           etrn::remove_etrn_server;
    POST   "/pickups/{id}/ask"         Full           etrn::poll_etrn_server;
    GET    "/script"                   Read           sieve::get_script;
    PUT    "/script"                   Full           sieve::put_script;
    GET    "/domains/{id}/script"      SeeAccounts    sieve::get_domain_script;
    PUT    "/domains/{id}/script"      Full           sieve::put_domain_script;
    GET    "/session/apple-profile"    Authenticated       devices::apple_profile;
    GET    "/session/calendars"        Authenticated       calendars::own_calendars;
    POST   "/session/calendars"        Authenticated       calendars::make_own_calendar;
    PUT    "/session/calendars/{calendar}" Authenticated   calendars::rename_own_calendar;
    DELETE "/session/calendars/{calendar}" Authenticated   calendars::remove_own_calendar;
    POST   "/session/calendars/{calendar}/import" Authenticated calendars::import_own_calendar, up to calendars::MAX_IMPORT_BYTES;
    GET    "/session/calendars/{calendar}/export" Authenticated calendars::export_own_calendar;
    GET    "/users/{id}/calendars"     SeeAccounts    calendars::user_calendars;
    POST   "/users/{id}/calendars"     ChangeAccounts calendars::make_user_calendar;
    PUT    "/users/{id}/calendars/{calendar}" ChangeAccounts calendars::rename_user_calendar;
    DELETE "/users/{id}/calendars/{calendar}" ChangeAccounts calendars::remove_user_calendar;
    POST   "/users/{id}/calendars/{calendar}/import" ChangeAccounts calendars::import_user_calendar, up to calendars::MAX_IMPORT_BYTES;
    GET    "/users/{id}/calendars/{calendar}/export" ChangeAccounts calendars::export_user_calendar;
    PUT    "/session/calendars/{calendar}/publication" Authenticated calendars::publish_own_calendar;
    DELETE "/session/calendars/{calendar}/publication" Authenticated calendars::withdraw_own_calendar;
    PUT    "/users/{id}/calendars/{calendar}/publication" ChangeAccounts calendars::publish_user_calendar;
    DELETE "/users/{id}/calendars/{calendar}/publication" ChangeAccounts calendars::withdraw_user_calendar;
    GET    "/session/bin"              Authenticated       recoverable_items::own_recoverable_items;
    GET    "/session/bin/folders"      Authenticated       recoverable_items::own_recoverable_folders;
    POST   "/session/bin/recover"      Authenticated       recoverable_items::recover_own_items;
    GET    "/session/trail"            Authenticated       recoverable_items::own_mailbox_audit_log;
    GET    "/users/{id}/bin"           ChangeAccounts recoverable_items::user_recoverable_items;
    GET    "/users/{id}/bin/folders"   ChangeAccounts recoverable_items::user_recoverable_folders;
    POST   "/users/{id}/bin/recover"   ChangeAccounts recoverable_items::recover_user_items;
    POST   "/users/{id}/bin/erase"     ChangeAccounts recoverable_items::erase_user_items;
    GET    "/users/{id}/trail"         ChangeAccounts recoverable_items::user_mailbox_audit_log;
    GET    "/session/folders"          Authenticated       sharing::own_folders;
    POST   "/session/folders/{folder}/shares" Authenticated sharing::share_own_folder;
    DELETE "/session/folders/{folder}/shares/{who}" Authenticated sharing::unshare_own_folder;
    POST   "/session/deputies"         Authenticated       sharing::add_own_delegate;
    DELETE "/session/deputies/{who}"   Authenticated       sharing::remove_own_delegate;
    GET    "/session/rooms"            Authenticated       sharing::own_rooms;
    PUT    "/session/subscriptions/{owner}/{folder}" Authenticated sharing::subscribe;
    GET    "/users/{id}/folders"       SeeAccounts    sharing::user_folders;
    POST   "/users/{id}/folders"       ChangeAccounts sharing::make_public_folder;
    PUT    "/users/{id}/folders/{folder}" ChangeAccounts sharing::rename_public_folder;
    DELETE "/users/{id}/folders/{folder}" ChangeAccounts sharing::remove_public_folder;
    POST   "/users/{id}/folders/{folder}/shares" ChangeAccounts sharing::share_user_folder;
    DELETE "/users/{id}/folders/{folder}/shares/{who}" ChangeAccounts sharing::unshare_user_folder;
    POST   "/users/{id}/deputies"      ChangeAccounts sharing::add_user_delegate;
    DELETE "/users/{id}/deputies/{who}" ChangeAccounts sharing::remove_user_delegate;
    GET    "/shared-mailboxes"         SeeAccounts    sharing::list_shared_mailboxes;
    POST   "/shared-mailboxes"         ChangeAccounts sharing::create_shared_mailbox;
    GET    "/domains/{id}/public-folders" SeeAccounts sharing::get_public_folders;
    POST   "/domains/{id}/public-folders" ChangeAccounts sharing::begin_public_folders;
    GET    "/session/senders"          Authenticated       mail_rules::own_senders;
    PUT    "/session/senders"          Authenticated       mail_rules::put_own_senders;
    GET    "/session/rules"            Authenticated       mail_rules::own_rules;
    PUT    "/session/rules"            Authenticated       mail_rules::put_own_rules;
    GET    "/users/{id}/rules"         SeeAccounts    mail_rules::user_rules;
    PUT    "/users/{id}/rules"         ChangeAccounts mail_rules::put_user_rules;
    POST   "/relay/test"               Full           relay::test_relay;
    GET    "/relay"                    Full           relay::get_relay;
    PUT    "/relay"                    Full           relay::set_relay;
    GET    "/users"                    SeeAccounts    users::list_users;
    POST   "/users"                    ChangeAccounts users::create_user;
    GET    "/users/{id}"               SeeAccounts    users::get_user;
    PUT    "/users/{id}"               ChangeAccounts users::update_user;
    PATCH  "/users/{id}"               ChangeAccounts user_patch::change_user;
    DELETE "/users/{id}"               ChangeAccounts removal::remove_user;
    PUT    "/users/{id}/password"      ChangeAccounts user_state::set_password;
    PUT    "/users/{id}/must-change-password" ChangeAccounts user_state::set_must_change;
    PUT    "/users/{id}/state"         ChangeAccounts user_state::set_state;
    GET    "/users/{id}/photo"         SeeAccounts    photos::get_photo;
    PUT    "/users/{id}/photo"         ChangeAccounts photos::put_photo;
    DELETE "/users/{id}/photo"         ChangeAccounts photos::remove_photo;
    GET    "/users/{id}/leaver-mail"   SeeAccounts    leavers::get_user_leaver_mail;
    PUT    "/users/{id}/leaver-mail"   ChangeAccounts leavers::set_user_leaver_mail;
    POST   "/users/{id}/unlock"        ChangeAccounts user_state::unlock_user;
    GET    "/groups"                   SeeAccounts    groups::list_groups;
    POST   "/groups"                   ChangeAccounts groups::create_group;
    GET    "/session/export"           Authenticated       exports::export_own_mailbox;
    GET    "/mailboxes/{id}/export"    ChangeAccounts exports::export_mailbox;
    GET    "/domains/{id}/export"      ChangeAccounts exports::export_domain;
    GET    "/users/export"             SeeAccounts    imports::export_users;
    POST   "/users/import"             ChangeAccounts imports::import_users, up to imports::MAX_TABLE_BYTES;
    POST   "/users/import/text"        ChangeAccounts imports::table_text;
    POST   "/users/import/directory"   Full           imports::directory_table;
    GET    "/templates"                SeeAccounts    templates::list_templates;
    POST   "/templates"                Full           templates::create_template;
    PUT    "/templates/{id}"           Full           templates::update_template;
    DELETE "/templates/{id}"           Full           templates::remove_template;
    GET    "/groups/{id}"              SeeAccounts    groups::get_group;
    PUT    "/groups/{id}"              ChangeAccounts groups::update_group;
    DELETE "/groups/{id}"              ChangeAccounts groups::remove_group;
    POST   "/groups/{id}/members"      ChangeAccounts groups::change_members;
    GET    "/aliases"                  SeeAccounts    aliases::list_aliases;
    POST   "/aliases"                  ChangeAccounts aliases::create_alias;
    GET    "/aliases/{id}"             SeeAccounts    aliases::get_alias;
    PUT    "/aliases/{id}"             ChangeAccounts aliases::update_alias;
    DELETE "/aliases/{id}"             ChangeAccounts aliases::remove_alias;
    GET    "/contacts"                 SeeAccounts    contacts::list_contacts;
    POST   "/contacts"                 ChangeAccounts contacts::create_contact;
    GET    "/contacts/{id}"            SeeAccounts    contacts::get_contact;
    PUT    "/contacts/{id}"            ChangeAccounts contacts::update_contact;
    DELETE "/contacts/{id}"            ChangeAccounts contacts::remove_contact;
    GET    "/resources"                SeeAccounts    resources::list_resources;
    POST   "/resources"                ChangeAccounts resources::create_resource;
    GET    "/resources/{id}"           SeeAccounts    resources::get_resource;
    PUT    "/resources/{id}"           ChangeAccounts resources::update_resource;
    DELETE "/resources/{id}"           ChangeAccounts resources::remove_resource;
    PUT    "/resources/{id}/managers"  ChangeAccounts resources::set_managers;
    GET    "/resolve"                  SeeAccounts    resolve::resolve_address;
    GET    "/status"                   Read           status::status;
    GET    "/cluster"                  Read           cluster::cluster_status;
    GET    "/cluster/writable"         Authenticated       cluster::cluster_writable;
    GET    "/cluster/invites"          Read           cluster::list_invites;
    POST   "/cluster/invites"          Full           cluster::create_invite;
    DELETE "/cluster/invites/{id}"     Full           cluster::revoke_invite;
    POST   "/cluster/invites/{id}/admit" Full         cluster::admit_node;
    GET    "/cluster/moves"            Read           cluster::list_moves;
    POST   "/cluster/orders"           Full           cluster::give_order;
    GET    "/settings"                 Read           settings::list_settings;
    PUT    "/settings/{name}"          Full           settings::set_setting;
    GET    "/tls"                      Read           tls::get_tls;
    PUT    "/tls"                      Full           tls::put_tls;
    DELETE "/tls"                      Full           tls::remove_tls;
    GET    "/tls/authority"            Authenticated       tls::get_tls_authority;
    GET    "/sources"                  Read           sources::list_sources;
    POST   "/sources"                  Full           sources::create_source;
    POST   "/sources/preview"          Full           sources::preview_source;
    GET    "/sources/{id}"             Read           sources::get_source;
    PUT    "/sources/{id}"             Full           sources::update_source;
    DELETE "/sources/{id}"             Full           sources::remove_source;
    GET    "/sources/{id}/mapping"     Read           mapping::get_mapping;
    PUT    "/sources/{id}/mapping"     Full           mapping::set_mapping;
    POST   "/sources/{id}/entry"       Full           mapping::preview_entry;
    POST   "/sources/{id}/chosen"      Full           mapping::choose_entries;
    POST   "/sources/{id}/sync"        Full           sources::sync_source;
    POST   "/sources/{id}/confirm"     Full           sources::confirm_source;
    POST   "/sources/{id}/keys"        Full           keytab::make_keys;
    GET    "/directories"              Read           domain_join::list_directories;
    POST   "/directories"              Full           domain_join::join_directory;
    POST   "/directories/look"         Full           domain_join::probe_directory;
    GET    "/directories/commands"     Read           domain_join::directory_commands;
    POST   "/directories/{id}/rotate"  Full           domain_join::rotate_directory_key;
    POST   "/directories/{id}/names"   Full           domain_join::set_directory_names;
    POST   "/directories/{id}/leave"   Full           domain_join::leave_directory;
    GET    "/doctor"                   Read           domain_join::doctor;
    GET    "/keytab"                   Read           keytab::list_keytab;
    PUT    "/keytab"                   Full           keytab::put_keytab;
    GET    "/proxies"                  Read           proxy_auth::list_proxies;
    PUT    "/proxies/{id}"             Full           proxy_auth::grant_proxy;
    DELETE "/proxies/{id}"             Full           proxy_auth::revoke_proxy;
    GET    "/users/{id}/certificates"  SeeAccounts    client_certificates::list_certificates;
    POST   "/users/{id}/certificates"  ChangeAccounts client_certificates::register_certificate;
    DELETE "/users/{id}/certificates"  ChangeAccounts client_certificates::remove_certificate;
    GET    "/session/certificates"     Authenticated       client_certificates::own_certificates;
    POST   "/session/certificates"     Authenticated       client_certificates::register_own_certificate;
    DELETE "/session/certificates"     Authenticated       client_certificates::remove_own_certificate;
    GET    "/client-certificates"      Read           client_certificates::client_certificates;
    POST   "/client-certificates/authorities" Full    client_certificates::trust_authority;
    DELETE "/client-certificates/authorities" Full    client_certificates::distrust_authority;
    GET    "/session/credentials"      Authenticated       credentials::own_credentials;
    POST   "/session/app-passwords"    Authenticated       credentials::make_own_app_password;
    DELETE "/session/app-passwords/{id}" Authenticated     credentials::revoke_own_app_password;
    POST   "/session/totp"             Authenticated       credentials::begin_totp;
    PUT    "/session/totp"             Authenticated       credentials::confirm_totp;
    POST   "/session/totp/off"         Authenticated       credentials::remove_own_totp;
    POST   "/session/sign-out"         Authenticated       credentials::sign_out_everywhere;
    GET    "/users/{id}/credentials"   SeeAccounts    credentials::list_credentials;
    POST   "/users/{id}/app-passwords" ChangeAccounts credentials::make_app_password;
    DELETE "/users/{id}/app-passwords/{credential}" ChangeAccounts credentials::revoke_app_password;
    DELETE "/users/{id}/totp"          ChangeAccounts credentials::remove_totp;
    POST   "/users/{id}/sign-out"      ChangeAccounts credentials::sign_out_user;
    POST   "/unlock"                   Full           credentials::unlock;
    GET    "/access-rules"             Read           credentials::list_access_rules;
    POST   "/access-rules"             Full           credentials::create_access_rule;
    PUT    "/access-rules/{id}"        Full           credentials::update_access_rule;
    DELETE "/access-rules/{id}"        Full           credentials::remove_access_rule;
    GET    "/failures"                 Read           login_failures::list_failures;
    GET    "/queue"                    Read           queue::list_queue;
    POST   "/queue/retry"              Full           queue::retry_queue;
    POST   "/queue/{id}/retry"         Full           queue::retry_entry;
    DELETE "/queue/{id}"               Full           queue::remove_entry;
    GET    "/updates"                  Read           updates::update_status;
    PUT    "/updates/file"             Full           updates::put_update_part;
    POST   "/updates/fetch"            Full           updates::fetch_update;
    POST   "/updates/round"            Full           updates::begin_round;
    DELETE "/updates/round"            Full           updates::stop_round;
    POST   "/updates/revert"           Full           updates::revert_update;
    GET    "/backups"                  Read           backups::backup_status;
    POST   "/backups"                  Full           backups::prepare_backup;
    GET    "/backups/{id}"             Full           backups::take_backup;
    GET    "/backup-plans"             Read           backup_plans::list_backup_plans;
    POST   "/backup-plans"             Full           backup_plans::create_backup_plan;
    GET    "/backup-plans/{id}"        Read           backup_plans::get_backup_plan;
    PUT    "/backup-plans/{id}"        Full           backup_plans::change_backup_plan;
    DELETE "/backup-plans/{id}"        Full           backup_plans::remove_backup_plan;
    POST   "/backup-plans/{id}/runs"   Full           backup_plans::run_backup_plan;
    POST   "/backup-plans/{id}/rehearsals" Full       backup_plans::run_restore_test;
    POST   "/backup-plans/{id}/take-over" Full        backup_plans::take_backup_plan_over;
    GET    "/backup-plans/{id}/points" Read           backup_plans::list_restore_points;
    GET    "/backup-plans/{id}/points/{point}/mailboxes" Full restores::saved_mailboxes;
    GET    "/backup-plans/{id}/points/{point}/mailboxes/{mailbox}/folders" Full restores::saved_folders;
    GET    "/backup-plans/{id}/points/{point}/mailboxes/{mailbox}/items" Full restores::saved_items;
    GET    "/restores"                 Full           restores::list_restores;
    POST   "/restores"                 Full           restores::prepare_restore;
    GET    "/restores/{id}"            Full           restores::get_restore;
    GET    "/restores/{id}/changes"    Full           restores::restore_changes;
    POST   "/restores/{id}/start"      Full           restores::start_restore;
    POST   "/restores/{id}/cancel"     Full           restores::cancel_restore;
    POST   "/places/trial"             Full           remote_storage::test_storage;
    GET    "/audit"                    Read           audit::list_audit;
    POST   "/demo/users"               Full           demo::make_demo_users;
}

static PERMISSIONS: LazyLock<HashMap<(&'static str, &'static str), Permission>> =
    LazyLock::new(|| {
        OPERATIONS
            .iter()
            .map(|operation| ((operation.method, operation.path), operation.need))
            .collect()
    });

/// Write operations that do not change settings, or that restore a lost quorum. They work on a node
/// that is cut off from the quorum, which rejects all other writes immediately and gives the
/// reason.
const ALLOWED_WITHOUT_QUORUM: &[(&str, &str)] = &[
    ("POST", "/sources/preview"),
    ("POST", "/users/import/text"),
    ("POST", "/users/import/directory"),
    ("POST", "/directories/look"),
    ("POST", "/relay/test"),
    ("POST", "/pickups/{id}/ask"),
    ("POST", "/queue/retry"),
    ("POST", "/queue/{id}/retry"),
    ("DELETE", "/queue/{id}"),
    ("POST", "/cluster/orders"),
    ("PUT", "/updates/file"),
    ("POST", "/updates/fetch"),
    ("DELETE", "/updates/round"),
    ("POST", "/updates/revert"),
    ("POST", "/session"),
    ("DELETE", "/session"),
    ("POST", "/session/activity"),
];

/// Returns whether an operation changes settings.
pub(crate) fn changes_settings(method: &Method, matched_path: &str) -> bool {
    let path = matched_path.strip_prefix(API_PREFIX).unwrap_or_default();
    !method.is_safe() && !ALLOWED_WITHOUT_QUORUM.contains(&(method.as_str(), path))
}

/// Returns the permission that an operation requires, or `None` if no operation has this method and
/// path.
pub(crate) fn need(method: &Method, matched_path: &str) -> Option<Permission> {
    let path = matched_path.strip_prefix(API_PREFIX)?;
    let method = if method == Method::HEAD { "GET" } else { method.as_str() };
    PERMISSIONS.iter().find(|((m, p), _)| *m == method && *p == path).map(|(_, need)| *need)
}

/// Builds the API routes, each guarded by [`access::enforce`].
pub(crate) fn router(context: Arc<HttpContext>) -> Router {
    let routes =
        routes().route_layer(middleware::from_fn_with_state(context.clone(), access::enforce));
    Router::new().nest(API_PREFIX, routes).with_state(context)
}

/// Returns the OpenAPI document as JSON. Every operation states its required permission (`x-need`)
/// and its error format.
pub fn openapi() -> String {
    let mut document = serde_json::to_value(Document::openapi()).unwrap_or_default();
    let problem = json!({
        "description": "Not done; the problem says why and what to do.",
        "content": {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
    });
    for operation in OPERATIONS {
        let entry = &mut document["paths"][operation.path][operation.method.to_lowercase()];
        entry["x-need"] = json!(operation.need);
        entry["responses"]["default"] = problem.clone();
    }
    schema_limits::add(&mut document);
    serde_json::to_string_pretty(&document).unwrap_or_default() + "\n"
}
