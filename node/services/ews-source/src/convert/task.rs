//! Converts tasks and notes.

use posthouse_ews_types::{
    common::{BodyChange, parse_sensitivity, with_formatting},
    dates::ClientZone,
    edit::{Edit, parse_strings},
    task::{self, ParsedTask, task_time},
    xml::{Element, ElementExt},
};
use posthouse_exchange::{appointment::Sensitivity, note::NotePatch};

use super::{Conversion, Result, ZONES};
use crate::soap::flag;

const UNMAPPED: &[&str] = &[
    "ActualWork",
    "TotalWork",
    "BillingInformation",
    "Companies",
    "Contacts",
    "Delegator",
    "Mileage",
];

impl Conversion<'_> {
    pub(super) fn task(&mut self, item: &Element) -> Result<Vec<u8>> {
        let edit = Edit::setting(item.children());
        let ParsedTask { mut patch, first, .. } =
            task::parse(&edit, &ClientZone::default(), &ZONES)?;
        if patch.start.or(patch.due).is_none() {
            patch.start = first.map(|first| Some(task_time(&ZONES, first)));
        }
        if item.text_of("Sensitivity").as_deref() == Some("Personal") {
            patch.sensitivity = Some(Sensitivity::Private);
            patch.is_personal = Some(true);
        }
        if flag(item, "ReminderIsSet") != Some(true) {
            patch.reminder = None;
        }
        let notes = BodyChange::parse(&edit).map(|body| body.into_notes(&[], ""));
        patch.notes = notes.as_ref().map(|notes| notes.text.clone());
        self.report_unmapped(item, UNMAPPED);
        Ok(with_formatting(patch.create(&self.derived_uid, &ZONES, self.now)?, notes))
    }

    pub(super) fn note(&self, item: &Element) -> Result<Vec<u8>> {
        let edit = Edit::setting(item.children());
        let patch = NotePatch {
            subject: edit.text("Subject"),
            body: BodyChange::parse(&edit).map(|body| body.into_formatted("")),
            categories: parse_strings(&edit, "Categories"),
            sensitivity: parse_sensitivity(&edit)?,
        };
        Ok(patch.create(&self.derived_uid, &ZONES, self.now)?)
    }
}
