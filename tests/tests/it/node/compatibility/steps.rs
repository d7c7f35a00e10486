//! Runs the lines of `steps.txt` and `follow-ups.txt`.

use std::{collections::BTreeMap, process::Command};

use anyhow::{Context, Result, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_tests::{
    cluster::{TIMEOUT, wait},
    dav::event,
    node::PASSWORD,
    wire::Smtp,
};
use ring::digest::{SHA384, SHA384_OUTPUT_LEN, digest};

use super::{
    api::totp_code,
    fixture::first_word,
    identity_provider, mock_servers,
    queries::query,
    server::{REMOTE_SENDER, Server, message, send},
};
use crate::cluster::user_data::client::Client;

/// The client of the deliveries that the spam filter checks.
const EXTERNAL_CLIENT: [u8; 4] = [198, 51, 100, 1];
/// Training on stored mail reads this many messages of each folder.
const TRAINING_MESSAGES: usize = 200;
/// The store keeps larger messages in body files instead of its database.
const MAX_INLINE_BYTES: usize = 16 << 10;

/// The values that replace `{{NAME}}` in steps and queries.
pub(super) type Variables = BTreeMap<String, String>;

pub(super) fn expand(line: String, variables: &Variables) -> String {
    variables
        .iter()
        .fold(line, |line, (name, value)| line.replace(&["{{", name, "}}"].concat(), value))
}

pub(super) fn run_steps(server: &Server, steps: Vec<String>) -> Result<Variables> {
    let anna = &server.anna()?;
    let mut variables = Variables::from([
        ("SCRATCH".into(), server.node.scratch().display().to_string()),
        ("DATA".into(), server.node.data().display().to_string()),
        ("PASSWORD".into(), PASSWORD.into()),
    ]);
    for step in steps {
        let step = expand(step, &variables);
        if let Some(definition) = step.strip_prefix("let ") {
            let (name, expression) = first_word(definition)?;
            let value = evaluate(server, anna, expression).with_context(|| step.clone())?;
            variables.insert(name.into(), value);
        } else {
            run_step(server, anna, &step).context(step)?;
        }
    }
    Ok(variables)
}

/// Returns the value for a step of the form `let NAME EXPRESSION`.
fn evaluate(server: &Server, anna: &Client<'_>, expression: &str) -> Result<String> {
    match first_word(expression)? {
        ("shell", script) => shell(server, script),
        ("port", service) => Ok(server.node.port(service).port().to_string()),
        ("totp-code", secret) => totp_code(secret, server.machine.now()),
        ("web-server", file) => mock_servers::serve_file(server.node.scratch().join(file)),
        ("smart-host", file) => mock_servers::receive_mail(server.node.scratch().join(file)),
        ("identity-provider", files) => {
            let (certificate, key) = first_word(files)?;
            identity_provider::start(certificate.as_ref(), key.as_ref(), &[])
        }
        _ => {
            let value = query(server, anna, expression)?;
            Ok(value.as_str().map_or_else(|| value.to_string(), str::to_owned))
        }
    }
}

/// Runs a script in the scratch directory with the node's clock, and returns its output.
fn shell(server: &Server, script: &str) -> Result<String> {
    // A subshell that exits deletes libfaketime's shared memory. A program of the same pipeline that
    // is opening it then dies with the semaphore held, and the others wait for ever.
    let script = format!("unset FAKETIME_SHARED; {script}");
    let mut command = Command::new("env");
    command.args(&server.machine.command_prefix).args(["bash", "-eo", "pipefail", "-c", &script]);
    let output = command.current_dir(server.node.scratch()).output()?;
    ensure!(output.status.success(), "{output:?}");
    Ok(String::from_utf8(output.stdout)?.trim().into())
}

fn run_step(server: &Server, anna: &Client<'_>, step: &str) -> Result<()> {
    let (action, arguments) = first_word(step)?;
    let (first, rest) = arguments.split_once(' ').unwrap_or((arguments, ""));
    match action {
        "shell" => shell(server, arguments).map(drop),
        "as" => run_step(server, &server.client(first)?, rest),
        "single" if server.peers.is_empty() => run_step(server, anna, arguments),
        "single" => Ok(()),
        "eventually" => wait(TIMEOUT, || run_step(server, anna, arguments)),
        "refused" => {
            let error = run_step(server, anna, rest).err().context("it was not refused")?;
            ensure!(format!("{error:#}").contains(first), "{error:#}");
            Ok(())
        }
        "shift-clock" => server.machine.shift_clock(first.parse()?),
        "sieve" => anna.activate_script(arguments),
        "schedule" => {
            let (to, subject) = first_word(rest)?;
            anna.schedule_to(first, to, subject, 3600)
        }
        "fill" => fill(anna, first, rest),
        "deliver-external" => {
            let mut smtp = Smtp::connect_proxied(server.node.port("smtp"), EXTERNAL_CLIENT)?;
            let reply = smtp.deliver(first, &training_message(rest, "external"))?;
            ensure!(reply.starts_with("250"), "{reply}");
            Ok(())
        }
        "device" => server.device(first, rest)?.provisioned().map(drop),
        "file" => anna.file(first, rest).map(drop),
        "imap" => anna.imap(&arguments.split("; ").collect::<Vec<_>>()).map(drop),
        "event" => {
            server.dav("anna")?.put(first, &event(first, &rest.replace(' ', "\r\n"))).map(drop)
        }
        "deliver" => server.deliver(first, &message(REMOTE_SENDER, first, rest)),
        "deliver-large" => {
            server.deliver(first, &(message(REMOTE_SENDER, first, rest) + &large_epilogue()))
        }
        "submit" => submit(anna, first, rest),
        "cli-arguments" => server.node.json(arguments.split("; ")).map(drop),
        "await" => wait(TIMEOUT, || {
            let response = query(server, anna, rest)?.to_string();
            ensure!(response.contains(first), "{response}");
            Ok(())
        }),
        _ => query(server, anna, step).map(drop),
    }
}

fn training_message(text: &str, id: &str) -> String {
    let header = format!("From: {REMOTE_SENDER}\r\nMessage-ID: <{id}@remote.example>");
    format!("{header}\r\nSubject: {text}\r\n\r\n{text}\r\n")
}

/// Fills a folder with messages on which the spam filter can be trained.
fn fill(user: &Client<'_>, folder: &str, text: &str) -> Result<()> {
    let mut imap = user.login(user.name, PASSWORD)?;
    for number in 0..TRAINING_MESSAGES {
        let message = training_message(text, &format!("{folder}{number}"));
        imap.ok(&format!("APPEND {folder} (\\Seen) {{{}+}}\r\n{message}", message.len()))?;
    }
    Ok(())
}

/// Returns text that is too large to be stored inline, even after compression.
fn large_epilogue() -> String {
    let line =
        |number: usize| format!("\r\n{}", STANDARD.encode(digest(&SHA384, &number.to_le_bytes())));
    (0..=MAX_INLINE_BYTES / SHA384_OUTPUT_LEN).map(line).collect()
}

fn submit(anna: &Client<'_>, recipient: &str, subject: &str) -> Result<()> {
    let sender = anna.address("anna");
    let mut smtp = Smtp::greet(anna.connect("submissions")?)?;
    let credentials = STANDARD.encode(format!("\0{sender}\0{PASSWORD}"));
    let reply = smtp.command(&format!("AUTH PLAIN {credentials}"))?;
    ensure!(reply.starts_with("235"), "{reply}");
    send(&mut smtp, &sender, recipient, subject)
}
