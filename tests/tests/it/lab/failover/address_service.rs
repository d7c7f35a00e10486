//! Tests the address service against the kernel, without a node.

use std::{
    io::{BufRead, BufReader, Write},
    net::{IpAddr, TcpListener, TcpStream},
    os::unix::{fs::PermissionsExt, net::UnixStream},
    time::Duration,
};

use anyhow::{Result, ensure};
use posthouse_floating_address::{AddressClient, own_addresses};
use posthouse_tests::{
    address_service::AddressService,
    cluster::{TIMEOUT, wait},
    netns::{self, NetnsHosts},
};
use serde_json::json;

use super::{FLOATING, add_ipv6_address, addresses, has_address, source_address};

/// A lifetime that outlasts every test unless the service limits it.
const HOUR: Duration = Duration::from_secs(3600);

fn client(service: &AddressService) -> AddressClient {
    AddressClient::new(service.socket())
}

/// Opens a connection now. The returned function sends the request later and returns the
/// response.
fn delayed_assign(
    service: &AddressService,
    address: IpAddr,
    lifetime_ms: u64,
) -> impl FnOnce() -> String {
    let mut stream = BufReader::new(UnixStream::connect(service.socket()).unwrap());
    stream.read_line(&mut String::new()).unwrap();
    move || {
        let request = json!({"assign": {"address": address, "lifetime_ms": lifetime_ms}});
        writeln!(stream.get_mut(), "{request}").unwrap();
        stream.lines().next().unwrap().unwrap()
    }
}

/// Creates three hosts with IPv4 and IPv6. Host 3 is the default gateway of host 1.
fn network() -> Result<NetnsHosts> {
    netns::isolate_thread()?;
    let hosts = NetnsHosts::new(3, 4041)?;
    (1..=3).try_for_each(|host| add_ipv6_address(&hosts, host))?;
    for gateway in addresses(&hosts, 3) {
        hosts.namespace(1).ip(&format!("route add default via {gateway}"))?;
    }
    Ok(hosts)
}

#[tokio::test]
async fn announcement_redirects_a_client_while_the_old_holder_has_the_address() -> Result<()> {
    let hosts = network()?;
    let take_over = async |service: &AddressService, host: usize, address: IpAddr| {
        assert_eq!(client(service).assign(address, HOUR).await?.interface, "eth0");
        // Only this host listens on the port, so the other one would refuse the connection.
        let listener = hosts.namespace(host).run(|| Ok(TcpListener::bind("[::]:0")?))?;
        let server = (address, listener.local_addr()?.port()).into();
        hosts.namespace(3).run(|| Ok(TcpStream::connect_timeout(&server, TIMEOUT)?)).map(drop)
    };
    for address in addresses(&hosts, FLOATING) {
        let (old, new) = (AddressService::start(&hosts, 1)?, AddressService::start(&hosts, 2)?);
        take_over(&old, 1, address).await?;
        // A running service repeats its announcements, which would point the client back to host 1
        // at random moments. The address outlives the service.
        drop(old);
        take_over(&new, 2, address).await?;
        client(&new).release(address).await?;
        assert!(!has_address(&hosts.namespace(2), address)?);
    }
    Ok(())
}

#[tokio::test]
async fn address_never_identifies_the_host_and_expires_without_the_service() -> Result<()> {
    let hosts = network()?;
    let (host, service) = (hosts.namespace(1), AddressService::start(&hosts, 1)?);
    // A permanent address can also have a host prefix.
    let (own, alias) = (addresses(&hosts, 1), hosts.ip(50).into());
    host.ip(&format!("address add {alias}/32 dev eth0"))?;
    for address in addresses(&hosts, FLOATING) {
        client(&service).assign(address, HOUR).await?;
        assert!(has_address(&host, address)?);
    }
    assert_eq!(host.run(|| Ok(own_addresses()))?, [own[0], alias, own[1]]);
    for (remote, own) in ["198.51.100.1", "2001:db8:1::1"].into_iter().zip(own) {
        assert_eq!(source_address(&host, remote.parse()?)?, own);
    }
    drop(service);
    addresses(&hosts, FLOATING).into_iter().try_for_each(|address| {
        wait(TIMEOUT, || {
            ensure!(!has_address(&host, address)?, "{address} does not expire");
            Ok(())
        })
    })
}

#[tokio::test]
async fn probe_reports_the_other_host_that_uses_an_address() -> Result<()> {
    let hosts = network()?;
    let service = AddressService::start(&hosts, 1)?;
    hosts.namespace(2).ip("link set eth0 address 02:00:00:00:00:2a")?;
    for (used, floating) in addresses(&hosts, 2).into_iter().zip(addresses(&hosts, FLOATING)) {
        let probe = client(&service).probe(used).await?;
        assert_eq!(probe.owner.as_deref(), Some("02:00:00:00:00:2a"), "{used}");
        client(&service).assign(floating, HOUR).await?;
        assert_eq!(client(&service).probe(floating).await?.owner, None, "{floating}");
    }
    Ok(())
}

#[tokio::test]
async fn permanent_addresses_and_gateways_are_protected() -> Result<()> {
    let hosts = network()?;
    let service = AddressService::start(&hosts, 1)?;
    assert_eq!(service.socket().metadata()?.permissions().mode() & 0o777, 0o600);
    for (host, reason) in [(1, "permanent address"), (3, "gateway")] {
        for address in addresses(&hosts, host) {
            let error = client(&service).assign(address, HOUR).await.unwrap_err().to_string();
            assert!(error.contains(reason), "{error}");
            client(&service).release(address).await?;
            assert_eq!(has_address(&hosts.namespace(1), address)?, host == 1);
        }
    }
    Ok(())
}

#[tokio::test]
async fn delayed_request_does_not_revive_a_lease() -> Result<()> {
    let hosts = network()?;
    let service = AddressService::start(&hosts, 1)?;
    let [expired, released] = addresses(&hosts, FLOATING);
    let requests =
        [delayed_assign(&service, expired, 200), delayed_assign(&service, released, 5000)];
    client(&service).release(released).await?;
    std::thread::sleep(Duration::from_millis(200));
    for (request, address) in requests.into_iter().zip([expired, released]) {
        let response = request();
        assert!(response.contains("ended before"), "{response}");
        assert!(!has_address(&hosts.namespace(1), address)?);
    }
    Ok(())
}
