//! Gives a user every credential that the account can have, and tries them on every protocol.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use posthouse_auth::{MECHANISMS, Mechanism, Service};
use posthouse_tests::{
    cluster::wait,
    lab::AdLab,
    load::ApiClient,
    node::{NodeOptions, PASSWORD, TestNode},
    sasl::{
        Basic, Bearer, External, Kerberos, KerberosOptions, Login, Ntlm, Plain, SaslClient, Scram,
        TestCa, TlsChannel, TlsClientConfig, XOauth2, http_request, try_login,
        try_managesieve_login,
    },
    wire::{Imap, tls_config},
};
use serde_json::{Value, json};

use super::{
    TIMEOUT,
    signers::{Passkey, TokenIssuer},
};
use crate::cluster::{nntp, scim::text};

/// A node on which all mechanisms are enabled.
pub(super) struct Office {
    pub(super) node: TestNode,
    pub(super) lab: AdLab,
    pub(super) scim_token: String,
    ca: TestCa,
    issuer: TokenIssuer,
}

impl Office {
    pub(super) fn start(lab: AdLab) -> Result<Self> {
        let node =
            TestNode::with(NodeOptions { extra_answers: lab.answers(), ..NodeOptions::default() })?;
        let ca = TestCa::new()?;
        for (name, value) in [
            ("auth.scram", "always"),
            ("auth.scram_plus", "true"),
            ("auth.ntlm.networks", "127.0.0.0/8"),
            ("auth.ntlm.local_hashes", "true"),
            ("auth.certificates.ask", "true"),
            ("auth.certificates.trusted_cas", &Value::from(ca.pem.as_str()).to_string()),
            ("auth.lockout.account_failures", "1000"),
            ("auth.lockout.address_failures", "100000"),
            ("nntp.enabled", "true"),
        ] {
            node.json(["setting", "set", name, value])?;
        }
        wait(TIMEOUT, || nntp::address(&node, "nntps"))?;
        let scim_token = text(&node.json(["source", "add-scim", "entra"])?, "token")?;
        Ok(Self { issuer: TokenIssuer::start(&node)?, node, lab, scim_token, ca })
    }

    pub(super) fn cli(&self, line: &str) -> Result<Value> {
        self.node.json(line.split(' '))
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    Local,
    ActiveDirectory,
    Scim,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Credential {
    Password,
    AppPassword,
    Ticket,
    Certificate,
    AccessToken,
}

/// Returns what a user can present in a SASL mechanism or an HTTP scheme.
fn credentials_for(mechanism: Mechanism, origin: Origin) -> &'static [Credential] {
    use Mechanism::*;
    match (mechanism, origin) {
        (Plain | Login | Basic, Origin::Scim) => &[Credential::AppPassword],
        (Plain | Login | Basic, _) => &[Credential::Password, Credential::AppPassword],
        (Ntlm | ScramSha256 | ScramSha256Plus, Origin::Local) => &[Credential::Password],
        (Gssapi | GssSpnego | Negotiate, Origin::ActiveDirectory) => &[Credential::Ticket],
        (External, _) => &[Credential::Certificate],
        (OauthBearer | XOauth2, _) => &[Credential::AccessToken],
        (Ntlm | ScramSha256 | ScramSha256Plus | Gssapi | GssSpnego | Negotiate, _) => &[],
        // These are not SASL mechanisms; see `try_without_sasl`.
        (Password | OpenId | Passkey, _) => &[],
    }
}

pub(super) struct UserCredentials {
    pub(super) name: &'static str,
    origin: Origin,
    pub(super) app_password: String,
    ccache: String,
    pub(super) certificate: TlsClientConfig,
    calendar_path: String,
    /// A web session and a passkey, for users who have a password.
    web: Option<(ApiClient, Passkey)>,
}

impl UserCredentials {
    pub(super) async fn issue(office: &Office, name: &'static str, origin: Origin) -> Result<Self> {
        let Office { node, lab, .. } = office;
        let services: String =
            Service::ALL.iter().flat_map(|one| [" --service ", one.keyword()]).collect();
        let app_password = text(
            &office.cli(&format!("auth app-password add {name} phone{services}"))?,
            "password",
        )?;
        office.cli(&format!("auth oidc link {name} {name}"))?;
        let link = text(&office.cli(&format!("calendar publish {name} Calendar"))?, "address")?;
        let calendar_path = link.splitn(4, '/').last().context("no path")?.to_owned();
        let issued = office.ca.issue(&format!("{name}@example.test"))?;
        let certificate = TlsClientConfig::new(&node.ca(), Some((&issued.chain, &issued.key)))?;
        let ccache = match origin {
            Origin::ActiveDirectory => {
                lab.kinit_with(&format!("{name}@{}", lab.dns_domain), PASSWORD).await?
            }
            Origin::Local | Origin::Scim => String::new(),
        };
        let mut web = None;
        if origin != Origin::Scim {
            let session = ApiClient::login_as(
                node.port("https"),
                tls_config(&node.ca())?,
                TIMEOUT,
                name,
                PASSWORD,
            )?;
            let passkey = Passkey::register(&session)?;
            web = Some((session, passkey));
        }
        Ok(Self { name, origin, app_password, ccache, certificate, calendar_path, web })
    }

