//! Selects the names for an ACME order.

use posthouse_directory::{Directory, NodeInfo, key, name::is_public, parse_hosts};

/// Names to order a certificate for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AcmeNames {
    /// The names that are requested from the CA.
    pub names: Vec<String>,
    /// The node names that no public CA certifies. Including one would make the whole order fail.
    pub omitted: Vec<String>,
}

impl AcmeNames {
    /// Returns the configured ACME names, or else the client host name, the additional TLS names
    /// and the host names of all nodes.
    pub fn from_settings(directory: &Directory) -> Self {
        let chosen = parse_hosts(&directory.text(key::ACME_NAMES)).unwrap_or_default();
        if !chosen.is_empty() {
            return Self { names: unique(chosen), omitted: Vec::new() };
        }
        let mut names = directory.shared_certificate_names();
        let nodes = directory.nodes().into_iter().filter(NodeInfo::is_member);
        names.extend(nodes.map(|node| node.host));
        let names = unique(names);
        let ca_url = directory.text(key::ACME_DIRECTORY);
        if !directory.text(key::ACME_CAS).trim().is_empty() || !has_public_host(&ca_url) {
            return Self { names, omitted: Vec::new() };
        }
        let (names, omitted) = names.into_iter().partition(|name| is_public(name));
        Self { names, omitted }
    }
}

fn unique(names: Vec<String>) -> Vec<String> {
    let mut unique = Vec::new();
    for name in names {
        if !unique.contains(&name) {
            unique.push(name);
        }
    }
    unique
}

/// Returns whether the host of a URL is a public name.
fn has_public_host(url: &str) -> bool {
    let url = url.parse::<hyper::Uri>().ok();
    url.and_then(|url| url.host().map(is_public)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn internal_names_are_recognised() {
        for (name, public) in [
            ("mail.example.com", true),
            ("mail.local.example.com", true),
            ("mail.xn--p1ai", true),
            ("mail", false),
            ("mail.corp.internal", false),
            ("MAIL.Company.Local.", false),
            ("nas.lan", false),
            ("mail.home.arpa", false),
            ("mail.example.test", false),
            ("192.0.2.7", false),
        ] {
            assert_eq!(is_public(name), public, "{name}");
        }
        for (url, public) in [
            ("https://acme-v02.api.letsencrypt.org/directory", true),
            ("https://ca.company.internal/acme/acme/directory", false),
            ("https://localhost:14000/dir", false),
            ("https://[::1]/dir", false),
            ("nonsense", false),
        ] {
            assert_eq!(has_public_host(url), public, "{url}");
        }
    }
}
