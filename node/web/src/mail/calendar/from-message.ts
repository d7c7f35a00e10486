// Prepares an event from a message, and hands it to the calendar page.
import type { MessageBody } from "../compose/message-body";
import { getOne } from "../groupware/records";
import { history } from "../shell/address";
import type { CalendarEvent } from "./events";

const MAX_TEXT_BYTES = 10_000;

interface Message extends Pick<MessageBody, "textBody"> {
  subject: string | null;
  from: { name: string | null; email: string }[] | null;
  preview: string;
  isPrivate?: boolean;
  bodyValues: Record<string, { value: string; isTruncated: boolean }>;
}

interface PreparedEvent {
  /** The account of the message, whose calendar is preferred. */
  accountId: string;
  event: Pick<CalendarEvent, "title" | "description" | "privacy">;
}

let prepared: PreparedEvent | undefined;

/** Returns the prepared event only once, so that a later visit does not open the editor again. */
export function takePreparedEvent(): PreparedEvent | undefined {
  const taken = prepared;
  prepared = undefined;
  return taken;
}

/** A message that has only HTML is represented by its preview, which the server has converted. */
function plainText({ textBody, bodyValues, preview }: Message): string {
  const part = textBody.find(({ type }) => type === "text/plain");
  if (!part) return preview;
  const { value, isTruncated } = bodyValues[part.partId];
  return isTruncated ? `${value}…` : value.trim();
}

export async function editEventForMessage(accountId: string, emailId: string): Promise<void> {
  const message = await getOne<Message>("Email", accountId, emailId, {
    properties: ["subject", "from", "preview", "isPrivate", "textBody", "bodyValues"],
    fetchTextBodyValues: true,
    maxBodyValueBytes: MAX_TEXT_BYTES,
  });
  const sender = message.from
    ?.map(({ name, email }) => (name ? `${name} (${email})` : email))
    .join(", ");
  const description = [sender, plainText(message)].filter(Boolean).join(":\n");
  prepared = {
    accountId,
    event: {
      title: message.subject,
      description,
      privacy: message.isPrivate ? "private" : "public",
    },
  };
  history.push("/calendar");
}
