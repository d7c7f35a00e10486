//! Interprets the cells of a user table that give the kind, state, quotas and forwarding of an
//! account.

use posthouse_api_types::RowKind;
use posthouse_import::accounts::Forwarding;

use super::{columns::SettingColumn, member_columns::parse_flag};

/// The prefixes of the size units. Each is 1024 times the one before.
const UNIT_PREFIXES: [&str; 5] = ["", "k", "m", "g", "t"];
const UNLIMITED: [&str; 5] = ["0", "unlimited", "none", "unbegrenzt", "illimité"];
/// Yes and no, and the truth values of spreadsheets, in the further languages of the column titles.
const YES: &str = "oui vrai sí si verdadero sì vero waar tak prawda ano pravda да истина";
const NO: &str = "non faux falso nee onwaar nie fałsz ne nepravda нет ложь";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct RowSettings {
    pub(super) kind: RowKind,
    pub(super) is_disabled: bool,
    pub(super) quota_bytes: Option<u64>,
    pub(super) quota_items: Option<u64>,
    pub(super) forwarding: Forwarding,
}

impl Default for RowSettings {
    fn default() -> Self {
        Self {
            kind: RowKind::User,
            is_disabled: false,
            quota_bytes: None,
            quota_items: None,
            forwarding: Forwarding::default(),
        }
    }
}

/// The reason why a cell is not understood. The message follows the quoted cell.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum CellError {
    #[error("is unknown: use yes or no")]
    State,
    #[error("is not a user, a shared mailbox, a room or equipment: remove the line")]
    Kind,
    #[error("is unknown: use Active or Suspended")]
    Status,
    #[error("is not a plain size such as 2048 MB or 1.5 GB, so the quota is not set")]
    Size,
    #[error("is not a whole number, so the item limit is not set")]
    Count,
    #[error("is not a list of email addresses, so forwarding is not set")]
    Targets,
    #[error("is neither yes nor no, so forwarded mail is kept")]
    KeepCopy,
}

impl CellError {
    /// Returns whether the account must not be created, because a guess could let somebody sign in.
    pub(super) fn rejects_row(&self) -> bool {
        matches!(self, Self::State | Self::Status | Self::Kind)
    }
}

impl RowSettings {
    /// Applies a cell that is not empty.
    pub(super) fn read(
        &mut self,
        column: SettingColumn,
        title: &str,
        cell: &str,
    ) -> Result<(), CellError> {
        let cell = cell.to_lowercase();
        match column {
            SettingColumn::Enabled => {
                let is_enabled = flag(&cell).or_else(|| is_active(&cell));
                self.is_disabled |= !is_enabled.ok_or(CellError::State)?;
            }
            SettingColumn::Disabled => {
                self.is_disabled |= flag(&cell).ok_or(CellError::State)?;
            }
            SettingColumn::Status => {
                self.is_disabled |= !is_active(&cell).ok_or(CellError::Status)?
            }
            SettingColumn::Kind => self.kind = kind(&cell).ok_or(CellError::Kind)?,
            SettingColumn::Quota => {
                self.quota_bytes = Some(size(&cell, title).ok_or(CellError::Size)?)
            }
            SettingColumn::ItemLimit => {
                self.quota_items = Some(count(&cell).ok_or(CellError::Count)?)
            }
            SettingColumn::ForwardTo => {
                self.forwarding.targets.extend(targets(&cell).ok_or(CellError::Targets)?);
            }
            SettingColumn::KeepCopy => {
                self.forwarding.skips_mailbox = !flag(&cell).ok_or(CellError::KeepCopy)?;
            }
        }
        Ok(())
    }
}

fn flag(word: &str) -> Option<bool> {
    let is_among = |words: &str| words.split(' ').any(|known| known == word);
    parse_flag(word)
        .or_else(|| is_among(YES).then_some(true))
        .or_else(|| is_among(NO).then_some(false))
}

fn is_active(word: &str) -> Option<bool> {
    match word {
        "active" | "enabled" | "aktiv" | "aktiviert" | "actif" | "activé" => Some(true),
        "suspended" | "archived" | "disabled" | "inactive" | "blocked" | "locked" | "closed"
        | "terminated" | "expired" | "deleted" | "inaktiv" | "deaktiviert" | "gesperrt"
        | "inactif" | "désactivé" => Some(false),
        _ => None,
    }
}

/// Reads a value of `RecipientTypeDetails`. A hybrid deployment adds `Remote` or `Linked` to it.
fn kind(word: &str) -> Option<RowKind> {
    match word.replace(' ', "").trim_start_matches("remote").trim_start_matches("linked") {
        "usermailbox" | "mailbox" | "legacymailbox" | "user" => Some(RowKind::User),
        "sharedmailbox" => Some(RowKind::SharedMailbox),
        "roommailbox" => Some(RowKind::Room),
        "equipmentmailbox" => Some(RowKind::Equipment),
        _ => None,
    }
}

