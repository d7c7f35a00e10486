//! The appliance's Unbound configuration, with a mock root zone and an office's DNS server.

use std::{fs, net::Ipv4Addr, path::Path};

use anyhow::{Context, Result, ensure};
use posthouse_directory::{DomainId, SourceId, SourceKind, SourceSpec, new_id};
use posthouse_net::dns::{BuiltinResolver, NextHops, Resolver};
use posthouse_tests::clients::wait_for;
use tempfile::TempDir;
use tokio::{
    net::TcpStream,
    process::{Child, Command},
};

const INTERNET: (Ipv4Addr, u16) = (Ipv4Addr::new(198, 18, 0, 53), 53);
const OFFICE: (Ipv4Addr, u16) = (Ipv4Addr::new(198, 18, 0, 54), 53);
const BUILTIN: (Ipv4Addr, u16) = (Ipv4Addr::LOCALHOST, BuiltinResolver::PORT);

fn tool(program: &str) -> Command {
    let mut command = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/tools/need-unbound"));
    command.arg(program).kill_on_drop(true);
    command
}

async fn create_zones() -> Result<TempDir> {
    let folder = tempfile::tempdir()?;
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/lab/dns-zones");
    let output = tool(script).arg(folder.path()).output().await?;
    ensure!(output.status.success(), "{output:?}");
    Ok(folder)
}

async fn start(folder: &Path, config: &str, address: (Ipv4Addr, u16)) -> Result<Child> {
    let child = tool("unbound").args(["-d", "-c"]).arg(folder.join(config)).spawn()?;
    wait_for(config, async || TcpStream::connect(address).await.ok()).await?;
    Ok(child)
}

#[tokio::test]
async fn unbound_validates_and_its_health_follows_the_root_server() -> Result<()> {
    let zones = create_zones().await?;
    let network = Resolver::with_server(OFFICE.into())
        .and_then(|network| network.with_builtin(BUILTIN.into()))
        .map_err(anyhow::Error::msg)?;
    let builtin = network.builtin().context("no built-in resolver")?;

    let mut unbound = start(zones.path(), "builtin.conf", BUILTIN).await?;
    tokio::join!(builtin.check_health(), builtin.check_health());
    assert!(builtin.is_failing(), "no root server is running");

    // Without a restart, Unbound would remember the outage for about a minute.
    unbound.kill().await?;
    let _internet = start(zones.path(), "internet.conf", INTERNET).await?;
    let _unbound = start(zones.path(), "builtin.conf", BUILTIN).await?;
    builtin.check_health().await;
    assert!(!builtin.is_failing());

    let dns = builtin.resolver();
    let hosts = NextHops::Hosts(vec!["mx.signed.example".to_owned()]);
    assert_eq!(dns.next_hops("signed.example", "mail.example.test").await, hosts);
    assert!(dns.addresses("altered.signed.example").await.is_err());
    assert_eq!(dns.addresses("2.0.0.127.list.example").await, Ok(vec![[127, 0, 0, 2].into()]));
    assert_eq!(dns.addresses("1.0.0.127.list.example").await, Ok(Vec::new()));

    // The node validates TLSA records itself, so it needs their signatures.
    let port = BuiltinResolver::PORT.to_string();
    let query = ["-D", "-p", port.as_str(), "@127.0.0.1", "_25._tcp.mx.signed.example", "TLSA"];
    let response = String::from_utf8(tool("drill").args(query).output().await?.stdout)?;
    assert!(response.contains(" ra ad") && response.contains("RRSIG\tTLSA"), "{response}");
    Ok(())
}

#[tokio::test]
async fn controller_of_a_local_domain_is_found_despite_a_public_dns_server() -> Result<()> {
    let zones = create_zones().await?;
    let _internet = start(zones.path(), "internet.conf", INTERNET).await?;
    let _office = start(zones.path(), "office.conf", OFFICE).await?;
    // `tests/tools/isolate` has mounted this file at /etc/resolv.conf.
    let servers = format!("nameserver {}\nnameserver {}\nsearch .\n", INTERNET.0, OFFICE.0);
    fs::write("/dev/shm/resolv.conf", servers)?;
    let source = SourceSpec {
        directory_domain: "corp.local".to_owned(),
        ..SourceSpec::new(SourceId(new_id()), DomainId(new_id()), "office", SourceKind::Ldap)
    };
    let found = posthouse_sources::locate_controllers(&source).await?;
    assert_eq!(Vec::from_iter(found.iter().map(ToString::to_string)), ["dc1.corp.local:636"]);
    Ok(())
}
