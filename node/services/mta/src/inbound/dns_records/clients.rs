//! The DNS records by which clients find the server.

use std::collections::BTreeSet;

use hickory_resolver::proto::rr::RecordType;
use posthouse_directory::{ClientPorts, Directory};

use super::{DnsRecord, DomainZone};

/// The TXT record that gives the CalDAV and CardDAV context path.
const DAV_PATH_TXT: &str = "path=/dav/";

/// The port in an SRV record.
#[derive(Clone, Copy)]
struct SrvPort {
    number: u16,
    /// Whether a record with another port is wrong. Otherwise `node.toml` may have moved the port.
    is_required: bool,
}

impl DomainZone<'_> {
    /// Checks the records by which clients find the server. They point to the client host name, or
    /// to any node if there is none.
    pub(super) async fn client_records(&self, directory: &Directory) -> Vec<DnsRecord> {
        let client_host = directory.client_host_name();
        let client_host = client_host.as_deref();
        let (web_host, web_port) = directory.public_origin(443).unzip();
        let (web_host, web_port) = (web_host.as_deref(), web_port.unwrap_or(443));
        let mut records = Vec::new();
        // The address of a node is checked with the node's other records.
        let shared_host = client_host.filter(|name| self.hosts.iter().all(|node| node != name));
        if let Some(name) = shared_host {
            records.push(self.client_address(name).await);
        }
        let addresses = records.first().map(|record| record.found.clone()).unwrap_or_default();
        let mail = "Lets mail clients find the server from the email address.";
        let calendars =
            "Lets calendar and contacts clients find the server from the email address.";
        let ports = directory.client_ports();
        let standard = ClientPorts::default();
        for (service, port, standard) in [
            ("_submissions", ports.submissions, standard.submissions),
            ("_imaps", ports.imaps, standard.imaps),
        ] {
            if port.is_enabled {
                let port = SrvPort { number: port.number, is_required: port != standard };
                records.push(self.service(service, client_host, port, mail).await);
            }
        }
        let web_port = SrvPort { number: web_port, is_required: false };
        for (service, target, port, text) in [
            ("_autodiscover", web_host, web_port, mail),
            ("_caldavs", web_host, web_port, calendars),
            ("_carddavs", web_host, web_port, calendars),
        ] {
            records.push(self.service(service, target, port, text).await);
        }
        for service in ["_caldavs", "_carddavs"] {
            records.push(self.dav_path(service).await);
        }
        records.push(self.autoconfig(client_host.unwrap_or(self.first_host()), &addresses).await);
        records
    }

    /// Checks that the client host name resolves. A private address is correct with split DNS.
    async fn client_address(&self, name: &str) -> DnsRecord {
        let text = "The client host name. It resolves to the floating address, to a load \
            balancer, or to all nodes.";
        let record = self.record(name.to_owned(), "A", String::new(), true, text);
        record.check(RecordType::A, |found| !found.is_empty()).await
    }

    /// Checks that an SRV record points to `target`, or to any node if that is `None`.
    async fn service(
        &self,
        service: &str,
        target: Option<&str>,
        SrvPort { number: port, is_required }: SrvPort,
        text: &str,
    ) -> DnsRecord {
        let value = format!("0 1 {port} {}", target.unwrap_or(self.first_host()));
        let is_ours = |found: &String| match target {
            Some(target) => found.ends_with(&format!(" {target}")),
            None => self.hosts.iter().any(|host| found.ends_with(host.as_str())),
        };
        let has_port = |found: &String| !is_required || found.contains(&format!(" {port} "));
        let is_right = |found: &String| is_ours(found) && has_port(found);
        let record =
            self.record(format!("{service}._tcp.{}", self.name), "SRV", value, false, text);
        record.check(RecordType::SRV, |found| found.iter().any(is_right)).await
    }

    async fn dav_path(&self, service: &str) -> DnsRecord {
        let text = "The path of the CalDAV and CardDAV service on the server (RFC 6764).";
        let name = format!("{service}._tcp.{}", self.name);
        let record = self.record(name, "TXT", DAV_PATH_TXT.to_owned(), false, text);
        record.check(RecordType::TXT, |found| found.iter().any(|one| one == DAV_PATH_TXT)).await
    }

    /// Checks that the autoconfig host resolves to the `addresses` of `target`, or to any address
    /// if they are not known.
    async fn autoconfig(&self, target: &str, addresses: &[String]) -> DnsRecord {
        let text = "Thunderbird and related clients fetch their settings from this host.";
        let is_right = |found: &[String]| match addresses {
            [] => !found.is_empty(),
            _ => BTreeSet::from_iter(found) == BTreeSet::from_iter(addresses),
        };
        let name = format!("autoconfig.{}", self.name);
        let record = self.record(name, "CNAME", target.to_owned(), false, text);
        record.check(RecordType::A, is_right).await
    }
}
