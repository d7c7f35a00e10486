// The draft for a reply, a forward, a copy or a saved draft.
import { t } from "../../shared/language";
import { accountOf } from "../inbox/data/account";
import { type Details, viewAddress } from "../inbox/reading/details";
import { longTime } from "../inbox/words";
import { ask, call, downloadAddress, type Got, isPassing, problemOf } from "../jmap/client";
import { notify } from "../notices";
import { orStoredAfter, WRITING_TIMEOUT } from "../offline/stalled";
import { preferences } from "../preferences";
import { queries } from "../queries";
import { distinct, written } from "./addresses";
import { type Draft, following, type Ids, type Piece, randomId, REPLY_PREFIXES } from "./draft";
import { cleaned, escaped, htmlOf, isPicture, linesOf, loadSanitiser, quotedText, textOf } from "./html";
import { bodyHtml, charsetOf, hasStylesOrImageParts, type MessageBody, type Part, partText } from "./message-body";
import { blank } from "./new-draft";
import type { Address, Wish } from "./open";
import { linksToOriginal } from "./original";
import { idsOfNonDrafts, loadThread } from "./other-replies";
import { chooseIdentity, mailboxIdentities, replyRecipients } from "./reply-addresses";
import { PROPERTIES } from "./source-properties";
import { withContentIds } from "./stored-images";
import { quoteFromView } from "./stored-quote";
import { identities, type Identity } from "./writers";

interface Source extends Record<"from" | "to" | "cc" | "bcc" | "replyTo", Address[] | null>, Ids, MessageBody {
  blobId: string;
  threadId: string;
  size: number;
  subject: string | null;
  sentAt: string | null;
  receivedAt: string;
  mailboxIds: Record<string, boolean>;
  keywords: Record<string, boolean>;
  quotedHtml?: string;
  isPrivate?: boolean;
  displayedBlobId?: string | null;
  /** Only the beginning of the text is stored in the browser. */
  isTruncated?: boolean;
  "header:Delivered-To:asText": string | null;
  "header:Importance:asText": string | null;
  "header:Disposition-Notification-To:asText": string | null;
}

/** A draft, and the bytes of its pieces that had to be fetched. */
export type Begun = [Draft, Map<string, Blob>];

export async function begin(wish: Extract<Wish, { emailId: string }>): Promise<Begun> {
  const isDraft = wish.kind === "draft";
  const isEdited = isDraft || wish.kind === "copy";
  const values = { fetchHTMLBodyValues: true, fetchTextBodyValues: isEdited };
  const asked = { accountId: wish.accountId, ids: [wish.emailId], properties: isEdited ? PROPERTIES : [...PROPERTIES, "quotedHtml"], ...values };
  const isReply = wish.kind === "reply" || wish.kind === "all";
  const response = call<Got<Source>>("Email/get", asked).catch((error: unknown) => (isPassing(error) && !isEdited ? asKept(wish, error) : Promise.reject(error)));
  const got = !isEdited ? orStoredAfter(WRITING_TIMEOUT, response, async () => ((await storedView(wish)) ? asKept(wish, undefined) : undefined)) : isDraft ? orStoredDraft(wish, response) : response;
  const [{ accountId, list: [source], state }, all] = await Promise.all([got, identities(), loadSanitiser()]);
  if (!source) throw problemOf({ type: "notFound" });
  if (source.isTruncated && wish.kind === "forward") {
    notify({ text: t("Only the beginning of this message is stored in your browser, so it is forwarded as an attachment.") });
    return begin({ ...wish, kind: "attach" });
  }
  // The text and the attachments may be inside an S/MIME signature or winmail.dat.
  const displayed = source.displayedBlobId;
  if (displayed && !isDraft) {
    const request = { accountId, blobIds: [displayed], properties: ["attachments", "textBody", "htmlBody", "bodyValues"], ...values };
    Object.assign(source, (await call<{ parsed: Record<string, MessageBody> | null }>("Email/parse", request)).parsed?.[displayed]);
  }
  const mailbox = await mailboxIdentities(accountId, all);
  const identity = chooseIdentity(source, all, mailbox, isEdited);
  const own = [identity, ...mailbox, ...all.filter(({ isOwn }) => isOwn)];
  const isInSent = Object.keys(source.mailboxIds).some((id) => accountOf(accountId).folder(id)?.role === "sent");
  const draft = isDraft ? reopened(source, identity) : isEdited ? copyOf(source, identity) : answer(wish.kind, source, identity, own, isInSent);
  if (source.isPrivate) draft.isPrivate = true;
  if (isDraft) Object.assign(draft, { accountId, emailId: wish.emailId, firstId: wish.emailId, hasNewSender: false });
  if (!state && isReply) draft.answers = { accountId, emailId: wish.emailId };
  const isForward = wish.kind === "forward" || wish.kind === "attach";
  const keyword = isForward ? "$forwarded" : "$answered";
  if (!isEdited && !source.keywords[keyword]) draft.source = { accountId, emailId: wish.emailId, keyword };
  if (isReply) {
    const account = accountOf(accountId);
    const shown = account.threadIds(source.threadId)?.flatMap((id) => account.toldEmail(id) ?? []) ?? (await loadThread(accountId, source.threadId)).emails;
    draft.repliesTo = { accountId, emailId: wish.emailId, threadId: source.threadId, knownIds: idsOfNonDrafts(shown) };
  }
  if (isDraft) Object.assign(draft, state ? await linksToOriginal(draft, source.receivedAt) : { unlinkedSince: source.receivedAt });
  return [draft, await takePieces(draft, wish.kind === "attach" ? asAttachment(source) : source, accountId, isEdited || isForward, !state)];
}

