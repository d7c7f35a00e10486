//! Rewrites a script so that the `sieve-rs` crate runs it as the RFCs specify. The rewritten script
//! is only compiled, never stored. Each function names the deviation that it corrects.
//!
//! The crate forgets an explicit `keep` when another action follows, drops a `redirect` that it
//! cannot perform without an error, and builds malformed replies. These three commands therefore
//! become [`Request`]s, which [`super::execution`] carries out. A request is written as
//! `fileinto :mailboxid "<request>" "<value>"`. The script's own `:mailboxid` arguments are removed,
//! so neither a script nor the text of a message can forge one.

use std::{collections::BTreeSet, fmt::Write};

use crate::rules::sieve_syntax::{Argument, Call, Item, Syntax};

/// The extensions that rewritten commands and tests use.
const PRELUDE: &str =
    r#"require ["fileinto", "copy", "mailbox", "mailboxid", "imap4flags", "variables"];"#;
/// Maximum size of a rewritten script, in bytes.
pub(super) const MAX_SIZE: usize = 2 << 20;
/// A reference to a variable that cannot be set and therefore expands to nothing.
const EMPTY: &str = "${-}";
/// A backslash written as an encoded character, so that it does not escape the next character.
const BACKSLASH: &str = "${hex:5c}";
/// A header field that no message has, because the server removes fields with this prefix.
const ABSENT_FIELD: &str = "X-Posthouse-Absent";
/// Maximum number of variables. The crate skips a script that has more without an error.
const MAX_VARIABLES: usize = 256;
const SECONDS_PER_DAY: u64 = 24 * 3600;

/// A command, or an argument of the `vacation` command that follows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Request {
    Keep,
    Redirect,
    Vacation,
    Seconds,
    Subject,
    From,
    Address,
    Mime,
    Handle,
    Fcc,
}

impl Request {
    const ALL: [Self; 10] = [
        Self::Keep,
        Self::Redirect,
        Self::Vacation,
        Self::Seconds,
        Self::Subject,
        Self::From,
        Self::Address,
        Self::Mime,
        Self::Handle,
        Self::Fcc,
    ];

    fn id(self) -> String {
        format!("{self:?}")
    }

    pub(super) fn from_id(id: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|request| request.id() == id)
    }
}

/// Returns the script with all its commands, so that the compiler can validate them.
pub(super) fn for_validation(syntax: &Syntax) -> Result<String, String> {
    // The crate ignores a final identifier unless white space follows it.
    Ok(Writer::new(syntax, "").write_script(|writer, call| writer.call(&call))? + " ")
}

/// Returns the script in the form in which it runs.
pub(super) fn for_execution(syntax: &Syntax) -> Result<String, String> {
    let prelude = PRELUDE.to_owned() + &declare_variables(syntax)?;
    Writer::new(syntax, &prelude).write_script(Writer::corrected_call)
}

pub(super) fn has_local_date(call: &Call) -> bool {
    matches!(call.name.as_str(), "date" | "currentdate")
        && !call.has_tag("zone")
        && !call.has_tag("originalzone")
}

/// Gives the date tests the local time zone (RFC 5260 §4.1).
pub(super) fn with_zone(syntax: &Syntax, utc_offset: i32) -> Syntax {
    let (sign, minutes) = (if utc_offset < 0 { '-' } else { '+' }, utc_offset.abs() / 60);
    let zone = format!("{sign}{:02}{:02}", minutes / 60, minutes % 60);
    let mut syntax = syntax.clone();
    for item in &mut syntax.items {
        if let Item::Call(call) = item
            && has_local_date(call)
        {
            call.arguments.splice(..0, [tag("zone"), string(&zone)]);
        }
    }
    syntax
}

