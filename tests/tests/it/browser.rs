//! The class `browser`: the web UI in headless browsers, against real nodes. The scenarios are in
//! `tests/browser`.

mod privileged;

use std::{ffi::OsStr, fs, process::Command};

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    cluster::{ClusterOptions, TestCluster},
    fake_ldap::{self, FakeEntry, FakeLdap, READER},
    node::{NodeOptions, PASSWORD, TestNode},
    npm::folder,
    process::in_own_session,
    sasl::TestCa,
    wire::reserve_address,
};
use serde_json::json;

fn run(command: &mut Command, what: &str) -> Result<()> {
    let output = command.output().with_context(|| format!("{what} cannot be started"))?;
    let stdout = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{what}:\n{stdout}\n{stderr}");
    ensure!(!stdout.contains("# SKIP"), "{what} left something out:\n{stdout}");
    Ok(())
}

fn scenarios(file: &str) -> Command {
    let mut command = in_own_session("node");
    command
        .args(["--test", "--test-concurrency=1", "--test-timeout=600000", file])
        .current_dir(folder());
    command
}

fn address(node: &TestNode) -> Result<String> {
    let address = node.ports.get("admin").context("the node has no admin port")?;
    Ok(format!("https://{address}"))
}

/// Runs a scenario file against the admin port of a new node.
fn run_console_scenarios(file: &str) -> Result<()> {
    run_console_scenarios_on(&TestNode::start()?, file)
}

fn run_console_scenarios_on(node: &TestNode, file: &str) -> Result<()> {
    let mut command = scenarios(file);
    command.env("POSTHOUSE_URL", address(node)?).env("POSTHOUSE_PASSWORD", PASSWORD);
    command.env("POSTHOUSE_SMTP", node.port("smtp").to_string());
    command.env("POSTHOUSE_IMAPS", node.port("imaps").port().to_string());
    run(&mut command, file)
}

#[test]
fn incidents_are_handled_in_the_console() -> Result<()> {
    run_console_scenarios("incidents.test.js")
}

#[test]
fn the_console_guards_input_and_results() -> Result<()> {
    run_console_scenarios("safeguards.test.js")
}

#[test]
fn a_domain_is_administered_in_the_browser() -> Result<()> {
    run_console_scenarios("admin.test.js")
}

#[test]
fn web_ui_sets_up_mail_collection() -> Result<()> {
    use crate::cluster::collection::provider::{self, Provider};
    let (node, provider) = (TestNode::start()?, Provider::start()?);
    provider.store("all", "X-Envelope-To: sales@old.test\r\nSubject: Order\r\n\r\ntext\r\n")?;
    let mut command = scenarios("collection.test.js");
    command.env("POSTHOUSE_URL", address(&node)?).env("POSTHOUSE_PASSWORD", PASSWORD);
    command.env("PROVIDER_PORT", provider.ports[1].to_string());
    run(command.env("PROVIDER_PASSWORD", provider::PASSWORD), "mail collection")
}

#[test]
fn web_ui_manages_mailing_lists() -> Result<()> {
    let node = TestNode::start()?;
    let mut command = scenarios("mailing-lists.test.js");
    let url = format!("https://{}", node.port("https"));
    command.env("POSTHOUSE_URL", url).env("POSTHOUSE_PASSWORD", PASSWORD);
    run(&mut command, "mailing lists")
}

#[test]
fn web_ui_manages_disclaimers_and_notice_languages() -> Result<()> {
    run_console_scenarios("disclaimers.test.js")
}

#[test]
fn dashboard_shows_health_and_go_live_checklist() -> Result<()> {
    let node = TestNode::start()?;
    // A backup on the data disk would not complete its task.
    let other_disk = tempfile::tempdir_in("/dev/shm")?;
    let target = other_disk.path().join("backups");
    fs::create_dir(&target)?;
    let mut command = scenarios("dash.test.js");
    command.env("POSTHOUSE_URL", address(&node)?).env("POSTHOUSE_PASSWORD", PASSWORD);
    command.env("POSTHOUSE_SMTP", node.port("smtp").to_string()).env("POSTHOUSE_PLACE", target);
    run(&mut command, "the dashboard")
}

