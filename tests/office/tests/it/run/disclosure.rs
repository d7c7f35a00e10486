//! Searches the output of the server for markers.

use std::collections::BTreeSet;

use super::Office;
use crate::{
    client::{Download, Refusal},
    markers::Marker,
    model::{Audience, Model},
    script::{Protocol, Role, Step, Word},
};

impl Office {
    /// Returns the markers in the output since the last call.
    fn take_markers(&self) -> BTreeSet<Marker> {
        Marker::all_in(&self.server.take_responses())
    }

    fn note_forbidden(&mut self, source: &str, audience: Audience, markers: BTreeSet<Marker>) {
        for marker in markers {
            if !self.history.allows(&self.model, audience, marker) {
                self.note(source, format!("disclosed: {marker:?}"));
            }
        }
    }

    /// Searches the output since the last search, all of which went to `audience`.
    pub(super) fn search(&mut self, source: &str, audience: Audience) {
        let markers = self.take_markers();
        self.note_forbidden(source, audience, markers);
    }

    /// The responses to a step may also contain what its actor knew before, or has just composed.
    pub(super) fn search_responses_to(&mut self, step: &Step, before: &Model) {
        let audience = match step.actor {
            Role::Admin => Audience::Administrator,
            actor => Audience::User(actor),
        };
        let mut markers = self.take_markers();
        markers.retain(|marker| {
            let is_own = marker.item().is_some_and(|id| step.action.composes() == Some(id));
            !is_own && !self.history.allows(before, audience, *marker)
        });
        self.note_forbidden(&step.to_string(), audience, markers);
    }

    /// Returns the name of the download for a report.
    fn download(&mut self, user: Role, what: Download) -> String {
        let source = format!("{} {what:?}", user.word());
        let result = self.client(user, Protocol::Api).and_then(|client| client.download(what));
        if let Err(Refusal(why)) = result {
            self.note(&source, format!("unreadable: {why}"));
        }
        source
    }

    fn inspect(&mut self, user: Role, what: Download, audience: Audience) {
        let source = self.download(user, what);
        self.search(&source, audience);
    }

    /// Checks what no mail client shows. Unless `is_thorough`, one user in turn lists deleted items,
    /// and only the mailboxes that have changed are exported.
    pub(super) fn check_other_output(&mut self, is_thorough: bool) {
        let turn = self.finding.steps.len() % Role::PEOPLE.len();
        for (index, &user) in Role::PEOPLE.iter().enumerate() {
            if (is_thorough || index == turn) && self.model.is_active(user) {
                self.inspect(user, Download::RecoverableItems, Audience::Recovering(user));
            }
        }
        for at in self.model.published() {
            self.inspect(at.mailbox, Download::Publication(at), Audience::Subscriber(at));
        }
        for (who, held) in self.history.held.clone() {
            let present = self.model.markers_of(who);
            if self.exported.insert(who, present.clone()) != Some(present) || is_thorough {
                self.check_export(who, &held);
            }
        }
        self.inspect(Role::Admin, Download::Log, Audience::Administrator);
        self.inspect(Role::Admin, Download::FailedSignIns, Audience::Administrator);
        self.inspect(Role::Admin, Download::SupportBundle, Audience::Vendor);
        self.server.clear_log();
    }

    fn check_export(&mut self, who: Role, held: &BTreeSet<Marker>) {
        let source = self.download(Role::Admin, Download::Export(who));
        let exported = self.take_markers();
        for marker in held.difference(&exported) {
            self.note(&source, format!("lost under a hold: {marker:?}"));
        }
    }

    pub(super) fn check_tracking(&mut self) {
        self.inspect(Role::Admin, Download::Tracking, Audience::Administrator);
    }
}
