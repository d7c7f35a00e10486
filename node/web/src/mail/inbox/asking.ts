import type { Label } from "../preferences";
import { signal } from "../shell/signal";
import type { Target } from "./actions";
import type { Account, Email, Folder } from "./data/account";

export type FolderQuestion = "rename" | "move folder" | "arrange" | "remove" | "empty" | "share" | "post";

export type Question =
  | { kind: "new folder"; account: Account; parent?: Folder }
  | { kind: FolderQuestion; account: Account; folder: Folder }
  | { kind: "move" | "copy"; target: Target; choose: (folder: Folder, account: Account) => void }
  | { kind: "labels"; target: Target }
  | { kind: "snooze"; target: Target; leave: (run: () => unknown) => void }
  | { kind: "unsubscribe"; host: string; run: () => Promise<void> }
  | { kind: "edit label" | "delete label"; label: Label }
  | { kind: "destroy"; account: Account; count: number; run: () => void }
  | { kind: "link"; href: string; host: string; text: string }
  | { kind: "headers" | "source"; account: Account; email: Email }
  | { kind: "search"; account: Account; words: string; search: (words: string) => void };

/** The dialog that is open. Dialogs are loaded when the first one is. */
export const question = signal<Question | undefined>(undefined);
export const ask = question.set;

/** What is being dragged to a folder. */
export const dragged = signal<{ target: Target; drop: (folder: Folder, account: Account) => void } | undefined>(undefined);
