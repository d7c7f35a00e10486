import { Anchor, Button, Group, NativeSelect, Stack, Text, Title } from "@mantine/core";
import { keepPreviousData, useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { bytes } from "../../../shared/format";
import { t } from "../../../shared/language";
import { Confirm, ProblemAlert } from "../../../shared/parts/feedback";
import type { Choice } from "../../../shared/parts/listing";
import { useChange } from "../../../shared/parts/sharing/home";
import { useRights } from "../../../shared/session";
import { useSettings } from "../../settings/setting";
import { type Placement, select } from "./model";
import { pageCount, pageQuery, Placements } from "./placements";

const RATE_SETTING = "cluster.move_bytes_per_second";
const SCHEDULE_SETTING = "mailbox.site_move_schedule";
/** The server examines every account for this list, so it is polled less often than the moves. */
const REFRESH_MS = 5_000;

/** Lists the mailboxes that are in the wrong site, if there are any, and moves them. */
export function MisplacedMailboxes() {
  const queries = useQueryClient();
  const canMove = useRights().full;
  const [page, setPage] = useState(1);
  const [selected, setSelected] = useState<ReadonlySet<string>>(new Set());
  const [request, setRequest] = useState<Schemas["SiteMovesInput"]>();
  const { data: found, error } = useQuery({
    queryKey: ["cluster", "misplaced", page],
    queryFn: () => api("get", "/sites/misplaced", { query: pageQuery(page) }),
    placeholderData: keepPreviousData,
    refetchInterval: REFRESH_MS,
  });
  const move = useMutation({
    mutationFn: () => api("post", "/sites/moves", { body: request }),
    onSuccess: () => {
      setRequest(undefined);
      setSelected(new Set());
    },
    onSettled: () => queries.invalidateQueries({ queryKey: ["cluster"] }),
  });
  // The list shrinks as moves finish.
  if (found && page > pageCount(found.total)) setPage(pageCount(found.total));
  if (!found?.total) return <ProblemAlert error={error} />;

  const title = t("Mailboxes in the wrong site");
  const choice: Choice<Placement> = {
    name: (row) => row.name,
    isChosen: (row) => selected.has(row.id),
    choose: (rows, on) => setSelected(select(selected, rows, on)),
  };
  return (
    <Stack>
      <Title order={2} size="h4">
        {title}
      </Title>
      <ProblemAlert error={error} />
      <Group>
        <Text size="sm" role="status" me="auto">
          {t("In the wrong site: {misplaced}. Being moved: {moving}.", {
            misplaced: found.misplaced,
            moving: found.moving,
          })}
        </Text>
        {canMove && (
          <>
            <Button
              variant="default"
              disabled={selected.size === 0}
              onClick={() => setRequest({ accounts: [...selected] })}
            >
              {t("Move selected")}
            </Button>
            <Button disabled={found.moving === found.misplaced} onClick={() => setRequest({ all: true })}>
              {t("Move all")}
            </Button>
          </>
        )}
      </Group>
      <Placements label={title} found={found} page={page} onPage={setPage} choice={canMove ? choice : undefined} />
      <BandwidthLimit withLink />
      <MoveSchedule readOnly={!canMove} />
      <Confirm
        opened={request !== undefined}
        title={t("Move mailboxes to their sites")}
        action={t("Move")}
        busy={move.isPending}
        error={move.error}
        onConfirm={() => move.mutate()}
        onClose={() => setRequest(undefined)}
      >
        <Text>{t("The mailboxes remain in use while they are copied.")}</Text>
        <BandwidthLimit />
      </Confirm>
    </Stack>
  );
}

function BandwidthLimit({ withLink }: { withLink?: boolean }) {
  const rate = useSettings().data?.find((setting) => setting.name === RATE_SETTING)?.value;
  if (typeof rate !== "number") return null;
  return (
    <Text size="sm">
      {rate > 0
        ? t("Each node copies at most {size} per second.", { size: bytes(rate) })
        : t("The bandwidth is not limited.")}{" "}
      {withLink && (
        <Anchor renderRoot={(props) => <Link {...props} to="/cluster" hash={RATE_SETTING} />}>
          {t("Change the bandwidth limit")}
        </Anchor>
      )}
    </Text>
  );
}

/** Selects when mailboxes are moved automatically. The choice is saved at once. */
function MoveSchedule({ readOnly }: { readOnly: boolean }) {
  const stored = useSettings().data?.find((setting) => setting.name === SCHEDULE_SETTING)?.value;
  const schedules = useQuery({ queryKey: ["times"], queryFn: () => api("get", "/schedules") }).data?.items ?? [];
  const save = useChange((value: string) => api("put", "/settings/{name}", { at: { name: SCHEDULE_SETTING }, body: { value } }));
  if (typeof stored !== "string") return null;
  const current = stored.toLowerCase();
  const names = [...new Set([...schedules.map(({ name }) => name), current])].filter(Boolean);
  return (
    <>
      <NativeSelect
        label={t("Move mailboxes automatically during")}
        description={t("Schedules are defined under System › Networks and schedules.")}
        maw={420}
        data={[{ value: "", label: t("No automatic moves") }, ...names.map((name) => ({ value: name, label: name }))]}
        value={current}
        disabled={readOnly}
        onChange={(event) => save.mutate(event.currentTarget.value)}
      />
      <ProblemAlert error={save.error} />
    </>
  );
}