/// Returns commands that set all variables of the script at its top level. The crate limits a
/// variable to the block that first sets it, unlike RFC 5229 §3.
fn declare_variables(syntax: &Syntax) -> Result<String, String> {
    let (mut names, mut globals) = (BTreeSet::new(), BTreeSet::new());
    for call in syntax.calls() {
        let (set, position) = match call.name.as_str() {
            "set" | "setflag" | "addflag" | "removeflag" | "hasflag" => (&mut names, 1),
            "extracttext" => (&mut names, 0),
            "global" => (&mut globals, 0),
            _ => continue,
        };
        set.extend(call.positional(position).iter().map(|name| name.to_lowercase()));
    }
    // A name with a dot is in a namespace, and is visible everywhere.
    names.retain(|name| !name.contains(['.', '{']) && !globals.contains(name));
    if names.len() > MAX_VARIABLES {
        return Err(format!("a script may have at most {MAX_VARIABLES} variables"));
    }
    Ok(names.iter().map(|name| format!(" set {} \"\";", quote(name))).collect())
}

fn tag(name: &str) -> Argument {
    Argument::Tag(name.to_owned())
}

fn string(value: &str) -> Argument {
    Argument::Strings(vec![value.to_owned()])
}

struct Writer<'a> {
    syntax: &'a Syntax,
    out: String,
    line: usize,
}

impl<'a> Writer<'a> {
    fn new(syntax: &'a Syntax, prelude: &str) -> Self {
        Self { syntax, out: prelude.to_owned(), line: 1 }
    }

    /// Writes each item on its original line, so that the compiler's errors name that line.
    fn write_script(mut self, write_call: impl Fn(&mut Self, Call)) -> Result<String, String> {
        let syntax = self.syntax;
        for item in &syntax.items {
            let (Item::Call(Call { line, .. }) | Item::Symbol { line, .. }) = item;
            self.out += &"\n".repeat(line.saturating_sub(self.line));
            self.line = self.line.max(*line);
            match item {
                Item::Call(call) => write_call(&mut self, make_acceptable(syntax, call.clone())),
                Item::Symbol { symbol, .. } => self.out.push(*symbol),
            }
            if self.out.len() > MAX_SIZE {
                return Err(format!("line {line}: the script is too complex"));
            }
        }
        Ok(self.out)
    }

    /// Writes a call. The crate needs a space before each tag, unlike RFC 5228 §8.1.
    fn call(&mut self, call: &Call) {
        self.out.extend([" ", call.name.as_str()]);
        call.arguments.iter().for_each(|argument| self.argument(argument));
    }

    fn argument(&mut self, argument: &Argument) {
        let _ = match argument {
            Argument::Tag(name) => write!(self.out, " :{name}"),
            Argument::Number(number) => write!(self.out, " {number}"),
            Argument::Strings(strings) => {
                self.line += strings.iter().map(|one| one.matches('\n').count()).sum::<usize>();
                let all: Vec<_> =
                    strings.iter().map(|one| quote(&protect(self.syntax, one))).collect();
                match all.as_slice() {
                    [one] => write!(self.out, " {one}"),
                    all => write!(self.out, " [{}]", all.join(",")),
                }
            }
        };
    }

    fn corrected_call(&mut self, mut call: Call) {
        call.remove_tagged("mailboxid");
        if call.has_tag("regex") {
            add_regex_options(&mut call);
        }
        let value = call.positional(0).first().cloned().unwrap_or_default();
        match call.name.as_str() {
            "keep" => self.request(Request::Keep, &call.arguments, ""),
            "redirect" => {
                let copy = call.has_tag("copy").then(|| tag("copy"));
                self.request(Request::Redirect, copy.as_slice(), &value);
            }
            "vacation" => self.vacation(&call, &value),
            "mailboxidexists" => self.out += " false",
            "header" if is_numeric_comparison(&call) => self.numeric_header_test(&call),
            "string" | "environment" if call.positional(0).len() > 1 => self.one_test_per_key(call),
            _ => self.call(&call),
        }
    }

    fn request(&mut self, request: Request, options: &[Argument], value: &str) {
        self.out += " fileinto :mailboxid";
        self.argument(&string(&request.id()));
        options.iter().for_each(|option| self.argument(option));
        self.argument(&string(value));
    }