function orStoredDraft({ accountId, emailId }: { accountId: string; emailId: string }, response: Promise<Got<Source>>): Promise<Got<Source>> {
  const stored = async () => {
    const source = await (await import("../offline/stored-drafts")).storedDraft<Source>(accountId, emailId);
    return source && { accountId, state: "", list: [source], notFound: [] };
  };
  const orStored = async (error: unknown) => (isPassing(error) && (await stored().catch(() => undefined))) || Promise.reject(error);
  return orStoredAfter(WRITING_TIMEOUT, response.catch(orStored), stored);
}

function asAttachment({ blobId, size, subject }: Source): MessageBody {
  const name = `${subject?.replace(/[\\/:*?"<>|]/g, "").trim().slice(0, 100) || t("Message")}.eml`;
  return { attachments: [{ partId: "", blobId, size, name, type: "message/rfc822", cid: null }], textBody: [], htmlBody: [] };
}

const storedView = ({ accountId, emailId }: { accountId: string; emailId: string }) => globalThis.caches?.match(viewAddress(accountId, emailId), { ignoreSearch: true });

/** Without the node, a message is answered or forwarded as this browser has kept it for reading. */
async function asKept({ kind, accountId, emailId }: Extract<Wish, { emailId: string }>, error: unknown): Promise<Got<Source>> {
  const header = accountOf(accountId).toldEmail(emailId);
  const details = queries.getQueryData<Details>(["email-details", accountId, emailId]);
  if (!header || !details) throw error;
  const view = await storedView({ accountId, emailId });
  if (!view && kind === "forward") throw error;
  await loadSanitiser();
  const text = (await view?.text()) ?? "";
  // The blobs of another account would have to be downloaded, which must not prevent a reply.
  const { html, images } = kind === "forward" ? withContentIds(text, randomId()) : { html: text, images: [] };
  const attachments = kind === "forward" ? [...details.files, ...images] : [];
  const source = { size: 0, ...details, ...header, attachments, htmlBody: [], quotedHtml: quoteFromView(html), isTruncated: /^[^>]*><html[^>]* data-cut>/.test(text) };
  return { accountId, state: "", list: [source as unknown as Source], notFound: [] };
}

function copyOf(source: Source, identity: Identity): Draft {
  const isPlain = !source.htmlBody.some(({ type }) => type === "text/html");
  const draft = blank(identity, isPlain);
  return {
    ...draft, to: source.to ?? [], cc: source.cc ?? [], bcc: distinct([...(source.bcc ?? []), ...draft.bcc]), subject: source.subject ?? "",
    body: isPlain ? source.textBody.map((part) => partText(source, part)).join("") : bodyHtml(source),
  };
}

