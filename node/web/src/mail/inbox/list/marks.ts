// The marks of a message or a conversation in a list.

/** Offline copies of earlier releases lack these properties. */
export interface MarkedEmail {
  importance?: "low" | "normal" | "high" | null;
  schedulingMethod?: string | null;
}

export type MeetingMark = "invitation" | "cancellation" | "response";

export interface Marks {
  isImportant: boolean;
  isPrivate?: boolean;
  meeting?: MeetingMark;
}

function meetingMark(method: string): MeetingMark {
  if (method === "REQUEST" || method === "ADD") return "invitation";
  return method === "CANCEL" ? "cancellation" : "response";
}

/** `emails` is sorted oldest first. The latest scheduling message supersedes the earlier ones. */
export function marksOf(emails: MarkedEmail[]): Marks {
  const method = emails.filter((email) => email.schedulingMethod).at(-1)?.schedulingMethod;
  return {
    isImportant: emails.some((email) => email.importance === "high"),
    meeting: method ? meetingMark(method) : undefined,
  };
}
