//! Measures a node that synchronises a large Active Directory under account rules, and prints JSON.
//! The directory is a fake in this process, and `POSTHOUSE_BINARY` names the server.
//!
//! - `bench-lifecycle preview USERS` times the preview of rules that change every user.
//! - `bench-lifecycle change USERS USERS` compares the cost of one changed entry at two sizes.

use std::{
    collections::HashMap,
    fs, thread,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail, ensure};
use posthouse_tests::{
    cluster::wait,
    fake_ad::{FakeAd, Notifications},
    lab::AdminOp,
    load::ApiClient,
    node::TestNode,
    wire::tls_config,
};
use serde_json::{Map, Value, json};
use tokio::runtime::Runtime;

const TIMEOUT: Duration = Duration::from_mins(30);
const PREVIEWS: usize = 3;
const CHANGES: usize = 15;
/// The time between two changes. It exceeds the delay that the node keeps between two syncs.
const PAUSE: Duration = Duration::from_secs(2);
/// After this time without a change, the next sync also lists the keys of all entries.
const LONG_PAUSE: Duration = Duration::from_mins(1);
const POLL_INTERVAL: Duration = Duration::from_millis(5);
const DEPARTMENTS: usize = 20;

fn main() -> Result<()> {
    let runtime = Runtime::new()?;
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let figures = match Vec::from_iter(arguments.iter().map(String::as_str)).as_slice() {
        ["preview", users] => preview(&Company::start(&runtime, users.parse()?)?)?,
        ["change", few, many] => compare_changes(&runtime, [few.parse()?, many.parse()?])?,
        _ => bail!("usage: bench-lifecycle preview USERS, or bench-lifecycle change USERS USERS"),
    };
    println!("{figures}");
    Ok(())
}

/// A node that has synchronised its directory.
struct Company {
    users: usize,
    api: ApiClient,
    node: TestNode,
    directory: FakeAd,
    rules_path: String,
}

/// Ten users share each name, so that patterns collide.
fn entry(user: usize) -> AdminOp {
    let attributes = json!({
        "givenName": "Jürgen",
        "sn": format!("Müller{}x", user / 10),
        "department": format!("Department {}", user % DEPARTMENTS),
    });
    AdminOp::AddUser { name: format!("user{user}"), password: None, attributes }
}

/// Returns a rule for each department, and one that gives everybody an address.
fn rules(pattern: &str) -> Value {
    let rule = |number: usize| {
        let retention = json!({"trash": 30 + number});
        json!({"kind": "department", "value": format!("Department {number}"), "retention": retention})
    };
    let everyone = json!({"kind": "everyone", "addresses": [pattern]});
    json!({"rules": Vec::from_iter((0..DEPARTMENTS).map(rule).chain([everyone]))})
}

impl Company {
    fn start(runtime: &Runtime, users: usize) -> Result<Self> {
        ensure!(users > 2 * CHANGES, "more than {} users are needed", 2 * CHANGES);
        let started = FakeAd::start("ad.example.test", "EXAMPLE", Notifications::Sent);
        let directory = runtime.block_on(started)?;
        directory.admin(&Vec::from_iter((0..users).map(entry)))?;
        let node = TestNode::start()?;
        let api = ApiClient::login(node.port("https"), tls_config(&node.ca())?, TIMEOUT)?;
        let mut company = Self { users, api, node, directory, rules_path: String::new() };
        let mut connection = company.directory.connection();
        connection["base"] = format!("OU=People,{}", company.directory.base_dn()).into();
        connection["user_filter"] = "(givenName=*)".into();
        let source = company.call("POST", "sources", Some(&connection))?;
        let path = format!("sources/{}", source["id"].as_str().context("no id")?);
        wait(TIMEOUT, || {
            let source = company.call("GET", &path, None)?;
            ensure!(source["read"] == true || source["problem"] != "", "the sync has not ended");
            Ok(())
        })?;
        let source = company.call("GET", &path, None)?;
        ensure!(source["accounts"] == users, "the sync has failed: {}", source["problem"]);
        company.rules_path = format!("{path}/rules");
        Ok(company)
    }

    fn call(&self, method: &str, path: &str, body: Option<&Value>) -> Result<Value> {
        let (status, _, text) = self.api.request(method, &format!("/api/v1/{path}"), body)?;
        ensure!(status < 300, "{method} {path}: {status} {text}");
        Ok(serde_json::from_str(&text)?)
    }

    /// Gives a user a new surname, and returns the address that the rules derive from it.
    fn marry(&self, user: usize) -> Result<String> {
        let attributes = json!({"sn": format!("Weiß{user}")});
        self.directory.admin(&[AdminOp::Modify { name: format!("user{user}"), attributes }])?;
        Ok(format!("juergen.weiss{user}@example.test"))
    }

    fn accepts(&self, address: &str) -> Result<bool> {
        Ok(self.call("GET", &format!("resolve?address={address}"), None)?["accepted"] == true)
    }

