//! Performs the steps of a script, and acts as the administrator where the server waits for one.

mod check;

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};

use super::{
    Installation, edits,
    model::{Effect, Model},
    script::{self, Domain, Forest, Step, Unit, Who},
};

/// The test tries wrong passwords and unknown recipients after every step.
const RAISED_LIMITS: [(&str, u32); 4] = [
    ("auth.lockout.account_failures", 1_000),
    ("auth.lockout.address_failures", 100_000),
    ("auth.upstream.failures", 20),
    ("smtp.max_unknown_recipients", 100_000),
];

/// The first step after which the server and the model differ.
pub struct Finding {
    /// The script up to and including that step.
    pub steps: Vec<Step>,
    /// Each begins with its kind and a colon.
    differences: Vec<String>,
}

impl Finding {
    /// Returns the last verb and the kinds of difference, by which findings are grouped.
    pub fn signature(&self) -> String {
        let kinds = self.differences.iter().filter_map(|text| text.split(':').next());
        let verb = self.steps.last().map_or_else(|| "setup".to_owned(), Step::verb);
        format!("{verb}: {}", Vec::from_iter(BTreeSet::from_iter(kinds)).join(", "))
    }

    /// Returns the script, with the differences as comments.
    pub fn report(&self) -> String {
        let lines = self.differences.iter().flat_map(|text| text.lines());
        lines.fold(script::print(&self.steps), |text, line| format!("{text}# {line}\n"))
    }
}

/// Runs a script on a new installation, until the first difference.
pub fn run(installation: &dyn Installation, steps: &[Step]) -> Option<Finding> {
    let mut run = Run::new(installation);
    for done in 0..=steps.len() {
        let outcome = match steps[..done].last() {
            Some(step) => run.step(step),
            None => run.set_up(),
        };
        run.differences.extend(outcome.err().map(|error| format!("error: {error:#}")));
        if !run.differences.is_empty() {
            return Some(Finding { steps: steps[..done].to_vec(), differences: run.differences });
        }
    }
    None
}

/// What the test has put into a person's account.
struct Account {
    /// The id that the account had when it was created.
    id: String,
    app_password: Option<String>,
    markers: Vec<String>,
}

struct Run<'a> {
    installation: &'a dyn Installation,
    model: Model,
    domains: BTreeMap<Domain, String>,
    sources: BTreeMap<Forest, String>,
    /// The SID of each entry that has existed.
    sids: BTreeMap<usize, Vec<u8>>,
    accounts: BTreeMap<Who, Account>,
    /// The ids of the users who existed before the test.
    bystanders: BTreeSet<String>,
    /// The number of checks so far, by which names and addresses take turns.
    round: usize,
    sent: usize,
    differences: Vec<String>,
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map(Vec::as_slice).unwrap_or_default()
}

fn text(value: &Value) -> Result<String> {
    value.as_str().map(str::to_owned).with_context(|| format!("{value} is not text"))
}

/// Fails if a response that has a result for each account reports a problem.
fn ensure_no_problem(results: &Value) -> Result<()> {
    let results = items(results);
    let is_done = !results.is_empty() && results.iter().all(|one| one["problem"].is_null());
    ensure!(is_done, "refused: {results:?}");
    Ok(())
}

impl<'a> Run<'a> {
    fn new(installation: &'a dyn Installation) -> Self {
        Self {
            installation,
            model: Model::default(),
            domains: BTreeMap::new(),
            sources: BTreeMap::new(),
            sids: BTreeMap::new(),
            accounts: BTreeMap::new(),
            bystanders: BTreeSet::new(),
            round: 0,
            sent: 0,
            differences: Vec::new(),
        }
    }

    /// Returns the status and the body of the response to a request such as `GET users`.
    fn send(&self, line: &str, body: Value) -> Result<(u16, String)> {
        let (method, path) = line.split_once(' ').context("no path")?;
        let body = Some(&body).filter(|body| !body.is_null());
        self.installation.request(method, &format!("/api/v1/{path}"), body)
    }

    fn call(&self, line: &str, body: Value) -> Result<Value> {
        let (status, response) = self.send(line, body)?;
        ensure!(status < 300, "{line}: {status} {response}");
        Ok(serde_json::from_str(&response).unwrap_or_default())
    }

    fn get(&self, path: &str) -> Result<Value> {
        self.call(&format!("GET {path}"), Value::Null)
    }

