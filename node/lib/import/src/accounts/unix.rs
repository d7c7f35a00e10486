//! Parses line-oriented files: `name:password:uid:gid:full name:…`, `alias: target, target` and
//! `alias@domain target, target`.

use super::{ImportedAccounts, ImportedList, ImportedUser};

/// Maximum number of skipped lines that are reported individually.
const MAX_REPORTED_LINES: usize = 20;

/// Returns the logical lines without comments, each with its line number. A line that begins with
/// whitespace continues the previous one.
fn logical_lines(text: &str) -> Vec<(usize, String)> {
    let mut lines: Vec<(usize, String)> = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        match lines.last_mut() {
            _ if line.trim().is_empty() || line.trim_start().starts_with('#') => {}
            Some((_, last)) if line.starts_with([' ', '\t']) => last.push_str(line.trim_end()),
            _ => lines.push((number, line.trim().to_owned())),
        }
    }
    lines
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && !text.contains(|c: char| c.is_whitespace() || ";,|\":".contains(c))
}

/// Parses the text as a passwd file or an alias file, if its first line and most other lines have
/// that format. Checking the first line rules out CSV files, whose header line has neither format.
pub(super) fn parse(text: &str) -> Option<ImportedAccounts> {
    let lines = logical_lines(text);
    let fit = |fits: fn(&str) -> bool| {
        lines.first().is_some_and(|(_, first)| fits(first))
            && lines.iter().filter(|(_, line)| fits(line)).count() * 4 > lines.len() * 3
    };
    let mut accounts = ImportedAccounts::default();
    let mut unparsed = Vec::new();
    if fit(|line| parse_user(line).is_some()) {
        for (at, line) in &lines {
            match parse_user(line) {
                Some(user) => {
                    accounts.users.extend(user.map(|it| ImportedUser { line: Some(*at), ..it }))
                }
                None => unparsed.push(*at),
            }
        }
    } else if fit(|line| parse_alias(line).is_some()) {
        for (at, line) in &lines {
            match parse_alias(line) {
                Some(list) => {
                    accounts.lists.extend(list.map(|it| ImportedList { line: Some(*at), ..it }))
                }
                None => unparsed.push(*at),
            }
        }
    } else {
        return None;
    }
    // Lines are reported only by number, because they may contain passwords.
    accounts.warnings.extend(
        unparsed
            .iter()
            .take(MAX_REPORTED_LINES)
            .map(|at| format!("Line {at} of the file cannot be parsed and was skipped.")),
    );
    if let Some(more) = unparsed.len().checked_sub(MAX_REPORTED_LINES).filter(|more| *more > 0) {
        accounts.warnings.push(format!("{more} more lines cannot be parsed and were skipped."));
    }
    Some(accounts)
}

/// Parses a passwd line. Returns `Some(None)` for a system account.
fn parse_user(line: &str) -> Option<Option<ImportedUser>> {
    let fields: Vec<&str> = line.split(':').collect();
    let [name, password, rest @ ..] = &fields[..] else { return None };
    let has_ids = rest.len() >= 2
        && rest[..2].iter().all(|id| id.bytes().all(|byte| byte.is_ascii_alphanumeric()));
    if !is_name(name)
        || password.starts_with([' ', '\t'])
        || !(has_ids || password.starts_with(['{', '$']))
    {
        return None;
    }
    let is_system = *password == "x"
        && rest
            .first()
            .and_then(|id| id.parse().ok())
            .is_some_and(|id: u32| !(1000..65_534).contains(&id));
    let (scheme, secret) = password.split_once('}').unwrap_or_default();
    let is_plain = ["{PLAIN", "{CLEAR", "{CLEARTEXT"].contains(&scheme.to_uppercase().as_str());
    Some((!is_system).then(|| {
        ImportedUser {
            name: name.to_lowercase(),
            display_name: rest
                .get(2)
                .and_then(|gecos| gecos.split(',').next())
                .unwrap_or_default()
                .to_owned(),
            password: Some(secret.to_owned()).filter(|secret| is_plain && !secret.is_empty()),
            is_disabled: rest
                .iter()
                .skip(5)
                .flat_map(|extra| extra.split(' '))
                .any(|word| word.starts_with("nologin")),
            ..ImportedUser::default()
        }
    }))
}

/// Parses an alias line. Returns `Some(None)` for a line that only declares a domain or a mailbox.
fn parse_alias(line: &str) -> Option<Option<ImportedList>> {
    let line = line.split(" #").next().unwrap_or_default();
    let (name, targets) = match line.split_once(':').filter(|(name, _)| is_name(name.trim_end())) {
        Some((name, targets)) => (name.trim_end(), targets),
        None => match line.split_once([' ', '\t']).filter(|(name, _)| is_name(name))? {
            (name, targets) if name.contains('@') => (name, targets),
            (domain, word)
                if domain.trim_end_matches('.').contains('.')
                    && is_name(word.trim())
                    && !word.contains('@') =>
            {
                return Some(None);
            }
            _ => return None,
        },
    };
    let name =
        if name.starts_with('@') { format!("*{name}") } else { name.to_owned() }.to_lowercase();
    // Targets are separated by commas or spaces, except that a pipe command (`|command`) may
    // contain spaces and stays whole.
    let parts = targets.split(',').map(|part| part.trim().trim_matches('"')).flat_map(|part| {
        match part.starts_with('|') {
            true => vec![part],
            false => part.split_whitespace().collect(),
        }
    });
    let members: Vec<String> =
        parts.map(|part| part.trim_start_matches('\\').to_lowercase()).collect();
    if members.is_empty() {
        return None;
    }
    Some((members != [name.clone()]).then(|| ImportedList {
        name,
        members,
        ..ImportedList::default()
    }))
}
