//! Sanitises the CSS of a message so that it cannot request a URL of the sender's choice.
//!
//! The Content Security Policy of the view blocks other hosts but not this server, so every CSS
//! function is checked here. The check runs on the output, where no comment or escape remains that
//! could hide a function name.

/// The CSS functions that load no resources. The empty name stands for a plain parenthesis.
const ALLOWED_FUNCTIONS: [&str; 44] = [
    "",
    "and",
    "or",
    "not",
    "is",
    "where",
    "has",
    "lang",
    "dir",
    "media",
    "supports",
    "nth-child",
    "nth-of-type",
    "nth-last-child",
    "nth-last-of-type",
    "rgb",
    "rgba",
    "hsl",
    "hsla",
    "oklch",
    "color-mix",
    "light-dark",
    "calc",
    "min",
    "max",
    "clamp",
    "var",
    "minmax",
    "repeat",
    "rect",
    "counter",
    "linear-gradient",
    "radial-gradient",
    "conic-gradient",
    "repeating-linear-gradient",
    "-webkit-linear-gradient",
    "translate",
    "translatex",
    "translatey",
    "rotate",
    "scale",
    "scalex",
    "scaley",
    "cubic-bezier",
];

/// The maximum number of rules that [`scope`] keeps of one style sheet.
const MAX_SCOPED_RULES: usize = 1_000;

/// Transformations that are applied in addition to sanitising.
#[derive(Clone, Copy, Default)]
pub struct CssOptions {
    /// Whether rules for the dark colour scheme apply.
    pub is_dark: bool,
    pub strip_colours: bool,
    /// Whether positioning properties are removed, so that all elements stay in the normal flow.
    pub strip_positioning: bool,
}

/// Sanitises a style sheet or a style attribute. `resolve_image` returns the replacement for a URL,
/// which must consist of characters that need no quoting.
pub fn sanitise(
    css: &str,
    options: CssOptions,
    resolve_image: &mut dyn FnMut(&str) -> Option<String>,
) -> String {
    let plain = strip_external_rules(&normalise(css));
    let (mut out, mut rest) = (String::with_capacity(plain.len()), plain.as_str());
    while let Some((before, after)) = rest.split_once('(') {
        out += before;
        rest = after;
        let name =
            out.trim_end_matches(|c: char| c.is_ascii_alphanumeric() || "-_".contains(c)).len();
        if out[name..].eq_ignore_ascii_case("url") {
            let (url, after) = rest.split_once(')').unwrap_or((rest, ""));
            out.truncate(name);
            out += &resolve_image(url.trim().trim_matches(['"', '\'']))
                .map_or_else(|| "none ".into(), |resolved| format!("url({resolved})"));
            rest = after;
        } else if ALLOWED_FUNCTIONS.iter().any(|known| known.eq_ignore_ascii_case(&out[name..])) {
            out.push('(');
        } else {
            out += " (";
        }
    }
    out += rest;
    out.split_inclusive([';', '{', '}']).map(|piece| filter_declaration(piece, options)).collect()
}

/// Removes comments, `<`, and escapes of characters that could be part of a function name.
fn normalise(css: &str) -> String {
    let css = css.replace("<!--", " ").replace("-->", " ");
    let (mut out, mut rest) = (String::with_capacity(css.len()), css.as_str());
    while let Some(c) = rest.chars().next() {
        rest = &rest[c.len_utf8()..];
        match c {
            '/' if rest.starts_with('*') => {
                rest = rest[1..].split_once("*/").map_or("", |(_, after)| after);
                out.push(' ');
            }
            '\\' if rest.starts_with([':', '/', '.', '%', '[', ']', '#', '!', ',']) => {
                out.extend(["\\", &rest[..1]]);
                rest = &rest[1..];
            }
            '\\' => {
                let digits = rest.bytes().take(6).take_while(u8::is_ascii_hexdigit).count();
                let code = u32::from_str_radix(&rest[..digits], 16).ok().and_then(char::from_u32);
                out.extend(code.filter(|c| !c.is_ascii()));
                rest = &rest[digits..];
            }
            // Removing text can bring `/` and `*` together. The space keeps them from forming the
            // start of a comment.
            '*' if out.ends_with('/') => out.push_str(" *"),
            '<' | '\0' => out.push(' '),
            c => out.push(c),
        }
    }
    out
}

