//! The commands that link accounts to directory entries, merge them, and make them local.

use anyhow::{Context, Result, bail, ensure};
use clap::{Args, Subcommand};
use posthouse_api_types::{
    AccountMatch, AccountMatches, DismissMatchInput, DismissedMatchView, FormerEntryId,
    FormerEntryView, LinkCaveat, LinkInput, LinkPair, LinkResult, MakeLocalInput, MakeLocalResult,
    RelinkInput,
};
use serde_json::json;
use uuid::Uuid;

use super::{
    CliSession,
    output::{NOTHING_CHANGED, TableColumn, sanitized},
    prompt::{confirm, prompt_to_continue, read_line},
    sources::source_id,
};

const MATCHES: &[TableColumn<AccountMatch>] = &[
    ("TYPE", |row| json!(row.keep.kind)),
    ("PERSON", |row| json!(row.keep.display_name)),
    ("CONTACT", |row| json!(list(row.contacts.iter().map(|it| it.name.as_str())))),
    ("EXISTING ACCOUNT", |row| json!(row.keep.name)),
    ("NEW ACCOUNT", |row| json!(row.new.as_ref().map(|it| &it.name))),
    ("EVIDENCE", |row| json!(list(row.evidence.iter().map(|it| it.describe())))),
    ("ACTION", |row| match (row.doubts.is_empty(), &row.new) {
        (true, Some(_)) => json!("link"),
        (true, None) => json!("merge the contact"),
        (false, _) => json!(format!("decide: {}", caveats(&row.doubts))),
    }),
];

const LINKS: &[TableColumn<LinkResult>] = &[
    ("KEPT", |row| json!(row.keep)),
    ("REMOVED", |row| json!(row.other)),
    ("NAME", |row| json!(row.name)),
    ("MAIL", |row| json!(row.mail)),
    ("JOINS", |row| json!(row.gained_groups)),
    ("ITEMS", |row| json!(row.messages)),
];

const LOCAL: &[TableColumn<MakeLocalResult>] = &[
    ("ACCOUNT", |row| json!(row.account.name)),
    ("TYPE", |row| json!(row.account.kind)),
    ("ENABLED", |row| json!(row.enabled)),
    ("CONVERTED", |row| json!(row.converted)),
    ("PASSWORD", |row| json!(row.password)),
    ("PROBLEM", |row| json!(row.problem)),
];

#[derive(Debug, Subcommand)]
pub enum LinkCommand {
    /// List the new directory entries and contacts that probably belong to existing accounts.
    Matches {
        /// For an acquisition, the directory connection that has the old accounts.
        #[arg(long, requires = "into")]
        from: Option<String>,
        /// For an acquisition, the directory connection to which the people move.
        #[arg(long, requires = "from")]
        into: Option<String>,
    },
    /// Link a user or group to a directory entry. It keeps its mail, rights and devices.
    #[command(
        after_help = "Examples:\n  posthouse user link anna\n  posthouse user link anna --entry anna~2e51e733\n  posthouse user link --all --dry-run"
    )]
    Link {
        /// The accounts that stay.
        #[arg(value_name = "NAME", required_unless_present = "all", conflicts_with = "all")]
        names: Vec<String>,
        /// The account that was created for the entry. Defaults to the proposed match.
        #[arg(long, conflicts_with = "all")]
        entry: Option<String>,
        /// Apply all matches that need no decision of their own.
        #[arg(long)]
        all: bool,
        #[command(flatten)]
        mode: Confirmation,
    },
    /// Merge an account or a contact into another account, which gains its mail, addresses and
    /// groups.
    #[command(after_help = "Example:\n  posthouse user merge a.berg --into anna")]
    Merge {
        /// The user, group or contact that is removed.
        name: String,
        /// The account that stays.
        #[arg(long)]
        into: String,
        #[command(flatten)]
        mode: Confirmation,
    },
    /// Dismiss a match between different people. A disabled user gives up the name to the new one.
    DismissMatch {
        /// The existing account.
        name: String,
        /// The new account or the contact. Defaults to the proposed match.
        #[arg(long)]
        entry: Option<String>,
    },
    /// Unlink accounts from their directory entries. Generated passwords are printed once.
    #[command(
        after_help = "Examples:\n  posthouse user make-local anna\n  posthouse user make-local --source office --must-change --dry-run"
    )]
    MakeLocal(MakeLocalArguments),
    /// Link an account again to the directory entry that it had.
    Relink {
        /// The users or groups.
        #[arg(value_name = "NAME", required_unless_present = "all", conflicts_with = "all")]
        names: Vec<String>,
        /// The distinguished name of the entry, if the account has had several.
        #[arg(long, conflicts_with = "all")]
        dn: Option<String>,
        /// Link all local accounts that have had exactly one entry.
        #[arg(long)]
        all: bool,
        #[command(flatten)]
        mode: Confirmation,
    },
}

