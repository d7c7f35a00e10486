//! Keeps the account rules on their organisational units during a sync.
//!
//! The entries below a renamed unit get new names, but no directory reports them as changed. A rename
//! therefore causes a full sync, during which the rule matches the former name as well.

use posthouse_directory::{
    AccountRules, Change, Directory, Document, Feature, SourceSpec, UnitSurvey,
};

use crate::{SourceError, reader::SourceReader, unit_lookup};

/// The surveys of one sync, in order. They are applied to the rules as stored at the time of each
/// write, because an administrator can save the rules meanwhile.
pub(super) struct RuleUnits<'a> {
    directory: &'a Directory,
    spec: &'a SourceSpec,
    unstored: Vec<UnitSurvey>,
    /// Whether the last survey has found a unit under another name than the one before it.
    has_just_moved: bool,
}

impl<'a> RuleUnits<'a> {
    pub(super) fn new(directory: &'a Directory, spec: &'a SourceSpec) -> Self {
        Self { directory, spec, unstored: Vec::new(), has_just_moved: false }
    }

    /// Looks for the units, and returns whether accounts may have the former name of one.
    pub(super) async fn survey(&mut self, reader: &mut SourceReader) -> Result<bool, SourceError> {
        if !self.directory.supports(Feature::AccountRules) {
            return Ok(false);
        }
        let mut before = self.directory.site_rules(self.spec.id).stored().clone();
        self.unstored.iter().for_each(|survey| before.follow_units(survey));
        let survey = unit_lookup::survey(reader.connection_mut(), &before).await?;
        let mut after = before.clone();
        after.follow_units(&survey);
        self.unstored.push(survey);
        let mut pairs = before.rules.iter().zip(&after.rules);
        self.has_just_moved = pairs.any(|(old, new)| old.condition != new.condition);
        Ok(after.has_renamed_units())
    }

    /// Stores what the surveys have found. It must precede the accounts.
    pub(super) async fn store(&mut self) -> Result<(), SourceError> {
        let surveys = std::mem::take(&mut self.unstored);
        self.edit(|rules| surveys.iter().for_each(|survey| rules.follow_units(survey))).await
    }

    /// Drops the former names after a full sync, unless a unit has moved while it was being read.
    pub(super) async fn settle(&self) -> Result<(), SourceError> {
        match self.has_just_moved {
            true => Ok(()),
            false => self.edit(AccountRules::forget_former_unit_names).await,
        }
    }

    async fn edit(&self, edit: impl FnOnce(&mut AccountRules)) -> Result<(), SourceError> {
        let (space, key) = (AccountRules::SPACE, self.spec.id.0.as_bytes().to_vec());
        // The text is read first, so that the condition fails if the rules are newer.
        let value = self.directory.document(space, &key).map(|text| text.to_string());
        let stored = self.directory.site_rules(self.spec.id);
        let mut rules = stored.stored().clone();
        edit(&mut rules);
        if rules == *stored.stored() {
            return Ok(());
        }
        let changes =
            vec![Change::IfDocument { space, key, value }, Change::put(self.spec.id, &rules)];
        let written = self.directory.change(super::actor(self.spec), Change::All(changes)).await;
        written.map_err(|error| SourceError::WriteFailed(error.to_string()))
    }
}
