//! Describes commands for the protocol trace. Tags, search terms, keywords, the names of header
//! fields and literals are omitted, and mailbox names are hashed.

use posthouse_auth::{ConnectionTrace, allowed_word};

use super::{
    Command, FetchItem, InvalidCommandError, ListArgs, RawCommand, SearchArgs, SearchKey,
    SectionText, SelectArgs, SeqNumber, SequenceSet, StoreArgs, TaggedCommand,
};

/// The names of commands, including unsupported ones that clients are known to try.
const VERBS: &str = "APPEND AUTHENTICATE CAPABILITY CHECK CLOSE COMPRESS COPY CREATE DELETE \
    DELETEACL ENABLE EXAMINE EXPUNGE FETCH GETACL GETMETADATA GETQUOTA GETQUOTAROOT ID IDLE LIST \
    LISTRIGHTS LOGIN LOGOUT LSUB MOVE MYRIGHTS NAMESPACE NOOP NOTIFY RENAME REPLACE SEARCH SELECT \
    SETACL SETMETADATA SETQUOTA SORT STARTTLS STATUS STORE SUBSCRIBE THREAD UID UNSELECT \
    UNSUBSCRIBE XAPPLEPUSHSERVICE XLIST";
const MAILBOXES: &str = "INBOX Archive Drafts Junk Sent Trash * %";
const FLAGS: &str = r"\Answered \Deleted \Draft \Flagged \Seen $Forwarded $Junk $MDNSent $NotJunk";
/// The beginnings of the untagged responses that are recorded, after any message number.
const UNTAGGED: [&str; 7] =
    ["BYE ", "ENABLED", "EXISTS", "EXPUNGE", "OK [HIGHESTMODSEQ ", "OK [UID", "VANISHED "];

pub(crate) fn record_command(
    trace: &ConnectionTrace,
    raw: &RawCommand,
    parsed: &Result<TaggedCommand, InvalidCommandError>,
) {
    trace.command(|| match parsed {
        Ok(tagged) => format!("{} {}", verb(raw), arguments(trace, &tagged.command)),
        // Unlike the response text, the error does not quote the command.
        Err(invalid) => format!("{} (invalid: {})", verb(raw), invalid.error),
    });
}

pub(super) fn record_untagged(trace: &ConnectionTrace, text: &str) {
    let name = text.trim_start_matches(|c: char| c.is_ascii_digit() || c == ' ');
    if UNTAGGED.iter().any(|start| name.starts_with(*start)) {
        trace.response(|| format!("* {text}"));
    }
}

fn verb(raw: &RawCommand) -> String {
    let mut words = raw.text.split(|byte| *byte == b' ').filter(|word| !word.is_empty()).skip(1);
    let mut next = || words.next().and_then(|word| allowed_word(VERBS, word)).unwrap_or("?");
    match next() {
        "UID" => format!("UID {}", next()),
        verb => verb.to_owned(),
    }
}

fn arguments(trace: &ConnectionTrace, command: &Command) -> String {
    let name = |mailbox: &str| mailbox_name(trace, mailbox);
    match command {
        Command::Id(client) => format!("{client:?}"),
        Command::Select(SelectArgs { mailbox, condstore, qresync, .. }) => {
            format!("{} condstore={condstore} qresync={qresync:?}", name(mailbox))
        }
        Command::Create { mailbox, purpose } => format!("{} use={purpose:?}", name(mailbox)),
        Command::Delete { mailbox }
        | Command::Subscribe { mailbox }
        | Command::Unsubscribe { mailbox }
        | Command::Acl { mailbox, .. }
        | Command::GetQuotaRoot { mailbox } => name(mailbox),
        Command::Rename { from, to } => format!("{} {}", name(from), name(to)),
        Command::List(ListArgs { reference, patterns, .. }) => {
            format!("{} {}", name(reference), list(patterns, |pattern| name(pattern)))
        }
        Command::Lsub { reference, pattern } => format!("{} {}", name(reference), name(pattern)),
        Command::Status { mailbox, items } => format!("{} {items:?}", name(mailbox)),
        Command::Append { mailbox, flags, message, .. } => {
            format!("{} {} ({} bytes)", name(mailbox), flag_list(flags), message.len())
        }
        Command::Expunge { uids: Some(set) } => sequence_set(set),
        Command::Search { search: SearchArgs { key, .. }, .. }
        | Command::Sort { search: SearchArgs { key, .. }, .. }
        | Command::Thread { search: SearchArgs { key, .. }, .. } => search_key(key),
        Command::Fetch { set, fetch, .. } => {
            let items = list(&fetch.items, fetch_item);
            format!("{} {items} changedsince={:?}", sequence_set(set), fetch.changed_since)
        }
        Command::Store { set, store: StoreArgs { change, flags, .. }, .. } => {
            format!("{} {change:?} {}", sequence_set(set), flag_list(flags))
        }
        Command::Copy { set, mailbox, .. } | Command::Move { set, mailbox, .. } => {
            format!("{} {}", sequence_set(set), name(mailbox))
        }
        _ => String::new(),
    }
}

