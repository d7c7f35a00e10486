//! Tries every credential of users whom Active Directory shuts out while something could hide that:
//! an administrator's switch, a mass removal, or the controller's tolerance for an old password.

use std::time::UNIX_EPOCH;

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    lab::{self, AdminOp},
    load::ApiClient,
    node::PASSWORD,
    wire::{Imap, tls_config},
};
use serde_json::{Value, json};

use super::{
    TIMEOUT,
    credentials::{Office, Origin, UserCredentials},
    file_time, idle, read_until_closed,
};

const NEW_PASSWORD: &str = "Brand-New-2027-x";
/// The credentials that a CA or an identity provider vouches for, and a published calendar.
const INDEPENDENT: &[&str] = &["Certificate", "AccessToken", "OpenID", "calendar"];

fn source(office: &Office, command: &str) -> Result<Value> {
    office.cli(&format!("source {command} {}", office.lab.dns_domain))
}

async fn change(office: &Office, operations: &[AdminOp]) -> Result<Value> {
    office.lab.admin(operations).await?;
    source(office, "sync")
}

fn add(name: &str) -> AdminOp {
    AdminOp::AddUser { name: name.into(), password: Some(PASSWORD.into()), attributes: json!({}) }
}

fn disable(name: &str) -> AdminOp {
    AdminOp::Disable { name: name.into() }
}

fn move_out(name: &str) -> AdminOp {
    AdminOp::Move { name: name.into(), ou: "OU=Former".into() }
}

fn reset(name: &str) -> AdminOp {
    AdminOp::SetPassword { name: name.into(), password: NEW_PASSWORD.into() }
}

async fn user(office: &Office, name: &'static str) -> Result<UserCredentials> {
    change(office, &[add(name)]).await?;
    UserCredentials::issue(office, name, Origin::ActiveDirectory).await.context(name)
}

/// Checks that exactly the attempts whose labels start with one of `working` succeed.
fn expect_access(office: &Office, user: &UserCredentials, working: &[&str]) -> Result<()> {
    let mut results = user.try_all(office).context(user.name)?;
    results.retain(|label, works| *works != working.iter().any(|one| label.starts_with(one)));
    ensure!(results.is_empty(), "access of {}: {results:?}", user.name);
    Ok(())
}

fn can_sign_in(office: &Office, name: &str, password: &str) -> bool {
    Imap::login(office.node.port("imaps"), &office.node.ca(), name, password).is_ok()
}

/// Checks that enabling fails with this cause, and that the user's page shows the state.
fn expect_refusal(office: &Office, name: &str, state: &str, cause: &str) -> Result<()> {
    let refused = office.node.command(["user", "enable", name])?;
    let text = String::from_utf8_lossy(&refused.stderr);
    ensure!(!refused.status.success() && text.contains(cause), "{name}: {text}");
    let shown = office.cli(&format!("user show {name}"))?;
    ensure!(shown["directory_state"] == state, "{shown}");
    Ok(())
}

#[test]
fn no_switch_or_mass_removal_keeps_a_user_in() {
    lab::run_both(|lab| async move {
        let office = Office::start(lab)?;
        let fillers: Vec<String> = (1..=12).map(|number| format!("filler{number}")).collect();
        let setup = fillers.iter().map(|name| add(name));
        change(&office, &Vec::from_iter(setup.chain([AdminOp::AddOu { name: "Former".into() }])))
            .await?;
        let (domain, base) = (&office.lab.dns_domain, &office.lab.base_dn);
        office.cli(&format!("source set {domain} base=OU=People,{base}"))?;
        source(&office, "confirm-removals")?;
        let mut out = Vec::new();
        for name in ["switched", "moved", "lapsed", "later", "single"] {
            out.push(user(&office, name).await?);
        }
        let (deleted, stays) = (user(&office, "deleted").await?, user(&office, "stays").await?);

        office.cli("user disable switched")?;
        change(&office, &[disable("switched")]).await?;
        expect_refusal(&office, "switched", "disabled", "disabled in the directory")?;

        let attributes = json!({ "accountExpires": file_time(UNIX_EPOCH)? });
        let mut operations = vec![
            disable("moved"),
            AdminOp::Modify { name: "lapsed".into(), attributes },
            AdminOp::Delete { name: "deleted".into() },
        ];
        operations.extend(["moved", "lapsed", "later", "stays"].map(move_out));
        operations.extend(fillers.iter().map(|name| move_out(name)));
        change(&office, &operations).await?;
        let report = change(&office, &[disable("later")]).await?;
        ensure!(report["withheld"] == 17, "{report}");
        expect_refusal(&office, "deleted", "missing", "no longer in the directory")?;
        // A published calendar is no credential, and stays like the mail until the confirmation.
        std::thread::scope(|scope| {
            let leavers = out.iter().filter(|user| user.name != "single");
            let cases = leavers.map(|user| (user, &[][..]));
            let cases = cases.chain([(&deleted, &["calendar"][..]), (&stays, &[""][..])]);
            let office = &office;
            let check = |(user, working)| scope.spawn(move || expect_access(office, user, working));
            Vec::from_iter(cases.map(check)).into_iter().try_for_each(|one| one.join().unwrap())
        })?;

        source(&office, "confirm-removals")?;
        let report = change(&office, &[disable("single"), move_out("single")]).await?;
        ensure!(report["withheld"] == 0, "{report}");
        expect_access(&office, out.last().context("no users")?, &[])?;

        change(&office, &[AdminOp::Enable { name: "switched".into() }]).await?;
        ensure!(!can_sign_in(&office, "switched", PASSWORD), "it is still disabled here");
        office.cli("user enable switched")?;
        ensure!(can_sign_in(&office, "switched", PASSWORD));
        Ok(())
    });
}