#[test]
fn web_ui_manages_settings_lists_and_appearance() -> Result<()> {
    run_console_scenarios("house.test.js")
}

#[test]
fn stale_forms_are_merged_or_refused() -> Result<()> {
    run(&mut scenarios("merge.test.js"), "the merge of forms")
}

#[test]
fn console_forms_change_settings_addresses_and_rule_order() -> Result<()> {
    run_console_scenarios("forms.test.js")
}

#[test]
fn admin_console_has_search_help_and_german_texts() -> Result<()> {
    run_console_scenarios("nav.test.js")
}

#[test]
fn cluster_page_draws_sites_and_links() -> Result<()> {
    run(&mut scenarios("topology.test.js"), "the topology")?;
    run_console_scenarios("site-map.test.js")
}

#[test]
fn manual_is_searched_by_text_and_synonyms() -> Result<()> {
    run(&mut scenarios("help-search.test.js"), "the manual's search")?;
    Ok(())
}

#[test]
fn site_pages_order_rules_and_select_mailboxes() -> Result<()> {
    run(&mut scenarios("setup-names-logic.test.js"), "the names in the setup wizard")?;
    run(&mut scenarios("domain-name-logic.test.js"), "the display of international domains")?;
    run(&mut scenarios("site-model.test.js"), "the logic of the site pages")
}

#[test]
fn automatic_single_sign_on_is_limited_and_resumes() -> Result<()> {
    run(&mut scenarios("single-sign-on.test.js"), "automatic single sign-on")
}

#[test]
fn passkey_is_read_from_its_attestation_object() -> Result<()> {
    run(&mut scenarios("attestation.test.js"), "the attestation reader")
}

#[test]
fn web_ui_manages_inbound_and_outbound_mail() -> Result<()> {
    run_console_scenarios("mail.test.js")
}

#[test]
fn web_ui_routes_a_provider_and_evaluates_the_spam_filter() -> Result<()> {
    // The scenarios add block lists, whose queries must not leave this machine.
    let internet = crate::node::deliverability::internet::Internet::start()?;
    let node_toml = Some(internet.node_toml());
    let node = TestNode::with(NodeOptions { node_toml, ..NodeOptions::default() })?;
    run_console_scenarios_on(&node, "deliverability.test.js")
}

#[test]
fn web_ui_applies_pins_and_restores_the_configuration() -> Result<()> {
    run_console_scenarios("configuration.test.js")
}

#[test]
fn web_ui_restricts_administration_and_installs_certificates() -> Result<()> {
    run_console_scenarios("access.test.js")
}

#[test]
fn web_ui_shows_logs_and_services_and_creates_a_support_bundle() -> Result<()> {
    run_console_scenarios("logs.test.js")
}

#[test]
fn console_switches_services_and_charts_performance() -> Result<()> {
    run_console_scenarios("services.test.js")
}

#[test]
fn console_installs_a_published_security_update() -> Result<()> {
    use crate::cluster::updates::releases::{publish, serve, start_appliance};
    let releases = tempfile::tempdir()?;
    let (node, machine) = start_appliance(releases.path())?;
    publish(releases.path(), "1.0.0-1", "--security");
    let mut command = scenarios("updates.test.js");
    command.env("POSTHOUSE_URL", address(&node)?).env("POSTHOUSE_PASSWORD", PASSWORD);
    command.env("POSTHOUSE_INDEX_URL", serve(releases.path().to_owned()));
    run(&mut command, "the Updates page")?;
    machine.wait_for_restart(posthouse_tests::cluster::TIMEOUT)?;
    assert_eq!(machine.state().written, "1.0.0-1");
    Ok(())
}

#[test]
fn web_ui_tracks_messages_and_manages_the_queue() -> Result<()> {
    let node = TestNode::start()?;
    let mut command = scenarios("flow.test.js");
    command.env("POSTHOUSE_URL", address(&node)?).env("POSTHOUSE_PASSWORD", PASSWORD);
    command.env("POSTHOUSE_SMTP", node.port("smtp").port().to_string());
    run(&mut command, "message tracking and the queue")
}