    /// Returns the CPU time of each thread of the node in nanoseconds. That of the whole process
    /// has a resolution of only 10 ms.
    fn thread_times(&self) -> Result<HashMap<String, u64>> {
        let mut times = HashMap::new();
        for task in fs::read_dir(format!("/proc/{}/task", self.node.pid()))? {
            let path = task?.path().join("schedstat");
            let text = fs::read_to_string(&path).unwrap_or_default();
            let time = text.split(' ').next().and_then(|field| field.parse::<u64>().ok());
            times.extend(time.map(|time| (path.display().to_string(), time)));
        }
        Ok(times)
    }

    /// Returns the node's CPU time in milliseconds for `act` and the pause that follows it.
    fn cpu_time(&self, pause: Duration, act: impl FnOnce() -> Result<()>) -> Result<f64> {
        let before = self.thread_times()?;
        act()?;
        thread::sleep(pause);
        let used =
            |(task, time): (String, u64)| time.saturating_sub(*before.get(&task).unwrap_or(&0));
        Ok(self.thread_times()?.into_iter().map(used).sum::<u64>() as f64 / 1e6)
    }

    /// Returns the milliseconds until the address of a changed entry accepts mail.
    fn latency(&self, user: usize, pause: Duration) -> Result<f64> {
        thread::sleep(pause);
        let started = Instant::now();
        let address = self.marry(user)?;
        while !self.accepts(&address)? {
            ensure!(started.elapsed() < TIMEOUT, "{address} was not generated");
            thread::sleep(POLL_INTERVAL);
        }
        Ok(started.elapsed().as_secs_f64() * 1e3)
    }
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

fn rounded(value: f64) -> Value {
    json!((value * 100.0).round() / 100.0)
}

fn preview(company: &Company) -> Result<Value> {
    let (path, rules) =
        (format!("{}?dry_run=true", company.rules_path), rules("{given}.{surname}"));
    let mut seconds = Vec::new();
    for _ in 0..PREVIEWS {
        let started = Instant::now();
        let response = company.call("PUT", &path, Some(&rules))?;
        seconds.push(started.elapsed().as_secs_f64());
        let total = &response["preview"]["total"];
        ensure!(*total == company.users, "the preview changes {total} users");
    }
    let name = format!("preview of the rules for {} users, s", company.users);
    Ok(json!({name: rounded(median(seconds))}))
}

/// Returns the figures of one changed entry. The CPU time is measured without polling. Its mean
/// includes the key listings that follow changes.
fn measure_changes(company: &Company) -> Result<[(&'static str, f64); 5]> {
    let rules = rules("{given}.{surname}");
    company.call("PUT", &company.rules_path, Some(&rules))?;
    wait(TIMEOUT, || {
        let path = format!("{}?dry_run=true", company.rules_path);
        let response = company.call("PUT", &path, Some(&rules))?;
        ensure!(response["preview"]["total"] == 0, "the rules have not been applied to all users");
        Ok(())
    })?;
    // The pause also lets the leader's job finish its last pass over all users.
    let isolated = company.latency(2 * CHANGES, LONG_PAUSE)?;
    let latencies = (0..CHANGES).map(|user| company.latency(user, PAUSE));
    let latency = median(latencies.collect::<Result<_>>()?);
    let pause = PAUSE.max(Duration::from_secs_f64(2.0 * latency / 1e3));
    let (mut times, mut idle) = (Vec::new(), Vec::new());
    for user in CHANGES..2 * CHANGES {
        let mut address = String::new();
        let marry = || {
            address = company.marry(user)?;
            Ok(())
        };
        times.push(company.cpu_time(pause, marry)?);
        // A sync that outlasts the pause must not merge with the next change.
        wait(TIMEOUT, || {
            ensure!(company.accepts(&address)?, "{address} was not generated");
            Ok(())
        })?;
    }
    for _ in 0..CHANGES {
        idle.push(company.cpu_time(pause, || Ok(()))?);
    }
    Ok([
        ("median latency", latency),
        ("latency with a key listing", isolated),
        ("mean CPU time", times.iter().sum::<f64>() / times.len() as f64),
        ("median CPU time", median(times)),
        ("median CPU time while idle", median(idle)),
    ])
}

fn compare_changes(runtime: &Runtime, [few, many]: [usize; 2]) -> Result<Value> {
    let small = measure_changes(&Company::start(runtime, few)?)?;
    let large = measure_changes(&Company::start(runtime, many)?)?;
    let mut figures = Map::new();
    for ((name, small), (_, large)) in small.into_iter().zip(large) {
        figures.insert(format!("{name}: {few} users, ms"), rounded(small));
        figures.insert(format!("{name}: {many} users, ms"), rounded(large));
        figures.insert(format!("{name}: ratio"), rounded(large / small));
    }
    Ok(Value::Object(figures))
}
