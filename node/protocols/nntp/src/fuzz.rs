//! The fuzz target of the command parser and of wildmat.

use crate::codec::{Command, Pattern, Wildmat, parse};

/// Parses a line as a command and as a pattern.
pub fn command(input: &[u8]) {
    if let Ok(command) = parse(input, 2026) {
        assert!(!input.iter().any(|byte| matches!(byte, 0 | b'\r' | b'\n')));
        let is_password = matches!(command, Command::Password(_));
        let padded = parse(&[input, b" "].concat(), 2026);
        let has_room = input.len() < crate::codec::MAX_LINE;
        assert!(
            is_password || !has_room || padded == Ok(command),
            "a trailing space has an effect"
        );
    }
    let text: String = String::from_utf8_lossy(input).chars().take(512).collect();
    if let Some(wildmat) = Wildmat::parse(&text) {
        let is_literal = !text.contains(['[', '\\', ',', '!']);
        assert!(wildmat.matches(&text) || !is_literal, "a pattern does not match its own text");
    }
    let escaped: String = text.chars().flat_map(|c| ['\\', c]).collect();
    assert!(Pattern::parse(&format!("*{escaped}")).is_some_and(|pattern| pattern.matches(&text)));
}
