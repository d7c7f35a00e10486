import type { ReactElement } from "react";

import type { Schemas } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import { type Column, Listing } from "../../../shared/parts/listing";

type Count = Schemas["MigrationCount"];
type Kind = Count["kind"];

const LABELS: Record<Kind, string> = {
  messages: t("Messages"),
  events: t("Events"),
  contacts: t("Contacts"),
  tasks: t("Tasks"),
  notes: t("Notes"),
  permissions: t("Folder permissions"),
  delegates: t("Delegates"),
  rules: t("Rules"),
  out_of_office: t("Out-of-office replies"),
};

const COLUMNS: Column<Count>[] = [
  { title: t("Type"), cell: (count) => LABELS[count.kind] },
  { title: t("In the source"), cell: (count) => count.found },
  { title: t("Arrived"), cell: (count) => count.arrived },
  { title: t("Not arrived"), cell: (count) => count.found - count.arrived || "—" },
];

function total(counts: Count[], kind: Kind): Count {
  const own = counts.filter((count) => count.kind === kind);
  const sum = (field: "found" | "arrived"): number =>
    own.reduce((all, count) => all + count[field], 0);
  return { kind, found: sum("found"), arrived: sum("arrived") };
}

/** Compares the source with this server. Counts of the same kind are added up. */
export function Counts({ label, counts }: { label: string; counts: Count[] }): ReactElement | null {
  const rows = (Object.keys(LABELS) as Kind[])
    .map((kind) => total(counts, kind))
    .filter((count) => count.found > 0);
  return rows.length > 0 ? (
    <Listing label={label} columns={COLUMNS} rows={rows} rowKey={(count) => count.kind} />
  ) : null;
}