#[test]
fn the_archive_is_set_up_and_searched_in_the_browser() -> Result<()> {
    run_console_scenarios("archive.test.js")
}

#[test]
fn web_ui_lists_and_disconnects_clients() -> Result<()> {
    let node = TestNode::start()?;
    let mut command = scenarios("connections.test.js");
    command.env("POSTHOUSE_URL", address(&node)?).env("POSTHOUSE_PASSWORD", PASSWORD);
    command.env("POSTHOUSE_IMAPS", node.port("imaps").to_string());
    run(&mut command, "connections")
}

#[test]
fn administrator_creates_and_revokes_an_api_token() -> Result<()> {
    run_console_scenarios("api-tokens.test.js")
}

#[test]
fn accounts_are_linked_and_leavers_confirmed_in_the_console() -> Result<()> {
    run_console_scenarios("lifecycle.test.js")
}

#[test]
fn account_rule_is_previewed_saved_and_explained() -> Result<()> {
    run_console_scenarios("account-rules.test.js")
}

#[test]
fn help_desk_sees_only_what_its_role_allows() -> Result<()> {
    run_console_scenarios("help-desk.test.js")
}

#[test]
fn user_manages_own_account_in_the_browser() -> Result<()> {
    run_console_scenarios("account.test.js")
}

#[test]
fn users_sign_in_with_openid_connect_passkeys_and_a_required_second_factor() -> Result<()> {
    let node = TestNode::start()?;
    let url = format!("https://mail.example.test:{}", node.port("https").port());
    node.json(["setting", "set", "http.public_url", &url])?;
    let mut command = scenarios("sign-in.test.js");
    command.env("POSTHOUSE_URL", url).env("POSTHOUSE_PASSWORD", PASSWORD);
    command.env("POSTHOUSE_PORTS", json!(node.ports).to_string());
    run(&mut command, "the ways of signing in")?;
    ensure!(!node.log().contains("canary"), "the log contains the client secret");
    Ok(())
}

#[test]
fn console_configures_the_floating_address_and_alerts() -> Result<()> {
    let fixture = crate::cluster::floating_lease::Fixture::start(3)?;
    fixture.cluster.wait_until_healthy()?;
    let node = fixture.cluster.node(1);
    let mut command = scenarios("failover.test.js");
    command.env("POSTHOUSE_URL", address(node)?).env("POSTHOUSE_PASSWORD", PASSWORD);
    run(&mut command, "the floating address and alerts").with_context(|| {
        format!("{:?}\n{}", node.json(["floating-address", "status"]), fixture.cluster.logs())
    })?;
    let status = node.json(["status"])?["problems"].to_string();
    ensure!(!status.contains("has no client host name"), "{status}");
    Ok(())
}

#[test]
fn web_ui_imports_lists_and_exports_mailboxes() -> Result<()> {
    run_console_scenarios("export.test.js")
}

#[test]
fn calendars_are_shared_and_imported_in_the_browser() -> Result<()> {
    run_console_scenarios("calendars.test.js")
}

#[test]
fn webmail_schedules_meetings() -> Result<()> {
    run(&mut scenarios("webmail-dates.test.js"), "the calendar's arithmetic")?;
    let node = TestNode::start()?;
    node.json(["resource", "add", "pine", "--address", "pine", "--display-name", "Pine room"])?;
    let mut command = scenarios("webmail-planning.test.js");
    command
        .env("POSTHOUSE_URL", format!("https://{}", node.port("https")))
        .env("POSTHOUSE_PASSWORD", PASSWORD);
    run(&mut command, "the calendar")
}

#[test]
fn webmail_manages_contacts_tasks_and_notes() -> Result<()> {
    run_webmail_scenarios("webmail-contacts.test.js")
}

#[test]
fn web_ui_manages_rules_templates_and_user_imports() -> Result<()> {
    run_console_scenarios("people.test.js")
}

#[test]
fn web_ui_manages_users_on_their_own_pages() -> Result<()> {
    run_console_scenarios("users.test.js")
}

