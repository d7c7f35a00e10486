//! Makes the events private that earlier releases imported with `readpst`, which did not tell the
//! private ones from the others.

use std::sync::Arc;

use posthouse_directory::Account;
use posthouse_groupware::{Calendar, sharing};
use posthouse_store::{Object, ObjectMetadata, ObjectSelector};

use crate::{CalendarError, CalendarService, NewContent, SchedulingAgent, Update};

/// The import gave each of these events a hash as its UID, so the others need not be read.
fn may_be_converted(facts: &ObjectMetadata) -> bool {
    facts.flags & ObjectMetadata::PRIVATE == 0
        && facts.ident.len() == 32
        && facts.ident.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

impl CalendarService {
    pub async fn hide_readpst_events(
        self: &Arc<Self>,
        owner: &Arc<Account>,
    ) -> Result<(), CalendarError> {
        let edit = |current: Object| {
            self.compute(false, move |_: &Self| {
                let event = Calendar::parse(current.content.as_deref().unwrap_or_default()).ok();
                let agent = SchedulingAgent::Unscheduled;
                let store =
                    |text| Update::Store(NewContent { agent, ..NewContent::new(text, false) });
                let text = event.as_ref().and_then(sharing::privatise_readpst);
                Ok::<_, CalendarError>(text.map_or(Update::Keep, store))
            })
        };
        for view in self.calendars_of(owner.id).await? {
            let collect = |_: &Self, names: &mut Vec<String>, object: Object| {
                names.extend(may_be_converted(&object.row.facts).then_some(object.row.name));
                Ok::<_, CalendarError>(())
            };
            let names = self.fold_objects(&view, (ObjectSelector::All, false), Vec::new(), collect);
            for name in names.await? {
                if let Some(event) = self.object_named(&view, &name).await? {
                    self.update(owner, &view, event, edit).await?;
                }
            }
        }
        Ok(())
    }
}
