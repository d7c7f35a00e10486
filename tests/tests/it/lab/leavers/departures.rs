//! Tries every credential and every outbound route after every way of disabling a user. A user who
//! stays shows that the routes work, and that no lockout causes the rejections.

use std::{collections::BTreeSet, time::UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    cluster::wait,
    directory_checks::SoftAssertions,
    lab::{self, AdminOp},
    load::ApiClient,
    nemesis::faketime_wrapper,
    node::PASSWORD,
    sasl::put_script,
    wire::{Smtp, tls_config},
};
use serde_json::{Value, json};

use super::{
    TIMEOUT,
    credentials::{Office, Origin, UserCredentials},
    file_time,
};
use crate::cluster::{scim, user_data::client::Client};

#[derive(Clone, Copy)]
enum Departure {
    Stays,
    Command(&'static str),
    Directory(fn(String) -> AdminOp),
    /// A SCIM deactivation that also adds this prefix to the user name.
    Deactivation(&'static str),
    ScimDeletion,
}

const USERS: &[(&str, Origin, Departure)] = &[
    ("local-disabled", Origin::Local, Departure::Command("user disable USER")),
    ("local-deleted", Origin::Local, Departure::Command("user remove USER")),
    ("ad-blocked", Origin::ActiveDirectory, Departure::Command("user disable USER")),
    (
        "ad-disabled",
        Origin::ActiveDirectory,
        Departure::Directory(|name| AdminOp::Disable { name }),
    ),
    ("ad-expired", Origin::ActiveDirectory, Departure::Directory(expire)),
    ("ad-deleted", Origin::ActiveDirectory, Departure::Directory(|name| AdminOp::Delete { name })),
    ("scim-disabled", Origin::Scim, Departure::Deactivation("")),
    ("scim-renamed", Origin::Scim, Departure::Deactivation("former-")),
    ("scim-recycled", Origin::Scim, Departure::Deactivation("0123456789abcdef0123456789abcdef")),
    ("scim-deleted", Origin::Scim, Departure::ScimDeletion),
    ("stays", Origin::Local, Departure::Stays),
];

/// Each route sends to `ROUTE.USER@remote.example`.
const ROUTES: [&str; 5] = ["rule", "script", "alias", "reply", "scheduled"];
const SCHEDULE_SECONDS: u32 = 1_800;

fn expire(name: String) -> AdminOp {
    AdminOp::Modify {
        name,
        attributes: json!({ "accountExpires": file_time(UNIX_EPOCH).unwrap() }),
    }
}

async fn change_directory(office: &Office, operation: AdminOp) -> Result<()> {
    office.lab.admin(&[operation]).await?;
    office.cli(&format!("source sync {}", office.lab.dns_domain)).map(drop)
}

async fn create(office: &Office, name: &str, origin: Origin) -> Result<()> {
    match origin {
        Origin::Local => {
            let node = &office.node;
            let admin = ApiClient::login(node.port("https"), tls_config(&node.ca())?, TIMEOUT)?;
            let user = json!({ "name": name, "password": PASSWORD });
            let (status, _, text) = admin.request("POST", "/api/v1/users", Some(&user))?;
            ensure!(status == 201, "{text}");
            Ok(())
        }
        Origin::ActiveDirectory => {
            let add = AdminOp::AddUser {
                name: name.into(),
                password: Some(PASSWORD.into()),
                attributes: json!({}),
            };
            change_directory(office, add).await
        }
        Origin::Scim => {
            let user = json!({ "userName": format!("{name}@example.test") });
            scim::send(&office.node, &office.scim_token, "POST", "Users", &user);
            // SCIM refuses to rename a user with a role.
            office.cli(&format!("user set {name} rights=full")).map(drop)
        }
    }
}

async fn depart(office: &Office, name: &str, departure: Departure) -> Result<()> {
    let path = format!("Users/{}", scim::text(&office.cli(&format!("user show {name}"))?, "id")?);
    let send =
        |method, body| drop(scim::send(&office.node, &office.scim_token, method, &path, &body));
    match departure {
        Departure::Stays => {}
        Departure::Command(line) => drop(office.cli(&line.replace("USER", name))?),
        Departure::Directory(operation) => change_directory(office, operation(name.into())).await?,
        Departure::Deactivation(prefix) => {
            let value =
                json!({ "userName": format!("{prefix}{name}@example.test"), "active": "False" });
            send("PATCH", json!({ "Operations": [{ "op": "Replace", "value": value }] }));
        }
        Departure::ScimDeletion => send("DELETE", Value::Null),
    }
    Ok(())
}

fn set_up_routes(office: &Office, credentials: &UserCredentials) -> Result<()> {
    let (name, password) = (credentials.name, &credentials.app_password);
    let user = Client::with_password(&office.node, name, "example.test", password)?;
    user.cli("alias add home.USER alias.USER@remote.example")?;
    let script = format!(
        r#"require "include"; redirect "script.{name}@remote.example";
           redirect "home.{name}@example.test"; include "Rules";"#
    );
    // An app password cannot add an external forward, and some users have no other password.
    put_script(&office.node, &credentials.certificate, "Custom", &script)?;
    // The rule below would forward the postmaster's notice of that script from an administrator.
    wait(TIMEOUT, || remote_recipients(office))?;
    let forward = json!({ "do": "forward", "with": format!("rule.{name}@remote.example") });
    let away = json!({ "enabled": true, "text": "Away" });
    let rules = json!({ "rules": [{ "actions": [forward] }], "away": away });
    user.cli(&format!("rules set USER {}", user.file("rules.json", &rules.to_string())?))?;
    let scripts = user.records("SieveScript")?;
    let custom = scripts.iter().find(|one| one["name"] == "Custom").context("no script")?;
    user.jmap("SieveScript/set", json!({ "onSuccessActivateScript": custom["id"] }))?;
    user.schedule_to(name, &format!("scheduled.{name}@remote.example"), name, SCHEDULE_SECONDS)
}

fn write_to(office: &Office, name: &str) -> Result<()> {
    let mut smtp = Smtp::connect(office.node.port("smtp"))?;
    smtp.command(&format!("MAIL FROM:<reply.{name}@remote.example>"))?;
    if !smtp.command(&format!("RCPT TO:<{name}@example.test>"))?.starts_with("250") {
        ensure!(name == "local-deleted", "mail for {name} is rejected");
        return Ok(());
    }
    smtp.command("DATA")?;
    let reply =
        smtp.command(&format!("To: {name}@example.test\r\nSubject: Offer\r\n\r\nx\r\n."))?;
    ensure!(reply.starts_with("250"), "{reply}");
    Ok(())
}

/// Returns the recipients in the held queue, and fails while a local one is among them.
fn remote_recipients(office: &Office) -> Result<BTreeSet<String>> {
    let queue = office.cli("queue list")?;
    let entries = queue.as_array().context("no queue")?.iter();
    let recipients = entries.flat_map(|entry| entry["recipients"].as_array().unwrap());
    let all = recipients.map(|to| scim::text(to, "address")).collect::<Result<BTreeSet<_>>>()?;
    ensure!(all.iter().all(|to| to.ends_with("@remote.example")), "{queue}");
    Ok(all)
}

/// Lets the scheduled messages fall due, and returns the external recipients in the held queue.
fn outbound_recipients(office: &mut Office) -> Result<BTreeSet<String>> {
    let offset = office.node.scratch().join("clock");
    std::fs::write(&offset, format!("+{SCHEDULE_SECONDS}"))?;
    office.node.stop()?;
    office.node.options_mut().command_prefix = faketime_wrapper(&offset);
    office.node.spawn()?;
    wait(TIMEOUT, || {
        let all = remote_recipients(office)?;
        // Messages are released in order, and this one was scheduled last.
        ensure!(all.contains("scheduled.stays@remote.example"), "{all:?}");
        Ok(all)
    })
}

fn check_access(
    office: &Office,
    user: &UserCredentials,
    has_access: bool,
) -> Result<SoftAssertions> {
    let mut results = user.try_all(office).context(user.name)?;
    results.retain(|_, works| *works != has_access);
    let mut checks = SoftAssertions::default();
    checks.check(results.is_empty(), || format!("access of {}: {results:?}", user.name));
    Ok(checks)
}

#[test]
fn no_credential_or_outbound_route_survives_any_departure() {
    lab::run_both(|lab| async move {
        let mut office = Office::start(lab)?;
        office.cli("queue hold")?;
        let mut checks = SoftAssertions::default();
        let mut users = Vec::new();
        for &(name, origin, departure) in USERS {
            create(&office, name, origin).await.context(name)?;
            let user = UserCredentials::issue(&office, name, origin).await.context(name)?;
            set_up_routes(&office, &user).context(name)?;
            checks.merge(check_access(&office, &user, true));
            depart(&office, name, departure).await.context(name)?;
            write_to(&office, name)?;
            users.push(user);
        }
        let stays = users.pop().context("no users")?;
        // The server delays each rejection, so the leavers try concurrently.
        std::thread::scope(|scope| {
            let office = &office;
            let threads: Vec<_> = users
                .iter()
                .map(|user| scope.spawn(move || check_access(office, user, false)))
                .collect();
            for thread in threads {
                checks.merge(thread.join().unwrap());
            }
        });
        checks.merge(check_access(&office, &stays, true));
        let expected = BTreeSet::from(ROUTES.map(|route| format!("{route}.stays@remote.example")));
        let found = outbound_recipients(&mut office)?;
        checks.check(found == expected, || format!("mail leaves for {found:?}"));
        checks.finish()
    });
}