#[derive(Clone, Copy, Debug, Args)]
pub struct Confirmation {
    /// Show what would be done, without changing anything.
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation.
    #[arg(long, short)]
    yes: bool,
}

#[derive(Debug, Args)]
pub struct MakeLocalArguments {
    /// The users, groups or contacts.
    #[arg(value_name = "NAME", required_unless_present = "source", conflicts_with = "source")]
    names: Vec<String>,
    /// Select all accounts of this directory connection.
    #[arg(long)]
    source: Option<String>,
    /// Read the password from standard input instead of generating one.
    #[arg(long, conflicts_with = "source")]
    password_stdin: bool,
    /// Require a new password at the next sign-in.
    #[arg(long)]
    must_change: bool,
    /// Enable the account if it is disabled.
    #[arg(long, conflicts_with = "source")]
    enable: bool,
    #[command(flatten)]
    mode: Confirmation,
}

#[derive(Debug, Args)]
pub struct AcquireArguments {
    /// The directory connection that has the old accounts.
    #[arg(long)]
    from: String,
    /// The directory connection to which the people move.
    #[arg(long)]
    into: String,
    #[command(flatten)]
    mode: Confirmation,
}

fn list<'a>(texts: impl Iterator<Item = &'a str>) -> String {
    Vec::from_iter(texts).join(", ")
}

fn caveats(all: &[LinkCaveat]) -> String {
    Vec::from_iter(all.iter().map(|it| it.describe())).join("; ")
}

pub(super) async fn run(session: &CliSession, command: LinkCommand) -> Result<()> {
    match command {
        LinkCommand::Matches { from, into } => {
            let path = match from.zip(into) {
                Some((from, into)) => acquisition_path(session, &from, &into).await?,
                None => "account-matches".to_owned(),
            };
            let found = session.get_as::<AccountMatches>(&path).await?;
            session.print_rows(&found.json, &found.body.items, None, MATCHES)
        }
        LinkCommand::Link { all: true, mode, .. } => {
            link_ready(session, "account-matches", mode).await
        }
        LinkCommand::Link { names, entry, mode, .. } => {
            ensure!(entry.is_none() || names.len() == 1, "--entry applies to only one account");
            let mut pairs = Vec::new();
            for name in &names {
                let (keep, other) = find_pair(session, name, entry.as_deref(), false).await?;
                pairs.push(LinkPair { keep, other, takes_entry: true });
            }
            apply(session, &pairs, mode).await
        }
        LinkCommand::Merge { name, into, mode } => {
            let (keep, other) = find_pair(session, &into, Some(&name), true).await?;
            apply(session, &[LinkPair { keep, other, takes_entry: false }], mode).await
        }
        LinkCommand::DismissMatch { name, entry } => {
            dismiss(session, &name, entry.as_deref()).await
        }
        LinkCommand::MakeLocal(arguments) => make_local(session, arguments).await,
        LinkCommand::Relink { names, dn, mode, .. } => relink(session, &names, dn, mode).await,
    }
}

