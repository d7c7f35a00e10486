// Tells the user that a page displays stored data.
import { notifyManager } from "@tanstack/react-query";
import { type ReactElement, useSyncExternalStore } from "react";

import { t } from "../../shared/language";
import { longTime } from "../inbox/words";
import { queries } from "../queries";
import { storedTimeOf } from "./fallback";

const subscribe = (listener: () => void): (() => void) =>
  queries.getQueryCache().subscribe(notifyManager.batchCalls(listener));

/** `type` is the first element of the keys of the queries that are observed. */
export const useStoredTime = (type: string): number | undefined =>
  useSyncExternalStore(subscribe, () => storedTimeOf(type));

export function StoredNotice({ type }: { type: string }): ReactElement | null {
  const storedTime = useStoredTime(type);
  if (storedTime === undefined) return null;
  const time = longTime(new Date(storedTime).toISOString());
  return (
    <p className="gw-stored" role="status">
      {t("Showing data stored on {time}. Changes need a connection.", { time })}
    </p>
  );
}
