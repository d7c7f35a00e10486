//! Prevents spreadsheet programs from evaluating exported text as a formula (CSV injection, CWE-1236).
//!
//! Every CSV export passes its cells through [`escape_formulas`], and the import reverses it with [`unescape_formulas`]. The web UI
//! has the same rule in `escapeFormulas` (`node/web/src/shared/format.ts`).

/// The characters after which a spreadsheet program may start a new cell. Exports separate fields
/// with semicolons, and a program that expects another separator ignores the quotation marks around
/// a field.
const CELL_BREAKS: [char; 4] = [',', '\t', '\r', '\n'];
/// A formula starts with one of these characters. East Asian locales also accept the full-width forms.
const FORMULA_STARTS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];

/// Returns whether the text could start a formula. Leading apostrophes are skipped so that text
/// which only looks escaped is escaped again, which makes escaping reversible.
fn needs_escape(text: &str) -> bool {
    text.trim_start_matches(|c: char| c.is_whitespace() || c == '\'' || c == '"')
        .starts_with(FORMULA_STARTS)
}

/// Inserts an apostrophe wherever a spreadsheet program could read the start of a formula.
pub fn escape_formulas(cell: &str) -> String {
    let pieces = cell.split_inclusive(CELL_BREAKS);
    pieces.flat_map(|piece| [if needs_escape(piece) { "'" } else { "" }, piece]).collect()
}

/// Removes the apostrophes that [`escape_formulas`] inserts. Other apostrophes are kept.
pub fn unescape_formulas(cell: &str) -> String {
    cell.split_inclusive(CELL_BREAKS)
        .map(|piece| piece.strip_prefix('\'').filter(|rest| needs_escape(rest)).unwrap_or(piece))
        .collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn only_formulas_are_escaped() {
        for (text, escaped) in [
            ("=1+1", "'=1+1"),
            ("+49 30 1", "'+49 30 1"),
            ("-1", "'-1"),
            ("@SUM(1,1)", "'@SUM(1,1)"),
            ("\t=1", "\t'=1"),
            ("x,=1\n =2", "x,'=1\n' =2"),
            ("'=1", "''=1"),
            ("'t Hooft, a-b@x.test", "'t Hooft, a-b@x.test"),
        ] {
            assert_eq!(escape_formulas(text), escaped);
        }
    }

    proptest! {
        #[test]
        fn escaping_is_reversible_and_leaves_no_formula(text in "[-=+@＝'\" ,;\t\r\na]{0,12}") {
            let escaped = escape_formulas(&text);
            for cell in escaped.split(CELL_BREAKS) {
                prop_assert!(!cell.trim_start_matches([' ', '"']).starts_with(FORMULA_STARTS));
            }
            prop_assert_eq!(unescape_formulas(&escaped), text);
        }
    }
}
