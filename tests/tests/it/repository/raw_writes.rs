//! Checks that code which acts for a user leaves the writing of folders, messages, objects, shares,
//! subscriptions and delegations to the mailbox and calendar services (decision 47). The check
//! reads the source text.

use std::{
    fs,
    path::{Path, PathBuf},
};

/// The layers above the services, and the services that translate a user's requests or scripts.
const CHECKED: &[&str] = &[
    "node/src",
    "node/admin",
    "node/protocols",
    "node/services/items",
    "node/services/mta/src/queue",
];

/// The files and folders that hold no production code.
const SKIPPED: &[&str] = &["benches", "examples", "fuzz", "golden", "tests"];

/// The requests that write, and the types that only writes need.
const WRITE_NAMES: &[&str] = &[
    "Request::Append",
    "Request::ChangeEmails",
    "Request::ChangeFolder",
    "Request::ChangeObjects",
    "Request::CopyWithin",
    "Request::Expunge",
    "Request::Move",
    "Request::Remove",
    "Request::ReplaceDraft",
    "Request::SetFlags",
    "Request::Subscribe",
    "EmailRights",
    "ObjectMove",
    "ObjectPut",
    "into_put",
];

/// The methods of the store's clients that write. `put_object`, `move_object` and `edit` are
/// recognised by their arguments in [`WRITE_NAMES`].
const WRITE_CALLS: &[&str] = &[
    ".append(",
    ".copy_items(",
    ".create_folder(",
    ".create_object_folder(",
    ".expunge(",
    ".move_items(",
    ".remove_empty_folder(",
    ".remove_folder(",
    ".remove_items(",
    ".remove_object(",
    ".remove_object_folder(",
    ".rename_folder(",
    ".replace_draft_version(",
    ".set_flags(",
    ".set_properties(",
    ".subscribe(",
    "emails.create(",
];

/// The code that builds the directory's changes of shares, subscriptions and delegations.
const ACCESS_NAMES: &[&str] = &[
    "Delegate { owner",
    "Share::set",
    "Share::subscribe",
    "directory.parent_change",
    "directory.share_changes",
    "directory.unshare",
    "initial_shares",
];

/// The receivers that have methods with the same names, but are not clients of the store.
const OTHER_RECEIVERS: &[&str] = &["self", "calendar", "internet_calendars", "service"];

pub(super) fn source_files(path: &Path) -> Vec<PathBuf> {
    let stem = path.file_stem().unwrap().to_str().unwrap();
    if SKIPPED.contains(&stem) || stem.ends_with("_tests") {
        return Vec::new();
    }
    if path.is_dir() {
        let entries = fs::read_dir(path).unwrap();
        return entries.flat_map(|entry| source_files(&entry.unwrap().path())).collect();
    }
    let is_rust = path.extension().is_some_and(|extension| extension == "rs");
    if is_rust { vec![path.to_owned()] } else { Vec::new() }
}

/// Returns the code without comment lines and the test module, and with method chains on one line.
pub(super) fn production_code(source: &str) -> String {
    let lines = source.lines().take_while(|line| !line.ends_with("mod tests {")).map(str::trim);
    let lines: Vec<_> = lines.filter(|line| !line.starts_with("//")).collect();
    lines.join("\n").replace("\n.", ".")
}

pub(super) fn mentions(code: &str, name: &str) -> bool {
    let is_word = |c: char| c.is_alphanumeric() || c == '_';
    code.match_indices(name).any(|(at, _)| {
        !code[..at].ends_with(is_word) && !code[at + name.len()..].starts_with(is_word)
    })
}

/// Returns whether a call is awaited, given the code after its opening parenthesis.
fn is_awaited(arguments: &str) -> bool {
    let mut depth = 1;
    let end = arguments.find(|c: char| {
        depth += i32::from(c == '(') - i32::from(c == ')');
        depth == 0
    });
    end.is_some_and(|end| arguments[end..].starts_with(").await"))
}

fn calls(code: &str, call: &str) -> bool {
    code.match_indices(call).any(|(at, _)| {
        // Collections and channels have synchronous methods with these names.
        let is_ambiguous = matches!(call, ".append(" | ".subscribe(");
        let is_other = OTHER_RECEIVERS.iter().any(|receiver| code[..at].ends_with(*receiver));
        !is_other && (!is_ambiguous || is_awaited(&code[at + call.len()..]))
    })
}

fn raw_writes(source: &str) -> Vec<&'static str> {
    let code = production_code(source);
    let names = WRITE_NAMES.iter().chain(ACCESS_NAMES).filter(|name| mentions(&code, name));
    names.chain(WRITE_CALLS.iter().filter(|call| calls(&code, call))).copied().collect()
}

#[test]
fn only_services_write_folders_messages_and_objects() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let mut found = Vec::new();
    for folder in CHECKED {
        let files = source_files(&root.join(folder));
        assert!(!files.is_empty(), "{folder} has no source files");
        for file in files {
            for write in raw_writes(&fs::read_to_string(&file).unwrap()) {
                found.push(format!("{}: {write}", file.display()));
            }
        }
    }
    assert!(
        found.is_empty(),
        "use MailboxWriter, AccessUpdate or CalendarService instead: {found:#?}"
    );
}

#[test]
fn raw_writes_are_told_from_similar_code() {
    for (source, is_write) in [
        ("stores.request(Request::Move { mailbox })", true),
        ("stores\n    .mailbox(id)\n    .append(&name(), all)\n    .await?", true),
        ("let removal = client.remove_object(folder, name);", true),
        ("client.put_object(ObjectPut { folder })", true),
        ("mod tests;\nmail.emails.create(new, None)", true),
        ("vec![Share::set(owner, folder, who, None)]", true),
        ("Share::subscribe(user, owner, folder, None)", true),
        ("context\n    .directory\n    .share_changes(owner, folder, &all)", true),
        ("Delegate { owner, delegate }.set(true)", true),
        ("rights::share_changes(old, new); Delegate::MAX", false),
        ("Request::Moving(step); PeerRequest::Remove", false),
        ("list.append(&mut read().await); other().await", false),
        ("self.expunge(None).await", false),
        ("context\n    .calendar\n    .remove_object(user, view)", false),
        ("/// Sends [`Request::Remove`].", false),
        ("mod tests {\n    client.create_folder(name)", false),
    ] {
        assert_eq!(raw_writes(source).len(), usize::from(is_write), "{source}");
    }
}
