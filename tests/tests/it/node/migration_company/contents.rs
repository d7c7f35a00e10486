//! Describes everything that a node holds for the company, without ids.

use std::{fs, path::Path};

use anyhow::{Result, anyhow};
use posthouse_exchange::{
    appointment::{Appointment, Context},
    contact::{Contact, group_members},
    note::Note,
    task::Task,
};
use posthouse_migration::entries::{ZONES, parse_calendar, parse_contacts};
use posthouse_tests::node::TestNode;

use super::{USERS, cli};

/// EWS carries the fields of an item and not its text, so objects are compared by their fields.
fn describe(folder: &str, content: &[u8]) -> Result<String> {
    let owner_addresses = &["anna@example.test".to_owned()];
    let context = Context { zones: &ZONES, now: 1_800_000_000, owner_addresses, owner_name: "" };
    Ok(match folder {
        "Calendars" => {
            format!("{:?}", Appointment { updated: None, ..Appointment::read(content, context)? })
        }
        "Tasks" => format!("{:?}", Task::read(content, &ZONES)?),
        "Notes" => format!("{:?}", Note::read(content, &ZONES)?),
        _ => match group_members(content)?.len() {
            0 => format!("{:?}", Contact::read(content)?),
            members => format!("{} with {members} members", Contact::read(content)?.file_as()),
        },
    })
}

/// Returns the messages or objects in an exported file. An mbox file has flags and arrival times.
fn items(file: &Path) -> Result<Vec<String>> {
    let content = fs::read(file)?;
    let parsed = match file.extension().and_then(|extension| extension.to_str()) {
        Some("ics") => parse_calendar(&content, usize::MAX)?,
        Some("vcf") => parse_contacts(&content, usize::MAX)?,
        _ => {
            let text = String::from_utf8(content)?;
            let messages = text.split("\nFrom ").enumerate();
            return Ok(messages.map(|(at, message)| format!("{at} {message}")).collect());
        }
    };
    let folder = file.parent().unwrap().file_name().unwrap().to_str().unwrap();
    let objects = parsed.objects.into_iter().map(|object| object.map_err(|it| anyhow!("{it:?}")));
    objects.map(|object| describe(folder, &object?.text)).collect()
}

fn add_files(root: &Path, folder: &Path, lines: &mut Vec<String>) -> Result<()> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            add_files(root, &path, lines)?;
        } else {
            let name = path.strip_prefix(root)?.display();
            lines.extend(items(&path)?.iter().map(|item| format!("{name}: {item}")));
        }
    }
    Ok(())
}

fn add_settings(node: &TestNode, lines: &mut Vec<String>) -> Result<()> {
    for user in USERS.into_iter().chain(["support", "public-folders"]) {
        for folder in cli(node, &format!("folder list {user}"))?.as_array().unwrap() {
            let mut shares: Vec<_> = folder["shared_with"].as_str().unwrap().split(", ").collect();
            shares.sort_unstable();
            lines.push(format!("{user}: {} {} {shares:?}", folder["kind"], folder["name"]));
        }
    }
    for user in USERS {
        for one in cli(node, &format!("delegate list {user}"))?.as_array().unwrap() {
            lines.push(format!("{user}: delegate {} {}", one["mail"], one["private_items"]));
        }
        let mut rules = cli(node, &format!("rules show {user}"))?;
        // EWS carries a plain out-of-office reply as HTML, so only its text is compared.
        rules["away_html"].take();
        lines.push(format!("{user}: {rules}"));
    }
    Ok(())
}

pub(super) fn of(node: &TestNode) -> Result<Vec<String>> {
    let scratch = tempfile::tempdir()?;
    let export = scratch.path().join("export");
    cli(node, &format!("export domain example.test {}", export.display()))?;
    let mut lines = Vec::new();
    add_files(&export, &export, &mut lines)?;
    add_settings(node, &mut lines)?;
    lines.sort();
    Ok(lines)
}
