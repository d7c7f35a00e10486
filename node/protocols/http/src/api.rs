//! The admin API. The routes, the access checks and the OpenAPI document are all derived from one
//! table of operations.

mod above;
mod accounts;
mod aliases;
mod appearance;
mod archive;
mod audit;
mod backup_plans;
mod backups;
mod bin;
mod bounds;
mod calendars;
mod certificates;
mod changes;
mod cluster;
mod contacts;
mod credentials;
mod demo;
mod demo_names;
mod demo_objects;
mod devices;
mod domains;
mod exports;
mod failures;
mod groups;
mod imports;
mod join;
mod keeping;
mod kept;
mod keytab;
mod leavers;
mod logos;
mod mapping;
mod messages;
mod migrations;
mod movers;
pub(crate) mod negotiate;
mod networks;
mod order;
mod people;
mod photos;
mod pickups;
mod places;
mod proxies;
mod queue;
mod relay;
mod removal;
mod resolve;
mod resources;
mod restores;
mod scripts;
mod senders;
mod session;
mod settings;
mod setup;
mod sharing;
mod sources;
mod start;
mod status;
pub(crate) mod templates;
mod times;
mod tls;
mod updates;
mod users;
mod wishes;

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
use serde_json::json;
use utoipa::OpenApi;

use crate::{Context, Need, access};

pub(crate) use archive::searcher;
pub(crate) use cluster::check_writable;
pub use failures::{FailureList, FailureView};
#[doc(hidden)]
pub use imports::fuzz_table;
pub(crate) use session::refused;
pub(crate) use start::Start;
pub use tls::{
    CERTIFICATE_ORDERS, CLIENT_AUTHORITY, CLIENT_CERTIFICATE, Ending, KeyPair, OrderedNames,
    Ordering,
};

/// The path prefix of the API.
pub const API_PREFIX: &str = "/api/v1";

/// One operation of the API.
#[derive(Clone, Copy, Debug)]
pub struct Operation {
    /// HTTP method.
    pub method: &'static str,
    /// Path below [`API_PREFIX`], with `{parameters}`.
    pub path: &'static str,
    /// The permission that the caller must have.
    pub need: Need,
}

