//! Finishes a move after one of its stores is permanently lost, which means that an administrator
//! has removed its last replica. The mailbox continues with the data of the surviving store, in the
//! store that the directory assigns.

use posthouse_cluster::GroupId;

use super::{
    Arrival, ArrivalState, DepartureState, Driver, Export, Exported, FolderState, Mark, MoveEnd,
    MoveStep, Phase, Standing, drive::Then, link::Halt,
};

/// The maximum number of incomplete folders that a notification lists.
const NAMED: usize = 10;

/// The state of the mailbox data that survived.
enum Left {
    /// The mailbox is complete and active.
    Whole,
    /// The mailbox is incomplete. The text describes the loss.
    Part(String),
    /// The mailbox is incomplete and has not been activated yet.
    Hidden(String),
}

impl Driver {
    /// Returns whether a store of the move is lost.
    pub(super) fn is_bereft(&self) -> bool {
        let (ledger, wish) = (&self.link.ledger, &self.link.wish);
        ledger.is_lost(wish.from) || ledger.is_lost(wish.to)
    }

    /// Finishes the move with the surviving data.
    pub(super) async fn settle(&self, standing: Standing) -> Result<Then, Halt> {
        let (link, wish) = (&self.link, &self.link.wish);
        link.note(|progress| progress.phase = Phase::Undoing);
        let (from, to) = (link.ledger.is_lost(wish.from), link.ledger.is_lost(wish.to));
        if link.ledger.home(wish.mailbox).is_none() {
            return self.clear_up(from, to).await;
        }
        let left = match (from, to) {
            (true, true) => Left::Part(format!("so was store {}: it begins anew", wish.to.0)),
            (true, false) => self.without_source(standing).await?,
            (false, _) => self.without_target(standing).await?,
        };
        let (here, lost) = if from { (wish.to, wish.from) } else { (wish.from, wish.to) };
        let (text, is_hidden) = match left {
            Left::Whole => {
                self.close(standing, format!("store {} was lost; the mailbox is whole", lost.0))
                    .await?;
                return Ok(Then::End(MoveEnd::Stayed));
            }
            Left::Part(text) => (text, false),
            Left::Hidden(text) => (text, true),
        };
        let text = format!("store {} was lost while the mailbox was moving: {text}", lost.0);
        // Notify first, because the missing data cannot be determined once the mailbox is active.
        link.ledger.tell(wish.mailbox, text.clone()).await;
        self.close(standing, text).await?;
        if is_hidden {
            let mailbox = wish.mailbox;
            link.step(here, MoveStep::Inherit { mailbox, lost }).await?;
        }
        Ok(Then::End(MoveEnd::Stayed))
    }

    /// Cleans up after the owner was deleted. Inactive copies are erased, and an active mailbox is
    /// left unchanged.
    async fn clear_up(&self, from: bool, to: bool) -> Result<Then, Halt> {
        let (link, wish) = (&self.link, &self.link.wish);
        let id = wish.id;
        if !to {
            match link.clear(wish.to, MoveStep::Drop { id }).await {
                // The mailbox was already active in the target.
                Ok(()) | Err(Halt::Again) => {}
                Err(halt) => return Err(halt),
            }
        } else if !from {
            match link.depart(MoveStep::Abandon { id }).await?.state {
                DepartureState::Abandoned => drop(link.depart(MoveStep::Close { id }).await?),
                DepartureState::Parted => link.clear(wish.from, MoveStep::Erase { id }).await?,
                _ => {}
            }
        }
        Ok(Then::End(MoveEnd::Stayed))
    }

    async fn close(&self, standing: Standing, text: String) -> Result<(), Halt> {
        if matches!(standing, Standing::Wanted | Standing::Ending) {
            self.link.mark(Mark::Failed(text)).await?;
        }
        Ok(())
    }

    /// Continues with the mailbox in the source store.
    async fn without_target(&self, standing: Standing) -> Result<Left, Halt> {
        let (link, wish) = (&self.link, &self.link.wish);
        let id = wish.id;
        if let Some(home) = self.other_home(wish.from) {
            return self.erase_old(standing, home).await;
        }
        match link.depart(MoveStep::Abandon { id }).await?.state {
            DepartureState::Abandoned => {
                link.depart(MoveStep::Close { id }).await.map(|_| Left::Whole)
            }
            DepartureState::Parted => {
                let (items, _) = self.contents(wish.from).await?;
                self.hidden(format!(
                    "store {} still had {items} messages, which are in use again; what came or changed since is missing",
                    wish.from.0
                ))
            }
            _ => Ok(Left::Whole),
        }
    }

    /// Erases the source's copy of a mailbox that is now in a third store. If the mailbox was moved
    /// there, the copy is obsolete. If it was re-created there, this may be the last copy, so it is
    /// erased only when the move is cancelled.
    async fn erase_old(&self, standing: Standing, home: GroupId) -> Result<Left, Halt> {
        let (link, wish) = (&self.link, &self.link.wish);
        let last = link.ledger.last_move(wish.mailbox);
        if last.is_some_and(|last| last.id != wish.id && last.to == home) {
            self.clear_source().await?;
            return Ok(Left::Whole);
        }
        if standing != Standing::Ended {
            return Err(Halt::Later(format!(
                "store {} is lost, and the mailbox has begun anew in store {}; store {} has what it was before it moved until the move is cancelled",
                wish.to.0, home.0, wish.from.0
            )));
        }
        link.clear(wish.from, MoveStep::Erase { id: wish.id }).await?;
        Ok(Left::Part(format!("what store {} had of it was thrown away", wish.from.0)))
    }

