//! Tests every mechanism on every protocol, with valid and invalid credentials and channel
//! bindings, on a node with a real Active Directory. The matrix is derived from
//! [`posthouse_auth::MECHANISMS`], and a mechanism without cases does not compile.

use std::{
    collections::BTreeMap,
    fs,
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use posthouse_auth::{MECHANISMS, Mechanism, Service};
use posthouse_tests::{
    lab::{self, AdLab},
    node::{NodeOptions, PASSWORD, TestNode},
    sasl::{
        Basic, Bearer, ChannelBinding, ClientCertificate, External, Kerberos, KerberosOptions,
        Login, Ntlm, Plain, SaslClient, Scram, Spnego, TestCa, TlsChannel, TlsClientConfig,
        try_login,
    },
};

const TIMEOUT: Duration = Duration::from_secs(30);

/// Returns the services that offer a SASL mechanism or an HTTP scheme.
fn services() -> impl Iterator<Item = &'static Service> {
    Service::ALL.iter().filter(|service| **service != Service::Nntp)
}

/// The credential that a client presents.
#[derive(Clone, Copy, Debug)]
enum Credential {
    /// A ticket for this or another service, with a channel binding and an authorization identity
    /// (SASL only).
    Ticket { own_service: bool, binding: ChannelBinding, authzid: &'static str },
    /// A login name, a correct or wrong password, and an authorization identity.
    Password { name: &'static str, correct: bool, authzid: &'static str },
    /// NTLM, either raw or wrapped in SPNEGO.
    Ntlm { correct: bool, binding: ChannelBinding },
    /// SCRAM with a gs2 flag, a channel binding, and a correct or wrong password.
    Scram { flag: &'static str, binding: ChannelBinding, correct: bool, authzid: &'static str },
    /// A certificate from a trusted CA, one from an untrusted CA, or none.
    Certificate { trusted_ca: Option<bool>, authzid: &'static str },
    /// A bearer token from an issuer that is not configured.
    Bearer,
}

/// A test case: its description, the client's credential, and whether authentication succeeds.
type Case = (&'static str, Credential, bool);

const fn ticket(binding: ChannelBinding) -> Credential {
    Credential::Ticket { own_service: true, binding, authzid: "" }
}

const fn password(correct: bool) -> Credential {
    Credential::Password { name: "anna", correct, authzid: "" }
}

const fn ntlm(correct: bool, binding: ChannelBinding) -> Credential {
    Credential::Ntlm { correct, binding }
}

const fn scram(flag: &'static str, binding: ChannelBinding, correct: bool) -> Credential {
    Credential::Scram { flag, binding, correct, authzid: "" }
}

const OTHER_SERVICE: Credential =
    Credential::Ticket { own_service: false, binding: ChannelBinding::None, authzid: "" };

const TICKET_CASES: &[Case] = &[
    ("ticket", ticket(ChannelBinding::None), true),
    ("ticket, bound", ticket(ChannelBinding::Correct), true),
    ("ticket, bound elsewhere", ticket(ChannelBinding::Wrong), false),
    ("ticket for another service", OTHER_SERVICE, false),
];

const NTLM_CASES: &[Case] = &[
    ("NTLM, bound", ntlm(true, ChannelBinding::Correct), true),
    ("NTLM, bound elsewhere", ntlm(true, ChannelBinding::Wrong), false),
    ("NTLM, not bound", ntlm(true, ChannelBinding::None), false),
    ("NTLM, wrong password", ntlm(false, ChannelBinding::Correct), false),
];

const EXPORTER: &str = "p=tls-exporter";
const END_POINT: &str = "p=tls-server-end-point";

fn cases(mechanism: Mechanism) -> Vec<Case> {
    match mechanism {
        Mechanism::Gssapi => {
            let bob = Credential::Ticket {
                own_service: true,
                binding: ChannelBinding::None,
                authzid: "bob",
            };
            [TICKET_CASES, &[("acts as another without a right", bob, false)]].concat()
        }
        Mechanism::GssSpnego | Mechanism::Negotiate => [TICKET_CASES, NTLM_CASES].concat(),
        Mechanism::Ntlm => NTLM_CASES.to_vec(),
        Mechanism::Plain => vec![
            ("password", password(true), true),
            ("wrong password", password(false), false),
            (
                "acts as another with a right",
                Credential::Password { name: "chen", correct: true, authzid: "anna" },
                true,
            ),
            (
                "acts as another without a right",
                Credential::Password { name: "bob", correct: true, authzid: "anna" },
                false,
            ),
        ],
        Mechanism::Login | Mechanism::Basic => {
            vec![("password", password(true), true), ("wrong password", password(false), false)]
        }
        Mechanism::ScramSha256 => vec![
            ("password", scram("n", ChannelBinding::None, true), true),
            ("wrong password", scram("n", ChannelBinding::None, false), false),
            // This simulates a downgrade in which the mechanism list was shortened in transit.
            ("says -PLUS is not offered", scram("y", ChannelBinding::None, true), false),
            ("bound, without -PLUS", scram(EXPORTER, ChannelBinding::Correct, true), false),
            (
                "acts as another without a right",
                Credential::Scram {
                    flag: "n",
                    binding: ChannelBinding::None,
                    correct: true,
                    authzid: "bob",
                },
                false,
            ),
        ],
        Mechanism::ScramSha256Plus => vec![
            ("bound by tls-exporter", scram(EXPORTER, ChannelBinding::Correct, true), true),
            (
                "bound by tls-server-end-point",
                scram(END_POINT, ChannelBinding::Correct, true),
                true,
            ),
            ("bound elsewhere", scram(EXPORTER, ChannelBinding::Wrong, true), false),
            ("bound to another certificate", scram(END_POINT, ChannelBinding::Wrong, true), false),
            ("not bound", scram("n", ChannelBinding::None, true), false),
            ("wrong password", scram(EXPORTER, ChannelBinding::Correct, false), false),
        ],
        Mechanism::External => {
            let with_certificate =
                |trusted_ca, authzid| Credential::Certificate { trusted_ca, authzid };
            vec![
                ("certificate", with_certificate(Some(true), ""), true),
                ("certificate of another authority", with_certificate(Some(false), ""), false),
                ("no certificate", with_certificate(None, ""), false),
                ("acts as another without a right", with_certificate(Some(true), "bob"), false),
            ]
        }
        // These mechanisms are disabled without an identity provider.
        Mechanism::OauthBearer | Mechanism::XOauth2 => vec![("token", Credential::Bearer, false)],
        Mechanism::Password | Mechanism::OpenId | Mechanism::Passkey => Vec::new(),
    }
}

struct MechanismFixture {
    node: TestNode,
    lab: AdLab,
    ccache: String,
    plain: TlsClientConfig,
    trusted_tls: TlsClientConfig,
    untrusted_tls: TlsClientConfig,
    /// The certificate that `trusted_tls` presents.
    certificate: ClientCertificate,
}

impl MechanismFixture {
    fn start(lab: AdLab, ccache: String) -> Result<Self> {
        let extra_answers = lab.answers();
        let node = TestNode::with(NodeOptions { extra_answers, ..NodeOptions::default() })?;
        let (ca, other) = (TestCa::new()?, TestCa::new()?);
        let ours = ca.issue("anna@example.test")?;
        let theirs = other.issue("anna@example.test")?;
        // The PEM is passed as JSON, because its leading hyphen would be parsed as an option.
        let trusted_cas = serde_json::Value::from(ca.pem.as_str()).to_string();
        for (name, value) in [
            ("auth.scram", "always"),
            ("auth.scram_plus", "true"),
            ("auth.ntlm.networks", "127.0.0.0/8"),
            ("auth.ntlm.local_hashes", "true"),
            ("auth.ntlm.mail_require_channel_binding", "true"),
            ("auth.certificates.ask", "true"),
            ("auth.certificates.trusted_cas", &trusted_cas),
            // This test causes many failed logins.
            ("auth.lockout.account_failures", "1000"),
            ("auth.lockout.address_failures", "100000"),
        ] {
            node.json(["setting", "set", name, value])?;
        }
        node.json(["auth", "proxy", "grant", "chen"])?;
        let ca = node.ca();
        Ok(Self {
            plain: TlsClientConfig::new(&ca, None)?,
            trusted_tls: TlsClientConfig::new(&ca, Some((&ours.chain, &ours.key)))?,
            untrusted_tls: TlsClientConfig::new(&ca, Some((&theirs.chain, &theirs.key)))?,
            node,
            lab,
            ccache,
            certificate: ours,
        })
    }

    fn tls(&self, credential: Credential) -> &TlsClientConfig {
        match credential {
            Credential::Certificate { trusted_ca: Some(true), .. } => &self.trusted_tls,
            Credential::Certificate { trusted_ca: Some(false), .. } => &self.untrusted_tls,
            _ => &self.plain,
        }
    }

    fn client(
        &self,
        mechanism: Mechanism,
        service: Service,
        credential: Credential,
        channel: &TlsChannel,
    ) -> Result<Box<dyn SaslClient>> {
        let secret =
            |correct| if correct { PASSWORD.to_owned() } else { format!("{PASSWORD}-not") };
        Ok(match credential {
            Credential::Ticket { own_service, binding, authzid } => {
                let other = if service == Service::Ldap { Service::Http } else { Service::Ldap };
                let name = if own_service { service } else { other }.kerberos_name();
                Box::new(Kerberos::new(&KerberosOptions {
                    ccache: self.ccache.clone(),
                    spnego: mechanism != Mechanism::Gssapi,
                    service: format!("{name}@{}", self.lab.mail_host),
                    binding: binding.data(&channel.end_point),
                    sasl: (mechanism == Mechanism::Gssapi).then(|| authzid.to_owned()),
                })?)
            }
            Credential::Password { name, correct, authzid } => {
                let (name, password) = (name.to_owned(), secret(correct));
                match mechanism {
                    Mechanism::Login => Box::new(Login { name, password }),
                    Mechanism::Basic => Box::new(Basic { name, password }),
                    _ => Box::new(Plain { authzid: authzid.to_owned(), name, password }),
                }
            }
            Credential::Ntlm { correct, binding } => {
                let ntlm =
                    Ntlm::new("", "anna", &secret(correct), binding.data(&channel.end_point));
                match mechanism {
                    Mechanism::Ntlm => Box::new(ntlm),
                    _ => Box::new(Spnego(ntlm)),
                }
            }
            Credential::Scram { flag, binding, correct, authzid } => {
                let data = if flag == END_POINT { &channel.end_point } else { &channel.exporter };
                let authzid_field =
                    if authzid.is_empty() { String::new() } else { format!("a={authzid}") };
                let (header, data) = (format!("{flag},{authzid_field},"), binding.data(data));
                Box::new(Scram::new(&header, data.unwrap_or_default(), "anna", &secret(correct)))
            }
            Credential::Certificate { authzid, .. } => {
                Box::new(External { authzid: authzid.to_owned() })
            }
            Credential::Bearer => Box::new(Bearer { token: "eyJhbGciOiJub25lIn0.e30.".to_owned() }),
        })
    }

    fn login(
        &self,
        name: &str,
        mechanism: Mechanism,
        service: Service,
        credential: Credential,
    ) -> Result<Result<(), String>> {
        let make = |channel: &TlsChannel| self.client(mechanism, service, credential, channel);
        try_login(&self.node, service, self.tls(credential), name, &make)
            .with_context(|| format!("{name} {} {credential:?}", service.title()))
    }

    /// Waits until the mapping, the settings and the stored password verifiers are in effect, by
    /// logging in once with each kind of credential.
    fn wait_until_ready(&self) -> Result<()> {
        for (name, mechanism, credential) in [
            ("PLAIN", Mechanism::Plain, password(true)),
            ("GSSAPI", Mechanism::Gssapi, ticket(ChannelBinding::None)),
            ("EXTERNAL", Mechanism::External, cases(Mechanism::External)[0].1),
        ] {
            let deadline = Instant::now() + TIMEOUT;
            loop {
                match self.login(name, mechanism, Service::Imap, credential)? {
                    Ok(()) => break,
                    Err(rejection) => ensure!(
                        Instant::now() < deadline,
                        "{name}: {rejection}\n{}\n{}",
                        self.explain_last_failure(),
                        self.node.log()
                    ),
                }
                std::thread::sleep(Duration::from_millis(100));
            }
        }
        Ok(())
    }

    /// Returns the output of `auth explain` for the latest failure.
    fn explain_last_failure(&self) -> String {
        let output = self.node.command(["auth", "explain", "last"]);
        output.map_or_else(
            |e| e.to_string(),
            |output| String::from_utf8_lossy(&output.stdout).into_owned(),
        )
    }
}

/// A table row: the mechanism and case, and the result for each service.
type Row = (String, Vec<&'static str>);

fn print(rows: &[Row]) {
    let head: Vec<_> = services().map(|service| service.title()).collect();
    println!("| mechanism | client brings | {} |", head.join(" | "));
    println!("|{}", " --- |".repeat(head.len() + 2));
    for (name, cells) in rows {
        println!("| {name} | {} |", cells.join(" | "));
    }
}

fn check_matrix(fixture: &MechanismFixture) -> Result<()> {
    let (mut rows, mut mismatches, mut counts) = (Vec::new(), Vec::new(), BTreeMap::new());
    for spec in MECHANISMS {
        let cases = cases(spec.mechanism);
        ensure!(!cases.is_empty(), "{} has no case", spec.name);
        ensure!(cases.iter().any(|(.., accepted)| !accepted), "{} is never refused", spec.name);
        for (what, credential, accepted) in cases {
            let mut cells = Vec::new();
            for service in services() {
                let offered = spec.services.contains(service);
                // HTTP supports only two schemes, and the others cannot even be requested.
                let got = fixture.login(spec.name, spec.mechanism, *service, credential)?;
                let expected = accepted && offered;
                if got.is_ok() != expected {
                    let explained = fixture.explain_last_failure();
                    let service = service.title();
                    mismatches
                        .push(format!("{} {service}, {what}: {got:?}\n{explained}", spec.name));
                }
                let cell = match (offered, got) {
                    (false, Err(_)) => "not offered",
                    (_, Ok(())) => "signed in",
                    (true, Err(_)) => "refused",
                };
                *counts.entry(cell).or_insert(0) += 1;
                cells.push(cell);
            }
            rows.push((format!("{} | {what}", spec.name), cells));
        }
    }
    print(&rows);
    println!("{counts:?}");
    ensure!(mismatches.is_empty(), "{}", mismatches.join("\n"));
    Ok(())
}

/// Each entry is a description, a command line, and the output that indicates success (`None` if
/// the login must fail). `{name}` is the port of a service, and `{ca}`, `{cert}` and `{key}` are
/// files.
const THIRD_PARTY_CLIENTS: &[(&str, &str, Option<&str>)] = &[
    (
        "gsasl, IMAP, SCRAM-SHA-256",
        "gsasl --imap {gsasl} --no-cb -m SCRAM-SHA-256 --connect=localhost:{imap}",
        Some("server trusted"),
    ),
    (
        "gsasl, IMAP, SCRAM-SHA-256-PLUS",
        "gsasl --imap {gsasl} -m SCRAM-SHA-256-PLUS --connect=localhost:{imap}",
        Some("server trusted"),
    ),
    (
        "gsasl, SMTP, SCRAM-SHA-256",
        "gsasl --smtp {gsasl} --no-cb -m SCRAM-SHA-256 --connect=localhost:{submission}",
        Some("server trusted"),
    ),
    (
        "gsasl, SMTP, SCRAM-SHA-256-PLUS",
        "gsasl --smtp {gsasl} -m SCRAM-SHA-256-PLUS --connect=localhost:{submission}",
        Some("server trusted"),
    ),
    (
        "gsasl, wrong password",
        "gsasl --imap {gsasl}-not -m SCRAM-SHA-256-PLUS --connect=localhost:{imap}",
        None,
    ),
    (
        "curl, IMAP, EXTERNAL",
        "curl -sv {curl} -X NOOP imaps://localhost:{imaps}/",
        Some("logged in"),
    ),
    ("curl, POP3, EXTERNAL", "curl -sv {curl} pop3s://localhost:{pop3s}/", Some("+OK 0 messages")),
    (
        "curl, SMTP, EXTERNAL",
        "curl -sv {curl} -X NOOP smtps://localhost:{submissions}/",
        Some("235 2.7.0"),
    ),
    (
        "curl, no certificate",
        "curl -sv --cacert {ca} --login-options AUTH=EXTERNAL -u anna: imaps://localhost:{imaps}/",
        None,
    ),
    (
        "ldapsearch, EXTERNAL",
        "ldapsearch -LLL -Y EXTERNAL -H ldaps://127.0.0.1:{ldaps} -b dc=example,dc=test (uid=anna) mail",
        Some("mail: anna@example.test"),
    ),
    (
        "ldapsearch, EXTERNAL as itself",
        "ldapsearch -LLL -Y EXTERNAL -X u:anna -H ldaps://127.0.0.1:{ldaps} -b dc=example,dc=test (uid=anna) mail",
        Some("mail: anna@example.test"),
    ),
    (
        "ldapsearch, EXTERNAL as another",
        "ldapsearch -LLL -Y EXTERNAL -X u:bob -H ldaps://127.0.0.1:{ldaps} -b dc=example,dc=test (uid=anna) mail",
        None,
    ),
];

fn check_third_party_clients(fixture: &MechanismFixture) -> Result<()> {
    let node = &fixture.node;
    let path = |name: &str| node.scratch().join(name).display().to_string();
    let (cert, key) = (path("anna.pem"), path("anna.key"));
    fs::write(&cert, &fixture.certificate.chain)?;
    fs::write(&key, &fixture.certificate.key)?;
    let ca = node.ca().display().to_string();
    let gsasl = format!("--starttls --x509-ca-file={ca} -a anna -p {PASSWORD}");
    let curl = "--cacert {ca} --cert {cert} --key {key} --login-options AUTH=EXTERNAL -u anna:";
    for (what, line, wanted) in THIRD_PARTY_CLIENTS {
        let mut line = line.replace("{gsasl}", &gsasl).replace("{curl}", curl);
        for (name, value) in [("{ca}", &ca), ("{cert}", &cert), ("{key}", &key)] {
            line = line.replace(name, value);
        }
        for (name, address) in &node.ports {
            line = line.replace(&format!("{{{name}}}"), &address.port().to_string());
        }
        let args: Vec<&str> = line.split(' ').collect();
        let mut command = Command::new("timeout");
        command.arg("30").args(&args).stdin(Stdio::null()).env("LDAPRC", "none");
        command.env("LDAPTLS_CACERT", &ca).env("LDAPTLS_CERT", &cert).env("LDAPTLS_KEY", &key);
        let output = command.output()?;
        let output_text = [&output.stdout[..], &output.stderr].concat();
        let output_text = String::from_utf8_lossy(&output_text);
        let good = match wanted {
            Some(wanted) => output.status.success() && output_text.contains(wanted),
            None => !output.status.success(),
        };
        println!("| {what} | {} |", if wanted.is_some() { "signed in" } else { "refused" });
        ensure!(
            good,
            "{what}: {line}\n{}\n{output_text}\n{}",
            output.status,
            fixture.explain_last_failure()
        );
    }
    Ok(())
}

#[test]
fn every_mechanism_and_protocol_accepts_only_valid_credentials() {
    lab::run_both(|lab| async move {
        let ccache = lab.kinit("alice").await?;
        // The clients use blocking I/O.
        tokio::task::spawn_blocking(move || {
            let fixture = MechanismFixture::start(lab, ccache)?;
            fixture.wait_until_ready()?;
            let begin = Instant::now();
            let done = check_matrix(&fixture).and_then(|()| check_third_party_clients(&fixture));
            println!("{:?}", begin.elapsed());
            done.with_context(|| fixture.node.log())
        })
        .await?
    });
}
