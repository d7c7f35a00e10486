// Saves that depend on what is stored. Each names the state that it has read (RFC 8620 §5.3).
import { Problem, staleSave } from "../../shared/api/client";
import { Conflict, mergeFields } from "../../shared/api/merge";
import { type Arguments, call, type Got, problemOf, set } from "./client";

/** A state covers all records of a type, so unrelated changes also use up attempts. */
const MAX_ATTEMPTS = 5;

/**
 * Updates a record with the patch that `patchFor` derives from its stored version, and starts again
 * if another change comes between. Returns the patch that was applied.
 */
export async function updateStored<T, P extends object = Arguments>(
  type: string,
  accountId: string,
  id: string,
  patchFor: (stored: T) => P,
  more: Arguments = {},
): Promise<P> {
  for (let attempt = 1; ; attempt++) {
    const { list, state } = await call<Got<T>>(`${type}/get`, { accountId, ids: [id] });
    if (list.length === 0) throw problemOf({ type: "notFound" });
    try {
      const patch = patchFor(list[0]);
      await set(type, { accountId, ifInState: state, update: { [id]: patch }, ...more });
      return patch;
    } catch (error) {
      if (error instanceof Conflict) throw staleSave();
      const isOvertaken = error instanceof Problem && error.code === "stateMismatch";
      if (!isOvertaken || attempt === MAX_ATTEMPTS) throw error;
    }
  }
}

/** Saves a form that was filled from `base`. It is refused if one of its edits conflicts with another. */
export function saveForm(
  type: string,
  accountId: string,
  id: string,
  base: object,
  fields: object,
): Promise<unknown> {
  return updateStored(type, accountId, id, (stored: Arguments) =>
    mergeFields({ ...base }, { ...fields }, stored),
  );
}
