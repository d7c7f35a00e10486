//! A Kerberos client that uses the MIT library through `tests/tools/gss-client.py`.

use std::{
    io::{BufRead, BufReader, Write},
    process::{Child, ChildStdin, ChildStdout, Command, Stdio},
};

use anyhow::{Context, Result};
use base64::{Engine, engine::general_purpose::STANDARD};

use super::SaslClient;

/// The target service of a ticket and the way it is wrapped.
#[derive(Clone, Debug)]
pub struct KerberosOptions {
    /// The value of `KRB5CCNAME`.
    pub ccache: String,
    /// Whether the token is wrapped in SPNEGO.
    pub spnego: bool,
    /// The service name, such as `imap@mail.example.test`.
    pub service: String,
    /// The tls-server-end-point data, if channel binding is used.
    pub binding: Option<Vec<u8>>,
    /// If set, the security layer negotiation of RFC 4752 runs with this authorization identity,
    /// which may be empty.
    pub sasl: Option<String>,
}

/// The client side of one exchange. The calling thread must be in the lab's host `mail`.
pub struct Kerberos {
    child: Child,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
}

impl Kerberos {
    /// Starts the helper process.
    pub fn new(options: &KerberosOptions) -> Result<Self> {
        let mut command = Command::new("/usr/bin/python3");
        command.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/tools/gss-client.py"));
        command.arg(if options.spnego { "spnego" } else { "krb5" }).arg(&options.service);
        if let Some(binding) = &options.binding {
            let hex: String = binding.iter().map(|byte| format!("{byte:02x}")).collect();
            command.args(["--bindings", &hex]);
        }
        match &options.sasl {
            Some(authzid) => command.args(["--sasl", authzid]),
            None => &mut command,
        };
        command.env("KRB5CCNAME", &options.ccache).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn()?;
        let input = child.stdin.take().context("no stdin")?;
        let output = BufReader::new(child.stdout.take().context("no stdout")?);
        Ok(Self { child, input, output })
    }

    /// Reads the helper's next token, which is empty if the helper has exited.
    fn read_token(&mut self) -> Result<Vec<u8>> {
        let mut line = String::new();
        self.output.read_line(&mut line)?;
        Ok(STANDARD.decode(line.trim().trim_matches('.'))?)
    }
}

impl SaslClient for Kerberos {
    fn initial_response(&mut self) -> Result<Option<Vec<u8>>> {
        self.read_token().map(Some)
    }

    fn respond(&mut self, challenge: &[u8]) -> Result<Vec<u8>> {
        let line = match challenge {
            [] => ".\n".to_owned(),
            bytes => STANDARD.encode(bytes) + "\n",
        };
        // The helper may have exited, in which case the response is empty.
        let _ = self.input.write_all(line.as_bytes());
        self.read_token()
    }
}

impl Drop for Kerberos {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