    fn users(&self) -> Result<BTreeMap<String, Value>> {
        let list = self.get("users?limit=1000")?;
        let with_id = |user: &Value| text(&user["id"]).map(|id| (id, user.clone()));
        items(&list["items"]).iter().map(with_id).collect()
    }

    fn set_up(&mut self) -> Result<()> {
        for (name, value) in RAISED_LIMITS {
            self.call(&format!("PUT settings/{name}"), json!({"value": value}))?;
        }
        for domain in Domain::ALL {
            let view = match domain {
                Domain::Example => self.get("domains")?[0].clone(),
                _ => {
                    self.call("POST domains", json!({"name": self.model.domain_names(domain)[0]}))?
                }
            };
            self.domains.insert(domain, text(&view["id"])?);
        }
        self.bystanders = self.users()?.into_keys().collect();
        for forest in Forest::ALL {
            self.installation.edit(forest, &edits::setup(&self.model, forest))?;
            self.connect(forest)?;
        }
        Ok(())
    }

    fn step(&mut self, step: &Step) -> Result<()> {
        let before = self.model.clone();
        let effect = self.model.apply(step).context("the step is impossible")?;
        for forest in Forest::ALL {
            self.edit_forest(&before, forest)?;
        }
        self.administer(step, effect)?;
        match effect {
            Effect::NoNewAccount | Effect::Refused => {}
            Effect::NewAccount(who) => self.register(who)?,
            Effect::Namesake(who) => self.admit_namesake(who)?,
            Effect::Twin(who) => self.link_twin(who)?,
        }
        self.issue_app_passwords()?;
        self.check(&before)?;
        self.dismiss_proposals()
    }

    fn edit_forest(&mut self, before: &Model, forest: Forest) -> Result<()> {
        let operations = edits::between((before, &self.model), forest, &self.sids);
        if operations.is_empty() {
            return Ok(());
        }
        self.installation.edit(forest, &operations)?;
        for entry in self.model.entries.values() {
            if entry.forest == forest && !before.entries.contains_key(&entry.id) {
                self.sids.insert(entry.id, self.installation.sid(forest, &entry.login)?);
            }
        }
        match self.model.is_connected(forest) {
            true => self.synchronise(forest),
            false => Ok(()),
        }
    }

    /// A mass removal waits for confirmation, but its lock-out must not.
    fn synchronise(&mut self, forest: Forest) -> Result<()> {
        let source = self.sources[&forest].clone();
        let report = self.call(&format!("POST sources/{source}/sync"), Value::Null)?;
        if report["withheld"] != 0 {
            self.check_refusals()?;
            self.call(&format!("POST sources/{source}/confirm"), Value::Null)?;
        }
        Ok(())
    }

    /// Adds the connection of a forest. Its rules are in place before it is first read.
    fn connect(&mut self, forest: Forest) -> Result<()> {
        let mut source = self.installation.connection(forest);
        source["domain"] = self.domains[&forest.domain()].clone().into();
        source["base"] = format!("{},{}", edits::BASE, forest.base_dn()).into();
        source["enabled"] = false.into();
        let id = text(&self.call("POST sources", source.clone())?["id"])?;
        self.sources.insert(forest, id.clone());
        if forest == Forest::Main && self.model.has_rules {
            self.put_rules()?;
        }
        source["enabled"] = true.into();
        self.call(&format!("PUT sources/{id}"), source)?;
        self.synchronise(forest)
    }

    fn put_rules(&self) -> Result<()> {
        let branch = format!("{},{}", edits::path(Unit::Branch), Forest::Main.base_dn());
        let rules = json!({"rules": [
            {"kind": "ou", "value": branch, "domain": self.domains[&Domain::Branch]},
            {"kind": "everyone", "addresses": ["{given}.{surname}"]},
        ]});
        self.call(&format!("PUT sources/{}/rules", self.sources[&Forest::Main]), rules).map(drop)
    }