/// A type-erased handler. Without it, axum's service stack is compiled once for each of several
/// hundred operations, which takes minutes.
#[derive(Clone, Copy)]
struct Erased(fn(Request, Arc<Context>) -> BoxFuture<'static, Response>);

impl Handler<(), Arc<Context>> for Erased {
    type Future = BoxFuture<'static, Response>;

    fn call(self, request: Request, context: Arc<Context>) -> Self::Future {
        self.0(request, context)
    }
}

macro_rules! operations {
    ($($method:ident $path:literal $need:ident $module:ident::$handler:ident $(, up to $limit:expr)?;)*) => {
        /// All operations.
        pub const OPERATIONS: &[Operation] = &[$(
            Operation { method: stringify!($method), path: $path, need: Need::$need },
        )*];

        fn routes() -> Router<Arc<Context>> {
            Router::new()$(.route(
                $path,
                axum::routing::on(
                    MethodFilter::$method,
                    Erased(|request, context| Handler::call($module::$handler, request, context)),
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
    GET    "/setup"                    Nobody         setup::setup_state;
    POST   "/session"                  Nobody         session::sign_on;
    GET    "/session/negotiate"        Nobody         negotiate::negotiate;
    GET    "/start"                    Nobody         start::start;
    GET    "/logos/{name}"             Nobody         logos::get_logo;
    POST   "/session/activity"         SignedOn       session::activity;
    GET    "/session"                  SignedOn       session::who_am_i;
    DELETE "/session"                  SignedOn       session::sign_off;
    GET    "/session/failures"         SignedOn       session::own_failures;
    GET    "/session/password"         SignedOn       session::own_password;
    PUT    "/session/password"         SignedOn       session::change_own_password;
    GET    "/openapi.json"             SignedOn       setup::openapi_document;
    GET    "/domains"                  SeeAccounts    domains::list_domains;
    POST   "/domains"                  Full           domains::create_domain;
    GET    "/domains/{id}"             SeeAccounts    domains::get_domain;
    PUT    "/domains/{id}"             Full           domains::update_domain;
    DELETE "/domains/{id}"             Full           domains::remove_domain;
    GET    "/domains/{id}/leaver-mail" SeeAccounts    leavers::get_domain_leaver_mail;
    PUT    "/domains/{id}/leaver-mail" Full           leavers::set_domain_leaver_mail;
    GET    "/keeping"                  SeeAccounts    keeping::get_keeping;
    PUT    "/keeping"                  Full           keeping::put_keeping;
    GET    "/domains/{id}/keeping"     SeeAccounts    keeping::get_domain_keeping;
    PUT    "/domains/{id}/keeping"     Full           keeping::put_domain_keeping;
    GET    "/users/{id}/keeping"       SeeAccounts    keeping::get_user_keeping;
    PUT    "/users/{id}/keeping"       ChangeAccounts keeping::put_user_keeping;
    GET    "/session/keeping"          SignedOn       keeping::own_keeping;
    GET    "/clean-out"                Read           keeping::last_clean_out;
    POST   "/clean-out"                Full           keeping::begin_clean_out;
    GET    "/kept-mailboxes"           SeeAccounts    kept::list_kept;
    GET    "/kept-mailboxes/{id}"      SeeAccounts    kept::get_kept;
    DELETE "/kept-mailboxes/{id}"      ChangeAccounts kept::erase_kept;
    POST   "/kept-mailboxes/{id}/give" ChangeAccounts kept::give_kept;
    POST   "/kept-mailboxes/{id}/user" ChangeAccounts kept::revive_kept;
    GET    "/kept-mailboxes/{id}/folders" ChangeAccounts kept::kept_folders;
    GET    "/kept-mailboxes/{id}/folders/{folder}" ChangeAccounts kept::kept_messages;
    GET    "/kept-mailboxes/{id}/folders/{folder}/{uid}" ChangeAccounts kept::kept_message;
    GET    "/kept-mailboxes/{id}/folders/{folder}/{uid}/file" ChangeAccounts kept::kept_file;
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
    GET    "/migrations/{id}/found"    Full           movers::find_movers;
    GET    "/migrations/{id}/people"   Full           movers::list_movers;
    POST   "/migrations/{id}/people"   Full           movers::add_movers;
    DELETE "/migrations/{id}/people/{user}" Full           movers::remove_mover;
    GET    "/migrations/{id}/people/{user}/report" Full           movers::mover_report;
    POST   "/migrations/{id}/runs"     Full           movers::run_movers;
    POST   "/migrations/{id}/switch"   Full           movers::switch_movers;
    GET    "/domains/{id}/elsewhere"   Full           relay::get_elsewhere;
    PUT    "/domains/{id}/elsewhere"   Full           relay::set_elsewhere;
    GET    "/domains/{id}/records"     SeeAccounts    messages::domain_records;
    GET    "/domains/{id}/senders"     SeeAccounts    wishes::get_domain_senders;
    PUT    "/domains/{id}/senders"     ChangeAccounts wishes::put_domain_senders;
    GET    "/domains/{id}/appearance"  SeeAccounts    appearance::get_domain_appearance;
    PUT    "/domains/{id}/appearance"  ChangeAccounts appearance::put_domain_appearance;
    PUT    "/domains/{id}/appearance/logo" ChangeAccounts logos::put_domain_logo;
    GET    "/appearance"               SeeAccounts    appearance::get_appearance;
    PUT    "/appearance"               Full           appearance::put_appearance;
    PUT    "/appearance/logo"          Full           logos::put_logo;
    GET    "/senders"                  Read           wishes::get_senders;
    PUT    "/senders"                  Full           wishes::put_senders;
    GET    "/mail-rules"               Read           wishes::get_mail_rules;
    PUT    "/mail-rules"               Full           wishes::put_mail_rules;
    GET    "/messages"                 Read           messages::list_messages;
    GET    "/messages/counts"          Read           messages::mail_counts;
    POST   "/messages/{id}/wrong"      Full           messages::correct_message;
    GET    "/logs"                     Read           messages::list_log;
    GET    "/reports"                  Read           messages::mail_reports;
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
    GET    "/times"                    Read           times::list_times;
    PUT    "/times/{name}"             Full           times::put_times;
    DELETE "/times/{name}"             Full           times::remove_times;
    GET    "/pickups"                  Read           pickups::list_pickups;
    POST   "/pickups"                  Full           pickups::create_pickup;
    PUT    "/pickups/{id}"             Full           pickups::update_pickup;
    DELETE "/pickups/{id}"             Full           pickups::remove_pickup;
    POST   "/pickups/{id}/ask"         Full           pickups::ask_pickup;
    GET    "/script"                   Read           scripts::get_script;
    PUT    "/script"                   Full           scripts::put_script;
    GET    "/domains/{id}/script"      SeeAccounts    scripts::get_domain_script;
    PUT    "/domains/{id}/script"      Full           scripts::put_domain_script;
    GET    "/session/apple-profile"    SignedOn       devices::apple_profile;
    GET    "/session/calendars"        SignedOn       calendars::own_calendars;
    POST   "/session/calendars"        SignedOn       calendars::make_own_calendar;
    PUT    "/session/calendars/{calendar}" SignedOn   calendars::rename_own_calendar;
    DELETE "/session/calendars/{calendar}" SignedOn   calendars::remove_own_calendar;
    POST   "/session/calendars/{calendar}/import" SignedOn calendars::import_own_calendar, up to calendars::MAX_IMPORT;
    GET    "/session/calendars/{calendar}/export" SignedOn calendars::export_own_calendar;
    GET    "/users/{id}/calendars"     SeeAccounts    calendars::user_calendars;
    POST   "/users/{id}/calendars"     ChangeAccounts calendars::make_user_calendar;
    PUT    "/users/{id}/calendars/{calendar}" ChangeAccounts calendars::rename_user_calendar;
    DELETE "/users/{id}/calendars/{calendar}" ChangeAccounts calendars::remove_user_calendar;
    POST   "/users/{id}/calendars/{calendar}/import" ChangeAccounts calendars::import_user_calendar, up to calendars::MAX_IMPORT;
    GET    "/users/{id}/calendars/{calendar}/export" ChangeAccounts calendars::export_user_calendar;
    PUT    "/session/calendars/{calendar}/publication" SignedOn calendars::publish_own_calendar;
    DELETE "/session/calendars/{calendar}/publication" SignedOn calendars::withdraw_own_calendar;
    PUT    "/users/{id}/calendars/{calendar}/publication" ChangeAccounts calendars::publish_user_calendar;
    DELETE "/users/{id}/calendars/{calendar}/publication" ChangeAccounts calendars::withdraw_user_calendar;
    GET    "/session/bin"              SignedOn       bin::own_bin;
    GET    "/session/bin/folders"      SignedOn       bin::own_bin_folders;
    POST   "/session/bin/recover"      SignedOn       bin::own_bin_recover;
    GET    "/session/trail"            SignedOn       bin::own_trail;
    GET    "/users/{id}/bin"           ChangeAccounts bin::user_bin;
    GET    "/users/{id}/bin/folders"   ChangeAccounts bin::user_bin_folders;
    POST   "/users/{id}/bin/recover"   ChangeAccounts bin::user_bin_recover;
    POST   "/users/{id}/bin/erase"     ChangeAccounts bin::user_bin_erase;
    GET    "/users/{id}/trail"         ChangeAccounts bin::user_trail;
    GET    "/session/folders"          SignedOn       sharing::own_folders;
    POST   "/session/folders/{folder}/shares" SignedOn sharing::share_own_folder;
    DELETE "/session/folders/{folder}/shares/{who}" SignedOn sharing::unshare_own_folder;
    POST   "/session/deputies"         SignedOn       sharing::name_own_deputy;
    DELETE "/session/deputies/{who}"   SignedOn       sharing::dismiss_own_deputy;
    GET    "/session/rooms"            SignedOn       sharing::own_rooms;
    PUT    "/session/subscriptions/{owner}/{folder}" SignedOn sharing::subscribe;
    GET    "/users/{id}/folders"       SeeAccounts    sharing::user_folders;
    POST   "/users/{id}/folders"       ChangeAccounts sharing::make_public_folder;
    PUT    "/users/{id}/folders/{folder}" ChangeAccounts sharing::rename_public_folder;
    DELETE "/users/{id}/folders/{folder}" ChangeAccounts sharing::remove_public_folder;
    POST   "/users/{id}/folders/{folder}/shares" ChangeAccounts sharing::share_user_folder;
    DELETE "/users/{id}/folders/{folder}/shares/{who}" ChangeAccounts sharing::unshare_user_folder;
    POST   "/users/{id}/deputies"      ChangeAccounts sharing::name_user_deputy;
    DELETE "/users/{id}/deputies/{who}" ChangeAccounts sharing::dismiss_user_deputy;
    GET    "/shared-mailboxes"         SeeAccounts    sharing::list_shared_mailboxes;
    POST   "/shared-mailboxes"         ChangeAccounts sharing::create_shared_mailbox;
    GET    "/domains/{id}/public-folders" SeeAccounts sharing::get_public_folders;
    POST   "/domains/{id}/public-folders" ChangeAccounts sharing::begin_public_folders;
    GET    "/session/senders"          SignedOn       wishes::own_senders;
    PUT    "/session/senders"          SignedOn       wishes::put_own_senders;
    GET    "/session/rules"            SignedOn       wishes::own_rules;
    PUT    "/session/rules"            SignedOn       wishes::put_own_rules;
    GET    "/users/{id}/rules"         SeeAccounts    wishes::user_rules;
    PUT    "/users/{id}/rules"         ChangeAccounts wishes::put_user_rules;
    POST   "/relay/test"               Full           relay::test_relay;
    GET    "/relay"                    Full           relay::get_relay;
    PUT    "/relay"                    Full           relay::set_relay;
    GET    "/users"                    SeeAccounts    users::list_users;
    POST   "/users"                    ChangeAccounts users::create_user;
    GET    "/users/{id}"               SeeAccounts    users::get_user;
    PUT    "/users/{id}"               ChangeAccounts users::update_user;
    PATCH  "/users/{id}"               ChangeAccounts changes::change_user;
    DELETE "/users/{id}"               ChangeAccounts removal::remove_user;
    PUT    "/users/{id}/password"      ChangeAccounts people::set_password;
    PUT    "/users/{id}/must-change-password" ChangeAccounts people::set_must_change;
    PUT    "/users/{id}/state"         ChangeAccounts people::set_state;
    GET    "/users/{id}/photo"         SeeAccounts    photos::get_photo;
    PUT    "/users/{id}/photo"         ChangeAccounts photos::put_photo;
    DELETE "/users/{id}/photo"         ChangeAccounts photos::remove_photo;
    GET    "/users/{id}/leaver-mail"   SeeAccounts    leavers::get_user_leaver_mail;
    PUT    "/users/{id}/leaver-mail"   ChangeAccounts leavers::set_user_leaver_mail;
    POST   "/users/{id}/unlock"        ChangeAccounts people::unlock_user;
    GET    "/groups"                   SeeAccounts    groups::list_groups;
    POST   "/groups"                   ChangeAccounts groups::create_group;
    GET    "/session/export"           SignedOn       exports::export_own_mailbox;
    GET    "/mailboxes/{id}/export"    ChangeAccounts exports::export_mailbox;
    GET    "/domains/{id}/export"      ChangeAccounts exports::export_domain;
    GET    "/users/export"             SeeAccounts    imports::export_users;
    POST   "/users/import"             ChangeAccounts imports::import_users, up to imports::MAX_TABLE;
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
    GET    "/cluster/writable"         SignedOn       cluster::cluster_writable;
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
    GET    "/tls/authority"            SignedOn       tls::get_tls_authority;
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
    GET    "/directories"              Read           join::list_directories;
    POST   "/directories"              Full           join::join_directory;
    POST   "/directories/look"         Full           join::look_at_directory;
    GET    "/directories/commands"     Read           join::directory_commands;
    POST   "/directories/{id}/rotate"  Full           join::rotate_directory_key;
    POST   "/directories/{id}/names"   Full           join::set_directory_names;
    POST   "/directories/{id}/leave"   Full           join::leave_directory;
    GET    "/doctor"                   Read           join::doctor;
    GET    "/keytab"                   Read           keytab::list_keytab;
    PUT    "/keytab"                   Full           keytab::put_keytab;
    GET    "/proxies"                  Read           proxies::list_proxies;
    PUT    "/proxies/{id}"             Full           proxies::grant_proxy;
    DELETE "/proxies/{id}"             Full           proxies::revoke_proxy;
    GET    "/users/{id}/certificates"  SeeAccounts    certificates::list_certificates;
    POST   "/users/{id}/certificates"  ChangeAccounts certificates::register_certificate;
    DELETE "/users/{id}/certificates"  ChangeAccounts certificates::remove_certificate;
    GET    "/session/certificates"     SignedOn       certificates::own_certificates;
    POST   "/session/certificates"     SignedOn       certificates::register_own_certificate;
    DELETE "/session/certificates"     SignedOn       certificates::remove_own_certificate;
    GET    "/client-certificates"      Read           certificates::client_certificates;
    POST   "/client-certificates/authorities" Full    certificates::trust_authority;
    DELETE "/client-certificates/authorities" Full    certificates::distrust_authority;
    GET    "/session/credentials"      SignedOn       credentials::own_credentials;
    POST   "/session/app-passwords"    SignedOn       credentials::make_own_app_password;
    DELETE "/session/app-passwords/{id}" SignedOn     credentials::revoke_own_app_password;
    POST   "/session/totp"             SignedOn       credentials::begin_totp;
    PUT    "/session/totp"             SignedOn       credentials::confirm_totp;
    POST   "/session/totp/off"         SignedOn       credentials::remove_own_totp;
    POST   "/session/sign-out"         SignedOn       credentials::sign_out_everywhere;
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
    GET    "/failures"                 Read           failures::list_failures;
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
    POST   "/backup-plans/{id}/rehearsals" Full       backup_plans::rehearse_backup_plan;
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
    POST   "/places/trial"             Full           places::try_place;
    GET    "/audit"                    Read           audit::list_audit;
    POST   "/demo/users"               Full           demo::make_demo_users;
}

static NEEDS: LazyLock<HashMap<(&'static str, &'static str), Need>> = LazyLock::new(|| {
    OPERATIONS
        .iter()
        .map(|operation| ((operation.method, operation.path), operation.need))
        .collect()
});

/// Write operations that do not change settings, or that restore a lost quorum. They work on a node
/// that is cut off from the quorum, which rejects all other writes immediately and gives the
/// reason.
const WITHOUT_MAJORITY: &[(&str, &str)] = &[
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
    !method.is_safe() && !WITHOUT_MAJORITY.contains(&(method.as_str(), path))
}

/// Returns the permission that an operation requires, or `None` if no operation has this method and
/// path.
pub(crate) fn need(method: &Method, matched_path: &str) -> Option<Need> {
    let path = matched_path.strip_prefix(API_PREFIX)?;
    let method = if method == Method::HEAD { "GET" } else { method.as_str() };
    NEEDS.iter().find(|((m, p), _)| *m == method && *p == path).map(|(_, need)| *need)
}

/// Builds the API routes, each guarded by [`access::enforce`].
pub(crate) fn router(context: Arc<Context>) -> Router {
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
    bounds::add(&mut document);
    serde_json::to_string_pretty(&document).unwrap_or_default() + "\n"
}
