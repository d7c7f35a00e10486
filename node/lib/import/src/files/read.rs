//! Lists and reads the items of a folder in each supported layout.

use std::{collections::HashMap, io::Read, path::PathBuf};

use bytes::Bytes;
use posthouse_mime::{Header, fields::is_mbox};
use posthouse_remote_storage::{Fault, Kind, Place, join, shown};

use super::{
    Holds, MAX_MESSAGE, apart, hashed, kerio, maildir, mbox, names, pst, scan, side_file, trouble,
};
use crate::{
    Entry, Fetched, Flags, Listing, Problem, Role, Trouble, saved,
    text::{crlf, lines},
};

/// The location of an item's bytes.
#[derive(Clone)]
pub(super) enum Item {
    File(String, Form),
    Unpacked(PathBuf),
}

/// How the content of a file is interpreted.
#[derive(Clone, Copy)]
pub(super) enum Form {
    Message,
    /// One message in an mbox file.
    Part(mbox::Span),
    /// An event or contact that is stored as a message.
    Wrapped,
    Text,
}

type Items = Listing<(Entry, Item)>;

async fn files_in(
    place: &dyn Place,
    folder: &str,
) -> Result<Vec<posthouse_remote_storage::Entry>, Trouble> {
    match place.list(folder).await {
        Ok(all) => Ok(all
            .into_iter()
            .filter(|one| one.kind != Kind::Folder && !names::is_hidden(&one.name))
            .collect()),
        // Copying tools may omit empty directories.
        Err(error) if error.fault == Fault::NotFound => Ok(Vec::new()),
        Err(error) => Err(trouble(error)),
    }
}

/// Creates an item that is keyed by its file name. The key of a message includes the size, which
/// distinguishes another message under the same name.
fn by_name(file: &posthouse_remote_storage::Entry, is_mail: bool) -> Entry {
    let (key, version) = match is_mail {
        true => (format!("{}:{}", file.name, file.size), String::new()),
        false => (file.name.clone(), format!("{}:{}", file.size, file.modified.unwrap_or(0))),
    };
    Entry { key, version, size: file.size, ..Entry::default() }
}

pub(super) async fn list(place: &dyn Place, holds: &Holds, role: Role) -> Result<Items, Trouble> {
    let part = |file: &str, one: &mbox::Found| {
        (one.entry.clone(), Item::File(file.to_owned(), Form::Part(one.span)))
    };
    let mut items = Items::from(Vec::new());
    match holds {
        Holds::Mbox(file) => {
            let Listing { found, problems } = scan(place, file).await?;
            items = Listing {
                found: found.into_iter().map(|one| part(file, &one)).collect(),
                problems,
            };
        }
        Holds::Label { file, label, scan } => {
            items.found.extend(
                scan.found
                    .iter()
                    .filter(|one| one.folders.contains(label))
                    .map(|one| part(file, one)),
            );
            items.found.sort_by_key(|(entry, _)| entry.received);
        }
        Holds::Maildir(folder) => {
            let keywords = side_file(place, &join(folder, maildir::KEYWORDS)).await?;
            let keywords = maildir::Keywords::read(&keywords.unwrap_or_default());
            for inner in [join(folder, "new"), join(folder, "cur")] {
                for file in files_in(place, &inner).await? {
                    items.found.push((
                        keywords.entry(&file),
                        Item::File(join(&inner, &file.name), Form::Message),
                    ));
                }
            }
            items.found.sort_by_key(|(entry, _)| entry.received);
        }
        Holds::Eml(folder) => {
            for file in files_in(place, folder)
                .await?
                .iter()
                .filter(|file| names::extension(&file.name).1 == "eml")
            {
                // An `.eml` file has no flags. It is marked as seen to avoid thousands of unread
                // messages.
                let flags = Flags { system: Flags::SEEN, keywords: Vec::new() };
                items.found.push((
                    Entry { flags, ..by_name(file, true) },
                    Item::File(join(folder, &file.name), Form::Message),
                ));
            }
        }
        Holds::Kerio(folder) => items = of_kerio(place, folder, role).await?,
        Holds::Texts(files) => {
            items.found.extend(
                files.iter().map(|(path, file)| {
                    (by_name(file, false), Item::File(path.clone(), Form::Text))
                }),
            );
        }
        Holds::Unpacked(files) => {
            let files = files.clone();
            items = apart(move || unpacked(files)).await?;
        }
    }
    Ok(items)
}

/// Lists a Kerio folder. The files determine which items exist, and the index only adds metadata.
async fn of_kerio(place: &dyn Place, folder: &str, role: Role) -> Result<Items, Trouble> {
    let (path, messages) = (join(folder, kerio::INDEX), join(folder, kerio::MESSAGES));
    let index = kerio::index(&side_file(place, &path).await?.unwrap_or_default());
    let (mut items, mut unknown) = (Items::from(Vec::new()), 0);
    for file in files_in(place, &messages).await? {
        let (stem, extension) = names::extension(&file.name);
        if extension != "eml" {
            continue;
        }
        let mut entry = by_name(&file, role.is_mail());
        match kerio::number(stem).and_then(|number| index.get(&number)) {
            _ if !role.is_mail() => {}
            Some(line) => (entry.flags, entry.received) = (line.flags.clone(), line.received),
            None => unknown += 1,
        }
        let form = if role.is_mail() { Form::Message } else { Form::Wrapped };
        items.found.push((entry, Item::File(join(&messages, &file.name), form)));
    }
    if unknown > 0 {
        let why = format!(
            "It is missing, damaged or out of date: {unknown} messages come without their flags"
        );
        items.problems.push(Problem { what: shown(&path), why });
    }
    Ok(items)
}

