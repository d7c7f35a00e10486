//! Keeps the sites of accounts valid when a site is renamed.

use serde_json::{Map, Value};

use super::{
    context::{CommandContext, CommandResult},
    replay::Rule,
    rows,
};
use crate::{AccountRules, DocumentSpace, NodeInfo};

impl CommandContext<'_> {
    /// Called after a node has changed its site. If it was the last node of the site `from`, that
    /// site has been renamed or merged, and its accounts, templates and rules follow.
    pub(super) fn follow_site(&mut self, from: &str, to: &str) -> CommandResult<()> {
        let nodes: Vec<NodeInfo> = rows::all(self.db, "node")?;
        let still_exists = nodes.iter().any(|node| node.is_member() && node.site == from);
        if still_exists || !self.has_rule(Rule::AccountSites)? {
            return Ok(());
        }
        for (source, before) in self.load_documents::<AccountRules>()? {
            let mut rules = before.clone();
            rules.rename_site(from, to);
            if rules != before {
                self.save_document(source, Some(&rules))?;
            }
        }
        self.rename_site_member(DocumentSpace::AccountSite, from, to)?;
        self.rename_site_member(DocumentSpace::Template, from, to)?;
        self.rename_site_member(DocumentSpace::DynamicGroup, from, to)?;
        self.audit(format!("the users, rooms and rules of site {from} now belong to site {to}"));
        Ok(())
    }

    /// Replaces the member `site` in the documents of a space. They are edited as plain JSON,
    /// because the type of templates is not known to this crate.
    fn rename_site_member(
        &mut self,
        space: DocumentSpace,
        from: &str,
        to: &str,
    ) -> CommandResult<()> {
        for (key, text) in rows::documents(self.db, space)? {
            let Ok(mut members) = serde_json::from_str::<Map<String, Value>>(&text) else {
                continue;
            };
            if members.get("site").and_then(Value::as_str) == Some(from) {
                members.insert("site".to_owned(), to.into());
                self.write_document(space, key, Some(Value::Object(members).to_string()))?;
            }
        }
        Ok(())
    }
}
