// The logic and wording of the account rule pages that need no browser.

import type { Schemas } from "../../../shared/api/client";
import { bytes } from "../../../shared/format";
import { plural, t } from "../../../shared/language";

export type Rule = Schemas["AccountRuleView"];
export type Rules = Schemas["AccountRulesView"];
export type Retention = Schemas["RuleRetention"];

export const VALUE_LABELS: Record<Schemas["RuleValue"], string> = {
  template: t("Template"),
  domain: t("Mail domain"),
  addresses: t("Addresses"),
  quota_bytes: t("Mailbox quota"),
  quota_items: t("Maximum number of messages"),
  own_domain_only: t("Restrict mail to the user’s own domain"),
  max_message_bytes: t("Maximum outgoing message size"),
  protocols: t("Protocols that are turned off"),
  retention: t("Retention"),
  device_policy: t("Device policy"),
  disclaimer: t("Disclaimer"),
  site: t("Site"),
};

export const RETENTION_FOLDERS = [
  ["trash", t("Trash")],
  ["junk", t("Junk")],
  ["sent", t("Sent")],
  ["all", t("All other folders")],
] as const;

/** Returns the rule kinds that a connection supports. */
export function ruleKinds(isScim: boolean): { value: Rule["kind"]; label: string }[] {
  const kinds: { value: Rule["kind"]; label: string }[] = [
    { value: "group", label: t("Group") },
    { value: "ou", label: t("Organisational unit") },
    { value: "office", label: t("Office") },
    { value: "department", label: t("Department") },
    { value: "title", label: t("Job title") },
    { value: "company", label: t("Company") },
    { value: "postal_address", label: t("Postal address") },
    { value: "site_attribute", label: t("Site attribute of the mapping") },
    { value: "everyone", label: t("All accounts of the connection") },
  ];
  return kinds.filter(({ value }) => !isScim || (value !== "ou" && value !== "site_attribute"));
}

/** Returns a copy in which the item at `index` has changed places with its predecessor. */
export function moveUp<T>(items: T[], index: number): T[] {
  if (index < 1) return items;
  return [...items.slice(0, index - 1), items[index], items[index - 1], ...items.slice(index + 1)];
}

/** Removes the blank lines that the field for address patterns keeps while it is edited. */
export function toRequest(draft: Rules): Rules {
  const tidy = (rule: Rule): Rule => ({
    ...rule,
    addresses: rule.addresses?.map((line) => line.trim()).filter(Boolean),
  });
  return { default_site: draft.default_site, rules: draft.rules?.map(tidy) };
}

export type FolderPeriod = [name: string, days: number];

/** Returns the rows of the form. The typed ones apply while they stand for `folders`, in which two rows of one name are merged. */
export function folderRows(folders: Retention["folders"], typed: FolderPeriod[]): FolderPeriod[] {
  const isCurrent = JSON.stringify(Object.fromEntries(typed)) === JSON.stringify(folders ?? {});
  return isCurrent ? typed : Object.entries(folders ?? {});
}

function describeRetention(retention: Retention): string {
  const periods = [
    ...RETENTION_FOLDERS.map(([key, label]) => [label, retention[key]] as const),
    ...Object.entries(retention.folders ?? {}),
  ];
  return (
    periods
      .flatMap(([name, days]) => (days ? [`${name}: ${plural(days, "{n} day", "{n} days")}`] : []))
      .join(", ") || t("No automatic deletion")
  );
}

function describeDevicePolicy(policy: Schemas["DevicePolicy"]): string {
  const pin = policy.pin_required
    ? [
        t("PIN of at least {n} characters", { n: policy.pin_min_length ?? 0 }),
        !policy.allow_simple_pin && t("no simple PIN"),
        policy.lock_minutes && t("lock after {n} min", { n: policy.lock_minutes }),
      ]
    : [];
  return (
    [...pin, policy.encryption_required && t("device encryption")].filter(Boolean).join(", ") ||
    t("No requirements")
  );
}

const MAX_DISCLAIMER_LENGTH = 60;

function describeDisclaimer(disclaimer: Schemas["RuleDisclaimer"] | null): string {
  const text = disclaimer?.text || disclaimer?.html || "—";
  return text.length > MAX_DISCLAIMER_LENGTH ? `${text.slice(0, MAX_DISCLAIMER_LENGTH)}…` : text;
}

export function describeSetting({ value, setting }: Schemas["UserSetting"]): string {
  switch (value) {
    case "template":
    case "domain":
    case "site":
      return setting ?? "—";
    case "addresses":
    case "protocols":
      return setting.join(", ") || "—";
    case "quota_bytes":
      return setting ? bytes(setting) : t("unlimited");
    case "quota_items":
      return setting ? String(setting) : t("unlimited");
    case "max_message_bytes":
      return setting ? bytes(setting) : t("default");
    case "own_domain_only":
      return setting ? t("Yes") : t("No");
    case "retention":
      return describeRetention(setting);
    case "device_policy":
      return describeDevicePolicy(setting);
    case "disclaimer":
      return describeDisclaimer(setting);
  }
}

export function describeOrigin({
  origin,
  rule,
  rule_name: name,
}: Omit<Schemas["ExplainedSetting"], "effective">): string {
  const label = rule ? `${t("Rule {number}", { number: rule })}${name && ` (${name})`}` : "";
  switch (origin) {
    case "rule":
      return label;
    case "exception":
      return label ? t("Exception from: {rule}", { rule: label }) : t("Exception");
    case "default":
      return t("Default");
    case "former_periods":
      return t("Former periods, which are longer");
  }
}
