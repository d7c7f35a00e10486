//! Computes the summary of an email from its message, in time proportional to the message size.

use std::collections::HashSet;

use posthouse_mime::{decode_words, html::to_visible_text};
use posthouse_smime::open_opaque;

use crate::{
    BodyPart, Email, EmailSummary, MessageStructure,
    read::{
        base_subject,
        fold::fold_for_threading,
        references::{self, HASH_LEN},
        text::part_text,
    },
};

/// The number of references that are used for threading: the first and the most recent ones.
const MAX_REFERENCES: usize = 10;
/// The number of earlier forms of an edited subject that are used for threading.
const MAX_EARLIER_SUBJECTS: usize = 3;
/// The punctuation with which people append a remark to a subject.
const REMARK_STARTS: [&str; 10] = [" -", " –", " —", " (", " [", " /", " |", ", ", ": ", "!"];
/// The length of the prefix of a text in which the preview is sought.
const MAX_PREVIEW_SOURCE_BYTES: usize = 256 << 10;
/// The reply and forward prefixes that clients use in languages other than English.
const REPLY_PREFIXES: [&str; 13] =
    ["aw", "wg", "antw", "doorst", "sv", "vs", "tr", "rv", "odp", "pd", "res", "r", "i"];
/// The names in HTML markup with which clients start quoted text.
const QUOTE_MARKERS: [&str; 5] =
    ["gmail_quote", "divrplyfwdmsg", "appendonsend", "moz-cite-prefix", "yahoo_quoted"];

pub(crate) fn summarise(message: &[u8]) -> EmailSummary {
    let structure = MessageStructure::parse(message);
    match open_opaque(message, &structure) {
        Some(opened) => summarise_parsed(&opened, &MessageStructure::parse(&opened)),
        None => summarise_parsed(message, &structure),
    }
}

fn summarise_parsed(message: &[u8], structure: &MessageStructure) -> EmailSummary {
    let mut leaves = Vec::new();
    collect_leaves(&structure.root, &mut leaves);
    let (texts, others): (Vec<&BodyPart>, Vec<&BodyPart>) =
        leaves.into_iter().partition(|part| is_text(part));
    let of_kind = |subtype: &'static str| {
        texts
            .iter()
            .filter(move |part| part.subtype == subtype)
            .map(|part| part_text(message, part))
    };
    let from_html = |html: String| preview(&to_visible_text(&mark_quotes(&html)));
    let mut previews =
        of_kind("plain").map(|text| preview(&text)).chain(of_kind("html").map(from_html));
    let preview = previews.find(|preview| !preview.is_empty()).unwrap_or_default();
    let has_attachment = !others.is_empty() && {
        let shown: HashSet<String> = of_kind("html").flat_map(|html| content_ids(&html)).collect();
        let id = |part: &BodyPart| {
            Some(part.id.as_ref()?.trim().trim_matches(['<', '>']).to_lowercase())
        };
        others.iter().any(|part| id(part).is_none_or(|id| !shown.contains(&id)))
    };
    EmailSummary { links: threading_keys(message, structure), preview, has_attachment }
}

/// Collects the leaf parts, except those that a client does not list as files. The recursion depth
/// is bounded by [`MessageStructure::MAX_DEPTH`].
fn collect_leaves<'a>(part: &'a BodyPart, leaves: &mut Vec<&'a BodyPart>) {
    if part.kind == "multipart" {
        part.children.iter().for_each(|child| collect_leaves(child, leaves));
    } else if !is_technical(part) {
        leaves.push(part);
    }
}

/// Returns whether the part is a signature, a read receipt or the unnamed part of an invitation.
fn is_technical(part: &BodyPart) -> bool {
    part.subtype.ends_with("-signature")
        || part.subtype.ends_with("disposition-notification")
        || (part.subtype == "calendar" && part.file_name().is_none())
}

fn is_text(part: &BodyPart) -> bool {
    let is_attached =
        part.disposition.as_ref().is_some_and(|(how, _)| how.eq_ignore_ascii_case("attachment"));
    part.kind == "text"
        && matches!(part.subtype.as_str(), "plain" | "html")
        && !is_attached
        && (part.header == 0 || part.file_name().is_none())
}

/// Returns the content id of each `cid:` URL in lower case.
fn content_ids(html: &str) -> Vec<String> {
    let is_end = |c: char| c.is_whitespace() || matches!(c, '"' | '\'' | '>' | ')');
    let html = html.to_lowercase();
    let ids = html.split("cid:").skip(1).filter_map(|rest| rest.split(is_end).next());
    ids.map(|id| id.replace("%40", "@")).collect()
}

fn threading_keys(message: &[u8], structure: &MessageStructure) -> Vec<i64> {
    let envelope = &structure.envelope;
    let header = message.get(..structure.root.body as usize).unwrap_or(message);
    let hashes = references::reference_hashes(
        header,
        envelope.in_reply_to.as_deref(),
        envelope.message_id.as_deref(),
    );
    let mut ids: Vec<&[u8]> = hashes.chunks(HASH_LEN).collect();
    if ids.len() > 1 + MAX_REFERENCES {
        ids.drain(2..ids.len() + 1 - MAX_REFERENCES);
    }
    let subject =
        fold_for_threading(&decode_words(envelope.subject.as_deref().unwrap_or_default()));
    let base = subject_hash(base_subject(&subject));
    let known = ids.iter().filter(|id| ***id != [0; HASH_LEN]);
    let mut keys: Vec<i64> = known.map(|id| threading_key(&base, id)).collect();
    // Every message of a conversation has the key of its first reference.
    if let Some(root) = ids.get(1) {
        let earlier = earlier_subjects(&subject).into_iter().map(subject_hash);
        keys.extend(earlier.filter(|one| *one != base).map(|one| threading_key(&one, root)));
    }
    keys
}