pub(super) async fn acquire(session: &CliSession, arguments: AcquireArguments) -> Result<()> {
    let path = acquisition_path(session, &arguments.from, &arguments.into).await?;
    link_ready(session, &path, arguments.mode).await
}

async fn acquisition_path(session: &CliSession, from: &str, into: &str) -> Result<String> {
    let (from, into) = (source_id(session, from).await?, source_id(session, into).await?);
    Ok(format!("account-matches?from={from}&into={into}"))
}

async fn account_id(session: &CliSession, name: &str) -> Result<Uuid> {
    let ids = session.group_member_ids(&[name.to_owned()]).await?;
    ids.first().copied().with_context(|| format!("{name} was not found"))
}

/// Looks up both accounts. Without `other`, it is the only proposed match.
async fn find_pair(
    session: &CliSession,
    name: &str,
    other: Option<&str>,
    allows_contact: bool,
) -> Result<(Uuid, Uuid)> {
    let keep = account_id(session, name).await?;
    if let Some(other) = other {
        return Ok((keep, account_id(session, other).await?));
    }
    let found = session.get_as::<AccountMatches>("account-matches").await?.body.items;
    let pairs = found.iter().filter_map(|row| {
        let other = row.new.as_ref().or(row.contacts.first().filter(|_| allows_contact))?;
        Some((row.keep.id, other.id))
    });
    only_match(&Vec::from_iter(pairs), keep, name)
}

/// Returns the pair in which the account stays, or else the one in which it is new, because a
/// reused name belongs to the new account.
fn only_match(pairs: &[(Uuid, Uuid)], id: Uuid, name: &str) -> Result<(Uuid, Uuid)> {
    let stays = pairs.iter().any(|(keep, _)| *keep == id);
    let own = pairs.iter().filter(|(keep, other)| if stays { *keep == id } else { *other == id });
    match Vec::from_iter(own.copied())[..] {
        [pair] => Ok(pair),
        [] => bail!("no match is proposed for {name}: specify the other account with --entry"),
        _ => {
            bail!("{name} has several matches: name the existing account, and the new with --entry")
        }
    }
}

/// Shows the matches at `path`, and applies those that need no decision.
async fn link_ready(session: &CliSession, path: &str, mode: Confirmation) -> Result<()> {
    let found = session.get_as::<AccountMatches>(path).await?;
    let AccountMatches { items, unmatched } = &found.body;
    let ready = items.iter().filter(|row| row.doubts.is_empty());
    let pairs: Vec<_> = ready.flat_map(|row| row.pairs.iter().copied()).collect();
    if !session.json {
        session.print_rows(&found.json, items, None, MATCHES)?;
        if items.iter().any(|row| !row.doubts.is_empty()) {
            say!(
                "Decide the other matches with posthouse user link or posthouse user dismiss-match."
            );
        }
        if *unmatched > 0 {
            say!("Users without a new account: {unmatched}");
        }
        say!("");
    }
    apply(session, &pairs, mode).await
}

async fn send(session: &CliSession, pairs: &[LinkPair], dry_run: bool) -> Result<Vec<LinkResult>> {
    let mut results = Vec::new();
    for part in pairs.chunks(LinkInput::MAX_PAIRS) {
        let input = LinkInput { pairs: part.to_vec(), dry_run };
        results.extend(session.post_as::<Vec<LinkResult>>("account-links", &input).await?.body);
    }
    Ok(results)
}

/// Applies exactly the pairs that the preview has shown.
async fn apply(session: &CliSession, pairs: &[LinkPair], mode: Confirmation) -> Result<()> {
    if mode.dry_run || pairs.is_empty() {
        return report(session, &send(session, pairs, true).await?, NOTHING_CHANGED);
    }
    if !mode.yes {
        if !session.json {
            print_links(session, &send(session, pairs, true).await?)?;
        }
        ensure!(prompt_to_continue(session.json)?, "nothing was changed");
    }
    let done = "The accounts were combined. Any mail of the removed accounts is transferred in the background.";
    report(session, &send(session, pairs, false).await?, done)
}

