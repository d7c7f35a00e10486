// The mail view uses this entry point, so that the first screen does not load the calendar.
import { complain } from "../notices";

/** Opens the calendar's editor with the subject and the text of a message. */
export function createEventFromMessage(accountId: string, emailId: string): void {
  import("./from-message")
    .then(({ editEventForMessage }) => editEventForMessage(accountId, emailId))
    .catch(complain);
}
