// Removes one of the user's delegates, together with the other shares that the delegate has.
import { Checkbox, Stack, Text } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { type ReactNode, useState } from "react";

import { api, request, type Schemas } from "../../api/client";
import { t } from "../../language";
import { ProblemAlert } from "../feedback";
import { RemoveButton } from "../remove";
import { OWN, useMailFolders } from "./home";

type SharedFolder = { id: string; name: string; shares: Schemas["ShareView"][] };

interface OtherShares {
  others: SharedFolder[];
  isLoading: boolean;
  error: Error | null;
}

/** Finds the folders whose shares do not end with the delegation. */
function useOtherShares(who: string): OtherShares {
  const mail = useMailFolders(OWN);
  const calendars = useQuery({
    queryKey: ["calendars", OWN],
    queryFn: () => api("get", "/session/calendars"),
    staleTime: 0,
  });
  // The first folder of each kind is the default one.
  const further = (calendars.data?.items ?? []).filter(
    (one, _, all) => all.find(({ kind }) => kind === one.kind) !== one,
  );
  const all: SharedFolder[] = [
    {
      id: "0",
      name: t("Access to all folders, calendars and address books"),
      shares: mail.data?.all ?? [],
    },
    ...(mail.data?.items ?? []).filter(({ name }) => name !== "INBOX"),
    ...further,
  ];
  const others = all.filter(({ shares }) =>
    shares.some((share) => share.who.id === who && !share.inherited),
  );
  // A cached list may lack a share that was made since.
  const isLoading = [mail, calendars].some(({ fetchStatus }) => fetchStatus !== "idle");
  return { others, isLoading, error: mail.error ?? calendars.error };
}

export function RemoveDelegate({
  who,
  onRemoved,
}: {
  who: Schemas["ColleagueView"];
  onRemoved: () => void;
}): ReactNode {
  const { others, isLoading, error } = useOtherShares(who.id);
  const [endsOthers, setEndsOthers] = useState(true);
  const remove = async (): Promise<void> => {
    await api("delete", "/session/delegate-access/{who}", { at: { who: who.id } });
    for (const { id } of endsOthers ? others : []) {
      await request("delete", `${OWN}/folders/${id}/shares/${who.id}`);
    }
  };
  const consequence = (
    <Stack>
      <Text>
        {t(
          "The delegate can no longer act on your behalf, and loses the permissions for your Inbox and your default calendar, contacts, tasks and notes.",
        )}
      </Text>
      {others.length > 0 && (
        <Checkbox
          label={t("Also end these shares: {names}", {
            names: others.map(({ name }) => name).join(", "),
          })}
          checked={endsOthers}
          onChange={(event) => setEndsOthers(event.currentTarget.checked)}
        />
      )}
      <ProblemAlert error={error} />
    </Stack>
  );
  return (
    <RemoveButton
      what={who.name}
      consequence={consequence}
      isLoading={isLoading}
      remove={remove}
      onRemoved={onRemoved}
    />
  );
}
