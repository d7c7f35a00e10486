//! State strings for groupware records, and the `/changes` method.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use posthouse_calendar::{Fault, Place};
use posthouse_store::{ModSeq, ObjectRow, Request, Response, Which};

use super::{
    folders,
    kind::{Id, Kind, colleague_id},
    places::{digest, of_kind, rows},
};
use crate::{
    codec::{Changes, MethodError, Object},
    serve::{Account, Answer, Call, Context, States, Viewer},
};

/// The components of a state string. All folders of a mailbox share one modseq counter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct State {
    pub(super) modseq: ModSeq,
    /// The number of objects of all kinds in the folders. The reported changes must be consistent
    /// with this count.
    count: u64,
    /// A digest of the visible folders and the viewer's rights to them.
    sight: String,
    /// The state of the global address list, or an empty string.
    company: String,
}

impl State {
    pub(super) fn new(places: &[Place], company: &str) -> Self {
        let counted = places.iter().filter(|place| place.veil.is_none());
        Self {
            modseq: places.iter().map(|place| place.folder.modseq).max().unwrap_or(0),
            count: counted.map(|place| u64::from(place.folder.exists)).sum(),
            sight: digest(&places.iter().map(Place::token_start).collect::<String>()),
            company: company.to_owned(),
        }
    }

    fn read(text: &str) -> Option<Self> {
        let mut parts = text.splitn(4, '-');
        let (modseq, count) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
        Some(Self {
            modseq,
            count,
            sight: parts.next()?.to_owned(),
            company: parts.next()?.to_owned(),
        })
    }
}

impl std::fmt::Display for State {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "{}-{}-{}-{}", self.modseq, self.count, self.sight, self.company)
    }
}

impl Call {
    pub(super) async fn state(&self, places: &[Place], kind: Kind) -> Result<State, Fault> {
        Ok(match self.has_company(kind) {
            true => State::new(
                places,
                &self.context.planner.company(&self.viewer.identity.account).await?.token,
            ),
            false => State::new(places, ""),
        })
    }
}

pub(super) async fn states(
    context: &Arc<Context>,
    viewer: &Viewer,
    account: &Account,
    wants: &(dyn Fn(&str) -> bool + Sync),
) -> States {
    if !Kind::ALL.iter().any(|kind| wants(kind.names().0) || wants(kind.names().1)) {
        return Ok(Vec::new());
    }
    let all = context.places(viewer, account).await?;
    // The cached state is used, so that push notifications for mail do not wait while up to 100,000
    // cards are regenerated.
    let company = context.planner.last_company(&viewer.identity.account);
    let of = |kind: Kind| {
        let (places, (folder, record)) = (of_kind(&all, kind), kind.names());
        let company = if kind == Kind::Card && account.is_own() { &*company } else { "" };
        let folders = folders::state(&folders::all(context, account, &places, kind));
        [(folder, folders), (record, State::new(&places, company).to_string())]
    };
    Ok(Kind::ALL.into_iter().flat_map(of).collect())
}

pub(super) async fn changes(call: &mut Call, arguments: Object, kind: Kind) -> Answer {
    let (asked, places) = (Changes::read(&arguments)?, call.places(kind).await?);
    let now = call.state(&places, kind).await?;
    let since = State::read(&asked.since_state);
    let since = since.filter(|since| since.sight == now.sight && since.modseq <= now.modseq);
    let since = since.ok_or_else(Changes::forgotten)?;
    let (mut there, mut gone) = (BTreeMap::new(), BTreeMap::<ModSeq, ObjectRow>::new());
    for place in places.iter().filter(|place| place.folder.modseq > since.modseq) {
        // With free/busy access only, it is not known which of the objects counted as busy time in
        // the old state.
        if place.veil.is_some() {
            return Err(Changes::forgotten());
        }
        there.extend(
            changed(call, place, since.modseq, asked.most())
                .await?
                .into_iter()
                .map(|row| (row.id, row)),
        );
        for one in rows(&call.context.planner, place, Which::Gone(since.modseq)).await? {
            // Only the latest tombstone of an object is kept. Earlier ones were left by moves.
            if gone.get(&one.row.born).is_none_or(|known| known.modseq < one.row.modseq) {
                gone.insert(one.row.born, one.row);
            }
        }
    }
    let alive: BTreeSet<ModSeq> = there.values().map(|row| row.born).collect();
    gone.retain(|born, _| *born <= since.modseq && !alive.contains(born));
    let (new, old): (Vec<_>, Vec<_>) = there.into_values().partition(|row| row.born > since.modseq);
    // Reusing a resource name hides the tombstone of the previous object, and a sharee cannot see
    // where an object was moved to.
    let adds_up = since.count.checked_add(new.len() as u64) == Some(now.count + gone.len() as u64);
    if !adds_up || !gone.is_empty() && !call.account.is_own() {
        return Err(Changes::forgotten());
    }
    let mut ids = [new, old, gone.into_values().collect()].map(|rows| {
        let rows = rows.into_iter().filter(|row| kind.is(row.facts.kind));
        rows.map(|row| Id::whole(row.id).to_string()).collect::<Vec<_>>()
    });
    if since.company != now.company {
        let book = call.context.planner.company(&call.viewer.identity.account).await?;
        let names = book.since(&since.company).ok_or_else(Changes::forgotten)?;
        let [created, _, destroyed] = &mut ids;
        // The global address list does not track earlier membership. Reporting a changed card as
        // created makes the client fetch it, which is correct in both cases.
        for name in names {
            let id = name.strip_suffix(".vcf").and_then(|id| id.parse().ok());
            let list = if book.card(name).is_some() { &mut *created } else { &mut *destroyed };
            list.extend(id.map(|id| colleague_id(posthouse_directory::AccountId(id))));
        }
    }
    if ids.iter().map(Vec::len).sum::<usize>() > asked.most() {
        return Err(Changes::forgotten());
    }
    Ok(asked.answer(&now.to_string(), false, ids))
}

async fn changed(
    call: &Call,
    place: &Place,
    since: ModSeq,
    most: usize,
) -> Result<Vec<ObjectRow>, MethodError> {
    let (mailbox, folder, limit) = (place.mailbox(), place.folder.id, Request::MAX_OBJECTS as u32);
    match call.context.planner.ask(Request::ObjectChanges { mailbox, folder, since, limit }).await?
    {
        Response::ObjectChanges { changed, more: false, .. } if changed.len() <= most => {
            Ok(changed.into_iter().map(|object| object.row).collect())
        }
        _ => Err(Changes::forgotten()),
    }
}
