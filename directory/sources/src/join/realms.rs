//! Generates the Kerberos configuration for realms whose servers are not published in DNS.

use posthouse_directory::{SourceSpec, SourceTls};

use crate::locate::Controller;

/// Returns the `[realms]` section of a krb5.conf, which lists each realm's hosts as KDC, kpasswd
/// server and admin server.
pub fn realms_section<'a>(all: impl IntoIterator<Item = (&'a str, &'a [String])>) -> String {
    let mut text = "[realms]\n".to_owned();
    for (realm, hosts) in all.into_iter().filter(|(realm, _)| is_safe_name(realm)) {
        text += &format!("{realm} = {{\n");
        for role in ["kdc", "kpasswd_server", "admin_server"] {
            for host in hosts.iter().filter(|host| is_safe_name(host)) {
                let host = if host.contains(':') { format!("[{host}]") } else { host.clone() };
                text += &format!("{role} = {host}\n");
            }
        }
        text += "}\n";
    }
    text
}

/// Returns whether a name can be written to krb5.conf without injecting other content.
fn is_safe_name(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || ".-_:".contains(c))
}

/// Returns the host names of a source's configured servers, without ports.
pub fn configured_hosts(spec: &SourceSpec) -> Vec<String> {
    spec.controllers
        .iter()
        .filter(|one| !one.trim().is_empty())
        .map(|one| controller_host(one))
        .collect()
}

/// Returns the host part of `host:port` or `host`.
pub fn controller_host(controller: &str) -> String {
    Controller::parse(controller, SourceTls::Ldaps).host
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn realms_section_lists_only_valid_hosts() {
        let hosts = ["od1.od.test", "2001:db8::1", "x\nkdc = evil.test", ""].map(str::to_owned);
        let text = realms_section([("OD.TEST", &hosts[..])]);
        for line in ["OD.TEST = {", "kdc = od1.od.test", "admin_server = od1.od.test"] {
            assert!(text.lines().any(|one| one == line), "{line} in {text}");
        }
        assert!(text.contains("kdc = [2001:db8::1]\n") && !text.contains("evil"), "{text}");
    }
}
