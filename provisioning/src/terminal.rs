//! Interactive setup in a terminal. The prompts are line-based, so they also work on a serial
//! console.

mod directory;

use std::io::{self, BufRead, Write};

use crate::{
    Answers, Check, CheckOutcome, Obstacle, Password, UserAnswers, check_code,
    machine_name::MachineName,
};

/// The input and output of interactive setup.
pub trait Console {
    fn say(&mut self, line: &str) -> io::Result<()>;
    /// Displays a prompt and returns the reply without its line ending, or `None` at the end of
    /// input.
    fn ask(&mut self, question: &str) -> io::Result<Option<String>>;
    /// Prompts without echoing the input.
    fn ask_secret(&mut self, question: &str) -> io::Result<Option<String>>;
}

/// The process's controlling terminal.
pub struct Terminal;

impl Console for Terminal {
    fn say(&mut self, line: &str) -> io::Result<()> {
        writeln!(io::stdout(), "{line}")
    }

    fn ask(&mut self, question: &str) -> io::Result<Option<String>> {
        let mut out = io::stdout();
        write!(out, "{question} ")?;
        out.flush()?;
        let mut line = String::new();
        if io::stdin().lock().read_line(&mut line)? == 0 {
            return Ok(None);
        }
        Ok(Some(line.trim().to_owned()))
    }

    fn ask_secret(&mut self, question: &str) -> io::Result<Option<String>> {
        rpassword::prompt_password(format!("{question} ")).map(Some)
    }
}

