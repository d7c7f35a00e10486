//! Recognises the folders that Exchange lists over IMAP although they contain no mail. They have no
//! attribute, and their names are in the language of the mailbox.

/// The names of the Calendar, Contacts, Tasks and Journal folders in each language.
const DEFAULT_FOLDERS: [[&str; 4]; 14] = [
    ["Calendar", "Contacts", "Tasks", "Journal"],
    ["Kalender", "Kontakte", "Aufgaben", "Journal"],
    ["Calendrier", "Contacts", "Tâches", "Journal"],
    ["Calendario", "Contactos", "Tareas", "Diario"],
    ["Calendario", "Contatti", "Attività", "Diario"],
    ["Calendário", "Contatos", "Tarefas", "Diário"],
    ["Calendário", "Contactos", "Tarefas", "Diário"],
    ["Agenda", "Contactpersonen", "Taken", "Logboek"],
    ["Kalender", "Kontakter", "Uppgifter", "Journal"],
    ["Kalender", "Kontakter", "Opgaver", "Journal"],
    ["Kalender", "Kontakter", "Oppgaver", "Logg"],
    ["Kalendarz", "Kontakty", "Zadania", "Dziennik"],
    ["Kalendář", "Kontakty", "Úkoly", "Deník"],
    ["Календарь", "Контакты", "Задачи", "Дневник"],
];

/// Returns the names of the non-mail folders of a mailbox, given a test for its top-level folders.
/// Exchange reserves these names only in the mailbox's language, so a name is returned only if it
/// belongs to every language that fits best. A single match may be a user's mail folder.
pub(super) fn non_mail_folders(exists: impl Fn(&str) -> bool) -> Vec<&'static str> {
    let present =
        DEFAULT_FOLDERS.map(|all| Vec::from_iter(all.into_iter().filter(|it| exists(it))));
    let best = present.iter().map(Vec::len).max().filter(|count| *count > 1);
    let candidates = present.into_iter().filter(|names| Some(names.len()) == best);
    let common = candidates.reduce(|mut common, names| {
        common.retain(|name| names.contains(name));
        common
    });
    common.unwrap_or_default()
}
