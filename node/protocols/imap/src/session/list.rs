//! The LIST and LSUB commands.

use std::collections::HashSet;

use posthouse_store::Folder;

use super::{
    CommandError, ImapSession, OkResponse, ResponseOutput, ResponseStream, SessionBackend,
    namespaces::{ListingGaps, PLACEHOLDER_FOLDER_ID},
};
use crate::codec::{ListArgs, ResponseCode, SPECIAL_USES, limits};

/// Returns whether a name matches a pattern with the wildcards `*` and `%` (RFC 9051 §6.3.9). The
/// running time is proportional to the product of both lengths.
fn matches(pattern: &[char], name: &str) -> bool {
    // `states[n]` is true if the first `n` characters of the pattern match the part of the name
    // read so far.
    let mut states = vec![false; pattern.len() + 1];
    let skip_wildcards = |states: &mut [bool]| {
        for (at, c) in pattern.iter().enumerate() {
            if matches!(c, '*' | '%')
                && states.get(at) == Some(&true)
                && let Some(next) = states.get_mut(at + 1)
            {
                *next = true;
            }
        }
    };
    if let Some(first) = states.first_mut() {
        *first = true;
    }
    skip_wildcards(&mut states);
    for c in name.chars() {
        let mut next = vec![false; states.len()];
        for (at, p) in pattern.iter().enumerate().filter(|(at, _)| states.get(*at) == Some(&true)) {
            let (stay, advance) = match p {
                '*' => (true, false),
                '%' => (c != '/', false),
                p => (false, *p == c),
            };
            for (at, on) in [(at, stay), (at + 1, advance)] {
                if let Some(state) = next.get_mut(at).filter(|_| on) {
                    *state = true;
                }
            }
        }
        states = next;
        skip_wildcards(&mut states);
    }
    states.last() == Some(&true)
}

/// Joins a reference and a pattern and normalises the result. A leading `INBOX` is
/// case-insensitive, runs of `*` or `/` are collapsed, and a `/` at either end is dropped, as in
/// mailbox names.
fn pattern(reference: &str, pattern: &str) -> Vec<char> {
    let joined = format!("{reference}{pattern}");
    let joined = joined.trim_matches('/').to_owned();
    let joined = match joined.get(..5) {
        Some(head) if head.eq_ignore_ascii_case("INBOX") => {
            let rest = joined.get(5..).unwrap_or_default();
            if rest.is_empty() || rest.starts_with('/') { format!("INBOX{rest}") } else { joined }
        }
        _ => joined,
    };
    let mut chars: Vec<char> = joined.chars().collect();
    chars.dedup_by(|a, b| a == b && matches!(a, '*' | '/'));
    chars
}

/// Returns the names of all ancestors of these folders.
fn ancestor_names<'a>(names: impl Iterator<Item = &'a str>) -> HashSet<&'a str> {
    let mut all = HashSet::new();
    for name in names {
        all.extend(name.match_indices('/').filter_map(|(at, _)| name.get(..at)));
    }
    all
}

/// Rejects a command whose pattern matching would take long enough to delay other users.
fn check_list_cost(patterns: &[Vec<char>], folders: &[Folder]) -> Result<(), CommandError> {
    let names: usize = folders.iter().map(|folder| folder.name.len() + 1).sum();
    let chars: usize = patterns.iter().map(|pattern| pattern.len() + 1).sum();
    if names.saturating_mul(chars) > limits::MAX_LIST_COST {
        return Err(CommandError::no(
            ResponseCode::Limit,
            "the patterns are too long for this number of mailboxes",
        ));
    }
    Ok(())
}

/// Returns whether a pattern can match a name that begins with `root`, or an ancestor of one.
fn may_match_below(pattern: &[char], root: &str) -> bool {
    let literal = pattern.iter().take_while(|c| !matches!(c, '*' | '%'));
    literal.zip(root.chars()).all(|(wanted, actual)| *wanted == actual)
}

/// The attribute of a mailbox that exists only as a subscription (RFC 9051 §7.3.1).
const NON_EXISTENT: &str = "\\NonExistent";

