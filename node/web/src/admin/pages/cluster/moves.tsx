import { Badge, Button, Group, Progress, Stack, Text } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { bytes, when } from "../../../shared/format";
import { t } from "../../../shared/language";
import { Empty, Loaded } from "../../../shared/parts/feedback";
import { OrderDialog } from "../../parts/order";
import { useRights } from "../../../shared/session";
import { LIVE } from "./cluster";
import { MisplacedMailboxes } from "../sites/misplaced";
import { Sortable } from "../../parts/sortable";

type Move = Schemas["MoveView"];

const STATES: Record<Move["state"], [string, string]> = {
  waiting: [t("queued"), "gray"],
  copying: [t("copying"), "blue"],
  switching: [t("switching"), "blue"],
  done: [t("completed"), "green"],
  cancelling: [t("cancelling"), "yellow"],
  cancelled: [t("cancelled|move"), "gray"],
  failed: [t("failed"), "red"],
};

const isOpen = (move: Move) => ["waiting", "copying", "switching"].includes(move.state);

export function Moves() {
  return <Stack gap="xl"><MisplacedMailboxes /><MoveList /></Stack>;
}

/** Moves of mailboxes between stores, with progress and a way to stop them. */
function MoveList() {
  const moves = useQuery({ queryKey: ["cluster", "moves"], queryFn: () => api("get", "/cluster/moves"), refetchInterval: LIVE });
  const rights = useRights();
  const [cancelling, setCancelling] = useState<Move | null>(null);
  return (
    <Loaded query={moves}>
      {(found) => found.length === 0 ? (
        <Empty title={t("No mailbox is being moved")}>{t("To move a mailbox, open its user under Accounts › Users and select the Mailbox tab.")}</Empty>
      ) : (
        <>
          <Sortable label={t("Moves")} rows={found} rowKey={(move) => move.id}
            columns={[
              { title: t("Mailbox"), cell: (move) => move.name, by: true },
              { title: t("From|store"), cell: (move) => t("Store {id}", { id: move.from }), by: true },
              { title: t("To|store"), cell: (move) => t("Store {id}", { id: move.to }), by: true },
              { title: t("Status"), cell: (move) => <Badge color={STATES[move.state][1]} variant="light">{STATES[move.state][0]}</Badge>, by: (move) => move.state },
              { title: t("Progress"), cell: (move) => <MoveProgress move={move} /> },
              { title: t("Requested"), cell: (move) => when(move.created) },
              { title: "", cell: (move) => rights.full && isOpen(move) ? (
                <Button size="xs" variant="default" aria-label={t("Cancel the move of {name}", { name: move.name })} onClick={() => setCancelling(move)}>{t("Cancel")}</Button>
              ) : null },
            ]} />
          {cancelling && (
            <OrderDialog title={t("Cancel the move of {name}", { name: cancelling.name })} action={t("Stop the move")} order={{ kind: "cancel_move", id: cancelling.id }}
              onClose={() => setCancelling(null)} />
          )}
        </>
      )}
    </Loaded>
  );
}

function MoveProgress({ move }: { move: Move }) {
  const share = move.bytes > 0 ? Math.min(100, (move.bytes_done / move.bytes) * 100) : 0;
  return (
    <Stack gap={2} miw={140}>
      {isOpen(move) && <Progress value={share} size="sm" aria-label={t("Move of {name}: {percent} %", { name: move.name, percent: Math.round(share) })} />}
      <Group gap="xs">
        <Text size="xs" c="dimmed" className="number">{t("{done} of {total} messages, {size}", { done: move.messages_done, total: move.messages, size: bytes(move.bytes_done) })}</Text>
      </Group>
      {move.problem && <Text size="xs" c="red" className="wrap">{move.problem}</Text>}
    </Stack>
  );
}
