/** The properties of a message from which the editor makes a draft. */
export const PROPERTIES = (
  "blobId threadId size from to cc bcc replyTo messageId inReplyTo references subject sentAt receivedAt keywords attachments textBody htmlBody bodyValues " +
  "isPrivate mailboxIds displayedBlobId header:Delivered-To:asText header:Importance:asText header:Disposition-Notification-To:asText"
).split(" ");