#[test]
fn web_ui_manages_service_accounts_and_certificates() -> Result<()> {
    let node = TestNode::start()?;
    let ca = TestCa::new()?;
    let files = node.scratch().join("certificates");
    fs::create_dir(&files)?;
    fs::write(files.join("authority.pem"), &ca.pem)?;
    for name in ["anna", "bob", "chen"] {
        let issued = ca.issue(&format!("{name}@example.test"))?;
        fs::write(files.join(format!("{name}.pem")), issued.chain)?;
        fs::write(files.join(format!("{name}.key")), issued.key)?;
    }
    let mut command = scenarios("ways.test.js");
    command
        .env("POSTHOUSE_URL", address(&node)?)
        .env("POSTHOUSE_PASSWORD", PASSWORD)
        .env("POSTHOUSE_IMAPS", node.port("imaps").port().to_string())
        .env("POSTHOUSE_CERTIFICATES", files);
    run(&mut command, "service accounts and certificates")
}

#[test]
fn web_ui_previews_a_directory() -> Result<()> {
    let runtime = tokio::runtime::Runtime::new()?;
    let anna = FakeEntry::user(1, "anna", &["anna@example.test"]);
    let dora = FakeEntry::user(2, "dora", &["d.berg@old.test"]);
    let fake = runtime.block_on(FakeLdap::start(vec![anna, dora]))?;
    let node = TestNode::start()?;
    let source = node.scratch().join("old.toml");
    fs::write(&source, fake.source("old"))?;
    node.json([OsStr::new("source"), "add".as_ref(), source.as_ref()])?;
    let mut command = scenarios("directory-preview.test.js");
    command
        .env("POSTHOUSE_URL", address(&node)?)
        .env("POSTHOUSE_PASSWORD", PASSWORD)
        .env("POSTHOUSE_CONNECTION", "old");
    run(&mut command, "directory preview")?;
    assert_eq!(node.json(["user", "show", "dora"])?["mail"], "d.berg@old.test");
    Ok(())
}

