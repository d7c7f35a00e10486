//! Names for demo users.

const GIVEN_NAMES: &[&str] = &[
    "Anna", "Bruno", "Clara", "David", "Elif", "Farid", "Greta", "Hugo", "Ines", "Jonas", "Karin",
    "Luca", "Mira", "Nadia", "Omar", "Petra", "Quirin", "Rosa", "Samir", "Tessa", "Umut", "Vera",
    "Walter", "Xenia", "Yara", "Zoran",
];

const SURNAMES: &[&str] = &[
    "Adler", "Berger", "Costa", "Dietrich", "Engel", "Fischer", "Graf", "Haas", "Ivanov", "Jansen",
    "Keller", "Lindner", "Meier", "Novak", "Ott", "Peters", "Quast", "Richter", "Schulz", "Tanaka",
    "Ullmann", "Vogel", "Weber", "Yilmaz", "Zander",
];

pub(crate) const DEPARTMENTS: &[&str] =
    &["Sales", "Purchasing", "Engineering", "Accounting", "Support", "Logistics", "Management"];

/// Subjects and first sentences of the messages.
pub(crate) const MESSAGES: &[(&str, &str)] = &[
    ("Welcome", "this mailbox was filled for a trial."),
    ("Agenda for Monday", "please add your points to the list until Friday."),
    ("Offer 4711", "the customer has agreed, can you send the papers?"),
    ("Lunch?", "twelve o'clock at the usual place."),
    ("Minutes", "find the decisions of yesterday below."),
];

pub(crate) const EVENT_TITLES: &[&str] = &[
    "Team meeting",
    "Call with a customer",
    "Planning",
    "Lunch",
    "Review of the offer",
    "Training",
    "Dentist",
];

pub(super) fn pick(list: &'static [&'static str], number: u32) -> &'static str {
    list.get(number as usize % list.len()).copied().unwrap_or_default()
}

pub(super) fn names(number: u32) -> (&'static str, &'static str) {
    (pick(GIVEN_NAMES, number), pick(SURNAMES, number / GIVEN_NAMES.len() as u32))
}
