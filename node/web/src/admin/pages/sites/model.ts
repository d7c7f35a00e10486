// The logic of the site pages that needs no browser.

import type { Schemas } from "../../../shared/api/client";
import { t } from "../../../shared/language";

export type Placement = Schemas["MailboxPlacementView"];
export type Rule = Schemas["SiteRuleView"];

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

/** Returns the rule kinds that a connection supports. */
export function ruleKinds(isScim: boolean): { value: Rule["kind"]; label: string }[] {
  const kinds: { value: Rule["kind"]; label: string }[] = [
    { value: "ou", label: t("Organisational unit") },
    { value: "group", label: t("Group") },
    { value: "office", label: t("Office") },
    { value: "department", label: t("Department") },
    { value: "company", label: t("Company") },
    { value: "postal_address", label: t("Postal address") },
    { value: "site_attribute", label: t("Site attribute of the mapping") },
  ];
  return kinds.filter(({ value }) => !isScim || (value !== "ou" && value !== "site_attribute"));
}

/** Returns a copy in which the item at `index` has changed places with its predecessor. */
export function moveUp<T>(items: T[], index: number): T[] {
  if (index < 1) return items;
  return [...items.slice(0, index - 1), items[index], items[index - 1], ...items.slice(index + 1)];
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
