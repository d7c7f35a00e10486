// Converts the stored view of a message into quoted text, for a reply without a connection.
import { htmlOf } from "./html";
import { messageContent } from "./import-html";

/**
 * The message's own style sheets are in the body and must be applied: without them, each line of
 * an Outlook message has a paragraph's margins. The head and the button belong to the viewer.
 */
export function quoteFromView(view: string): string {
  const message = view
    .replace(/<head>[^]*?<\/head>/, "")
    .replace(/<summary\b[^]*?<\/summary>/g, "");
  return htmlOf(messageContent(message));
}
