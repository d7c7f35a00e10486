//! Checks a message from an external sender. All checks run concurrently.

use std::{fmt::Write, net::IpAddr, sync::Arc, time::Duration};

use hickory_resolver::TokioResolver;
use posthouse_cluster::Environment;
use posthouse_directory::{DomainId, Learnt};
use posthouse_filter::{
    lessons::salt,
    rating::{self, Known, Reason},
    results,
    rules::{InUse, Seen, SenderList, Who},
    scan::{self, Letter, Place, Scanned},
    sender::{Connection, Sender, authenticate},
    verdict::{Action, Limits, Opinions, Verdict},
    words,
};
use tokio::time::Instant;

use super::{Filter, Judged, SCANNING, Scanning, files, not_scanned, refusal};

/// The timeout for the DNS checks.
const PATIENCE: Duration = Duration::from_secs(5);
/// Maximum number of distinct link hosts that are looked up in URI DNSBLs.
const MAX_LINKS: usize = 20;

/// The allow and block lists and the Bayes database of a recipient domain.
#[derive(Default)]
pub(super) struct Wishes {
    /// The id and name of the domain, or `None` if no recipient is in a local domain.
    pub(super) domain: Option<(DomainId, String)>,
    pub(super) senders: SenderList,
    pub(super) learnt: Option<Arc<Learnt>>,
}

/// The connection details and local knowledge about a message, collected before any external
/// lookup.
pub(super) struct Case {
    pub(super) filter: Arc<Filter>,
    pub(super) env: Environment,
    /// The resolver. It is `None` if the sender cannot be identified, in which case the message
    /// gets no spam score.
    pub(super) dns: Option<TokioResolver>,
    pub(super) client: IpAddr,
    pub(super) helo: String,
    pub(super) host: String,
    pub(super) sender: String,
    pub(super) recipients: Vec<String>,
    /// The `From` addresses and the envelope sender.
    pub(super) authors: Vec<String>,
    pub(super) known: Known,
    pub(super) limits: Limits,
    pub(super) address_lists: Vec<String>,
    pub(super) link_lists: Vec<String>,
    /// The global allow and block lists.
    pub(super) senders: SenderList,
    pub(super) domains: Vec<Wishes>,
    pub(super) rules: InUse,
    pub(super) files: files::Policy,
    pub(super) scanning: Scanning,
    pub(super) rater: Option<Place>,
    pub(super) trapped: bool,
    /// All recipients are role addresses, such as postmaster, which must always be reachable.
    pub(super) is_for_roles: bool,
}

