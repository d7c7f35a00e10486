// The rules of the delegate form.
import type { Schemas } from "../../api/client";

export type Permissions = Schemas["DelegatePermissions"];

/** As in Outlook, a new delegate can edit the calendar and the tasks. */
export const DEFAULT_PERMISSIONS: Permissions = {
  calendar: "write",
  inbox: null,
  contacts: null,
  tasks: "write",
  private_items: false,
  meeting_messages: "both",
};

export function canRespond({ calendar }: Permissions): boolean {
  return calendar === "write" || calendar === "own";
}

/** The server leaves meeting messages only to a delegate who can respond to them. */
export function effectivePermissions(permissions: Permissions): Permissions {
  const isIgnored = permissions.meeting_messages === "delegate_only" && !canRespond(permissions);
  return isIgnored ? { ...permissions, meeting_messages: "both" } : permissions;
}
