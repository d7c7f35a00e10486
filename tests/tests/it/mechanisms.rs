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
        Authority, Basic, Bearer, Binding, Certified, Channel, Client, External, Kerberos, Login,
        Ntlm, Plain, Scram, Spnego, Tls, Token, attempt,
    },
};

const PATIENCE: Duration = Duration::from_secs(30);
const SERVICES: &[Service] =
    &[Service::Imap, Service::Pop3, Service::Submission, Service::Ldap, Service::Http];

/// The credential that a client presents.
#[derive(Clone, Copy, Debug)]
enum Brings {
    /// A ticket for this or another service, with a channel binding and an authorization identity
    /// (SASL only).
    Ticket { own_service: bool, binding: Binding, authzid: &'static str },
    /// A login name, a correct or wrong password, and an authorization identity.
    Password { name: &'static str, right: bool, authzid: &'static str },
    /// NTLM, either raw or wrapped in SPNEGO.
    Ntlm { right: bool, binding: Binding },
    /// SCRAM with a gs2 flag, a channel binding, and a correct or wrong password.
    Scram { flag: &'static str, binding: Binding, right: bool, authzid: &'static str },
    /// A certificate from a trusted CA, one from an untrusted CA, or none.
    Certificate { authority: Option<bool>, authzid: &'static str },
    /// A bearer token from an issuer that is not configured.
    Bearer,
}

/// A test case: its description, the client's credential, and whether authentication succeeds.
type Case = (&'static str, Brings, bool);

const fn ticket(binding: Binding) -> Brings {
    Brings::Ticket { own_service: true, binding, authzid: "" }
}

const fn password(right: bool) -> Brings {
    Brings::Password { name: "anna", right, authzid: "" }
}

const fn ntlm(right: bool, binding: Binding) -> Brings {
    Brings::Ntlm { right, binding }
}

const fn scram(flag: &'static str, binding: Binding, right: bool) -> Brings {
    Brings::Scram { flag, binding, right, authzid: "" }
}

const OTHER_SERVICE: Brings =
    Brings::Ticket { own_service: false, binding: Binding::None, authzid: "" };

const TICKETS: &[Case] = &[
    ("ticket", ticket(Binding::None), true),
    ("ticket, bound", ticket(Binding::Right), true),
    ("ticket, bound elsewhere", ticket(Binding::Wrong), false),
    ("ticket for another service", OTHER_SERVICE, false),
];

const BY_NTLM: &[Case] = &[
    ("NTLM, bound", ntlm(true, Binding::Right), true),
    ("NTLM, bound elsewhere", ntlm(true, Binding::Wrong), false),
    ("NTLM, not bound", ntlm(true, Binding::None), false),
    ("NTLM, wrong password", ntlm(false, Binding::Right), false),
];

const EXPORTER: &str = "p=tls-exporter";
const END_POINT: &str = "p=tls-server-end-point";

fn cases(mechanism: Mechanism) -> Vec<Case> {
    match mechanism {
        Mechanism::Gssapi => {
            let bob = Brings::Ticket { own_service: true, binding: Binding::None, authzid: "bob" };
            [TICKETS, &[("acts as another without a right", bob, false)]].concat()
        }
        Mechanism::GssSpnego | Mechanism::Negotiate => [TICKETS, BY_NTLM].concat(),
        Mechanism::Ntlm => BY_NTLM.to_vec(),
        Mechanism::Plain => vec![
            ("password", password(true), true),
            ("wrong password", password(false), false),
            (
                "acts as another with a right",
                Brings::Password { name: "chen", right: true, authzid: "anna" },
                true,
            ),
            (
                "acts as another without a right",
                Brings::Password { name: "bob", right: true, authzid: "anna" },
                false,
            ),
        ],
        Mechanism::Login | Mechanism::Basic => {
            vec![("password", password(true), true), ("wrong password", password(false), false)]
        }
        Mechanism::ScramSha256 => vec![
            ("password", scram("n", Binding::None, true), true),
            ("wrong password", scram("n", Binding::None, false), false),
            // This simulates a downgrade in which the mechanism list was shortened in transit.
            ("says -PLUS is not offered", scram("y", Binding::None, true), false),
            ("bound, without -PLUS", scram(EXPORTER, Binding::Right, true), false),
            (
                "acts as another without a right",
                Brings::Scram { flag: "n", binding: Binding::None, right: true, authzid: "bob" },
                false,
            ),
        ],
        Mechanism::ScramSha256Plus => vec![
            ("bound by tls-exporter", scram(EXPORTER, Binding::Right, true), true),
            ("bound by tls-server-end-point", scram(END_POINT, Binding::Right, true), true),
            ("bound elsewhere", scram(EXPORTER, Binding::Wrong, true), false),
            ("bound to another certificate", scram(END_POINT, Binding::Wrong, true), false),
            ("not bound", scram("n", Binding::None, true), false),
            ("wrong password", scram(EXPORTER, Binding::Right, false), false),
        ],
        Mechanism::External => {
            let shows = |authority, authzid| Brings::Certificate { authority, authzid };
            vec![
                ("certificate", shows(Some(true), ""), true),
                ("certificate of another authority", shows(Some(false), ""), false),
                ("no certificate", shows(None, ""), false),
                ("acts as another without a right", shows(Some(true), "bob"), false),
            ]
        }
        // The mechanism is implemented, but stays disabled while no token verifier is configured.
        Mechanism::OauthBearer => vec![("token", Brings::Bearer, false)],
        Mechanism::Password => Vec::new(),
    }
}

struct World {
    node: TestNode,
    lab: AdLab,
    ccache: String,
    plain: Tls,
    believed: Tls,
    foreign: Tls,
    /// The certificate that `trusted_tls` presents.
    certified: Certified,
}

impl World {
    fn start(lab: AdLab, ccache: String) -> Result<Self> {
        let reader = lab.account("posthouse-read");
        let more_answers = format!(
            "[directory]\ndomain = '{}'\ncontrollers = ['{}']\nca_file = '{}'\nbind_name = '{}'\n\
             bind_password = '{}'\nkeytab_file = '{}'\n",
            lab.dns_domain,
            lab.dc_host,
            lab.ca.display(),
            reader.upn,
            reader.password,
            lab.keytab.display()
        );
        let node = TestNode::with(NodeOptions { more_answers, ..NodeOptions::default() })?;
        let (authority, other) = (Authority::new()?, Authority::new()?);
        let ours = authority.certify("anna@example.test")?;
        let theirs = other.certify("anna@example.test")?;
        // The PEM is passed as JSON, because its leading hyphen would be parsed as an option.
        let authorities = serde_json::Value::from(authority.pem.as_str()).to_string();
        for (name, value) in [
            ("auth.scram", "always"),
            ("auth.scram_plus", "true"),
            ("auth.ntlm.networks", "127.0.0.0/8"),
            ("auth.ntlm.local_hashes", "true"),
            ("auth.certificates.ask", "true"),
            ("auth.certificates.authorities", &authorities),
            // This test causes many failed logins.
            ("auth.lockout.account_failures", "1000"),
            ("auth.lockout.address_failures", "100000"),
        ] {
            node.json(["setting", "set", name, value])?;
        }
        node.json(["auth", "proxy", "grant", "chen"])?;
        let ca = node.ca();
        Ok(Self {
            plain: Tls::new(&ca, None)?,
            believed: Tls::new(&ca, Some((&ours.chain, &ours.key)))?,
            foreign: Tls::new(&ca, Some((&theirs.chain, &theirs.key)))?,
            node,
            lab,
            ccache,
            certified: ours,
        })
    }

    fn tls(&self, brings: Brings) -> &Tls {
        match brings {
            Brings::Certificate { authority: Some(true), .. } => &self.believed,
            Brings::Certificate { authority: Some(false), .. } => &self.foreign,
            _ => &self.plain,
        }
    }

    fn client(
        &self,
        mechanism: Mechanism,
        service: Service,
        brings: Brings,
        channel: &Channel,
    ) -> Result<Box<dyn Client>> {
        let secret = |right| if right { PASSWORD.to_owned() } else { format!("{PASSWORD}-not") };
        Ok(match brings {
            Brings::Ticket { own_service, binding, authzid } => {
                let other = if service == Service::Ldap { Service::Http } else { Service::Ldap };
                let name = if own_service { service } else { other }.kerberos_name();
                Box::new(Kerberos::new(&Token {
                    ccache: self.ccache.clone(),
                    spnego: mechanism != Mechanism::Gssapi,
                    service: format!("{name}@{}", self.lab.mail_host),
                    binding: binding.of(&channel.end_point),
                    sasl: (mechanism == Mechanism::Gssapi).then(|| authzid.to_owned()),
                })?)
            }
            Brings::Password { name, right, authzid } => {
                let (name, password) = (name.to_owned(), secret(right));
                match mechanism {
                    Mechanism::Login => Box::new(Login { name, password }),
                    Mechanism::Basic => Box::new(Basic { name, password }),
                    _ => Box::new(Plain { authzid: authzid.to_owned(), name, password }),
                }
            }
            Brings::Ntlm { right, binding } => {
                let ntlm = Ntlm::new("", "anna", &secret(right), binding.of(&channel.end_point));
                match mechanism {
                    Mechanism::Ntlm => Box::new(ntlm),
                    _ => Box::new(Spnego(ntlm)),
                }
            }
            Brings::Scram { flag, binding, right, authzid } => {
                let data = if flag == END_POINT { &channel.end_point } else { &channel.exporter };
                let acts = if authzid.is_empty() { String::new() } else { format!("a={authzid}") };
                let (header, data) = (format!("{flag},{acts},"), binding.of(data));
                Box::new(Scram::new(&header, data.unwrap_or_default(), "anna", &secret(right)))
            }
            Brings::Certificate { authzid, .. } => {
                Box::new(External { authzid: authzid.to_owned() })
            }
            Brings::Bearer => Box::new(Bearer { token: "eyJhbGciOiJub25lIn0.e30.".to_owned() }),
        })
    }

    fn sign_on(
        &self,
        name: &str,
        mechanism: Mechanism,
        service: Service,
        brings: Brings,
    ) -> Result<Result<(), String>> {
        let make = |channel: &Channel| self.client(mechanism, service, brings, channel);
        attempt(&self.node, service, self.tls(brings), name, &make)
            .with_context(|| format!("{name} {} {brings:?}", service.title()))
    }

    /// Waits until the mapping, the settings and the stored password verifiers are in effect, by
    /// logging in once with each kind of credential.
    fn wait(&self) -> Result<()> {
        for (name, mechanism, brings) in [
            ("PLAIN", Mechanism::Plain, password(true)),
            ("GSSAPI", Mechanism::Gssapi, ticket(Binding::None)),
            ("EXTERNAL", Mechanism::External, cases(Mechanism::External)[0].1),
        ] {
            let deadline = Instant::now() + PATIENCE;
            loop {
                match self.sign_on(name, mechanism, Service::Imap, brings)? {
                    Ok(()) => break,
                    Err(said) => ensure!(
                        Instant::now() < deadline,
                        "{name}: {said}\n{}\n{}",
                        self.explained(),
                        self.node.log()
                    ),
                }
                std::thread::sleep(Duration::from_millis(100));
            }
        }
        Ok(())
    }

    /// Returns the output of `auth explain` for the latest failure.
    fn explained(&self) -> String {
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
    let head: Vec<_> = SERVICES.iter().map(|service| service.title()).collect();
    println!("| mechanism | client brings | {} |", head.join(" | "));
    println!("|{}", " --- |".repeat(head.len() + 2));
    for (name, cells) in rows {
        println!("| {name} | {} |", cells.join(" | "));
    }
}

fn all(world: &World) -> Result<()> {
    let (mut rows, mut wrong, mut counts) = (Vec::new(), Vec::new(), BTreeMap::new());
    for spec in MECHANISMS {
        let cases = cases(spec.mechanism);
        ensure!(!cases.is_empty(), "{} has no case", spec.name);
        ensure!(cases.iter().any(|(.., accepted)| !accepted), "{} is never refused", spec.name);
        for (what, brings, accepted) in cases {
            let mut cells = Vec::new();
            for service in SERVICES {
                let offered = spec.services.contains(service);
                // HTTP supports only two schemes, and the others cannot even be requested.
                let got = world.sign_on(spec.name, spec.mechanism, *service, brings)?;
                let expected = accepted && offered;
                if got.is_ok() != expected {
                    let explained = world.explained();
                    let service = service.title();
                    wrong.push(format!("{} {service}, {what}: {got:?}\n{explained}", spec.name));
                }
                let cell = match (offered, got) {
                    (false, Err(_)) => "not offered",
                    (_, Ok(())) => "signed on",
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
    ensure!(wrong.is_empty(), "{}", wrong.join("\n"));
    Ok(())
}

/// Each entry is a description, a command line, and the output that indicates success (`None` if
/// the login must fail). `{name}` is the port of a service, and `{ca}`, `{cert}` and `{key}` are
/// files.
const FOREIGN: &[(&str, &str, Option<&str>)] = &[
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
        Some("signed on"),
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

fn foreign(world: &World) -> Result<()> {
    let node = &world.node;
    let path = |name: &str| node.scratch().join(name).display().to_string();
    let (cert, key) = (path("anna.pem"), path("anna.key"));
    fs::write(&cert, &world.certified.chain)?;
    fs::write(&key, &world.certified.key)?;
    let ca = node.ca().display().to_string();
    let gsasl = format!("--starttls --x509-ca-file={ca} -a anna -p {PASSWORD}");
    let curl = "--cacert {ca} --cert {cert} --key {key} --login-options AUTH=EXTERNAL -u anna:";
    for (what, line, wanted) in FOREIGN {
        let mut line = line.replace("{gsasl}", &gsasl).replace("{curl}", curl);
        for (name, value) in [("{ca}", &ca), ("{cert}", &cert), ("{key}", &key)] {
            line = line.replace(name, value);
        }
        for (name, address) in &node.ports {
            line = line.replace(&format!("{{{name}}}"), &address.port().to_string());
        }
        let words: Vec<&str> = line.split(' ').collect();
        let mut command = Command::new("timeout");
        command.arg("30").args(&words).stdin(Stdio::null()).env("LDAPRC", "none");
        command.env("LDAPTLS_CACERT", &ca).env("LDAPTLS_CERT", &cert).env("LDAPTLS_KEY", &key);
        let output = command.output()?;
        let said = [&output.stdout[..], &output.stderr].concat();
        let said = String::from_utf8_lossy(&said);
        let good = match wanted {
            Some(wanted) => output.status.success() && said.contains(wanted),
            None => !output.status.success(),
        };
        println!("| {what} | {} |", if wanted.is_some() { "signed on" } else { "refused" });
        ensure!(good, "{what}: {line}\n{}\n{said}\n{}", output.status, world.explained());
    }
    Ok(())
}

#[test]
fn every_mechanism_on_every_protocol_signs_on_whom_it_should_and_nobody_else() {
    lab::run(|lab| async move {
        let ccache = lab.kinit("alice").await?;
        // The clients use blocking I/O.
        tokio::task::spawn_blocking(move || {
            let world = World::start(lab, ccache)?;
            world.wait()?;
            let begin = Instant::now();
            let done = all(&world).and_then(|()| foreign(&world));
            println!("{:?}", begin.elapsed());
            done.with_context(|| world.node.log())
        })
        .await?
    });
}
