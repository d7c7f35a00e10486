//! The administrator's procedures that wait for a background job.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::Api;
use crate::{
    client::{
        Result,
        content::{string, values},
        require,
    },
    facts::Topic,
    markers,
    script::{Place, Role, Word},
};

const PLANS: &str = "backup-plans";
const PLAN: &str = "Office";

impl Api {
    pub(super) fn recall(&self, id: u32) -> Result<Value> {
        let events = self.track(&Topic::new(id).to_string())?;
        let accepted = values(&events["items"]).into_iter().filter(|one| one["what"] == "accepted");
        let ids: BTreeSet<_> = accepted.map(|one| string(&one["id"])).collect();
        let removal = self.call("POST message-removals", json!({"messages": ids}))?;
        self.wire.server.run_removals();
        self.expect_state(&format!("message-removals/{}", string(&removal["id"])), "removed")
    }

    pub(super) fn back_up(&self) -> Result<Value> {
        if self.entry(PLANS, PLAN).is_err() {
            let location =
                json!({"kind": "folder", "path": self.wire.server.create_backup_target()});
            // A paused plan runs only on request.
            let plan = json!({
                "name": PLAN, "location": location, "paused": true,
                "passphrase": markers::password(Role::Admin),
            });
            self.call(&format!("POST {PLANS}"), plan)?;
        }
        self.call(&format!("POST {PLANS}/{}/runs", self.find(PLANS, PLAN)?), Value::Null)?;
        let count = self.wire.server.block_on(self.wire.server.run_backups());
        let plan = self.entry(PLANS, PLAN)?;
        require(count == 1 && plan["last"]["point"]["complete"] == true, &plan).map(|()| plan)
    }

    pub(super) fn restore(&self, at: Place) -> Result<Value> {
        let entry = self.entry(PLANS, PLAN)?;
        let (plan, point) = (string(&entry["id"]), &entry["last"]["point"]["id"]);
        let mailbox = self.wire.account_id(at.mailbox);
        let saved = format!("{PLANS}/{plan}/points/{point}/mailboxes/{mailbox}/folders");
        let folder = self.entry(&saved, &at.folder.word())?;
        let request = json!({
            "plan": plan, "point": point, "mailbox": mailbox, "folder": folder["path"],
            "way": "missing",
        });
        let path = format!("restores/{}", string(&self.call("POST restores", request)?["id"]));
        self.wire.server.block_on(self.wire.server.run_restores());
        self.call(&format!("POST {path}/start"), Value::Null)?;
        self.wire.server.block_on(self.wire.server.run_restores());
        self.expect_state(&path, "done")
    }

    fn expect_state(&self, path: &str, state: &str) -> Result<Value> {
        let job = self.get(path)?;
        require(job["state"] == state, &job).map(|()| job)
    }
}
