import { Badge, Button, Group, Progress, Stack, Text } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { bytes, when } from "../../../shared/format";
import { Empty, Loaded } from "../../../shared/parts/feedback";
import { OrderDialog } from "../../parts/order";
import { useRights } from "../../../shared/session";
import { LIVE } from "./cluster";
import { Sortable } from "../../parts/sortable";

type Move = Schemas["MoveView"];

const STATES: Record<Move["state"], [string, string]> = {
  waiting: ["queued", "gray"],
  copying: ["copying", "blue"],
  switching: ["switching", "blue"],
  done: ["completed", "green"],
  cancelling: ["cancelling", "yellow"],
  cancelled: ["cancelled", "gray"],
  failed: ["failed", "red"],
};

const isOpen = (move: Move) => ["waiting", "copying", "switching"].includes(move.state);

/** Moves of mailboxes between stores, with progress and a way to stop them. */
export function Moves() {
  const moves = useQuery({ queryKey: ["cluster", "moves"], queryFn: () => api("get", "/cluster/moves"), refetchInterval: LIVE });
  const rights = useRights();
  const [cancelling, setCancelling] = useState<Move | null>(null);
  return (
    <Loaded query={moves}>
      {(found) => found.length === 0 ? (
        <Empty title="No mailbox is being moved">To move a mailbox, open its user under Accounts › Users and select the Mailbox tab.</Empty>
      ) : (
        <>
          <Sortable label="Moves" rows={found} rowKey={(move) => move.id}
            columns={[
              { title: "Mailbox", cell: (move) => move.name, by: true },
              { title: "From", cell: (move) => `Store ${move.from}`, by: true },
              { title: "To", cell: (move) => `Store ${move.to}`, by: true },
              { title: "Status", cell: (move) => <Badge color={STATES[move.state][1]} variant="light">{STATES[move.state][0]}</Badge>, by: (move) => move.state },
              { title: "Progress", cell: (move) => <MoveProgress move={move} /> },
              { title: "Requested", cell: (move) => when(move.created) },
              { title: "", cell: (move) => rights.full && isOpen(move) ? (
                <Button size="xs" variant="default" aria-label={`Cancel the move of ${move.name}`} onClick={() => setCancelling(move)}>Cancel</Button>
              ) : null },
            ]} />
          {cancelling && (
            <OrderDialog title={`Cancel the move of ${cancelling.name}`} action="Stop the move" order={{ kind: "cancel_move", id: cancelling.id }}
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
      {isOpen(move) && <Progress value={share} size="sm" aria-label={`Move of ${move.name}: ${Math.round(share)} %`} />}
      <Group gap="xs">
        <Text size="xs" c="dimmed" className="number">{move.messages_done.toLocaleString()} of {move.messages.toLocaleString()} messages, {bytes(move.bytes_done)}</Text>
      </Group>
      {move.problem && <Text size="xs" c="red" className="wrap">{move.problem}</Text>}
    </Stack>
  );
}
