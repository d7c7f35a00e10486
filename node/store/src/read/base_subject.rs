//! Extracts the base subject (RFC 5256 §2.1) in time proportional to the length of the subject.

/// Returns the base subject of a folded subject, and whether the message is a reply or forward.
pub(super) fn base(subject: &str) -> (&str, bool) {
    let (mut rest, mut is_reply) = (subject, false);
    loop {
        // Step 2: remove trailing white space and `(fwd)`.
        rest = rest.trim_end();
        while let Some(before) = rest.strip_suffix("(fwd)") {
            (rest, is_reply) = (before.trim_end(), true);
        }
        // Steps 3 to 5: remove leading reply and forward prefixes, and blobs such as `[list]`.
        while let Some(tail) = strip_leader(rest) {
            (rest, is_reply) = (tail, true);
        }
        rest = strip_blobs(rest);
        // Step 6: unwrap `[fwd: …]` and start again.
        match rest.strip_prefix("[fwd:").and_then(|inner| inner.strip_suffix(']')) {
            Some(inner) => (rest, is_reply) = (inner, true),
            None => return (rest, is_reply),
        }
    }
}

/// Returns the text after a leader such as `[list] re[2]:`.
fn strip_leader(text: &str) -> Option<&str> {
    let mut rest = text.trim_start();
    while let Some(tail) = strip_blob(rest) {
        rest = tail;
    }
    let rest = ["re", "fwd", "fw"].iter().find_map(|word| rest.strip_prefix(word))?.trim_start();
    strip_blob(rest).unwrap_or(rest).strip_prefix(':')
}

/// Strips leading blobs such as `[list]`, unless nothing would remain.
fn strip_blobs(text: &str) -> &str {
    let mut rest = text.trim_start();
    while let Some(tail) = strip_blob(rest).filter(|tail| !tail.is_empty()) {
        rest = tail;
    }
    rest
}

/// Returns the text after a leading `[…]` and spaces.
fn strip_blob(text: &str) -> Option<&str> {
    let inner = text.strip_prefix('[')?;
    let end = inner.find(['[', ']'])?;
    Some(inner.get(end..)?.strip_prefix(']')?.trim_start())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::read::fold::fold;

    #[test]
    fn base_subjects() {
        for (subject, expected, is_reply) in [
            ("Quarter", "quarter", false),
            ("Re: Quarter", "quarter", true),
            ("RE: re: FW:  Quarter (fwd) (fwd) ", "quarter", true),
            ("Re[2]: Quarter", "quarter", true),
            ("Re [2] : Quarter", "quarter", true),
            ("[list] Re: [other] Quarter", "quarter", true),
            ("[list] Quarter", "quarter", false),
            ("[list]", "[list]", false),
            ("[a][b]", "[b]", false),
            ("[Fwd: Re: Quarter]", "quarter", true),
            ("Fwd: [Fwd: Quarter (fwd)]", "quarter", true),
            ("Re", "re", false),
            ("Re:", "", true),
            ("Regards", "regards", false),
            ("Forward: x", "forward: x", false),
            ("[open Re: x", "[open re: x", false),
            ("", "", false),
        ] {
            assert_eq!(base(&fold(subject)), (expected, is_reply), "{subject}");
        }
    }

    #[test]
    fn base_subject_takes_linear_time() {
        let started = cpu_time::ThreadTime::now();
        for piece in ["[a]", "[", "re:", "[fwd:", "(fwd)", "[a]re:", "re ", "fwd: [fwd: "] {
            base(&piece.repeat(64 * 1024 / piece.len()));
            base(&format!("{}x{}", "[fwd:".repeat(10_000), "]".repeat(10_000)));
        }
        assert!(started.elapsed().as_secs() < 10, "{:?}", started.elapsed());
    }
}
