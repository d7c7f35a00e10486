// Reads and stores the working hours of an account.
import { useQuery } from "@tanstack/react-query";

import { changing, FRESH, getOne, useFresh } from "../groupware/records";
import { saveForm } from "../jmap/stored";
import type { WorkingHours } from "./working-hours";

const TYPE = "WorkingHours";
const ID = "singleton";

interface Setting {
  accountId: string;
  hours: WorkingHours | null;
}

interface Result {
  /** Null if the account has none, and undefined until that is known. */
  hours: WorkingHours | null | undefined;
  error: Error | null;
}

export function useWorkingHours(accountId: string): Result {
  const { data, error } = useQuery({
    // As a list, the setting shows a change before the server has confirmed it.
    queryKey: [TYPE, "list", accountId],
    queryFn: async (): Promise<Setting[]> => {
      const { hours } = await getOne<Pick<Setting, "hours">>(TYPE, accountId, ID);
      return [{ accountId, hours }];
    },
    ...FRESH,
  });
  useFresh(TYPE);
  return { hours: data?.[0].hours, error };
}

export function setWorkingHours(
  accountId: string,
  before: WorkingHours | null,
  hours: WorkingHours | null,
): Promise<unknown> {
  const shown = (list: Setting[]): Setting[] =>
    list.map((one) => (one.accountId === accountId ? { accountId, hours } : one));
  return changing(TYPE, () => saveForm(TYPE, accountId, ID, { hours: before }, { hours }), shown);
}
