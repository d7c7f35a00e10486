//! `posthouse certificate`: the TLS certificate that all nodes present to clients.

use std::{
    fs::OpenOptions,
    io::Write,
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use base64::{Engine, engine::general_purpose::STANDARD};
use clap::Subcommand;
use hyper::Method;
use posthouse_api_types::{
    HandshakeFailureView, Pkcs12Input, SignedCertificateInput, SigningRequestInput,
    SigningRequestView, TlsInput, TlsKeyType, TlsView,
};
use serde_json::{Value, json};

use super::{
    CliSession,
    client::ApiResponse,
    input_file::read_bytes,
    layout::fitted,
    output::TableColumn,
    relay,
    time::{format_utc, format_with_age},
};

const FAILURES: &[TableColumn<HandshakeFailureView>] = &[
    ("TIME", |failure| json!(format_utc(failure.at))),
    ("CLIENT", |failure| json!(failure.address)),
    ("PROBLEM", |failure| json!(failure.reason)),
];

#[derive(Debug, Subcommand)]
pub enum CertificateCommand {
    /// Show the certificate that clients see, and the host names that it does not cover.
    Show,
    /// Install a certificate on all nodes.
    #[command(after_help = "\
Example:
  posthouse certificate set fullchain.pem privkey.pem

The certificate should cover every node and every name in the settings clients.host_name and tls.names; a wildcard is accepted. Repeat the command after each renewal.

To obtain and renew certificates automatically (ACME):
  posthouse setting set tls.acme.agreed true")]
    Set {
        /// The certificate and its intermediate certificates, in PEM, DER or PKCS #7 format.
        certificate: PathBuf,
        /// The unencrypted private key, in PEM format.
        key: PathBuf,
        /// A second certificate and its key, for clients that support only the other key type. One
        /// certificate must be RSA and the other ECDSA.
        #[arg(long, num_args = 2, value_names = ["CERTIFICATE", "KEY"])]
        second: Option<Vec<PathBuf>>,
    },
    /// Install a certificate from a PFX (PKCS #12) file on all nodes.
    Import {
        /// The file, which must contain the private key.
        file: PathBuf,
        /// Read the password of the file from standard input instead of prompting for it.
        #[arg(long)]
        password_stdin: bool,
    },
    /// Save the uploaded or ACME certificate with its private key, such as for a reverse proxy.
    Export {
        /// The PEM file to create. It contains the chain and the unencrypted key.
        file: PathBuf,
        /// Export the second certificate, which has the other key type.
        #[arg(long)]
        second: bool,
    },
    /// Obtain a certificate with a certificate signing request (CSR).
    #[command(subcommand)]
    Request(RequestCommand),
    /// Issue new certificates from the built-in CA, and remove an uploaded certificate.
    Reset,
    /// Print the certificate of the built-in CA, for clients to trust.
    #[command(after_help = "Example:\n  posthouse certificate ca > posthouse-ca.pem")]
    #[command(name = "ca")]
    Authority {
        /// Write DER instead of PEM.
        #[arg(long)]
        der: bool,
    },
}

#[derive(Debug, Subcommand)]
pub enum RequestCommand {
    /// Create a private key on the server and print the request to submit to a CA.
    #[command(
        after_help = "Example:\n  posthouse certificate request create mail.example.com > mail.csr"
    )]
    Create {
        /// The host names. The first is also the common name.
        #[arg(required = true)]
        names: Vec<String>,
        /// The type of the private key.
        #[arg(long, default_value = "rsa2048", value_parser = ["rsa2048", "rsa4096", "ecdsa"])]
        key_type: String,
        /// The name of the organisation, if the CA requires it.
        #[arg(long)]
        organization: Option<String>,
        /// The city of the organisation.
        #[arg(long)]
        locality: Option<String>,
        /// The state or province of the organisation.
        #[arg(long)]
        state: Option<String>,
        /// The two-letter country code of the organisation.
        #[arg(long)]
        country: Option<String>,
    },
    /// Print the pending request.
    Show,
    /// Install the certificate that the CA issued for the pending request on all nodes.
    Complete {
        /// The certificate and its intermediate certificates, in PEM, DER or PKCS #7 format.
        #[arg(required = true)]
        files: Vec<PathBuf>,
    },
    /// Delete the pending request and its private key.
    Delete,
}