    fn vacation(&mut self, call: &Call, reason: &str) {
        let seconds = match (call.tagged("days"), call.tagged("seconds")) {
            (Some(&Argument::Number(days)), _) => Some(days.max(1).saturating_mul(SECONDS_PER_DAY)),
            (_, Some(&Argument::Number(seconds))) => Some(seconds),
            _ => None,
        };
        let seconds = seconds.map(|seconds| seconds.to_string());
        let (subject, from) = (call.tagged_string("subject"), call.tagged_string("from"));
        let mime = call.has_tag("mime").then_some("");
        // The default handle derives from the unexpanded arguments (RFC 5230 §4.2).
        let arguments = [subject, from, mime, Some(reason)];
        let arguments = serde_json::to_vec(&arguments).unwrap_or_default();
        let default_handle = blake3::hash(&arguments).to_hex();
        let values = [
            (Request::Seconds, seconds.as_deref()),
            (Request::Subject, subject),
            (Request::From, from),
            (Request::Mime, mime),
            (Request::Handle, call.tagged_string("handle").or(Some(default_handle.as_str()))),
        ];
        let addresses = call.tagged("addresses").map(Argument::strings).unwrap_or_default();
        let addresses = addresses.iter().map(|address| (Request::Address, Some(address.as_str())));
        for (request, value) in values.into_iter().chain(addresses) {
            if let Some(value) = value {
                self.request(request, &[tag("copy")], value);
                self.out.push(';');
            }
        }
        if let Some(folder) = call.tagged_string("fcc") {
            self.request(Request::Fcc, &fcc_options(call), folder);
            self.out.push(';');
        }
        self.request(Request::Vacation, &[tag("copy")], reason);
    }

    /// The crate reads a value such as `3 (Normal)` as 0, unlike RFC 4790 §9.1. The test becomes a
    /// query whose "ids" are the relation, the field names and the keys.
    fn numeric_header_test(&mut self, call: &Call) {
        let relation = call.tagged_string("value").unwrap_or("eq").to_owned();
        let query = [vec![relation, call.positional(1).join(" ")], call.positional(0).to_vec()];
        self.out += " mailboxidexists";
        self.argument(&Argument::Strings(query.concat()));
    }

    /// In `string` and `environment`, the crate returns only the result for the last key.
    fn one_test_per_key(&mut self, mut call: Call) {
        let Some(Argument::Strings(keys)) = call.arguments.pop() else { return };
        self.out += " anyof (";
        for key in keys {
            if self.out.len() > MAX_SIZE {
                return;
            }
            self.call(&call);
            self.argument(&string(&key));
            self.out.push(',');
        }
        self.out += " false)";
    }
}

/// Corrects what the crate would refuse to compile although it is valid.
fn make_acceptable(syntax: &Syntax, mut call: Call) -> Call {
    let position = match call.name.as_str() {
        "require" | "exists" => 0,
        "header" | "address" => 1,
        "date" => 2,
        "string" => {
            move_match_type_after_source(&mut call);
            return call;
        }
        _ => return call,
    };
    let is_require = call.name == "require";
    let Some(names) = call.positional_mut(position) else { return call };
    if is_require {
        // RFC 6131 §2 implies the first. The crate demands the second for `:mailboxid`.
        for (name, implied) in [("vacation-seconds", "vacation"), ("mailboxid", "mailbox")] {
            if names.iter().any(|one| one == name) {
                names.push(implied.to_owned());
            }
        }
        return call;
    }
    // An invalid field name matches nothing and is not an error (RFC 5228 §2.4.2.2).
    for name in names.iter_mut().filter(|name| syntax.is_constant(name)) {
        if name.is_empty() || name.contains(|c: char| !c.is_ascii_graphic() || c == ':') {
            ABSENT_FIELD.clone_into(name);
        }
    }
    call
}

