// The commands for a selection that spans mailboxes.
import type { Commands } from "../commands";

type Immediate = "archive" | "junk" | "trash" | "restore" | "read" | "unread" | "star";

/**
 * `all` has the commands for the selected messages of each mailbox. A command is available only if
 * every mailbox allows it. Commands with a dialog are not, because a dialog belongs to one mailbox.
 */
export function combineCommands(all: Commands[]): Commands {
  const inEach = (name: Immediate, some = all) =>
    all.every((commands) => commands[name])
      ? async () => void (await Promise.all(some.map((commands) => commands[name]!())))
      : undefined;
  const isStarred = all.every((commands) => commands.isStarred);
  const isJunk = all.every((commands) => commands.isJunk);
  return {
    ...all[0],
    isStarred,
    isJunk,
    hasUnread: all.some((commands) => commands.hasUnread),
    archive: inEach("archive"),
    junk: all.every((commands) => commands.isJunk === isJunk) ? inEach("junk") : undefined,
    trash: inEach("trash"),
    remove: inEach("trash"),
    read: inEach("read"),
    unread: inEach("unread"),
    // The command toggles, so it must skip the mailboxes that already have the new state.
    star: inEach(
      "star",
      all.filter((commands) => commands.isStarred === isStarred),
    ),
    restore: inEach("restore"),
    move: undefined,
    copy: undefined,
    snooze: undefined,
    label: undefined,
    target: undefined,
  };
}