fn list<T>(items: &[T], describe: impl Fn(&T) -> String) -> String {
    format!("({})", items.iter().map(describe).collect::<Vec<_>>().join(" "))
}

fn mailbox_name(trace: &ConnectionTrace, name: &str) -> String {
    match name.is_empty() || allowed_word(MAILBOXES, name).is_some() {
        true => format!("{name:?}"),
        false => trace.pseudonym(name),
    }
}

fn flag_list(flags: &[String]) -> String {
    list(flags, |flag| allowed_word(FLAGS, flag).unwrap_or("?").to_owned())
}

fn sequence_set(set: &SequenceSet) -> String {
    let SequenceSet::Ranges(ranges) = set else { return "$".to_owned() };
    let number = |number: &SeqNumber| match number {
        SeqNumber::Number(number) => number.to_string(),
        SeqNumber::Last => "*".to_owned(),
    };
    let ranges = ranges.iter().map(|(first, last)| match first == last {
        true => number(first),
        false => format!("{}:{}", number(first), number(last)),
    });
    ranges.collect::<Vec<_>>().join(",")
}

/// The match is exhaustive, so that a new item with a text cannot reach the trace unnoticed.
fn fetch_item(item: &FetchItem) -> String {
    match item {
        FetchItem::Section { section, partial, peek } => {
            let text = match section.text {
                SectionText::All => "",
                SectionText::Header => "HEADER",
                SectionText::HeaderFields { .. } => "HEADER.FIELDS",
                SectionText::Text => "TEXT",
                SectionText::Mime => "MIME",
            };
            let name = if *peek { "BODY.PEEK" } else { "BODY" };
            let range = partial.map(|range| format!("<{}.{}>", range.offset, range.length));
            format!("{name}{:?}{text}{}", section.part, range.unwrap_or_default())
        }
        FetchItem::Envelope
        | FetchItem::Flags
        | FetchItem::InternalDate
        | FetchItem::Rfc822
        | FetchItem::Rfc822Header
        | FetchItem::Rfc822Text
        | FetchItem::Rfc822Size
        | FetchItem::Body
        | FetchItem::BodyStructure
        | FetchItem::Uid
        | FetchItem::ModSeq
        | FetchItem::Binary { .. }
        | FetchItem::BinarySize { .. } => format!("{item:?}"),
    }
}

fn search_key(key: &SearchKey) -> String {
    match key {
        SearchKey::And(keys) => list(keys, search_key),
        SearchKey::Or(keys) => format!("Or{}", list(keys, search_key)),
        SearchKey::Not(key) => format!("Not {}", search_key(key)),
        SearchKey::Sequence(set) => sequence_set(set),
        SearchKey::Uid(set) => format!("Uid({})", sequence_set(set)),
        SearchKey::Keyword(_) => "Keyword(?)".to_owned(),
        SearchKey::Header(..) => "Header(?)".to_owned(),
        SearchKey::Body(_) => "Body(?)".to_owned(),
        SearchKey::Text(_) => "Text(?)".to_owned(),
        SearchKey::All
        | SearchKey::System(_)
        | SearchKey::Larger(_)
        | SearchKey::Smaller(_)
        | SearchKey::ReceivedSince(_)
        | SearchKey::ReceivedBefore(_)
        | SearchKey::SentSince(_)
        | SearchKey::SentBefore(_)
        | SearchKey::ModSeq(_) => format!("{key:?}"),
    }
}