pub(super) async fn certificate(session: &CliSession, command: CertificateCommand) -> Result<()> {
    match command {
        CertificateCommand::Show => show(session).await,
        CertificateCommand::Set { certificate, key, second } => {
            let mut input = TlsInput {
                certificate: read_as_pem(&certificate)?,
                key: read_as_pem(&key)?.into(),
                second_certificate: None,
                second_key: None,
            };
            if let Some([certificate, key]) = second.as_deref() {
                input.second_certificate = Some(read_as_pem(certificate)?);
                input.second_key = Some(read_as_pem(key)?.into());
            }
            print_installed(session, &session.put_as::<TlsView>("tls", &input).await?)
        }
        CertificateCommand::Import { file, password_stdin } => {
            let input = Pkcs12Input {
                file: STANDARD.encode(read_bytes(&file)?).into(),
                password: relay::password(&file.display().to_string(), password_stdin)?.into(),
            };
            print_installed(session, &session.put_as::<TlsView>("tls/pkcs12", &input).await?)
        }
        CertificateCommand::Request(command) => request(session, command).await,
        CertificateCommand::Reset => {
            session.delete("tls").await?;
            session.print_success(
                "The nodes now use certificates issued by the built-in CA.",
                &Value::Null,
            )
        }
        CertificateCommand::Export { file, second } => export(session, &file, second).await,
        CertificateCommand::Authority { der: true } => {
            let der = session.client.send(Method::GET, "tls/ca/der", "", Vec::new()).await?;
            Ok(std::io::stdout().write_all(&der)?)
        }
        CertificateCommand::Authority { der: false } => {
            let pem = session.client.send(Method::GET, "tls/ca", "", Vec::new());
            say!("{}", String::from_utf8_lossy(&pem.await?).trim_end());
            Ok(())
        }
    }
}

async fn show(session: &CliSession) -> Result<()> {
    let view = session.get_as::<TlsView>("tls").await?;
    if session.json {
        return session.print_object(&view.json);
    }
    for (label, text) in properties(&view).iter().filter(|(_, text)| !text.is_empty()) {
        say!("{}", fitted(&format!("{label:14}"), text).join("\n"));
    }
    if !view.handshake_failures.is_empty() {
        say!("\nRecent TLS handshake failures:");
        session.print_rows(&view.json, &view.handshake_failures, None, FAILURES)?;
    }
    Ok(())
}

/// Returns the labels and values that describe the certificate. An empty value does not apply.
fn properties(view: &TlsView) -> Vec<(&'static str, String)> {
    let source = match (view.ordered, view.given) {
        (true, _) => "ACME, renewed automatically",
        (false, true) => "uploaded",
        (false, false) => "built-in CA, renewed automatically",
    };
    let presented = view.presented.as_ref();
    let ends = view.ends.or_else(|| presented.map(|it| it.ends));
    let names = presented.map_or(&view.names, |it| &it.names);
    let request = view.request.as_ref();
    let request = request.map(|it| format!("pending for {}", it.names.join(", ")));
    let mut all = vec![
        ("Source", source.to_owned()),
        ("Warning", view.warning.clone().unwrap_or_default()),
        ("Expires", ends.map(format_with_age).unwrap_or_default()),
        ("Names", names.join(", ")),
        ("Not covered", view.missing.join(", ")),
        ("Issuer", view.issuer.clone()),
        ("Key types", view.kinds.join(", ")),
        (if view.given { "SHA-256" } else { "CA's SHA-256" }, view.fingerprint.clone()),
        ("Request", request.unwrap_or_default()),
    ];
    let acme = &view.orders;
    if acme.agreed {
        all.extend([
            ("ACME CA", acme.directory.clone()),
            ("ACME terms", acme.terms.clone()),
            ("Not ordered", acme.left_out.join(", ")),
            ("ACME problem", acme.problem.clone()),
            ("Next attempt", acme.next.map(format_with_age).unwrap_or_default()),
        ]);
    }
    all
}