#[test]
fn web_ui_manages_directory_rooms_and_users() -> Result<()> {
    let runtime = tokio::runtime::Runtime::new()?;
    let mut room = FakeEntry::group(1, "room12", "room12@example.test", &[]);
    room.set("objectClass", &["room"]);
    let fake = runtime.block_on(FakeLdap::start(vec![room]))?;
    let node = TestNode::start()?;
    let (source, mapping) = (node.scratch().join("old.toml"), node.scratch().join("mapping.json"));
    fs::write(&source, fake.source("old"))?;
    fs::write(&mapping, r#"{ "filters": { "resources": "(objectClass=room)", "users": "" } }"#)?;
    node.json([OsStr::new("source"), "add".as_ref(), source.as_ref()])?;
    let set = ["source", "mapping", "old", "--set"].map(OsStr::new);
    node.json(set.into_iter().chain([mapping.as_ref()]))?;
    node.json(["source", "sync", "old"])?;
    // The user is added last, because a sync that starts before the mapping is set imports all users.
    fake.with(|state| state.entries.push(FakeEntry::user(2, "dora", &["dora@example.test"])));
    let directory = serde_json::json!({
        "controller": fake.controller, "ca": fake.ca, "reader": READER, "password": fake_ldap::PASSWORD,
    });
    let mut command = scenarios("rooms.test.js");
    command
        .env("POSTHOUSE_URL", address(&node)?)
        .env("POSTHOUSE_PASSWORD", PASSWORD)
        .env("POSTHOUSE_ROOM", "room12")
        .env("POSTHOUSE_DIRECTORY", directory.to_string());
    run(&mut command, "rooms")
}

#[test]
fn the_cluster_of_one_node_is_shown_in_the_browser() -> Result<()> {
    run_console_scenarios("cluster.test.js")
}

/// Runs one scene of `cluster-nodes.test.js` against the running nodes.
fn scene(cluster: &TestCluster, name: &str, more: &[(&str, String)]) -> Result<()> {
    let running = cluster.running();
    let urls: Result<Vec<_>> = running.into_iter().map(|one| address(cluster.node(one))).collect();
    let mut command = scenarios("cluster-nodes.test.js");
    command
        .env("POSTHOUSE_SCENE", name)
        .env("POSTHOUSE_NODE_URLS", urls?.join(","))
        .env("POSTHOUSE_NODES", cluster.count().to_string())
        .env("POSTHOUSE_PASSWORD", PASSWORD)
        .envs(more.iter().map(|(key, value)| (key, value)));
    run(&mut command, name)
}

#[test]
fn web_ui_shows_healthy_cluster_move_partition_and_dead_node() -> Result<()> {
    let mut cluster = TestCluster::start(3)?;
    scene(&cluster, "whole", &[])?;
    let moved = [("POSTHOUSE_MOVED", "anna"), ("POSTHOUSE_MOVED_TO", "2")];
    scene(&cluster, "move", &moved.map(|(key, value)| (key, value.to_owned())))?;
    cluster.partition(&[2]);
    scene(&cluster, "cut", &[("POSTHOUSE_CUT_URL", address(cluster.node(2))?)])?;
    cluster.heal()?;
    cluster.wait_until_healthy()?;
    cluster.kill(3)?;
    scene(&cluster, "dead", &[("POSTHOUSE_AWAY", "3".to_owned())])
}

#[test]
fn web_ui_assigns_sites_and_moves_misplaced_mailboxes() -> Result<()> {
    use crate::cluster::scim;

    let sites = ["hq", "branch"].map(str::to_owned).into();
    let cluster = TestCluster::with(ClusterOptions { sites, ..ClusterOptions::default() })?;
    let node = cluster.node(1);
    let token = scim::text(&node.json(["source", "add-scim", "entra"])?, "token")?;
    let office = json!({"type": "work", "formatted": "Hamburg"});
    let user = json!({"userName": "dora@example.test", "addresses": [office]});
    assert_eq!(scim::send(node, &token, "POST", "Users", &user).0, 201);
    scene(&cluster, "sites", &[])
}

#[test]
fn a_fresh_node_joins_in_the_browser() -> Result<()> {
    let first = TestNode::start()?;
    let invitation = first.json(["cluster", "invite"])?;
    let free = reserve_address()?;
    let node = TestNode::with(NodeOptions {
        no_answers: true,
        node_toml: Some(format!("profile = 'free'\n[listen]\nnodes = ['{free}']\n")),
        ..NodeOptions::default()
    })?;
    let mut command = scenarios("setup-join.test.js");
    command
        .env("POSTHOUSE_SETUP_URL", address(&node)?)
        .env("POSTHOUSE_SETUP_CODE", setup_code(&node)?)
        .env("POSTHOUSE_SETUP_ADDRESSES", node.data().join("addresses.json"))
        .env("POSTHOUSE_INVITATION", invitation["code"].as_str().context("no code")?)
        .env("POSTHOUSE_LINK", free.to_string())
        .env("POSTHOUSE_PASSWORD", PASSWORD);
    run(&mut command, "joining")
}

/// Returns the set-up code that an unconfigured node prints on its console.
fn setup_code(node: &TestNode) -> Result<String> {
    // The node starts listening shortly before it logs the code.
    let log = node.wait_for_log(&["enter this code:"]).map(|_| node.log())?;
    let code =
        log.split_once("enter this code:").and_then(|(_, rest)| rest.split_whitespace().next());
    code.map(str::to_owned).with_context(|| format!("the node shows no code: {log}"))
}

#[test]
fn a_fresh_node_is_set_up_in_the_browser() -> Result<()> {
    let node = TestNode::with(NodeOptions { no_answers: true, ..NodeOptions::default() })?;
    let mut command = scenarios("setup.test.js");
    command
        .env("POSTHOUSE_SETUP_URL", address(&node)?)
        .env("POSTHOUSE_SETUP_CODE", setup_code(&node)?)
        .env("POSTHOUSE_SETUP_ADDRESSES", node.data().join("addresses.json"))
        .env("POSTHOUSE_SETUP_FOLDER", node.scratch());
    run(&mut command, "the set-up")
}

/// Runs a scenario file against the webmail port of a new node.
fn run_webmail_scenarios(file: &str) -> Result<()> {
    run_webmail_scenarios_in("chromium", file)
}

fn run_webmail_scenarios_in(browser: &str, file: &str) -> Result<()> {
    let node = TestNode::start()?;
    let mut command = scenarios(file);
    command
        .env("POSTHOUSE_URL", format!("https://{}", node.port("https")))
        .env("POSTHOUSE_SMTP", node.port("smtp").to_string())
        .env("POSTHOUSE_BROWSER", browser)
        .env("POSTHOUSE_PASSWORD", PASSWORD);
    run(&mut command, file)
}

#[test]
fn webmail_supports_a_working_day_in_chromium() -> Result<()> {
    run_webmail_scenarios("webmail-office.test.js")
}

#[test]
fn webmail_supports_the_core_of_a_working_day_in_firefox() -> Result<()> {
    run_webmail_scenarios_in("firefox", "webmail-office.test.js")
}

#[test]
fn webmail_reads_sorts_and_searches_mail() -> Result<()> {
    run_webmail_scenarios("webmail-reading.test.js")
}

#[test]
fn web_ui_manages_mobile_devices_and_client_setup() -> Result<()> {
    run_webmail_scenarios("devices.test.js")
}

#[test]
fn web_ui_recovers_deleted_items_and_retained_mailboxes() -> Result<()> {
    run_webmail_scenarios("keeping.test.js")
}

#[test]
fn webmail_composes_mail_without_losing_drafts() -> Result<()> {
    run_webmail_scenarios("webmail-compose.test.js")
}

#[test]
fn webmail_replies_to_the_other_party() -> Result<()> {
    run_webmail_scenarios("webmail-replies.test.js")
}

#[test]
fn webmail_shares_drafts_and_works_on_a_poor_connection() -> Result<()> {
    run(&mut scenarios("webmail-drafts-logic.test.js"), "the logic of drafts")?;
    run_webmail_scenarios("webmail-drafts.test.js")
}

#[test]
fn webmail_covers_shared_and_delegated_mailboxes() -> Result<()> {
    run(&mut scenarios("webmail-mailboxes-logic.test.js"), "the logic of the list")?;
    run_webmail_scenarios("webmail-mailboxes.test.js")
}

#[test]
fn webmail_supports_the_day_of_a_team_on_two_nodes() -> Result<()> {
    run(&mut scenarios("webmail-team-logic.test.js"), "the logic of the team inbox")?;
    let cluster = TestCluster::start(2)?;
    let url = |number| format!("https://{}", cluster.node(number).port("https"));
    let mut command = scenarios("webmail-team.test.js");
    command
        .env("POSTHOUSE_URL", url(1))
        .env("POSTHOUSE_SECOND_URL", url(2))
        .env("POSTHOUSE_SMTP", cluster.node(1).port("smtp").to_string())
        .env("POSTHOUSE_PASSWORD", PASSWORD);
    run(&mut command, "the day of a team")
}

#[test]
fn webmail_supports_an_assistant_with_invitations_and_bookings() -> Result<()> {
    run(&mut scenarios("webmail-assistant-logic.test.js"), "the logic of invitations")?;
    run_webmail_scenarios("webmail-assistant.test.js")
}

#[test]
fn webmail_supports_the_day_of_a_manager_and_an_assistant() -> Result<()> {
    run_webmail_scenarios("webmail-assistant-day.test.js")
}

#[test]
fn webmail_shows_working_hours_and_birthdays() -> Result<()> {
    run(&mut scenarios("webmail-week-logic.test.js"), "the logic of working hours")?;
    run_webmail_scenarios("webmail-week.test.js")
}

#[test]
fn webmail_has_favourites_windows_and_a_search_in_all_mailboxes() -> Result<()> {
    run(&mut scenarios("webmail-navigation-logic.test.js"), "the logic of navigation")?;
    run_webmail_scenarios("webmail-navigation.test.js")
}

#[test]
fn webmail_sets_up_delegates_and_stays_signed_in() -> Result<()> {
    run(&mut scenarios("webmail-delegates-logic.test.js"), "the logic of delegates")?;
    run_webmail_scenarios("webmail-delegates.test.js")
}

#[test]
fn webmail_manages_rules_and_scheduled_mail_of_other_mailboxes() -> Result<()> {
    run(&mut scenarios("webmail-access-logic.test.js"), "the logic of other mailboxes")?;
    run_webmail_scenarios("webmail-access.test.js")
}

#[test]
fn webmail_subscribes_to_internet_calendars() -> Result<()> {
    run_webmail_scenarios("webmail-feeds.test.js")
}

#[test]
fn webmail_shows_calendars_and_contacts_offline() -> Result<()> {
    run(&mut scenarios("webmail-travel-logic.test.js"), "the logic of stored data")?;
    run_webmail_scenarios("webmail-travel.test.js")
}

#[test]
fn webmail_merges_contacts_expands_groups_and_moves_tasks() -> Result<()> {
    run(&mut scenarios("webmail-people-logic.test.js"), "the logic of contacts and tasks")?;
    run_webmail_scenarios("webmail-people.test.js")
}

#[test]
fn webmail_plans_for_several_people() -> Result<()> {
    run(&mut scenarios("webmail-planner-logic.test.js"), "the logic of planning")?;
    run_webmail_scenarios("webmail-planner.test.js")
}

#[test]
fn webmail_editor_keeps_pasted_and_quoted_formatting() -> Result<()> {
    run_webmail_scenarios("webmail-editor.test.js")
}

#[test]
fn shares_delegates_and_thresholds_are_guarded() -> Result<()> {
    run_webmail_scenarios("sharing-guards.test.js")
}

#[test]
fn webmail_does_what_the_user_meant_and_says_what_it_did() -> Result<()> {
    run_webmail_scenarios("webmail-intent.test.js")
}

#[test]
fn webmail_checks_answers_and_splits_a_series() -> Result<()> {
    run_webmail_scenarios("webmail-series.test.js")
}

#[test]
fn webmail_shows_and_keeps_mail_that_has_not_left_yet() -> Result<()> {
    run_webmail_scenarios("webmail-unsent.test.js")
}

#[test]
fn webmail_arranges_copies_restores_and_posts() -> Result<()> {
    run(&mut scenarios("webmail-filing-logic.test.js"), "the logic of filing")?;
    run_webmail_scenarios("webmail-filing.test.js")
}

#[test]
fn webmail_list_has_menus_filters_labels_and_search_operators() -> Result<()> {
    run_webmail_scenarios("webmail-list.test.js")
}

#[test]
fn webmail_shows_attachments_bounces_and_inline_answers() -> Result<()> {
    run_webmail_scenarios("webmail-message-view.test.js")
}

#[test]
fn webmail_shows_reminders_free_busy_times_and_recurring_tasks() -> Result<()> {
    run_webmail_scenarios("webmail-reminders.test.js")
}

#[test]
fn webmail_renders_external_mail_safely() -> Result<()> {
    run_webmail_scenarios("webmail-strangers.test.js")
}

#[test]
fn webmail_download_is_small_and_works_offline() -> Result<()> {
    run_webmail_scenarios("webmail-loading.test.js")
}

#[test]
fn setup_page_restores_from_a_restore_point() -> Result<()> {
    let mut node = TestNode::start()?;
    let [target, file] =
        ["place", "passphrase"].map(|name| node.scratch().join(name).display().to_string());
    std::fs::create_dir(&target)?;
    std::fs::write(&file, "canary of a plan")?;
    node.json(["backup", "plan", "add", "nightly", "--to", &target, "--passphrase-file", &file])?;
    node.json(["backup", "run"])?;
    let user_count = node.json(["user", "list"])?["total"].clone();
    node.json(["demo", "users", "1"])?;
    ensure!(node.json(["user", "list"])?["total"] != user_count, "nobody was added");
    node.json(["backup", "run"])?;
    node.kill()?;
    let blank = TestNode::with(NodeOptions { no_answers: true, ..NodeOptions::default() })?;
    let mut command = scenarios("backup-place.test.js");
    command
        .env("POSTHOUSE_PLACE", &target)
        .env("POSTHOUSE_PASSPHRASE", "canary of a plan")
        .env("POSTHOUSE_SETUP_URL", address(&blank)?)
        .env("POSTHOUSE_SETUP_CODE", setup_code(&blank)?);
    run(&mut command, "the restore point").with_context(|| blank.log())?;
    let timeout = std::time::Duration::from_secs(60);
    let users = posthouse_tests::cluster::wait(timeout, || blank.json(["user", "list"]))?;
    ensure!(users["total"] == user_count, "another point has come back");
    ensure!(!blank.log().contains("canary"), "the passphrase is in the log");
    Ok(())
}

#[test]
fn a_backup_is_taken_and_restored_in_the_browser() -> Result<()> {
    let node = TestNode::start()?;
    let blank = TestNode::with(NodeOptions { no_answers: true, ..NodeOptions::default() })?;
    let mut command = scenarios("backup.test.js");
    command
        .env("POSTHOUSE_URL", address(&node)?)
        .env("POSTHOUSE_PASSWORD", PASSWORD)
        .env("POSTHOUSE_SETUP_URL", address(&blank)?)
        .env("POSTHOUSE_SETUP_CODE", setup_code(&blank)?)
        .env("POSTHOUSE_SETUP_ADDRESSES", blank.data().join("addresses.json"));
    run(&mut command, "the backup").with_context(|| blank.log())?;
    ensure!(!blank.log().contains("canary"), "the passphrase is in the log");
    Ok(())
}

#[test]
fn web_ui_creates_backup_plan_and_restores_a_message() -> Result<()> {
    let node = TestNode::start()?;
    let mut anna =
        posthouse_tests::wire::Imap::login(node.port("imaps"), &node.ca(), "anna", PASSWORD)?;
    for subject in ["offer", "<b>lunch</b>"] {
        let text = format!("From: Ben <ben@example.net>\r\nSubject: {subject}\r\n\r\nHello\r\n");
        anna.ok(&format!("APPEND INBOX {{{}+}}\r\n{text}", text.len()))?;
    }
    let target = node.scratch().join("place");
    std::fs::create_dir(&target)?;
    let mut command = scenarios("restore.test.js");
    command
        .env("POSTHOUSE_URL", address(&node)?)
        .env("POSTHOUSE_PASSWORD", PASSWORD)
        .env("POSTHOUSE_PLACE", target);
    run(&mut command, "plans and restores").with_context(|| node.log())?;
    let folders = anna.ok("LIST \"\" \"Restored*/INBOX\"")?;
    ensure!(folders.len() == 2, "{folders:?}");
    ensure!(!node.log().contains("canary"), "the passphrase is in the log");
    Ok(())
}

#[test]
fn web_ui_allows_older_ciphers_for_a_migration_source() -> Result<()> {
    run_console_scenarios("older-ciphers.test.js")
}

#[test]
fn web_ui_runs_a_migration() -> Result<()> {
    use posthouse_tests::wire::{Imap, Smtp};
    let (old, node) = (TestNode::start()?, TestNode::start()?);
    let mut smtp = Smtp::connect(old.port("smtp"))?;
    for (number, to) in ["anna", "anna", "bob"].into_iter().enumerate() {
        let message = format!("Message-ID: <{number}@old.test>\r\nSubject: {number}\r\n\r\ntext");
        ensure!(smtp.deliver(&format!("{to}@example.test"), &message)?.starts_with("250"));
    }
    let files = old.scratch().join("files");
    fs::create_dir(&files)?;
    for name in ["chen.mbox", "gone.mbox"] {
        let mbox = "From a@old.test Mon Jan  5 10:00:00 2015\nMessage-ID: <3@old.test>\nSubject: old\n\ntext\n";
        fs::write(files.join(name), mbox)?;
    }
    let mut command = scenarios("moving.test.js");
    command.env("POSTHOUSE_URL", address(&node)?).env("POSTHOUSE_PASSWORD", PASSWORD);
    command.env("POSTHOUSE_OLD_PORT", old.port("imaps").port().to_string());
    run(command.env("POSTHOUSE_OLD_FILES", files), "the migration")?;
    let mut imap = Imap::login(node.port("imaps"), &node.ca(), "anna", PASSWORD)?;
    let migrated = imap.message_ids("INBOX")?;
    ensure!(migrated.len() == 2, "{migrated:?}");
    Ok(())
}