impl Case {
    pub(super) async fn judge(self, message: Arc<Vec<u8>>) -> Judged {
        let (client, helo, sender) = (self.client, self.helo.as_str(), self.sender.as_str());
        let connection = Connection { client, helo, host: &self.host, sender };
        let letter =
            Letter { client, helo, sender, recipients: &self.recipients, message: &message };
        let seen = || Seen::new(&message, client, sender, &self.recipients);
        let ((sender, known), rated, scanned, found) = tokio::join!(
            self.ask_dns(&connection, &message),
            self.rate(&letter),
            self.scanning.scan(&self.filter, &letter),
            files::unpack(&self.env, &message),
        );
        let seen = seen();
        let files = match self.files.frees(sender.proven(), &self.authors) {
            true => files::Files::default(),
            false => self.files.decide(found, &self.rules, &seen),
        };
        let mut opinions = Opinions {
            reasons: rated.into_iter().chain(files.marks).collect(),
            own: self.rules.look(&seen),
            file: files.worst,
            trapped: self.trapped,
            ..Opinions::default()
        };
        let not_now = matches!(scanned, Scanned::NotNow(_));
        match scanned {
            Scanned::Found(name) => opinions.virus = Some(name),
            Scanned::Missed(_) => {
                opinions.reasons.push(not_scanned("No virus scanner has answered."))
            }
            Scanned::Unchecked(why) => opinions.file = opinions.file.max(Some((Action::Junk, why))),
            Scanned::Clean | Scanned::NotNow(_) => {}
        }
        let in_domain = |wishes: &Wishes| {
            self.verdict(wishes, (&message, &connection, &sender, &known), opinions.clone())
        };
        let verdicts: Vec<_> = self.domains.iter().map(|one| (one, in_domain(one))).collect();
        // There is one SMTP reply for all recipients, so the mildest verdict applies. Domains with
        // a stricter verdict file the message as junk.
        let mildest = verdicts.iter().map(|(_, verdict)| verdict).min_by_key(|one| one.action);
        let mut verdict = mildest.cloned().unwrap_or_else(|| in_domain(&Wishes::default()));
        let mut fields = verdict.field();
        if self.dns.is_some() {
            let results = results::field(&connection, &sender);
            fields = format!("{results}{}: {client}\r\n{fields}", results::CLIENT);
        }
        for (wishes, own) in verdicts {
            if let Some((id, name)) = &wishes.domain
                && verdict.action == Action::Take
                && own.action > Action::Take
            {
                let _ = write!(fields, "{}: {}\r\n", results::JUNK_IN, id.0);
                let text = format!("In {name} it goes into Junk. {}", own.by.sentence());
                verdict.reasons.push(Reason::own(format!("junk-in-{name}"), 0, text));
            }
        }
        let teaches = match () {
            () if self.trapped || known.listed > 1 => Some(true),
            () if known.is_known && sender.proven().is_some() => Some(false),
            () => None,
        };
        Judged { verdict, not_now, fields, teaches }
    }

    /// Returns the verdict for one domain.
    fn verdict(
        &self,
        wishes: &Wishes,
        (message, connection, sender, known): (&[u8], &Connection<'_>, &Sender, &Known),
        mut opinions: Opinions,
    ) -> Verdict {
        if self.dns.is_some() {
            let table = wishes.learnt.as_ref().zip(wishes.domain.as_ref());
            let words = table.and_then(|(learnt, (domain, _))| {
                words::judge(learnt, &words::words(message, &salt(*domain)))
            });
            let known = Known { words, ..known.clone() };
            opinions.reasons.splice(..0, rating::rate(message, connection, sender, &known));
        }
        let who = Who { client: self.client, addresses: &self.authors, proven: sender.proven() };
        opinions.listed = wishes.senders.look(&who).or_else(|| self.senders.look(&who));
        let mut verdict = Verdict::of(sender, opinions, &self.limits);
        // A rejected sender must be able to reach postmaster (RFC 5321 §4.5.1).
        if self.is_for_roles && !refusal::is_virus(&verdict) {
            verdict.action = Action::Take;
        }
        verdict
    }

    async fn ask_dns(&self, connection: &Connection<'_>, message: &[u8]) -> (Sender, Known) {
        let Some(dns) = &self.dns else { return (Sender::unknown(), self.known.clone()) };
        let (lists, until) = (&self.filter.lists, Instant::now() + PATIENCE);
        let links = match self.link_lists.is_empty() {
            true => Vec::new(),
            false => rating::linked(message, MAX_LINKS),
        };
        let (sender, listed, links) = tokio::join!(
            authenticate(dns, connection, message, until),
            lists.address(dns, &self.address_lists, self.client, until),
            lists.hosts(dns, &self.link_lists, &links, until),
        );
        (sender, Known { listed: listed.len(), links_listed: links.len(), ..self.known.clone() })
    }

    async fn rate(&self, letter: &Letter<'_>) -> Option<Reason> {
        let place = self.rater.as_ref()?;
        match scan::rate(place, letter, Instant::now() + SCANNING).await {
            Ok(rated) => {
                let text = format!("Your filter says so: {}.", rated.rules.join(", "));
                Some(Reason::own("your-filter", rated.points, text))
            }
            Err(error) => {
                tracing::warn!(target: "warning", filter = %place, error, "a filter does not rate mail");
                None
            }
        }
    }
}
