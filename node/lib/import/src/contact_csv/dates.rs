//! Parses the dates of a contact table, which Outlook writes in the regional format of Windows.

/// The order of the day and the month in dates such as `5/9/1980`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DateOrder {
    DayFirst,
    MonthFirst,
}

/// Returns the three numbers of a date. A time that follows it is ignored.
fn numbers(text: &str) -> Option<[u16; 3]> {
    let mut pieces = text.split(['/', '.', '-', ' ', 'T']).filter(|piece| !piece.is_empty());
    let mut next = || pieces.next()?.parse().ok();
    let year = if text.starts_with("--") { 0 } else { next()? };
    Some([year, next()?, next()?])
}

impl DateOrder {
    /// Returns the order that one of the dates proves by a day greater than 12.
    pub(super) fn detect<'d>(dates: impl Iterator<Item = &'d str>) -> Option<Self> {
        dates.filter(|text| !text.contains('.')).find_map(|text| match numbers(text)? {
            [13..=31, _, 1000..=9999] => Some(Self::DayFirst),
            [_, 13..=31, 1000..=9999] => Some(Self::MonthFirst),
            _ => None,
        })
    }
}

/// Returns whether the meaning of a date depends on the order.
pub(super) fn is_ambiguous(text: &str) -> bool {
    parse(text, DateOrder::DayFirst) != parse(text, DateOrder::MonthFirst)
}

/// Returns a date in the notation of vCard 3. A missing year becomes 1604, as in Apple's cards.
pub(super) fn parse(text: &str, order: DateOrder) -> Option<String> {
    let is_day_first = order == DateOrder::DayFirst || text.contains('.');
    let (year, month, day) = match numbers(text)? {
        [0, month, day] => (1604, month, day),
        [year @ 1000..=9999, month, day] => (year, month, day),
        [day, month, year @ 1000..=9999] if is_day_first => (year, month, day),
        [month, day, year @ 1000..=9999] => (year, month, day),
        _ => return None,
    };
    let is_valid = (1..=12).contains(&month) && (1..=31).contains(&day);
    is_valid.then(|| format!("{year}-{month:02}-{day:02}"))
}
