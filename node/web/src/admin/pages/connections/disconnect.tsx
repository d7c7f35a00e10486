// Confirms a disconnect and reports its result.

import { Alert, Stack, Text } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import type { ReactElement } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import { Confirm } from "../../../shared/parts/feedback";

type Connection = Schemas["ConnectionView"];
type Outcome = Schemas["DisconnectOutcome"];

function consequence({ kind, current, protocol, address, user_name: user }: Connection): string {
  const values = { protocol, address: address ?? "—", user: user ?? "—" };
  if (current) return t("This is your own session. You will be signed out.");
  if (kind === "web_session") return t("The web session of {user} from {address} ends on all nodes. The user can sign in again.", values);
  return t("The {protocol} connection from {address} will be closed. No accepted message is lost. Most clients reconnect automatically.", values);
}

export function DisconnectDialog({ connection, onDone, onClose }: { connection: Connection; onDone: (outcome: Outcome) => void; onClose: () => void }): ReactElement {
  const queries = useQueryClient();
  const disconnect = useMutation({
    mutationFn: () => api("delete", "/connections/{id}", { at: { id: connection.id } }),
    onSuccess: (outcome) => {
      onDone(outcome);
      onClose();
    },
    // The list is also outdated after an error, because the client may have left by itself.
    onSettled: () => queries.invalidateQueries({ queryKey: ["connections"] }),
  });
  return (
    <Confirm opened title={t("Disconnect {client}?", { client: connection.user_name ?? connection.address ?? "" })} action={t("Disconnect")}
      busy={disconnect.isPending} error={disconnect.error} onConfirm={() => disconnect.mutate()} onClose={onClose}>
      <Stack gap="xs">
        <Text>{consequence(connection)}</Text>
        {connection.user && !connection.current && <Text size="sm" c="dimmed">{t("To keep the user out, change the password or disable the account.")}</Text>}
      </Stack>
    </Confirm>
  );
}

export function DisconnectResult({ outcome: { closed, silent } }: { outcome: Outcome }): ReactElement {
  if (silent.length > 0) {
    return (
      <Alert color="yellow" variant="light" role="status">
        {t("The session has ended, but these nodes did not respond and may still accept it: {nodes}", { nodes: silent.join(", ") })}
      </Alert>
    );
  }
  return (
    <Alert color={closed ? "green" : "yellow"} variant="light" role="status">
      {closed ? t("The client was disconnected.") : t("The connection will close when its current command has finished.")}
    </Alert>
  );
}
