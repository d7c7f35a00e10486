import { Text } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { type ReactNode, useState } from "react";

import { t } from "../../shared/language";
import { Editor } from "../../shared/parts/editor";
import { ProblemAlert } from "../../shared/parts/feedback";

/**
 * Loads a record for its dialog; until it has arrived, `waiting` is what to show.
 * `data` is the version that the form starts from, so that a refetch neither resets the input nor hides a concurrent change from the server's check.
 */
export function useFound<T>(
  kind: string,
  id: string | undefined,
  load: (at: { id: string }) => Promise<T>,
  title: string,
  close: () => void,
): { data?: T; waiting: ReactNode } {
  const query = useQuery({ queryKey: [kind, id], queryFn: () => load({ id: id ?? "" }), enabled: id !== undefined, gcTime: 0, refetchOnMount: "always" });
  const [data, setData] = useState<T>();
  if (data === undefined && query.isFetchedAfterMount && query.isSuccess) setData(query.data);
  const waiting = (
    <Editor title={title} opened onClose={close}>
      {query.error ? <ProblemAlert error={query.error} /> : <Text role="status">{t("Loading …")}</Text>}
    </Editor>
  );
  return { data, waiting };
}