async fn export(session: &CliSession, file: &Path, second: bool) -> Result<()> {
    let pairs = session.post_as::<TlsInput>("tls/export", &json!({})).await?.body;
    let (chain, key) = match second {
        true => pairs
            .second_certificate
            .zip(pairs.second_key)
            .context("no second certificate is installed")?,
        false => (pairs.certificate, pairs.key),
    };
    let name = file.display().to_string();
    let created = OpenOptions::new().write(true).create_new(true).mode(0o600).open(file);
    created
        .and_then(|mut out| writeln!(out, "{}\n{}", chain.trim_end(), key.trim_end()))
        .with_context(|| format!("cannot create {name}"))?;
    let text = format!("The certificate and its private key were saved in {name}.");
    session.print_success(&text, &json!({ "file": name }))
}

async fn request(session: &CliSession, command: RequestCommand) -> Result<()> {
    match command {
        RequestCommand::Create { names, key_type, organization, locality, state, country } => {
            let input = SigningRequestInput {
                names,
                key_type: serde_json::from_value::<TlsKeyType>(Value::String(key_type))?,
                organization: organization.unwrap_or_default(),
                locality: locality.unwrap_or_default(),
                state: state.unwrap_or_default(),
                country: country.unwrap_or_default(),
            };
            let tls = session.get_as::<TlsView>("tls").await?;
            if let Some(pending) = tls.request.as_ref().filter(|one| is_repeated(&input, one)) {
                session.override_changed(false);
                if session.json {
                    return session.print_object(&tls.json["request"]);
                }
                // The output is often redirected to the file for the CA.
                say!("{}", pending.pem.trim_end());
                eprintln!("This request is already pending. {}", crate::output::NOTHING_CHANGED);
                return Ok(());
            }
            let response = session.post_as::<SigningRequestView>("tls/request", &input).await?;
            session.print_success(response.pem.trim_end(), &response.json)
        }
        RequestCommand::Show => {
            let response = session.get_as::<TlsView>("tls").await?;
            let pending = response.request.as_ref().context("no request is pending")?;
            session.print_success(pending.pem.trim_end(), &response.json["request"])
        }
        RequestCommand::Complete { files } => {
            let pems = files.iter().map(|file| read_as_pem(file));
            let certificate = pems.collect::<Result<Vec<_>>>()?.join("\n");
            let input = SignedCertificateInput { certificate };
            let response = session.put_as::<TlsView>("tls/request/certificate", &input).await?;
            print_installed(session, &response)
        }
        RequestCommand::Delete => {
            session.delete("tls/request").await?;
            session.print_success("The request and its private key were deleted.", &Value::Null)
        }
    }
}

fn print_installed(session: &CliSession, response: &ApiResponse<TlsView>) -> Result<()> {
    let mut warning = match response.missing.as_slice() {
        [] => String::new(),
        names => format!(
            " It does not cover {}, so clients that use these names show a warning.",
            names.join(", ")
        ),
    };
    if let Some(problem) = &response.warning {
        warning += &format!("\nWarning: {problem}.");
    }
    session.print_success(
        &format!("All nodes will use the certificate within seconds.{warning}"),
        &response.json,
    )
}

/// Reads a PEM file. Any other file is labelled as a certificate, so that the node reads it as DER
/// or says what it expects instead.
fn read_as_pem(path: &Path) -> Result<String> {
    let bytes = read_bytes(path)?;
    let text = posthouse_text::decode(&bytes, None, "").text;
    if text.contains("-----BEGIN ") {
        return Ok(text.into_owned());
    }
    let encoded = STANDARD.encode(&bytes);
    Ok(format!("-----BEGIN CERTIFICATE-----\n{encoded}\n-----END CERTIFICATE-----\n"))
}

/// Returns whether `input` asks for the pending request, whose subject the API does not return.
fn is_repeated(input: &SigningRequestInput, pending: &SigningRequestView) -> bool {
    let subject = [&input.organization, &input.locality, &input.state, &input.country];
    subject.iter().all(|part| part.is_empty())
        && input.key_type == pending.key_type
        && input.names.join(" ").eq_ignore_ascii_case(&pending.names.join(" "))
}