    /// Returns whether each combination of a credential and a protocol gives access.
    pub(super) fn try_all(&self, office: &Office) -> Result<BTreeMap<String, bool>> {
        let anonymous = TlsClientConfig::new(&office.node.ca(), None)?;
        let mut results = self.try_without_sasl(office, &anonymous)?;
        for spec in MECHANISMS {
            for &credential in credentials_for(spec.mechanism, self.origin) {
                let tls = if credential == Credential::Certificate {
                    &self.certificate
                } else {
                    &anonymous
                };
                for &service in spec.services {
                    let label = format!("{credential:?} by {} on {}", spec.name, service.title());
                    let client = |channel: &TlsChannel| {
                        self.client(office, (credential, spec.mechanism, service), channel)
                    };
                    let result = try_login(&office.node, service, tls, spec.name, &client)
                        .context(label.clone())?;
                    results.insert(label, result.is_ok());
                    if service == Service::Imap {
                        let label = format!("{credential:?} by {} on ManageSieve", spec.name);
                        let result = try_managesieve_login(&office.node, tls, spec.name, &client)
                            .context(label.clone())?;
                        results.insert(label, result.is_ok());
                    }
                }
            }
        }
        Ok(results)
    }

    /// Signs in with the passkey and this password, and returns the body of the response.
    pub(super) fn use_passkey(&self, office: &Office, password: &str) -> Result<String> {
        let (session, passkey) = self.web.as_ref().context("no passkey")?;
        let mut body = passkey.assertion(session)?;
        body["password"] = password.into();
        let tls = TlsClientConfig::new(&office.node.ca(), None)?;
        let mut channel = TlsChannel::open(office.node.port("https"), &tls)?;
        let headers = ["X-Posthouse-Request: 1", "Content-Type: application/json"];
        let request = "PUT /api/v1/session/passkey";
        Ok(http_request(&mut channel, request, &headers, &body.to_string())?.body)
    }

    fn try_without_sasl(
        &self,
        office: &Office,
        tls: &TlsClientConfig,
    ) -> Result<BTreeMap<String, bool>> {
        let node = &office.node;
        let succeeds = |request: &str, body: Value| {
            let headers = ["X-Posthouse-Request: 1", "Content-Type: application/json"];
            let mut channel = TlsChannel::open(node.port("https"), tls)?;
            anyhow::Ok(
                http_request(&mut channel, request, &headers, &body.to_string())?.status == 200,
            )
        };
        let imap = Imap::login(node.port("imaps"), &node.ca(), self.name, &self.app_password);
        let browser = TlsChannel::open(node.port("https"), tls)?;
        let mut results = vec![
            ("OpenID Connect", office.issuer.try_sign_in(browser, self.name)?),
            ("AppPassword on NNTP", nntp::accepts_login(node, self.name, &self.app_password)?),
            ("IMAP LOGIN", imap.is_ok()),
            ("calendar link", succeeds(&format!("GET /{}", self.calendar_path), Value::Null)?),
        ];
        if let Some((session, passkey)) = &self.web {
            let form = json!({ "name": self.name, "password": PASSWORD });
            results.extend([
                ("Password on NNTP", nntp::accepts_login(node, self.name, PASSWORD)?),
                ("web session", session.request("GET", "/api/v1/session", None)?.0 == 200),
                ("web form", succeeds("POST /api/v1/session", form)?),
                ("passkey", succeeds("PUT /api/v1/session/passkey", passkey.assertion(session)?)?),
            ]);
        }
        Ok(results.into_iter().map(|(label, works)| (label.to_owned(), works)).collect())
    }

    fn client(
        &self,
        office: &Office,
        (credential, mechanism, service): (Credential, Mechanism, Service),
        channel: &TlsChannel,
    ) -> Result<Box<dyn SaslClient>> {
        let name = self.name.to_owned();
        let password = match credential {
            Credential::AppPassword => self.app_password.clone(),
            _ => PASSWORD.to_owned(),
        };
        Ok(match mechanism {
            Mechanism::Plain => Box::new(Plain { authzid: String::new(), name, password }),
            Mechanism::Login => Box::new(Login { name, password }),
            Mechanism::Basic => Box::new(Basic { name, password }),
            Mechanism::Ntlm => {
                Box::new(Ntlm::new("", &name, &password, Some(channel.end_point.to_vec())))
            }
            Mechanism::ScramSha256 => Box::new(Scram::new("n,,", Vec::new(), &name, &password)),
            Mechanism::ScramSha256Plus => Box::new(Scram::new(
                "p=tls-exporter,,",
                channel.exporter.to_vec(),
                &name,
                &password,
            )),
            Mechanism::External => Box::new(External { authzid: String::new() }),
            Mechanism::OauthBearer => Box::new(Bearer { token: office.issuer.token(&name) }),
            Mechanism::XOauth2 => Box::new(XOauth2 { token: office.issuer.token(&name), name }),
            _ => Box::new(Kerberos::new(&KerberosOptions {
                ccache: self.ccache.clone(),
                spnego: mechanism != Mechanism::Gssapi,
                service: format!("{}@{}", service.kerberos_name(), office.lab.mail_host),
                binding: None,
                sasl: (mechanism == Mechanism::Gssapi).then(String::new),
            })?),
        })
    }
}