/// The input ended or the administrator cancelled setup. Nothing was changed.
#[derive(Debug, thiserror::Error)]
pub enum Aborted {
    #[error("set-up was aborted; nothing was changed")]
    EndOfInput,
    #[error("the terminal failed: {0}")]
    Io(#[from] io::Error),
}

/// A callback that checks whether the directory in the answers can be joined; see
/// [`crate::probe_directory`].
pub type Look<'a> = &'a dyn Fn(&Answers) -> Result<(), Obstacle>;

/// Prompts for all answers. `machine` is the system's host name.
pub fn ask(console: &mut dyn Console, machine: &str, look: Look<'_>) -> Result<Answers, Aborted> {
    console.say("Posthouse set-up. Ctrl-C aborts; nothing is changed before the last question.")?;
    let machine = MachineName::new(machine);
    match choose_door(console)? {
        Door::NewDomain => ask_domain(console, &machine, look),
        Door::Join => ask_join(console, &machine),
    }
}

fn ask_domain(
    console: &mut dyn Console,
    machine: &MachineName,
    look: Look<'_>,
) -> Result<Answers, Aborted> {
    let mut answers = Answers { site: "main".to_owned(), ..Answers::default() };
    answers.host = host(console, machine)?;
    let suggested = answers.host.split_once('.').map_or("", |(_, domain)| domain).to_owned();
    answers.domain = field(console, "Mail domain", &suggested, "domain", |a, v| a.domain = v)?;
    let name = field(
        console,
        "Login name of the first administrator",
        "admin",
        "administrator.name",
        |a, v| {
            a.administrator.name = v;
        },
    )?;
    let display_name = question(console, "Name of the first administrator", &name)?;
    let password = new_password(console)?;
    answers.administrator =
        UserAnswers { name, display_name, password: Some(password), phone: String::new() };
    answers.directory = directory::ask(console, &answers.host, look)?;
    console.say("")?;
    console.say(&format!("Host name      {}", answers.host))?;
    console.say(&format!("Mail domain    {}", answers.domain))?;
    console.say(&format!("Administrator  {}@{}", answers.administrator.name, answers.domain))?;
    let mapped = answers.directory.as_ref().map_or("none", |d| d.domain.as_str());
    console.say(&format!("Directory      {mapped}"))?;
    if yes(console, "Set up like this?", true)? { Ok(answers) } else { Err(Aborted::EndOfInput) }
}

/// Prompts for the host name, and shows an example if the machine has no fully qualified name.
fn host(console: &mut dyn Console, machine: &MachineName) -> Result<String, Aborted> {
    let mut text = "Host name of this node".to_owned();
    if machine.host.is_empty() {
        text += &format!(", such as {}.example.com", machine.computer);
    }
    field(console, &text, &machine.host, "host", |answers, value| answers.host = value)
}

fn ask_join(console: &mut dyn Console, machine: &MachineName) -> Result<Answers, Aborted> {
    console.say(
        "On a node of the cluster, `posthouse cluster invite` prints the code; it works once.",
    )?;
    let (code, addresses) = loop {
        let code = question(console, "Code", "")?;
        match check_code(&code) {
            Ok(addresses) => break (code, addresses),
            Err(problem) => console.say(&format!("  {problem}"))?,
        }
    };
    let host = host(console, machine)?;
    let site = question(console, "Site (empty: that of the node that answers)", "")?;
    let links = links(console)?;
    let site_shown = if site.is_empty() { "as the node that answers" } else { &site };
    let links_shown = if links.is_empty() { "found out".to_owned() } else { links.join(", ") };
    console.say("")?;
    console.say(&format!("Joins through  {}", addresses.join(", ")))?;
    console.say(&format!("Host name      {host}"))?;
    console.say(&format!("Site           {site_shown}"))?;
    console.say(&format!("Addresses      {links_shown}"))?;
    let join = Some(Password::new(code));
    let answers = Answers { join, host, site, links, ..Answers::default() };
    if yes(console, "Join like this?", true)? { Ok(answers) } else { Err(Aborted::EndOfInput) }
}

fn links(console: &mut dyn Console) -> Result<Vec<String>, Aborted> {
    loop {
        let text = "Addresses (host:port) where other nodes reach this one (empty: found out)";
        let links = listed(&question(console, text, "")?);
        // The placeholder code is invalid, but only errors in the addresses are examined.
        let probe =
            Answers { join: Some(Password::default()), links: links.clone(), ..Answers::default() };
        match probe.problems().into_iter().find(|problem| problem.field.starts_with("links")) {
            Some(problem) => console.say(&format!("  {}", problem.message))?,
            None => return Ok(links),
        }
    }
}

/// Splits a comma-separated list.
fn listed(text: &str) -> Vec<String> {
    text.split(',').map(str::trim).filter(|part| !part.is_empty()).map(str::to_owned).collect()
}

/// Prints the check results. Returns false if any check failed.
pub fn show_checks(console: &mut dyn Console, checks: &[Check]) -> io::Result<bool> {
    for check in checks {
        let mark = match check.outcome {
            CheckOutcome::Ok => "ok  ",
            CheckOutcome::Warning => "warn",
            CheckOutcome::Failed => "FAIL",
        };
        console.say(&format!("[{mark}] {}: {}", check.name, check.detail))?;
        if !check.remedy.is_empty() {
            console.say(&format!("       {}", check.remedy))?;
        }
    }
    Ok(checks.iter().all(|check| check.outcome != CheckOutcome::Failed))
}

enum Door {
    NewDomain,
    Join,
}

fn choose_door(console: &mut dyn Console) -> Result<Door, Aborted> {
    console.say("  1  New domain")?;
    console.say("  2  Join a cluster")?;
    console.say("  3  Restore a backup (comes later)")?;
    loop {
        match question(console, "What shall this node be?", "1")?.as_str() {
            "1" => return Ok(Door::NewDomain),
            "2" => return Ok(Door::Join),
            _ => console.say("  1 or 2; a backup cannot be restored in this version")?,
        }
    }
}

/// Prompts until the reply passes the validation of the field `name`.
fn field(
    console: &mut dyn Console,
    text: &str,
    suggestion: &str,
    name: &str,
    set: fn(&mut Answers, String),
) -> Result<String, Aborted> {
    loop {
        let value = question(console, text, suggestion)?.to_ascii_lowercase();
        let mut probe = Answers::default();
        set(&mut probe, value.clone());
        match probe.problems().into_iter().find(|problem| problem.field == name) {
            Some(problem) => console.say(&format!("  {}", problem.message))?,
            None => return Ok(value),
        }
    }
}

fn question(console: &mut dyn Console, text: &str, suggestion: &str) -> Result<String, Aborted> {
    let shown =
        if suggestion.is_empty() { format!("{text}:") } else { format!("{text} [{suggestion}]:") };
    let answer = console.ask(&shown)?.ok_or(Aborted::EndOfInput)?;
    Ok(if answer.is_empty() { suggestion.to_owned() } else { answer })
}

fn yes(console: &mut dyn Console, text: &str, default: bool) -> Result<bool, Aborted> {
    let hint = if default { "Y/n" } else { "y/N" };
    let answer = console.ask(&format!("{text} [{hint}]"))?.ok_or(Aborted::EndOfInput)?;
    Ok(match answer.to_ascii_lowercase().as_str() {
        "" => default,
        answer => answer.starts_with('y'),
    })
}

fn new_password(console: &mut dyn Console) -> Result<Password, Aborted> {
    loop {
        let first =
            console.ask_secret("Password (at least 10 characters):")?.ok_or(Aborted::EndOfInput)?;
        let password = Password::new(first);
        if let Some(problem) = password.problem() {
            console.say(&format!("  {problem}"))?;
            continue;
        }
        let again = console.ask_secret("The same again:")?.ok_or(Aborted::EndOfInput)?;
        if again == password.expose() {
            return Ok(password);
        }
        console.say("  the two differ")?;
    }
}

#[cfg(test)]
mod tests;