function reopened(source: Source, identity: Identity): Draft {
  const draft = copyOf(source, identity);
  return {
    ...draft, bcc: source.bcc ?? [], replyTo: source.replyTo ?? draft.replyTo, inReplyTo: source.inReplyTo ?? undefined, references: source.references ?? undefined,
    importance: (["high", "low"] as const).find((level) => level === source["header:Importance:asText"]?.toLowerCase()),
    requestsReceipt: !!source["header:Disposition-Notification-To:asText"],
  };
}

function answer(kind: string, source: Source, identity: Identity, own: Identity[], isInSent: boolean): Draft {
  const draft = blank(identity, preferences().plainText);
  const [from, to, cc] = [source.from ?? [], source.to ?? [], source.cc ?? []];
  const [subject, time] = [source.subject ?? "", longTime(source.sentAt ?? source.receivedAt)];
  const names = (people: Address[]) => people.map(written).join(", ");
  const forwardSubject = /^(fwd?|wg|tr ?|rv|pd|doorst|i):/i.test(subject) ? subject : `Fwd: ${subject}`;
  draft.references = following(source).references;
  if (kind === "attach") return { ...draft, subject: forwardSubject };
  const quoted = hasStylesOrImageParts(source) ? bodyHtml(source) : htmlOf(cleaned(source.quotedHtml ?? ""));
  if (kind === "forward") {
    const fields = [[t("From"), names(from)], [t("Date"), time], [t("Subject"), subject], [t("To"), names(to)], [t("Cc"), names(cc)]];
    const head = ["", `----- ${t("Forwarded message")} -----`, ...fields.filter(([, value]) => value).map((pair) => pair.join(": ")), ""].join("\n");
    draft.subject = forwardSubject;
    draft.body += draft.isPlain ? `\n${head}\n${textOf(quoted)}` : `<div data-quoted="">${linesOf(head)}${quoted}</div>`;
    return draft;
  }
  const recipients = replyRecipients(source, own, isInSent);
  draft.to = recipients.to;
  if (kind === "all") draft.cc = recipients.cc;
  draft.subject = `Re: ${subject.replace(REPLY_PREFIXES, "")}`;
  draft.inReplyTo = following(source).inReplyTo;
  const line = t("On {time}, {name} wrote:", { time, name: names(from) });
  draft.body += draft.isPlain
    ? `\n\n${line}\n${quotedText(textOf(quoted))}`
    : `${linesOf("")}<div data-quoted=""><div dir="auto">${escaped(line)}</div><blockquote type="cite">${quoted}</blockquote></div>`;
  return draft;
}

/** A part is a picture of the text if the text names it, whatever it says of itself. Blobs belong to an account, so those of another are fetched. */
async function takePieces(draft: Draft, source: MessageBody, accountId: string, withFiles: boolean, isOffline: boolean): Promise<Map<string, Blob>> {
  const bytes = new Map<string, Blob>();
  const parts = [...source.attachments, ...source.htmlBody.filter(({ type }) => !type.startsWith("text/"))];
  const take = async (part: Part): Promise<Piece[]> => {
    const { blobId, name, type, size, cid } = part;
    const isNamed = !!cid && !draft.isPlain && draft.body.includes(`data-cid="${cid}"`);
    if (!isNamed && !withFiles) return [];
    const piece = { key: randomId(), name: name ?? (type === "message/rfc822" ? `${t("Message")}.eml` : type === "text/calendar" ? "invite.ics" : t("attachment")), type, charset: charsetOf(part), size, cid: isNamed ? cid : undefined, blobId: accountId === draft.accountId ? blobId : undefined };
    if ((isNamed && !isOffline) || !piece.blobId) {
      const fetched = await (await ask(downloadAddress(accountId, blobId, piece.name, type))).blob();
      // browsers know a picture by its bytes
      bytes.set(piece.key, fetched.slice(0, fetched.size, isNamed && !isPicture(type) ? "image/png" : type));
    }
    return [piece];
  };
  draft.pieces = (await Promise.all([...new Map(parts.map((part) => [part.blobId, part])).values()].map(take))).flat();
  return bytes;
}