/// Removes `@import` and `@font-face` rules. The Content Security Policy would block them, and the
/// browser would report the violation.
fn strip_external_rules(css: &str) -> String {
    let lower = css.to_ascii_lowercase();
    let (mut out, mut at) = (String::with_capacity(css.len()), 0);
    while let Some(found) = lower[at..].find('@') {
        out += &css[at..at + found];
        at += found;
        let rest = &lower[at..];
        let index_after = |from: usize, end: char| {
            rest[from..].find(end).map_or(rest.len(), |end| from + end + 1)
        };
        let length = match () {
            () if rest.starts_with("@font-face") => index_after(0, '}'),
            () if rest.starts_with("@import") => {
                // The URLs of web fonts contain semicolons, so the rule ends at the first semicolon
                // after the URL.
                let open = rest.find([';', '(', '"', '\'']).unwrap_or(0);
                match rest.as_bytes()[open] {
                    b'(' => index_after(index_after(open, ')'), ';'),
                    quote @ (b'"' | b'\'') => {
                        index_after(index_after(open + 1, char::from(quote)), ';')
                    }
                    b';' => open + 1,
                    _ => rest.len(),
                }
            }
            () => {
                out.push('@');
                at += 1;
                continue;
            }
        };
        // The rule is replaced with a space, so that the text before and after it cannot join to
        // form a new name.
        out.push(' ');
        at += length;
    }
    out + &css[at..]
}

/// Filters one declaration or rule prelude, including its terminating character.
fn filter_declaration(piece: &str, options: CssOptions) -> String {
    let lower = piece.to_ascii_lowercase();
    let (name, value) = lower.split_once(':').unwrap_or_default();
    let is_positioning = options.strip_positioning
        && matches!(name.trim(), "position" | "z-index" | "transform" | "translate");
    // A piece that ends with `{` is normally a selector or an at-rule. A declaration's value can
    // contain braces too, so positioning declarations are excluded here and removed below.
    if piece.ends_with('{') && !is_positioning {
        if !lower.contains("prefers-color-scheme") {
            return piece.to_owned();
        }
        // The web UI's colour scheme applies, not the operating system's.
        let media_query =
            |is_dark| if is_dark == options.is_dark { "min-width:0" } else { "max-width:0" };
        let tight = lower.replace(": ", ":");
        return tight
            .replace("prefers-color-scheme:dark", media_query(true))
            .replace("prefers-color-scheme:light", media_query(false));
    }
    let is_dropped = match name.trim() {
        // The frame that displays the message takes the height of its content, so heights relative
        // to the viewport (`vh`) are removed.
        "height" | "min-height" => value.contains("vh"),
        "color-scheme" => true,
        _ if is_positioning => true,
        name => options.strip_colours && (name == "color" || name.starts_with("background")),
    };
    match is_dropped {
        true if piece.ends_with([';', '}']) => piece[piece.len() - 1..].to_owned(),
        true => String::new(),
        false => piece.to_owned(),
    }
}

/// Restricts a sanitised style sheet to the descendants of the elements with `class`. Only
/// top-level rules with simple selectors are kept, because others could escape from the scope.
pub(super) fn scope(sheet: &str, class: &str) -> String {
    let is_simple = |c: char| c.is_alphanumeric() || " .,#-_>:*".contains(c);
    let (mut out, mut depth) = (String::new(), 0_usize);
    for rule in sheet.split_terminator('}').take(MAX_SCOPED_RULES) {
        let opened = rule.matches('{').count();
        let is_top_level = depth == 0 && opened == 1;
        depth = (depth + opened).saturating_sub(1);
        let Some((selectors, declarations)) = rule.split_once('{') else { continue };
        // A line break could end a string that the previous rule has left open.
        let selectors = selectors.split_whitespace().collect::<Vec<_>>().join(" ");
        if is_top_level && selectors.chars().all(is_simple) {
            out += &format!(":where(.{class}) :is({selectors}){{{declarations}}}");
        }
    }
    out
}

/// Returns whether the CSS sets a text colour or a background.
pub(super) fn has_colours(css: &str) -> bool {
    let names = css.split([';', '{', '}']).filter_map(|piece| piece.split_once(':'));
    names
        .map(|(name, _)| name.trim().to_ascii_lowercase())
        .any(|name| name == "color" || name.starts_with("background"))
}
