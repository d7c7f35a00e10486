// The logic of the site pages that needs no browser.

import type { Schemas } from "../../../shared/api/client";
import { t } from "../../../shared/language";

export type Placement = Schemas["MailboxPlacementView"];

/** Returns the choices for a site. The current one is included even if it no longer has a store. */
export function siteChoices(sites: string[], current: string): { value: string; label: string }[] {
  const choices = sites.map((site) => ({ value: site, label: site }));
  if (current === "" || sites.includes(current)) return choices;
  return [...choices, { value: current, label: t("{site} (no store)", { site: current }) }];
}

/** Describes the site of an account in a list. */
export function describeSite(account: Schemas["AccountSiteView"]): string {
  const { effective_site: site, mailbox_site: current } = account;
  return site === current ? site : t("{site} (mailbox in {current})", { site, current });
}

export function describeReason({ reason, rule }: Pick<Placement, "reason" | "rule">): string {
  switch (reason) {
    case "account":
      return t("Assigned directly");
    case "rule":
      return t("Rule {number}", { number: rule ?? 0 });
    case "default":
      return t("Default site");
    case "mailbox":
      return t("No site assigned");
  }
}

/** Returns the selection after rows were selected or deselected. Only movable mailboxes are selected. */
export function select(
  selected: ReadonlySet<string>,
  rows: Pick<Placement, "id" | "state">[],
  on: boolean,
): Set<string> {
  const result = new Set(selected);
  for (const row of rows) {
    if (on && row.state === "misplaced") result.add(row.id);
    else result.delete(row.id);
  }
  return result;
}
