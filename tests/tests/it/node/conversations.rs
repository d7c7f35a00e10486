//! Replays the DAV requests of Apple's clients, DAVx5 and Thunderbird against a node, from
//! discovery to the second sync. The scripts are in `data/conversations`. Thunderbird's is
//! recorded, and the others are written from public descriptions. A script consists of these lines:
//!
//! | line | meaning |
//! | --- | --- |
//! | `as NAME` | Later requests use this login name. `as nobody` sends none. |
//! | `> METHOD PATH`, `> Header: value`, `\| line of the body` | Builds a request. |
//! | `< STATUS` | Sends the request and expects this status. |
//! | `has TEXT`, `lacks TEXT` | Checks the response, without namespace prefixes and missing properties. |
//! | `at PATH` | Restricts later checks to the response for this resource. |
//! | `keep NAME BEFORE…AFTER` | Stores the text between the two strings as `{NAME}`. |

use std::{collections::BTreeMap, fs};

use anyhow::{Context, Result, bail, ensure};
use posthouse_tests::{dav::DavClient, node::TestNode};

/// Normalises a response to the form that the scripts match against.
fn normalize_response(head: &str, body: &str) -> String {
    let mut text = String::new();
    for piece in body.split_inclusive('>') {
        let Some((before, tag)) = piece.rsplit_once('<') else {
            text += piece;
            continue;
        };
        let (slash, tag) = tag.strip_prefix('/').map_or(("", tag), |tag| ("/", tag));
        let end = if tag.ends_with("/>") { "/>" } else { ">" };
        let mut tokens =
            tag.trim_end_matches(end).split(' ').filter(|word| !word.starts_with("xmlns"));
        let name = tokens.next().and_then(|name| name.rsplit(':').next()).unwrap_or_default();
        let tokens: Vec<_> = [name].into_iter().chain(tokens).collect();
        text += &format!("{before}<{slash}{}{end}", tokens.join(" "));
    }
    let known =
        text.split_inclusive("</propstat>").map(|part| match part.split_once("<propstat>") {
            Some((before, within)) if within.contains(" 404 Not Found</status>") => before,
            _ => part,
        });
    let header = |line: &str| match line.split_once(": ") {
        Some((name, value)) => format!("{}: {value};\n", name.to_lowercase()),
        None => String::new(),
    };
    head.lines().map(header).collect::<String>()
        + &known.collect::<String>().replace("&quot;", "\"")
}

struct Conversation {
    dav: DavClient,
    variables: BTreeMap<String, String>,
    request: Vec<String>,
    body: String,
    response: String,
    /// The part of the response that checks apply to.
    part: String,
}

impl Conversation {
    fn run_line(&mut self, line: &str) -> Result<()> {
        let put = |line: String, (name, value): (&String, &String)| {
            line.replace(&format!("{{{name}}}"), value)
        };
        let line = self.variables.iter().fold(line.to_owned(), put);
        let (word, rest) = line.split_once(' ').unwrap_or((&line, ""));
        match word {
            "" | "#" => {}
            "as" => self.dav.user = rest.replace("nobody", ""),
            ">" => self.request.push(rest.to_owned()),
            "|" => self.body += &format!("{rest}\r\n"),
            "<" => {
                let (request, body) =
                    (std::mem::take(&mut self.request), std::mem::take(&mut self.body));
                let (first, headers) = request.split_first().context("no request")?;
                let (method, path) = first.split_once(' ').context("no path")?;
                let mut headers: Vec<&str> = headers.iter().map(String::as_str).collect();
                if body.starts_with('<') {
                    headers.push("Content-Type: text/xml; charset=utf-8");
                }
                let response = self.dav.send(method, path, &headers, &body)?;
                self.response = normalize_response(&response.head, &response.text);
                self.part.clone_from(&self.response);
                ensure!(response.status.to_string() == rest, "the status is {}", response.status);
            }
            "at" => {
                let begin = format!("<href>{rest}</href>");
                let part = self.response.split("<response>").find(|part| part.starts_with(&begin));
                part.context("nothing is said of it")?.clone_into(&mut self.part);
            }
            "has" => ensure!(self.part.contains(rest), "{rest} is missing"),
            "lacks" => ensure!(!self.part.contains(rest), "{rest} is there"),
            "keep" => {
                let (name, around) = rest.split_once(' ').context("no name")?;
                let (before, after) = around.split_once('…').context("no …")?;
                let found =
                    self.part.split_once(before).and_then(|(_, rest)| rest.split_once(after));
                let found = found.map(|(value, _)| value).filter(|value| !value.is_empty());
                self.variables.insert(name.to_owned(), found.context("it is missing")?.to_owned());
            }
            _ => bail!("no such line"),
        }
        Ok(())
    }
}

fn replay(node: &TestNode, name: &str) -> Result<()> {
    let text = fs::read_to_string(format!(
        "{}/data/conversations/{name}.txt",
        env!("CARGO_MANIFEST_DIR")
    ))?;
    let (dav, none) = (DavClient::new(node, Vec::new(), "admin")?, String::new);
    let mut conversation = Conversation {
        dav,
        variables: BTreeMap::new(),
        request: Vec::new(),
        body: none(),
        response: none(),
        part: none(),
    };
    for (number, line) in (1..).zip(text.lines()) {
        conversation.run_line(line).with_context(|| {
            format!("{name}.txt:{number}: {line:.100}\n{}", conversation.response)
        })?;
    }
    Ok(())
}

#[test]
fn common_dav_clients_discover_sync_and_write() -> Result<()> {
    let node = TestNode::start()?;
    let results = ["apple-calendar", "apple-contacts", "davx5", "thunderbird"]
        .map(|name| replay(&node, name));
    let failed: Vec<_> =
        results.iter().filter_map(|one| Some(format!("{:#}", one.as_ref().err()?))).collect();
    ensure!(failed.is_empty(), "{}", failed.join("\n\n"));
    Ok(())
}
