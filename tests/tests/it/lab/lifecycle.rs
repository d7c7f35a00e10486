//! Runs the lifecycle test with the server binary and the two Samba forests.

mod company;

use std::{collections::BTreeMap, thread, time::Duration};

use anyhow::{Context, Result, bail, ensure};
use posthouse_tests::{
    clients::output_to_string,
    cluster::wait,
    lab::{self, AdminOp, CompanyLab, Controller, Site},
    lifecycle::{self, Credentials, Inbox, Installation, script::Forest},
    load::ApiClient,
    node::TestNode,
    wire::{Imap, LineStream, Smtp, tls_config},
};
use serde_json::{Value, json};
use tokio::{runtime::Handle, task::block_in_place};

/// It uses account rules.
const SEED: u64 = 4;
const STEPS: usize = 30;
const TIMEOUT: Duration = Duration::from_secs(60);

/// A node that has the company's keytab, but no directory connection yet.
struct Samba {
    api: ApiClient,
    node: TestNode,
    lab: CompanyLab,
}

fn controller(forest: Forest) -> Controller {
    match forest {
        Forest::Main => Controller::Dc1,
        Forest::Partner => Controller::Partner,
    }
}

fn block_on<T>(work: impl Future<Output = T>) -> T {
    block_in_place(|| Handle::current().block_on(work))
}

fn with_samba(test: fn(&Samba) -> Result<()>) {
    lab::run_company(Site::Headquarters, &Forest::ALL.map(controller), move |lab| async move {
        let node = TestNode::start()?;
        let stored = node.command(["auth", "put-keytab", &lab.keytab.display().to_string()])?;
        ensure!(stored.status.success(), "{}", output_to_string(&stored));
        let api = ApiClient::login(node.port("https"), tls_config(&node.ca())?, TIMEOUT)?;
        test(&Samba { api, node, lab })
    });
}

/// Returns the session, or the response that refused it.
fn sign_in(node: &TestNode, credentials: &Credentials) -> Result<Result<Imap, String>> {
    let mut imap = Imap(LineStream::tls(node.port("imaps"), &node.ca())?);
    imap.0.line()?;
    let response = imap.command(&credentials.imap_command())?.pop().context("no response")?;
    Ok(if response.starts_with("t OK") { Ok(imap) } else { Err(response) })
}

fn inbox(node: &TestNode, credentials: &Credentials) -> Result<Inbox> {
    match sign_in(node, credentials)? {
        Ok(mut imap) => imap.message_ids("INBOX").map(Ok),
        Err(response) => Ok(Err(response)),
    }
}

impl Samba {
    fn sids(&self, forest: Forest) -> Result<BTreeMap<String, Vec<u8>>> {
        block_on(self.lab.sids(controller(forest)))
    }
}

impl Installation for Samba {
    fn connection(&self, forest: Forest) -> Value {
        let reader = match forest {
            Forest::Main => self.lab.account("posthouse-read"),
            Forest::Partner => &self.lab.partner.accounts["posthouse-read"],
        };
        json!({
            "directory_domain": forest.dns_domain(),
            "controllers": [self.lab.host(controller(forest))],
            "tls": "kerberos",
            "bind_name": reader.upn,
            "bind_password": reader.password,
        })
    }

    fn edit(&self, forest: Forest, operations: &[AdminOp]) -> Result<()> {
        block_on(self.lab.admin_on(controller(forest), operations))
    }

    fn sid(&self, forest: Forest, login: &str) -> Result<Vec<u8>> {
        self.sids(forest)?.remove(login).with_context(|| format!("{login} has no SID"))
    }

    fn request(&self, method: &str, path: &str, body: Option<&Value>) -> Result<(u16, String)> {
        self.api.request(method, path, body).map(|(status, _, text)| (status, text))
    }

    fn await_rules(&self, is_done: &dyn Fn() -> bool) -> Result<()> {
        wait(TIMEOUT, || is_done().then_some(()).context("an address of the user reaches nobody"))
    }

    fn deliver(&self, to: &str, message: &str) -> Result<String> {
        Smtp::connect(self.node.port("smtp"))?.deliver(to, message)
    }

    fn inboxes(&self, credentials: &[Credentials]) -> Result<Vec<Inbox>> {
        let node = &self.node;
        thread::scope(|scope| {
            let threads: Vec<_> =
                credentials.iter().map(|one| scope.spawn(move || inbox(node, one))).collect();
            threads.into_iter().map(|thread| thread.join().unwrap()).collect()
        })
    }
}

#[test]
fn mail_and_sign_in_follow_random_changes() {
    with_samba(|samba| match lifecycle::run(samba, &lifecycle::generate(SEED, STEPS)) {
        Some(finding) => bail!("the server differs from the model:\n{}", finding.report()),
        None => Ok(()),
    });
}