    /// Continues with the data that the target store has imported.
    async fn without_source(&self, standing: Standing) -> Result<Left, Halt> {
        let (link, wish) = (&self.link, &self.link.wish);
        let nothing = || Left::Part("nothing of it had been copied: it begins anew".into());
        let arrival = match link.export(wish.to, Export::Arrival { id: wish.id }).await {
            Ok(Exported::Arrival(arrival)) => arrival,
            Err(Halt::Again) => return Ok(nothing()),
            Ok(_) => return Err(Halt::Again),
            Err(halt) => return Err(halt),
        };
        match arrival.state {
            ArrivalState::Active => return Ok(Left::Whole),
            ArrivalState::Dropped => return Ok(nothing()),
            ArrivalState::Arriving | ArrivalState::Dropping => {}
        }
        let (items, folders) = self.contents(wish.to).await?;
        if let Some(home) = self.other_home(wish.to) {
            return self.offer_to_drop(standing, items, home).await;
        }
        if standing == Standing::Moved && arrival.state == ArrivalState::Arriving {
            // The copy was verified before the directory committed the switch.
            link.step(wish.to, MoveStep::Activate { id: wish.id }).await?;
            return Ok(Left::Whole);
        }
        if arrival.state == ArrivalState::Dropping && self.has_begun_anew().await? {
            link.clear(wish.to, MoveStep::Drop { id: wish.id }).await?;
            return Ok(Left::Part(format!(
                "it has begun anew in store {}, which threw away the {items} messages that it had",
                wish.to.0
            )));
        }
        let missing = missing(&arrival, &folders);
        self.hidden(format!(
            "store {} had {items} messages, which are in use now; {missing}",
            wish.to.0
        ))
    }

    /// Handles a mailbox that was re-created in another store. The imported data may be the last
    /// copy, so it is erased only when the move is cancelled.
    async fn offer_to_drop(
        &self,
        standing: Standing,
        items: u64,
        home: GroupId,
    ) -> Result<Left, Halt> {
        let (link, wish) = (&self.link, &self.link.wish);
        if standing != Standing::Ending {
            return Err(Halt::Later(format!(
                "store {} is lost, and the mailbox has begun anew in store {}; store {} has {items} messages of the old one until the move is cancelled",
                wish.from.0, home.0, wish.to.0
            )));
        }
        link.clear(wish.to, MoveStep::Drop { id: wish.id }).await?;
        Ok(Left::Part(format!("{items} messages of it in store {} were thrown away", wish.to.0)))
    }

    /// Returns whether the target has another mailbox of the same owner. Older releases could
    /// create one while a copy was being erased.
    async fn has_begun_anew(&self) -> Result<bool, Halt> {
        let (link, wish) = (&self.link, &self.link.wish);
        match link.export(wish.to, Export::Mailbox { mailbox: wish.mailbox }).await {
            Ok(_) => Ok(true),
            Err(Halt::Refused(_)) => Ok(false),
            Err(halt) => Err(halt),
        }
    }

    /// Returns the store that the directory assigns to the mailbox, unless it is the given one.
    fn other_home(&self, here: GroupId) -> Option<GroupId> {
        self.link.ledger.home(self.link.wish.mailbox).filter(|home| *home != here)
    }

    /// Returns the item count and the folders of the hidden mailbox.
    async fn contents(&self, store: GroupId) -> Result<(u64, Vec<FolderState>), Halt> {
        let mailbox = self.link.wish.id.hidden();
        match self.link.export(store, Export::Mailbox { mailbox }).await? {
            Exported::Mailbox { state, folders } => Ok((state.usage.items, folders)),
            _ => Err(Halt::Again),
        }
    }

    /// Returns the result for an inactive copy, which can be activated only once all nodes support
    /// salvaging.
    fn hidden(&self, text: String) -> Result<Left, Halt> {
        match self.link.ledger.level() {
            MoveStep::INHERIT_LEVEL.. => Ok(Left::Hidden(text)),
            _ => Err(Halt::Later(
                "what is left of the mailbox can be used as soon as all nodes run this version"
                    .into(),
            )),
        }
    }
}

/// Describes the data that a copy lacks.
fn missing(arrival: &Arrival, folders: &[FolderState]) -> String {
    let came = |folder: &FolderState| {
        let places = arrival.folders.iter().find(|(id, _, _)| *id == folder.folder.id);
        places.map_or(0, |(_, items, tombstones)| items.modseq.max(tombstones.modseq))
    };
    let lacks = |folder: &&FolderState| {
        folder.folder.uid_next > 1 && came(folder) < folder.folder.highest_modseq
    };
    let names: Vec<&str> =
        folders.iter().filter(lacks).map(|folder| folder.folder.name.as_str()).collect();
    let last = "what came or changed in the last moments is missing";
    match names.split_at_checked(NAMED) {
        _ if folders.is_empty() => "no folder had been copied".into(),
        _ if names.is_empty() => last.into(),
        Some((first, rest)) if !rest.is_empty() => {
            format!(
                "not copied whole: {} and {} other folders; {last}",
                first.join(", "),
                rest.len()
            )
        }
        _ => format!("not copied whole: {}; {last}", names.join(", ")),
    }
}
