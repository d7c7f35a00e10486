// The version of an object that a form started from.
import { useState } from "react";

import { isSame, mergeAll, mergeFields } from "./merge";

type Fields = Record<string, unknown>;

interface Source {
  /** The field that identifies the object in its list, if the API cannot read it alone. */
  listedBy?: string;
  /** For a list at another path or of another shape: its path, and how to find the object in it. */
  list?: { path: string; find: (list: never) => object | undefined };
  /** The field of the response that has the shape of the request. */
  part?: string;
}

/** Given to `api` or `request`, it makes a PUT request keep what others have saved in the meantime. */
export class Base {
  #stored: Fields | undefined;
  readonly #source: Source;

  constructor(stored: object | undefined, source: Source = {}) {
    this.#stored = stored as Fields | undefined;
    this.#source = source;
  }

  /** The fields that the form started from. A form for a new object has none. */
  get fields(): Fields | undefined {
    return this.#stored && this.#partOf(this.#stored);
  }

  follow(stored: object | undefined): void {
    this.#stored = stored as Fields | undefined;
  }

  /** Returns the path that reads the object which is saved at `path`. */
  readPath(path: string): string {
    if (this.#source.list) return this.#source.list.path;
    return this.#source.listedBy ? path.slice(0, path.lastIndexOf("/")) : path;
  }

  /** Returns the object's fields in a response from `readPath`, or nothing if it has been deleted. */
  find(response: Fields | Fields[]): Fields | undefined {
    const { list, listedBy: key } = this.#source;
    if (list) return list.find(response as never) as Fields | undefined;
    if (!key) return this.#partOf(response as Fields);
    const found = (Array.isArray(response) ? response : (response.items as Fields[])).find(
      (one) => one[key] === this.#stored?.[key],
    );
    return found && this.#partOf(found);
  }

  merge(mine: Fields, theirs: Fields): Fields {
    return (this.#source.part ? mergeAll : mergeFields)(this.fields ?? {}, mine, theirs);
  }

  /** Continues from a save. A field that was merged keeps the form's value, because the form still shows that. */
  saved(mine: Fields, sent: Fields, response: Fields): void {
    const merged = Object.entries(mine).filter(([name, value]) => !isSame(value, sent[name]));
    const fields = { ...this.#partOf(response), ...Object.fromEntries(merged) };
    this.#stored = this.#source.part ? { ...response, [this.#source.part]: fields } : fields;
  }

  #partOf(stored: Fields): Fields {
    return this.#source.part ? ((stored[this.#source.part] ?? {}) as Fields) : stored;
  }
}

/** Returns the base of a form. `isEdited` is for a form that shows each newly loaded version until the user edits it. */
export function useBase(
  stored: object | undefined,
  { isEdited = true, ...source }: Source & { isEdited?: boolean } = {},
): Base {
  const [base] = useState(() => new Base(stored, source));
  if (!isEdited) base.follow(stored);
  return base;
}

/** Returns `value` as it was when `isHeld` became true, so that positions in a list stay valid while an item is edited. */
export function useHeld<T>(value: T, isHeld: boolean): T {
  const [held, setHeld] = useState(value);
  if (!isHeld && !isSame(held, value)) setHeld(value);
  return isHeld ? held : value;
}