    /// Performs a step that takes place in Posthouse.
    fn administer(&mut self, step: &Step, effect: Effect) -> Result<()> {
        match step {
            Step::Rules => self.put_rules(),
            Step::AddLocal { who, login, given, surname, .. } => {
                let addresses = self.model.addresses_of(*who).into_iter().map(|one| one.local);
                let user = json!({
                    "name": login,
                    "display_name": format!("{given} {surname}"),
                    "addresses": Vec::from_iter(addresses.filter(|local| local != login)),
                    "password": self.model.access(*who).password,
                });
                self.call("POST users", user).map(drop)
            }
            Step::MakeLocal { who } => {
                let password = self.model.access(*who).password;
                let input = json!({"accounts": [self.accounts[who].id], "password": password});
                ensure_no_problem(&self.call("POST account-links/make-local", input)?)
            }
            Step::LeaveDomain { forest } => self
                .call(&format!("DELETE sources/{}", self.sources[forest]), Value::Null)
                .map(drop),
            Step::JoinDomain { forest } => self.connect(*forest),
            Step::RenameDomain { domain } => {
                let names = self.model.domain_names(*domain);
                let is_primary = *domain == Domain::Example;
                let input =
                    json!({"name": names[0], "aliases": &names[1..], "primary": is_primary});
                self.call(&format!("PUT domains/{}", self.domains[domain]), input).map(drop)
            }
            Step::Alias { name, to } => self.add_alias(name, *to, effect),
            _ => Ok(()),
        }
    }

    fn add_alias(&mut self, name: &str, to: Who, effect: Effect) -> Result<()> {
        let target = self.model.addresses_of(to).pop_first().context("no address")?;
        let alias = json!({"name": name, "targets": [self.model.text(&target)]});
        let (status, response) = self.send("POST aliases", alias)?;
        let expected = if effect == Effect::Refused { 409 } else { 201 };
        if status != expected {
            self.differences.push(format!("alias: {status} instead of {expected}: {response}"));
        }
        Ok(())
    }

    /// Returns the ids of the users who belong to no person yet.
    fn unknown_users(&self) -> Result<Vec<String>> {
        let is_known = |id: &String| {
            self.bystanders.contains(id) || self.accounts.values().any(|one| one.id == *id)
        };
        Ok(self.users()?.into_keys().filter(|id| !is_known(id)).collect())
    }

    /// Returns the id of the account that this step has created. There is none if the server has
    /// given the entry an existing account.
    fn new_user(&self) -> Result<String> {
        match self.unknown_users()?.as_slice() {
            [id] => Ok(id.clone()),
            others => bail!("the step has created {} accounts instead of one", others.len()),
        }
    }

    fn register(&mut self, who: Who) -> Result<()> {
        let account = Account { id: self.new_user()?, app_password: None, markers: Vec::new() };
        self.accounts.insert(who, account);
        Ok(())
    }

    fn admit_namesake(&mut self, who: Who) -> Result<()> {
        self.register(who)?;
        self.check_has_no_mail(who)?;
        self.dismiss_proposals()?;
        self.await_rules(who)
    }

    fn link_twin(&mut self, who: Who) -> Result<()> {
        let (twin, own) = (self.new_user()?, self.accounts[&who].id.clone());
        self.check_has_no_mail(who)?;
        let proposals = self.get("account-matches")?;
        let is_right = |one: &&Value| one["keep"]["id"] == own && one["new"]["id"] == twin;
        let proposal = items(&proposals["items"]).iter().find(is_right);
        let proposal =
            proposal.with_context(|| format!("the link is not proposed: {proposals}"))?;
        ensure_no_problem(&self.call("POST account-links", json!({"pairs": proposal["pairs"]}))?)?;
        self.await_rules(who)
    }

    /// The true matches have been linked, so all remaining ones are between different people.
    fn dismiss_proposals(&self) -> Result<()> {
        for proposal in items(&self.get("account-matches")?["items"]) {
            let input = json!({"keep": proposal["keep"]["id"], "other": proposal["new"]["id"]});
            self.call("POST account-matches/dismiss", input)?;
        }
        Ok(())
    }

    fn await_rules(&self, who: Who) -> Result<()> {
        let addresses = self.model.addresses_of(who);
        self.installation.await_rules(&|| {
            let mut found = addresses.iter().map(|one| self.resolve(&self.model.text(one)));
            found.all(|people| people.is_ok_and(|people| !people.is_empty()))
        })
    }

    fn issue_app_passwords(&mut self) -> Result<()> {
        for who in self.model.people() {
            let Account { id, app_password, .. } = &self.accounts[&who];
            if app_password.is_none() && self.model.access(who).is_admitted {
                let line = format!("POST users/{id}/app-passwords");
                let password = text(&self.call(&line, json!({"name": "Phone"}))?["password"])?;
                self.accounts.entry(who).and_modify(|one| one.app_password = Some(password));
            }
        }
        Ok(())
    }
}
