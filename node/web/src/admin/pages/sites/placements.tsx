import { Alert, Badge, Stack } from "@mantine/core";

import { type Schemas, sentence } from "../../../shared/api/client";
import { said, t } from "../../../shared/language";
import { type Choice, Listing, Pages } from "../../../shared/parts/listing";
import { describeReason, type Placement } from "./model";

const PAGE_SIZE = 20;

const STATES: Record<Placement["state"], { label: string; color: string }> = {
  in_site: { label: t("in its site"), color: "green" },
  misplaced: { label: t("wrong site"), color: "yellow" },
  moving: { label: t("being moved"), color: "blue" },
  no_store: { label: t("site has no store"), color: "red" },
};

/** Returns the query for a page, counted from 1. */
export function pageQuery(page: number) {
  return { offset: (page - 1) * PAGE_SIZE, limit: PAGE_SIZE };
}

export function pageCount(total: number): number {
  return Math.max(1, Math.ceil(total / PAGE_SIZE));
}

interface PlacementsProps {
  label: string;
  found: Schemas["MailboxPlacementPage"];
  page: number;
  onPage: (page: number) => void;
  choice?: Choice<Placement>;
}

/** Lists where mailboxes belong and where they are. */
export function Placements({ label, found, page, onPage, choice }: PlacementsProps) {
  return (
    <Stack>
      {found.warnings.map((warning) => (
        <Alert key={warning} color="yellow" variant="light">
          {said(sentence(warning))}
        </Alert>
      ))}
      <Listing
        label={label}
        rows={found.items}
        rowKey={(row) => row.id}
        choice={choice}
        columns={[
          { title: t("Mailbox"), cell: (row) => row.name },
          { title: t("Site"), cell: (row) => row.site },
          { title: t("Reason"), cell: describeReason },
          { title: t("Mailbox location"), cell: (row) => row.mailbox_site },
          {
            title: t("Status"),
            cell: ({ state }) => (
              <Badge color={STATES[state].color} variant="light" miw="max-content">
                {STATES[state].label}
              </Badge>
            ),
          },
        ]}
      />
      <Pages total={found.total} size={PAGE_SIZE} page={page} onPage={onPage} />
    </Stack>
  );
}