/// Spaces are ignored, because some clients fold long subjects at different positions.
fn subject_hash(subject: &str) -> blake3::Hash {
    blake3::hash(subject.replace(' ', "").as_bytes())
}

fn threading_key(subject: &blake3::Hash, id: &[u8]) -> i64 {
    let hash = blake3::keyed_hash(subject.as_bytes(), id);
    i64::from_le_bytes(hash.as_bytes().first_chunk().copied().unwrap_or_default())
}

/// Returns what the subject of a reply may have been before its author put words in front of the
/// reply prefix or appended a remark, as in "urgent re: order 7 - still waiting".
fn earlier_subjects(subject: &str) -> Vec<&str> {
    let is_prefix = |colon: &usize| {
        let word = subject[..*colon].rsplit(|c: char| !c.is_alphanumeric()).next();
        word.is_some_and(|word| word == "re" || REPLY_PREFIXES.contains(&word))
    };
    let Some(colon) = subject.match_indices(':').map(|(at, _)| at).find(is_prefix) else {
        return Vec::new();
    };
    let rest = base_subject(subject[colon + 1..].trim_start()).trim();
    let starts_remark = |at: &usize| REMARK_STARTS.iter().any(|one| rest[*at..].starts_with(one));
    let ends = rest.char_indices().rev().map(|(at, _)| at).filter(starts_remark);
    let shortened = ends.filter(|end| *end > 0).map(|end| &rest[..end]);
    std::iter::once(rest).chain(shortened).take(MAX_EARLIER_SUBJECTS).collect()
}

fn base_subject(mut subject: &str) -> &str {
    // The loop is bounded, because each iteration may scan the whole subject.
    for _ in 0..16 {
        subject = base_subject::base(subject).0;
        match subject.split_once(':') {
            Some((prefix, rest)) if REPLY_PREFIXES.contains(&prefix.trim_end()) => subject = rest,
            _ => break,
        }
    }
    subject
}

/// Marks the quotes in HTML with the lines that [`preview`] recognises in plain text.
fn mark_quotes(html: &str) -> String {
    let html = html.get(..html.floor_char_boundary(MAX_PREVIEW_SOURCE_BYTES)).unwrap_or_default();
    let mut pieces = html.split('<');
    let (mut kept, mut quoted) = (pieces.next().unwrap_or_default().to_owned(), 0_u32);
    for piece in pieces {
        let tag = piece.split('>').next().unwrap_or_default().to_ascii_lowercase();
        let name = tag.split(|c: char| c.is_whitespace()).next().unwrap_or_default();
        match name {
            "blockquote" if quoted == 0 => {
                kept.push_str("<br>&gt;<br>");
                quoted = 1;
            }
            "blockquote" => quoted += 1,
            "/blockquote" => quoted = quoted.saturating_sub(1),
            _ if quoted > 0 => {}
            "div" if QUOTE_MARKERS.iter().any(|mark| tag.contains(mark)) => {
                kept.push_str("<br>_____<br>")
            }
            _ => {}
        }
        if quoted == 0 {
            kept.extend(["<", piece]);
        }
    }
    kept
}

/// Returns the start of the sender's own text or, if there is none, of the quoted text.
fn preview(text: &str) -> String {
    let text = text.get(..text.floor_char_boundary(MAX_PREVIEW_SOURCE_BYTES)).unwrap_or_default();
    let is_quoted = |line: &str| line.starts_with('>');
    let is_end = |line: &str| {
        let is_titled = line.starts_with("-----") && line.contains(char::is_alphabetic);
        line == "--" || line.starts_with("_____") || (is_titled && line.ends_with("---"))
    };
    let lines = || text.lines().map(str::trim).filter(|line| !line.is_empty());
    let mut own = lines().take_while(|line| !is_end(line)).peekable();
    let own = std::iter::from_fn(|| {
        let line = own.next()?;
        let is_attribution = line.ends_with(':') && own.peek().is_some_and(|next| is_quoted(next));
        Some(if is_quoted(line) || is_attribution { "" } else { line })
    });
    let own = join_truncated(own);
    if !own.is_empty() {
        return own;
    }
    join_truncated(
        lines().filter(|line| !is_end(line)).map(|line| line.trim_start_matches(['>', ' '])),
    )
}

fn join_truncated<'a>(lines: impl Iterator<Item = &'a str>) -> String {
    // Newsletters pad the preview area with these characters.
    let is_invisible =
        |c: char| matches!(c, '\u{ad}' | '\u{34f}' | '\u{200b}'..='\u{200f}' | '\u{feff}');
    let words = lines.flat_map(|line| line.split(|c: char| c.is_whitespace() || c.is_control()));
    let words = words.filter(|word| !word.chars().all(is_invisible));
    let text: String = words
        .flat_map(|word| [' '].into_iter().chain(word.chars()))
        .skip(1)
        .take(Email::MAX_PREVIEW)
        .collect();
    text.trim_end().to_owned()
}
