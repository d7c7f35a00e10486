//! Tests the Prometheus rules and the Grafana dashboard against a real Prometheus server that scrapes
//! a cluster.

use std::{
    collections::BTreeSet,
    fs,
    io::Write,
    net::{SocketAddr, TcpListener},
    process::{Command, Stdio},
};

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    clients::output_to_string,
    cluster::{TIMEOUT, TestCluster, wait},
    daemon::Daemon,
    load::{NodeEndpoint, message},
    node::TestNode,
    wire::{Imap, Smtp, reserve_address},
};
use serde_json::{Value, json};

/// A name that needs escaping in a label.
const BACKUP_JOB: &str = r#"NAS "a\b""#;

struct Prometheus {
    address: SocketAddr,
    _process: Daemon,
    _folder: tempfile::TempDir,
}

impl Prometheus {
    fn scrape(cluster: &TestCluster, rules: &str) -> Result<Self> {
        let folder = tempfile::tempdir()?;
        let targets: Vec<_> = (1..=3).map(|number| cluster.node(number).port("admin")).collect();
        let config = json!({
            "global": { "scrape_interval": "3s", "evaluation_interval": "1s" },
            "rule_files": ["rules.yml"],
            "scrape_configs": [{
                "job_name": "posthouse",
                "scheme": "https",
                "tls_config": { "insecure_skip_verify": true },
                "static_configs": [{ "targets": targets }],
            }],
        });
        fs::write(folder.path().join("rules.yml"), rules)?;
        fs::write(folder.path().join("prometheus.yml"), config.to_string())?;
        let address = reserve_address()?;
        let process = Command::new("prometheus")
            .args(["--config.file=prometheus.yml", "--storage.tsdb.path=data", "--log.level=warn"])
            .arg(format!("--web.listen-address={address}"))
            .current_dir(&folder)
            .stdin(Stdio::null())
            .spawn()?;
        Ok(Self { address, _process: Daemon(process), _folder: folder })
    }

    /// Waits until `query` returns at least one series.
    fn wait_for(&self, query: &str) -> Result<()> {
        wait(TIMEOUT, || {
            let output = Command::new("curl")
                .args(["--silent", "--data-urlencode", &format!("query={query}")])
                .arg(format!("http://{}/api/v1/query", self.address))
                .output()?;
            let response: Value = serde_json::from_slice(&output.stdout)?;
            ensure!(response["data"]["result"][0].is_object(), "{query}: {response}");
            Ok(())
        })
    }
}

/// Queues a message for a smart host that defers all mail.
fn queue_a_message(node: &TestNode) -> Result<()> {
    let smart_host = TcpListener::bind("127.0.0.1:0")?;
    node.json(["relay", "set", &smart_host.local_addr()?.to_string(), "--tls", "none"])?;
    node.json(["setting", "set", "smtp.relay_networks", "127.0.0.1"])?;
    std::thread::spawn(move || {
        for mut connection in smart_host.incoming().flatten() {
            let _ = connection.write_all(b"421 4.3.2 try again later\r\n");
        }
    });
    let mut smtp = Smtp::connect(node.port("smtp"))?;
    smtp.command("MAIL FROM:<anna@example.test>")?;
    smtp.command("RCPT TO:<partner@remote.example>")?;
    smtp.command("DATA")?;
    let reply = smtp.command(&format!("{}\r\n.", message("queued")))?;
    ensure!(reply.starts_with("250"), "{reply}");
    Ok(())
}

fn back_up(node: &TestNode) -> Result<()> {
    let [target, passphrase] =
        ["target", "passphrase"].map(|name| node.scratch().join(name).display().to_string());
    fs::create_dir(&target)?;
    fs::write(&passphrase, "passphrase of the job")?;
    let add = ["backup", "plan", "add", BACKUP_JOB, "--to", &target];
    node.json(add.into_iter().chain(["--passphrase-file", &passphrase]))?;
    node.json(["backup", "run"]).map(drop)
}

fn metric_names(text: &str) -> BTreeSet<&str> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    words.filter(|word| word.starts_with("posthouse_")).collect()
}

#[test]
fn alerting_rules_pass_their_unit_tests() -> Result<()> {
    let tests = concat!(env!("CARGO_MANIFEST_DIR"), "/data/prometheus-rules.test.yml");
    let output = Command::new("promtool").args(["test", "rules", tests]).output()?;
    ensure!(output.status.success(), "{}", output_to_string(&output));
    Ok(())
}

#[test]
fn rules_and_dashboard_match_a_real_scrape() -> Result<()> {
    let mut cluster = TestCluster::start(3)?;
    let node = cluster.node(1);
    let rules = node.get("/monitoring/prometheus-rules.yml")?;
    let dashboard = node.get("/monitoring/grafana-dashboard.json")?;
    let prometheus = Prometheus::scrape(&cluster, &rules)?;

    back_up(node)?;
    queue_a_message(node)?;
    NodeEndpoint::for_node(&cluster, 1)?.imap("anna", TIMEOUT)?;
    assert!(Imap::login(node.port("imaps"), &node.ca(), "bob", "wrong").is_err());
    prometheus.wait_for("sum(up) == 3")?;
    prometheus.wait_for("sum(posthouse_raft_leader{group='domain'}) == 1")?;
    prometheus.wait_for("count(posthouse_replica_lag_entries{group='domain'} == 0) == 3")?;
    prometheus.wait_for("sum(posthouse_queue_messages) == 1")?;
    prometheus.wait_for("posthouse_queue_age_seconds > 0 < 600")?;
    prometheus
        .wait_for(&format!("posthouse_backup_age_seconds{{backup_job=`{BACKUP_JOB}`}} < 600"))?;

    cluster.kill(3)?;
    cluster.node(1).json(["setting", "set", "smtp.max_hops", "99"])?;
    prometheus.wait_for("posthouse_replica_lag_entries{group='domain', node='3'} > 0")?;
    prometheus.wait_for("ALERTS{alertname='PosthouseNodeDown'}")?;
    prometheus.wait_for("ALERTS{alertname='PosthouseFinding', kind='node_unreachable'}")?;

    // promtool accepts a misspelt metric name.
    for name in metric_names(&rules).union(&metric_names(&dashboard)) {
        prometheus.wait_for(&format!("last_over_time({name}[10m])"))?;
    }
    let dashboard: Value = serde_json::from_str(&dashboard)?;
    for panel in dashboard["panels"].as_array().context("no panels")? {
        let query = panel["targets"][0]["expr"].as_str().context("no query")?;
        prometheus
            .wait_for(&query.replace("$job", "posthouse").replace("$__rate_interval", "1m"))?;
    }
    Ok(())
}