fn print_links(session: &CliSession, results: &[LinkResult]) -> Result<()> {
    session.print_rows(&json!(results), results, None, LINKS)?;
    for result in results.iter().filter(|_| !session.json) {
        let mut notes: Vec<_> = result.caveats.iter().map(|it| it.describe().to_owned()).collect();
        notes.extend(result.lost_members.iter().map(|name| format!("loses {name}")));
        notes.extend(result.problem.iter().map(|problem| format!("refused: {problem}")));
        if !notes.is_empty() {
            say!("{}", sanitized(&format!("{}: {}", result.keep, notes.join("; "))));
        }
    }
    Ok(())
}

fn report(session: &CliSession, results: &[LinkResult], closing: &str) -> Result<()> {
    print_links(session, results)?;
    let refused = results.iter().filter(|it| it.problem.is_some()).count();
    ensure!(refused == 0, "{refused} of {} pairs were refused", results.len());
    if !session.json {
        say!("{closing}");
    }
    Ok(())
}

async fn dismiss(session: &CliSession, name: &str, entry: Option<&str>) -> Result<()> {
    let (keep, other) = find_pair(session, name, entry, true).await?;
    let input = DismissMatchInput { keep, other };
    let done = session.post_as::<DismissedMatchView>("account-matches/dismiss", &input).await?;
    let text = match done.body.released.join(", ") {
        released if released.is_empty() => {
            "The match was dismissed. While both accounts want the same \
            name or address, rename one of them."
                .to_owned()
        }
        released => format!("The match was dismissed, and the new user receives {released}."),
    };
    session.print_success(&text, &done.json)
}

async fn make_local(session: &CliSession, arguments: MakeLocalArguments) -> Result<()> {
    const PATH: &str = "account-links/make-local";
    let MakeLocalArguments { names, source, password_stdin, must_change, enable, mode } = arguments;
    ensure!(!password_stdin || names.len() == 1, "--password-stdin applies to only one account");
    let mut input = MakeLocalInput { must_change, enable, dry_run: true, ..Default::default() };
    input.accounts.extend(session.group_member_ids(&names).await?);
    if let Some(source) = source {
        input.source = Some(source_id(session, &source).await?);
    }
    if password_stdin {
        input.password = Some(read_line()?.as_str().to_owned());
    }
    let preview = session.preview_as::<Vec<MakeLocalResult>>(PATH, &input).await?.body;
    if mode.dry_run || !(mode.yes || session.json) {
        session.print_rows(&json!(preview), &preview, None, LOCAL)?;
    }
    if mode.dry_run {
        if !session.json {
            say!("{NOTHING_CHANGED}");
        }
        return ensure_all_local(&preview);
    }
    ensure!(mode.yes || prompt_to_continue(session.json)?, "nothing was changed");
    let ids: Vec<_> = preview.iter().map(|it| it.account.id).collect();
    let (mut results, mut outcome) = (Vec::new(), Ok(()));
    for part in ids.chunks(MakeLocalInput::MAX_ACCOUNTS) {
        let accounts = part.to_vec();
        let input = MakeLocalInput { accounts, source: None, dry_run: false, ..input.clone() };
        match session.post_as::<Vec<MakeLocalResult>>(PATH, &input).await {
            Ok(response) => results.extend(response.body),
            // The passwords that have been set so far must still be printed.
            Err(error) => {
                outcome = Err(error);
                break;
            }
        }
    }
    session.print_rows(&json!(results), &results, None, LOCAL)?;
    let done = results.iter().filter(|it| it.problem.is_none()).count();
    session.override_changed(done > 0);
    session.print_outcome(&format!("Accounts that were made local: {done}"));
    outcome.and_then(|()| ensure_all_local(&results))
}

fn ensure_all_local(results: &[MakeLocalResult]) -> Result<()> {
    let refused = results.iter().filter(|it| it.problem.is_some()).count();
    ensure!(refused == 0, "{refused} of {} accounts were refused", results.len());
    Ok(())
}