fn write_list<W: ResponseStream>(
    attributes: &[&str],
    name: &str,
    child_subscribed: bool,
    out: &mut ResponseOutput<W>,
) {
    out.writer.text("* LIST (").text(attributes.join(" ")).text(") \"/\" ");
    out.writer.mailbox(name);
    if child_subscribed {
        out.writer.text(" (\"CHILDINFO\" (\"SUBSCRIBED\"))");
    }
    out.writer.text("\r\n");
}

impl<P: SessionBackend> ImapSession<P> {
    /// Returns the user's folders, the remaining subscriptions of deleted folders, and shared
    /// folders. Without `with_counters`, the counters may include hidden messages.
    async fn list_folders(
        &self,
        patterns: &[Vec<char>],
        with_counters: bool,
    ) -> Result<(Vec<Folder>, ListingGaps), CommandError> {
        let mut folders = self.client(self.own_mailbox()?).folders().await?;
        let is_wanted = |root: &str| patterns.iter().any(|one| may_match_below(one, root));
        let gaps = self.add_shared_folders(&mut folders, is_wanted, with_counters).await;
        Ok((folders, gaps))
    }

    fn decode_pattern(&self, raw_pattern: &str) -> Result<String, CommandError> {
        if self.enabled.utf8 || !raw_pattern.is_ascii() {
            return Ok(raw_pattern.to_owned());
        }
        Ok(crate::codec::utf7::decode(raw_pattern).unwrap_or_else(|| raw_pattern.to_owned()))
    }

    pub(super) async fn list<W: ResponseStream>(
        &mut self,
        list: ListArgs,
        out: &mut ResponseOutput<W>,
    ) -> Result<OkResponse, CommandError> {
        if list.patterns.iter().all(String::is_empty) {
            out.writer.untagged("LIST (\\Noselect) \"/\" \"\"");
            return Ok(OkResponse::ok());
        }
        let reference = self.decode_pattern(&list.reference)?;
        let mut patterns = Vec::new();
        for raw_pattern in &list.patterns {
            patterns.push(pattern(&reference, &self.decode_pattern(raw_pattern)?));
        }
        let (folders, gaps) = self.list_folders(&patterns, list.return_status.is_some()).await?;
        check_list_cost(&patterns, &folders)?;
        let existing = folders.iter().filter(|folder| folder.is_present());
        let with_children = ancestor_names(existing.map(|folder| folder.name.as_str()));
        let subscribed = folders.iter().filter(|folder| folder.subscribed);
        let mut with_subscribed_children = HashSet::new();
        if list.recursive_match {
            with_subscribed_children =
                ancestor_names(subscribed.map(|folder| folder.name.as_str()));
        }
        let matches_any = |name: &str| patterns.iter().any(|pattern| matches(pattern, name));
        for folder in folders.iter().filter(|folder| matches_any(&folder.name)) {
            let special = SPECIAL_USES
                .iter()
                .find(|(purpose, _)| folder.is_present() && *purpose == folder.purpose);
            let child_subscribed = with_subscribed_children.remove(folder.name.as_str());
            let is_selected = match list.only_subscribed {
                true => folder.subscribed || child_subscribed,
                false => folder.is_present() || folder.id == PLACEHOLDER_FOLDER_ID,
            };
            if !is_selected || list.only_special_use && special.is_none() {
                continue;
            }
            let mut attributes =
                match (folder.is_present(), with_children.contains(folder.name.as_str())) {
                    (true, true) => vec!["\\HasChildren"],
                    (true, false) => vec!["\\HasNoChildren"],
                    (false, _) if folder.id == PLACEHOLDER_FOLDER_ID => {
                        vec!["\\Noselect", "\\HasChildren"]
                    }
                    (false, _) => vec![NON_EXISTENT],
                };
            attributes.extend(special.map(|(_, attribute)| *attribute));
            if list.return_subscribed && folder.subscribed {
                attributes.push("\\Subscribed");
            }
            write_list(&attributes, &folder.name, child_subscribed, out);
            // RFC 5819 §2 allows omitting a status that cannot be looked up.
            let has_status = folder.is_present() && !gaps.cached.contains(&folder.name);
            if let Some(items) = list.return_status.as_ref().filter(|_| has_status) {
                self.write_status(folder, items, out);
            }
            out.flush_if_full().await?;
        }
        // List the names that appear only because they have subscribed descendants (RFC 5258 §3.5).
        let known: HashSet<&str> = folders.iter().map(|folder| folder.name.as_str()).collect();
        let mut missing: Vec<_> = with_subscribed_children.difference(&known).copied().collect();
        missing.sort_unstable();
        for name in missing.into_iter().filter(|name| matches_any(name)) {
            write_list(&[NON_EXISTENT], name, true, out);
        }
        gaps.check_complete()?;
        Ok(OkResponse::ok())
    }

