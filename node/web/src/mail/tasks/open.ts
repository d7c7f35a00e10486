// The mail view uses this entry point, so that the first screen does not load the code for tasks.
import { complain } from "../notices";

/** Adds a task that links to a message to the user's default task list. */
export function createTaskFromMessage(accountId: string, emailId: string): void {
  import("./from-message").then(({ addTaskForMessage }) => addTaskForMessage(accountId, emailId)).catch(complain);
}