/// Returns the former entries of the named accounts or, without names, of all local ones.
async fn former_entries(session: &CliSession, names: &[String]) -> Result<Vec<FormerEntryView>> {
    if names.is_empty() {
        let all = session.get_as::<Vec<FormerEntryView>>("former-entries").await?.body;
        return Ok(all.into_iter().filter(|it| it.is_local).collect());
    }
    let mut all = Vec::new();
    for name in names {
        let path = format!("former-entries?account={}", account_id(session, name).await?);
        let found = session.get_as::<Vec<FormerEntryView>>(&path).await?.body;
        ensure!(!found.is_empty(), "no former directory entry was found for {name}");
        all.extend(found);
    }
    Ok(all)
}

async fn relink(
    session: &CliSession,
    names: &[String],
    dn: Option<String>,
    mode: Confirmation,
) -> Result<()> {
    const ENTRIES: &[TableColumn<FormerEntryView>] = &[
        ("ACCOUNT", |row| json!(row.account.name)),
        ("ENTRY", |row| json!(row.dn)),
        ("CONNECTION", |row| json!(row.connection)),
    ];
    ensure!(dn.is_none() || names.len() == 1, "--dn applies to only one account");
    let mut all = former_entries(session, names).await?;
    all.retain(|it| dn.as_ref().is_none_or(|dn| it.dn.eq_ignore_ascii_case(dn)));
    let by_account = all.chunk_by(|a, b| a.account.id == b.account.id);
    let (clear, unclear): (Vec<_>, Vec<_>) = by_account
        .partition(|entries| entries.iter().all(|it| it.dn.eq_ignore_ascii_case(&entries[0].dn)));
    let chosen = clear.concat();
    ensure!(!all.is_empty(), "no former directory entry was found");
    let several = Vec::from_iter(all.iter().map(|it| it.dn.as_str())).join("; ");
    ensure!(!chosen.is_empty(), "specify the account and one of its entries with --dn: {several}");
    for account in unclear.iter().filter_map(|entries| Some(&entries.first()?.account.name)) {
        eprintln!("{} has several former entries; choose one with --dn.", sanitized(account));
    }
    if mode.dry_run || !(mode.yes || session.json) {
        session.print_rows(&json!(chosen), &chosen, None, ENTRIES)?;
    }
    if mode.dry_run {
        if !session.json {
            say!("{NOTHING_CHANGED}");
        }
        return Ok(());
    }
    let question = "The users will sign in with the passwords of these entries. Continue?";
    ensure!(mode.yes || confirm(question, session.json)?, "nothing was changed");
    let mut results = Vec::new();
    for part in chosen.chunks(LinkInput::MAX_PAIRS) {
        let entries = part.iter().map(|it| FormerEntryId { account: it.account.id, id: it.id });
        let input = RelinkInput { entries: entries.collect() };
        results
            .extend(session.post_as::<Vec<LinkResult>>("former-entries/link", &input).await?.body);
    }
    let closing =
        format!("The entries of {} of {} accounts were found.", results.len(), clear.len());
    report(session, &results, &closing)?;
    let accounts = clear.iter().filter_map(|entries| Some(&entries.first()?.account));
    let missing = accounts.filter(|one| results.iter().all(|it| it.pair.keep != one.id));
    let missing = list(missing.map(|one| one.name.as_str()));
    ensure!(missing.is_empty(), "no former entry was found for {}", sanitized(&missing));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn either_account_names_its_only_match() {
        let id = Uuid::from_u128;
        let pair = |(keep, other): (u128, u128)| (id(keep), id(other));
        let pairs = [(1, 2), (3, 4), (5, 4), (2, 6)].map(pair);
        for (account, expected) in
            [(1, Some((1, 2))), (2, Some((2, 6))), (6, Some((2, 6))), (4, None), (7, None)]
        {
            assert_eq!(only_match(&pairs, id(account), "anna").ok(), expected.map(pair));
        }
    }
}