    pub(super) async fn lsub<W: ResponseStream>(
        &mut self,
        reference: &str,
        raw_pattern: &str,
        out: &mut ResponseOutput<W>,
    ) -> Result<OkResponse, CommandError> {
        let pattern = pattern(&self.decode_pattern(reference)?, &self.decode_pattern(raw_pattern)?);
        let (mut folders, gaps) = self.list_folders(std::slice::from_ref(&pattern), false).await?;
        folders.retain(|folder| folder.subscribed);
        check_list_cost(std::slice::from_ref(&pattern), &folders)?;
        // If a subscribed folder does not match the pattern but an unsubscribed ancestor does, as
        // happens with `%`, the ancestor is listed with \Noselect (RFC 3501 §6.3.9).
        let own: HashSet<&str> = folders.iter().map(|folder| folder.name.as_str()).collect();
        let hidden = folders.iter().map(|folder| folder.name.as_str());
        let mut parent_names: Vec<&str> =
            ancestor_names(hidden.filter(|name| !matches(&pattern, name)))
                .into_iter()
                .filter(|name| !own.contains(name) && matches(&pattern, name))
                .collect();
        parent_names.sort_unstable();
        let names = parent_names.iter().map(|name| ("\\Noselect", *name));
        let own = folders.iter().filter(|folder| matches(&pattern, &folder.name)).map(|folder| {
            // A deleted folder also gets \Noselect, because older clients do not understand
            // \NonExistent.
            let attributes = if folder.is_present() { "" } else { "\\NonExistent \\Noselect" };
            (attributes, folder.name.as_str())
        });
        for (attribute, name) in names.chain(own) {
            out.writer.text("* LSUB (").text(attribute).text(") \"/\" ");
            out.writer.mailbox(name);
            out.writer.text("\r\n");
            out.flush_if_full().await?;
        }
        gaps.check_complete()?;
        Ok(OkResponse::ok())
    }
}

#[cfg(test)]
mod tests {
    use super::{matches, may_match_below, pattern};

    #[test]
    fn shared_mailbox_is_read_only_for_patterns_that_can_reach_it() {
        for (text, expected) in [
            ("*", true),
            ("%", true),
            ("Shared", true),
            ("Sh%/bob/*", true),
            ("Shared/anna/INBOX", true),
            ("INBOX", false),
            ("Sent/*", false),
            ("Shared/bob/%", false),
        ] {
            assert_eq!(may_match_below(&pattern("", text), "Shared/anna/"), expected, "{text}");
        }
    }

    #[test]
    fn wildcards_rfc9051_section_6_3_9() {
        for (reference, p, name, expected) in [
            ("", "*", "a/b/c", true),
            ("", "%", "a", true),
            ("", "%", "a/b", false),
            ("", "a/%", "a/b", true),
            ("", "a/%", "a/b/c", false),
            ("a/", "%", "a/b", true),
            ("", "*b*", "a/b/c", true),
            ("", "inbox", "INBOX", true),
            ("", "Inbox/%", "INBOX/x", true),
            ("", "inboxes", "INBOXes", false),
            ("", "a%c", "abc", true),
            ("", "", "a", false),
            ("", "\u{fc}*", "\u{fc}x", true),
            ("", "New/", "New", true),
            ("New/", "/%/", "New/a", true),
            ("/", "New//a", "New/a", true),
        ] {
            assert_eq!(
                matches(&pattern(reference, p), name),
                expected,
                "{reference:?} {p:?} {name:?}"
            );
        }
    }

    #[test]
    fn pattern_with_many_wildcards_matches_quickly() {
        let started = cpu_time::ThreadTime::now();
        let p = pattern("", &format!("{}b", "*a".repeat(2_000)));
        assert!(!matches(&p, &"a".repeat(1_000)));
        assert!(started.elapsed().as_secs() < 2, "{:?}", started.elapsed());
    }
}