/// The crate ignores the comparator of `:regex`, and its `.` does not match a line break as the
/// POSIX one does.
fn add_regex_options(call: &mut Call) {
    let is_octet = call.tagged_string("comparator") == Some("i;octet");
    for pattern in call.positional_mut(0).into_iter().flatten() {
        pattern.insert_str(0, if is_octet { "(?s)" } else { "(?is)" });
    }
}

/// Once the crate has read `:matches` or `:regex`, it no longer resolves `${1}` to the result of an
/// earlier test. It also accepts these tags between the source and the keys.
fn move_match_type_after_source(call: &mut Call) {
    let capturing = [tag("matches"), tag("regex")];
    if let Some((_, arguments)) = call.arguments.split_last_mut()
        && let Some(at) = arguments.iter().position(|one| capturing.contains(one))
    {
        arguments[at..].rotate_left(1);
    }
}

fn is_numeric_comparison(call: &Call) -> bool {
    let other_forms = ["count", "contains", "matches", "regex", "index", "mime"];
    call.tagged_string("comparator") == Some("i;ascii-numeric")
        && !other_forms.iter().any(|name| call.has_tag(name))
}

/// Returns the options of `vacation :fcc` as options of `fileinto`. The copy does not inherit the
/// flags that the script has set for the incoming message.
fn fcc_options(call: &Call) -> Vec<Argument> {
    let flags = call.tagged("flags").cloned().unwrap_or_else(|| string(""));
    let mut options = vec![tag("copy"), tag("flags"), flags];
    options.extend(call.has_tag("create").then(|| tag("create")));
    if let Some(attribute) = call.tagged("specialuse") {
        options.extend([tag("specialuse"), attribute.clone()]);
    }
    options
}

/// Makes each `${` literal unless the script requires the extension that it belongs to. The crate
/// expands it regardless, unlike RFC 5229 §3 and RFC 5228 §2.4.2.4.
fn protect(syntax: &Syntax, value: &str) -> String {
    let mut pieces = value.split("${");
    let mut out = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        out.extend(["$", if syntax.expands(piece) { "" } else { EMPTY }, "{", piece]);
    }
    out
}

/// Quotes a value. The crate lets the second backslash of `\\` escape the next character. A
/// backslash is encoded only where necessary, because the crate rejects encoded characters in
/// arguments that must be constant.
fn quote(value: &str) -> String {
    let mut out = String::from('"');
    let mut chars = value.chars().peekable();
    while let Some(c) = chars.next() {
        match (c, chars.peek()) {
            ('\\', None | Some('\\' | '"' | 'n' | 'r' | 't')) => out += BACKSLASH,
            ('\\' | '"', _) => out.extend(['\\', c]),
            _ => out.push(c),
        }
    }
    out + "\""
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rewriting_keeps_each_command_on_its_line() {
        let seed =
            b"require \"reject\"; /* a\n */ # b\r\nif header:is [\"c\",\n\"d\"] \"${d}\\\\\" {\n\
            reject text:\r\ne\r\n.\r\n;\nif size :over 1K { stop; } }";
        let lines = |syntax: &Syntax| -> Vec<(usize, String)> {
            syntax.calls().map(|call| (call.line, call.name.clone())).collect()
        };
        let mut parsed = 0;
        for script in crate::fuzz::mutated(seed, 1_000) {
            let script = String::from_utf8_lossy(&script);
            crate::fuzz::sieve_script(&script);
            let Ok(syntax) = Syntax::parse(&script) else { continue };
            let rewritten = Syntax::parse(&for_validation(&syntax).unwrap()).unwrap();
            assert_eq!(lines(&rewritten), lines(&syntax), "{script}");
            parsed += 1;
        }
        assert!(parsed > 20, "{parsed}");
    }

    #[test]
    fn growth_is_bounded() {
        let (source, keys) = ("x".repeat(30_000), "\"\",".repeat(10_000));
        let syntax = Syntax::parse(&format!("if string \"{source}\" [{keys}] {{}}")).unwrap();
        assert_eq!(for_execution(&syntax), Err("line 1: the script is too complex".to_owned()));
    }
}