fn targets(cell: &str) -> Option<Vec<String>> {
    if flag(cell) == Some(false) {
        return Some(Vec::new());
    }
    let words = cell.split(|c: char| c.is_whitespace() || [',', ';', '|'].contains(&c));
    let words = words.filter(|word| !word.is_empty()).map(|word| word.trim_start_matches("smtp:"));
    words.map(|word| word.contains('@').then(|| word.to_owned())).collect()
}

/// Parses a whole number whose digits may be grouped in threes.
fn count(text: &str) -> Option<u64> {
    if UNLIMITED.contains(&text) {
        return Some(0);
    }
    let whole = [".0", ",0", ".00", ",00"].iter().find_map(|zeros| text.strip_suffix(zeros));
    let mut groups = whole.unwrap_or(text).split(['.', ',', '\'', '’', ' ', '\u{a0}', '\u{202f}']);
    let first = groups.next()?;
    let rest: Option<String> = groups.map(|group| (group.len() == 3).then_some(group)).collect();
    format!("{first}{}", rest?).parse().ok()
}

fn unit_bytes(unit: &str) -> Option<u64> {
    let prefix =
        ["bytes", "ib", "b", "o"].iter().find_map(|end| unit.strip_suffix(end)).unwrap_or(unit);
    let power = UNIT_PREFIXES.iter().position(|known| *known == prefix && !unit.is_empty())?;
    Some(1 << (10 * power))
}

/// Parses a size whose unit is in the cell, or in the title as in `DiskSizeLimit (kB)`.
fn size(cell: &str, title: &str) -> Option<u64> {
    if UNLIMITED.contains(&cell) {
        return Some(0);
    }
    // Exchange prints the exact size after the rounded one: `1.5 GB (1,610,612,736 bytes)`.
    let exact = cell.strip_suffix(" bytes)").and_then(|rest| rest.split_once('('));
    if let Some((_, bytes)) = exact {
        return count(bytes);
    }
    let (number, unit) = cell.split_at(cell.find(char::is_alphabetic).unwrap_or(cell.len()));
    let title = title.to_lowercase();
    let unit = if unit.is_empty() {
        title.split(['(', '[', ')', ']', '（', '［', '）', '］']).nth(1)?
    } else {
        unit
    };
    let unit = unit_bytes(unit.trim())?;
    match number.trim().rsplit_once(['.', ',']) {
        Some((whole, fraction)) if fraction.len() < 3 => {
            let hundredths: u64 = format!("{}{fraction:0<2}", count(whole)?).parse().ok()?;
            Some(hundredths.checked_mul(unit)? / 100)
        }
        // `1.500 GB` can be one and a half or fifteen hundred.
        Some((whole, _)) if unit > 1024 && !whole.contains(['.', ',']) => None,
        _ => count(number.trim())?.checked_mul(unit),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn states_are_read_in_the_languages_of_the_titles() {
        for (cell, is_disabled) in
            [("oui", false), ("VRAI", false), ("Sí", false), ("FAUX", true), ("Нет", true)]
        {
            let mut settings = RowSettings::default();
            assert_eq!(settings.read(SettingColumn::Enabled, "Enabled", cell), Ok(()), "{cell}");
            assert_eq!(settings.is_disabled, is_disabled, "{cell}");
        }
    }

    #[test]
    fn sizes_need_a_unit_and_an_unambiguous_number() {
        for (title, cell, expected) in [
            ("DiskSizeLimit (kB)", "2048", Some(2 << 20)),
            ("DiskSizeLimit (kB)", "1,048,576", Some(1 << 30)),
            ("DiskSizeLimit (kB)", "2.048", Some(2 << 20)),
            ("DiskSizeLimit (kB)", "2048.0", Some(2 << 20)),
            ("Quota [MB]", "1 024", Some(1 << 30)),
            ("Quota （MB）", "2", Some(2 << 20)),
            ("Quota [MB]", "2g", Some(2 << 30)),
            ("Quota", "1,5 gb", Some(3 << 29)),
            ("Quota", "1,5 go", Some(3 << 29)),
            ("Quota", "49.5 gb (53,150,220,288 bytes)", Some(53_150_220_288)),
            ("Quota", "unlimited", Some(0)),
            ("Quota", "2048", None),
            ("Quota", "1.500 gb", None),
            ("Quota", "-1 gb", None),
            ("Quota", "gb", None),
            ("Quota", "99999999999 tb", None),
            ("Quota (kB)", "1.05e+06", None),
        ] {
            assert_eq!(size(cell, title), expected, "{title}: {cell}");
        }
    }
}