fn unpacked(files: Vec<PathBuf>) -> Items {
    let (mut items, mut counts) = (Items::from(Vec::new()), HashMap::<String, u32>::new());
    for (number, file) in files.into_iter().enumerate() {
        match pst::read(&file) {
            Ok((entry, _)) => {
                let count = counts.entry(entry.key.clone()).or_default();
                *count += 1;
                items.found.push((
                    Entry { key: format!("{}-{count}", entry.key), ..entry },
                    Item::Unpacked(file),
                ));
            }
            Err(error) => items
                .problems
                .push(Problem { what: format!("item {}", number + 1), why: error.to_string() }),
        }
    }
    items
}

pub(super) async fn fetch(
    place: &dyn Place,
    key: &str,
    item: Option<&Item>,
    tld: &str,
) -> Result<Fetched, Trouble> {
    let (path, form) = match item.cloned() {
        None => return Ok(Fetched::Gone),
        Some(Item::Unpacked(file)) => {
            let read = apart(move || pst::read(&file)).await?;
            return Ok(read.map_or_else(
                |error| Fetched::Broken(error.to_string()),
                |(_, bytes)| Fetched::Bytes(bytes),
            ));
        }
        Some(Item::File(path, form)) => (path, form),
    };
    let read = match form {
        Form::Part(span) => place.read_range(&path, span.offset, span.length).await,
        _ => place.read(&path, MAX_MESSAGE as u64).await,
    };
    let bytes = match read {
        Ok(bytes) => bytes,
        Err(error) if error.fault == Fault::NotFound => return Ok(Fetched::Gone),
        Err(error) if error.fault == Fault::Away => return Err(trouble(error)),
        Err(error) => return Ok(Fetched::Broken(error.to_string())),
    };
    let (key, tld) = (key.to_owned(), tld.to_owned());
    Ok(match apart(move || stored(bytes, form, &key, &tld)).await? {
        Ok(bytes) => Fetched::Bytes(bytes),
        Err(why) => Fetched::Broken(format!("{}: {why}", shown(&path))),
    })
}

fn stored(bytes: Bytes, form: Form, key: &str, tld: &str) -> Result<Bytes, String> {
    let text = |bytes: &[u8]| match saved::text(bytes, tld) {
        Ok(text) => Ok(Bytes::from(text)),
        Err(error) => Err([Some(&*error.why), error.remedy]
            .into_iter()
            .flatten()
            .collect::<Vec<_>>()
            .join(". ")),
    };
    match form {
        Form::Message => message(bytes),
        Form::Part(span) => {
            let (_, message) = mbox::message(&bytes, span);
            let changed = "the file was changed while it was read. The next run brings the message";
            if key.starts_with(&hashed(&message)) { Ok(message) } else { Err(changed.into()) }
        }
        Form::Wrapped => text(
            kerio::object(&bytes).ok_or("there is no event, task or contact in it")?.as_bytes(),
        ),
        Form::Text => text(&bytes),
    }
}

/// Reads a file that contains a single message.
fn message(mut bytes: Bytes) -> Result<Bytes, String> {
    // Dovecot can be configured to compress message files.
    if bytes.starts_with(b"\x1f\x8b") {
        let mut whole = Vec::new();
        let mut reader = flate2::read::GzDecoder::new(&bytes[..]).take(MAX_MESSAGE as u64 + 1);
        match reader
            .read_to_end(&mut whole)
            .map_err(|error| format!("it cannot be unpacked: {error}"))?
        {
            length if length > MAX_MESSAGE => {
                return Err(format!("it has more than {} MB", MAX_MESSAGE >> 20));
            }
            _ => bytes = whole.into(),
        }
    }
    // Classic Mac OS ends lines with a bare CR.
    if !bytes.contains(&b'\n') {
        bytes = bytes.iter().map(|byte| if *byte == b'\r' { b'\n' } else { *byte }).collect();
    }
    let rest = bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(&bytes);
    let first = lines(rest).next().filter(|line| is_mbox(line)).map_or(0, <[u8]>::len);
    let bytes = bytes.slice_ref(&rest[first..]);
    if bytes.is_empty() {
        return Err("the file is empty".into());
    }
    // A file without a header is still imported, unless it looks binary.
    if Header::of(&bytes).fields().next().is_none() && bytes.iter().take(512).any(|byte| *byte < 9)
    {
        return Err(
            "this is no message. If the old server compresses or encrypts its files, move by IMAP"
                .into(),
        );
    }
    Ok(crlf(bytes))
}