#[test]
fn deleted_user_leaves_the_groups() {
    lab::run_both(|lab| async move {
        let office = Office::start(lab)?;
        let members = vec!["leaves".to_owned(), "remains".to_owned()];
        let group = AdminOp::AddGroup { name: "crew".into(), members, attributes: json!({}) };
        change(&office, &[add("leaves"), add("remains"), group]).await?;
        let count = || anyhow::Ok(office.cli("group show crew")?["member_count"].take());
        ensure!(count()? == 2);
        change(&office, &[AdminOp::Delete { name: "leaves".into() }]).await?;
        ensure!(count()? == 1);
        Ok(())
    });
}

#[test]
fn new_password_ends_what_the_old_one_has_given() {
    lab::run_both(|lab| async move {
        let office = Office::start(lab)?;
        let rita = user(&office, "rita").await?;
        let mut connection = idle(&office.node, "rita", PASSWORD)?;
        expect_access(&office, &rita, &[""])?;
        change(&office, &[reset("rita")]).await?;
        let farewell = read_until_closed(&mut connection)?;
        ensure!(farewell.contains("the password was changed"), "{farewell}");
        expect_access(&office, &rita, INDEPENDENT)?;
        ensure!(can_sign_in(&office, "rita", NEW_PASSWORD));
        for (password, expected) in [
            ("", "password_required"),
            (PASSWORD, "sign_on_failed"),
            (NEW_PASSWORD, "rita"),
            ("", "rita"),
        ] {
            let response = rita.use_passkey(&office, password)?;
            ensure!(response.contains(expected), "{password:?}: {response}");
        }

        // The thief has never signed in here, so Posthouse does not know the stolen password.
        change(&office, &[add("victim")]).await?;
        office.cli("user secure victim --yes")?;
        office.cli("user enable victim")?;
        ensure!(office.cli("user show victim")?["password_reported"] == true);
        ensure!(!can_sign_in(&office, "victim", PASSWORD), "before the reset");
        change(&office, &[reset("victim")]).await?;
        ensure!(!can_sign_in(&office, "victim", PASSWORD), "after the reset");
        ensure!(can_sign_in(&office, "victim", NEW_PASSWORD));
        check_own_change(&office).await
    });
}

async fn check_own_change(office: &Office) -> Result<()> {
    change(office, &[add("otto")]).await?;
    let (port, tls) = (office.node.port("https"), tls_config(&office.node.ca())?);
    let mut web = ApiClient::login_as(port, tls, TIMEOUT, "otto", PASSWORD)?;
    let form = json!({ "old": PASSWORD, "new": "Self-Chosen-2027-x" });
    let (status, head, text) = web.request("PUT", "/api/v1/session/password", Some(&form))?;
    ensure!(status == 204, "{text}");
    web.keep_cookie(&head)?;
    source(office, "sync")?;
    ensure!(web.request("GET", "/api/v1/session", None)?.0 == 200, "after the own change");
    change(office, &[reset("otto")]).await?;
    ensure!(web.request("GET", "/api/v1/session", None)?.0 == 401, "after a reset");
    Ok(())
}
