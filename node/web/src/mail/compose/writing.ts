// One draft while this tab has it: kept in the browser at once, and at the node by one save after the other. It outlives its editor until
// the node knows all.
import { Problem } from "../../shared/api/client";
import { t } from "../../shared/language";
import { call, calls, from, type Got, isPassing, ownAccount, type Queried, set, type SetAnswer, whole } from "../jmap/client";
import { upload } from "../jmap/upload";
import { beforeSignOff, forgetting } from "../shell/sign-off";
import { signal } from "../shell/signal";
import { type Content, type Draft, emailOf, following, type Ids, type Piece, randomId, usedPieces } from "./draft";
import { chooseDraftAccount, downloadPiece, hasLostAccess, ignoreRefusal } from "./draft-location";
import { forgetDraft, keepBytes, keepDraft } from "./keep";
import { compose } from "./open";

/** Milliseconds without a change before it is saved, and most that a change waits. */
const [QUIET, LONGEST] = [2000, 20_000];
/** How long a node may take to answer before it is asked again. */
export const patience = () => ({ signal: AbortSignal.timeout(45_000) });
export const mayWorkLater = (error: unknown) => isPassing(error) || !(error instanceof Problem) || error.code === "serverFail";

/** Waits longer each time, and no longer than until the connection is back. */
export const pause = (round: number) => new Promise<void>((resolve) => {
  setTimeout(resolve, Math.min(500 * 2 ** round, 8000));
  addEventListener("online", () => resolve(), { once: true });
});

export const writings = new Map<string, Writing>();
/** Advances whenever one of `writings` comes, changes or goes. */
export const revision = signal(0);
const revise = () => revision.set(revision.get() + 1);

beforeSignOff.add({
  finish: () => Promise.allSettled([...writings.values()].map((writing) => writing.save())),
  isLeft: () => [...writings.values()].some(({ draft, isSaved }) => draft.sending || (!isSaved && draft.end !== "discarded")),
});
addEventListener("beforeunload", (event) => {
  if (forgetting.signal.aborted) return;
  if ([...writings.values()].some(({ draft, isKept, isSaved }) => draft.sending || (!isKept && !isSaved))) event.preventDefault();
});

type Roles = Record<"drafts" | "sent", string | undefined>;

export async function foldersOf(accountId: string): Promise<Roles> {
  const { list } = await call<Got<{ id: string; role: string | null }>>("Mailbox/get", { accountId, ids: null, properties: ["role"] }, patience());
  const of = (role: string) => list.find((folder) => folder.role === role)?.id;
  return { drafts: of("drafts"), sent: of("sent") };
}

export class Writing {
  /** How much of each piece that is on its way has arrived. */
  readonly progress = new Map<string, number>();
  /** Why the node does not have the last change, or why it was not sent. */
  trouble?: unknown;
  isKept = false;
  /** Counts whatever the editor has to show anew. */
  shown = 0;
  folders?: Roles;
  private readonly listeners = new Set<() => void>();
  private readonly uploads = new Map<string, { done: Promise<void>; stop: AbortController }>();
  private queue: Promise<unknown> = Promise.resolve();
  private timer?: ReturnType<typeof setTimeout>;
  private since = 0;
  private failures = 0;
  private isOver = false;

  constructor(public draft: Draft, readonly bytes: Map<string, Blob>, private readonly release?: () => void) {
    writings.set(draft.id, this);
    revise();
  }

  get isSaved() {
    return this.draft.saved === this.draft.version;
  }

  readonly subscribe = (listener: () => void) => {
    this.listeners.add(listener);
    return () => void this.listeners.delete(listener);
  };

  tell(trouble = this.trouble) {
    this.trouble = trouble;
    this.shown += 1;
    this.listeners.forEach((listener) => listener());
    revise();
  }

  /** Changes what the node need not be told. */
  async note(change: Partial<Draft>) {
    this.draft = { ...this.draft, ...change };
    this.tell();
    // one that nobody has touched is not worth keeping
    if (this.isOver || this.draft.version === 0) return;
    const pieces = this.isKept ? [] : [...this.bytes].map(([key, bytes]) => keepBytes(this.draft.id, key, bytes));
    [this.isKept] = await Promise.all([keepDraft(this.draft), ...pieces]);
  }

  change(change: Partial<Content>) {
    void this.note({ ...change, version: this.draft.version + 1 });
    this.since ||= Date.now();
    this.saveIn(Math.min(QUIET, this.since + LONGEST - Date.now()));
  }

  saveIn(time: number) {
    clearTimeout(this.timer);
    this.timer = setTimeout(() => this.save().catch((error: unknown) => {
      if (mayWorkLater(error)) void pause(this.failures++).then(() => this.failures > 0 && this.saveIn(0));
    }), time);
  }

  /** Takes a file, or a picture for the text. `quietly`: it came with the signature, and nobody has written anything yet. */
  add(bytes: Blob, name: string, isPicture = false, quietly = false): Piece {
    const key = randomId();
    const [type, charset] = bytes.type.split(";charset=");
    const piece = { key, name, type: type || "application/octet-stream", charset, size: bytes.size, cid: isPicture ? `${key}@picture` : undefined };
    const pieces = [...this.draft.pieces, piece];
    this.bytes.set(key, bytes);
    if (this.isKept) void keepBytes(this.draft.id, key, bytes);
    if (quietly) void this.note({ pieces });
    else {
      this.change({ pieces });
      // the next save tells what went wrong
      this.bring(piece).catch(() => undefined);
    }
    return piece;
  }

  remove(key: string) {
    this.uploads.get(key)?.stop.abort();
    this.bytes.delete(key);
    this.change({ pieces: this.draft.pieces.filter((piece) => piece.key !== key) });
  }

  private withBlobs = (blobOf: (piece: Piece) => string | undefined) => this.draft.pieces.map((piece) => ({ ...piece, blobId: blobOf(piece) }));

  private bring({ key, name }: Piece): Promise<void> {
    const [bytes, stop] = [this.bytes.get(key), new AbortController()];
    if (!bytes) return Promise.reject(new Problem(400, "blobNotFound", t("{name} is no longer available. Remove it and attach it again.", { name })));
    const run = async () => {
      const advance = (share: number) => this.progress.set(key, share) && this.tell();
      try {
        advance(0);
        const { blobId } = await upload(this.draft.accountId, bytes, advance, stop.signal);
        if (stop.signal.aborted) return;
        await this.note({ pieces: this.withBlobs((piece) => (piece.key === key ? blobId : piece.blobId)) });
      } catch (error) {
        if (!stop.signal.aborted) throw error;
      } finally {
        this.uploads.delete(key);
        this.progress.delete(key);
        this.tell();
      }
    };
    if (!this.uploads.has(key)) this.uploads.set(key, { done: run(), stop });
    return this.uploads.get(key)!.done;
  }

  /** After all that was begun before. */
  inTurn<T>(work: () => Promise<T>): Promise<T> {
    const done = this.queue.then(work);
    this.queue = done.catch(() => undefined);
    return done;
  }

  /** Returns when the node has what stands here now, and nothing older. */
  save(): Promise<void> {
    clearTimeout(this.timer);
    return this.inTurn(async () => {
      if (this.isOver) return;
      // discarded in the middle of this save, it is tidied by the next
      const [hadFailed, isDiscarded] = [this.failures > 0, this.draft.end === "discarded"];
      try {
        await this.synchronise(isDiscarded).catch(async (error: unknown) => {
          if (!hasLostAccess(this.draft, error)) throw error;
          await this.moveTo(ownAccount());
          await this.synchronise(isDiscarded);
        });
      } catch (error) {
        this.failures ||= 1;
        this.tell(error);
        // it would wait where nobody sees it
        if (this.draft.end === "closed" && !this.isSaved && !mayWorkLater(error)) compose({ kind: "kept", id: this.draft.id });
        throw error;
      }
      this.failures = 0;
      if (hadFailed) this.tell(null);
      if (this.draft.end === "discarded" ? isDiscarded : this.draft.end && this.isSaved) await this.leave();
    });
  }

  private async synchronise(isDiscarded: boolean): Promise<void> {
    await this.checkStored();
    // Only a draft that was opened from another mailbox is sent from there, without a copy for the user.
    const { sending, firstId, accountId } = this.draft;
    if (sending && !sending.submitted && !firstId && accountId !== ownAccount()) await this.moveTo(ownAccount());
    if (!this.isSaved && this.draft.end !== "discarded") {
      await this.followSender();
      await this.store();
    }
    if (this.draft.isUntidy || (isDiscarded && this.draft.emailId)) await this.tidy();
    const { movedFrom } = this.draft;
    if (!movedFrom) return;
    await call("Email/set", { accountId: movedFrom.accountId, destroy: [movedFrom.emailId] }, patience()).catch(ignoreRefusal);
    await this.note({ movedFrom: undefined });
  }

  /** Moves the draft to the mailbox of its sender, who may be changed again meanwhile. */
  private async followSender(): Promise<void> {
    while (this.draft.hasNewSender) {
      const { identityId } = this.draft;
      const accountId = await chooseDraftAccount(this.draft, patience());
      if (accountId !== this.draft.accountId) {
        if (this.draft.isUntidy) await this.tidy();
        await this.moveTo(accountId);
      }
      if (identityId === this.draft.identityId) await this.note({ hasNewSender: false });
    }
  }

  /** Makes the next `store` write the draft and its attachments to another mailbox. */
  private async moveTo(target: string): Promise<void> {
    const { accountId, emailId, pieces, movedFrom } = this.draft;
    for (const piece of pieces.filter(({ key, blobId }) => blobId && !this.bytes.has(key))) {
      // `bring` names an attachment that can no longer be read.
      const bytes = await downloadPiece(accountId, piece).catch(ignoreRefusal);
      if (!bytes) continue;
      this.bytes.set(piece.key, bytes);
      await keepBytes(this.draft.id, piece.key, bytes);
    }
    this.uploads.forEach(({ stop }) => stop.abort());
    this.folders = undefined;
    await this.note({
      accountId: target, movedFrom: emailId ? { accountId, emailId } : movedFrom, emailId: undefined, firstId: undefined, isUntidy: false,
      version: this.draft.version + 1, pieces: this.withBlobs(() => undefined),
    });
  }

  /** Detaches this text from a stored draft that another client has replaced, sent or deleted, and stops its sending. */
  private async checkStored() {
    const { accountId, emailId, sending, end } = this.draft;
    if (!emailId || sending?.submitted || (end === "closed" && this.isSaved)) return;
    const { drafts } = (this.folders ??= await foldersOf(accountId));
    type Stored = Record<"keywords" | "mailboxIds", Record<string, boolean>>;
    const { list } = await call<Got<Stored>>("Email/get", { accountId, ids: [emailId], properties: ["keywords", "mailboxIds"] }, patience());
    if (list.some(({ keywords, mailboxIds }) => keywords.$draft || (drafts && mailboxIds[drafts]))) return;
    // The other client's version may have the same Message-ID, by which `tidy` would destroy it.
    const messageId = this.draft.messageId.replace(/^[^@]*/, randomId());
    await this.note({ isSuperseded: true, messageId, emailId: undefined, firstId: undefined, sending: undefined });
    if (this.draft.end === "closed" && !this.isSaved) {
      await this.note({ end: undefined });
      compose({ kind: "kept", id: this.draft.id });
    }
  }

  /** The version before is destroyed only when this one is known to be there: it has the bytes of the attachments. */
  private async store(mayRepeat = true): Promise<void> {
    this.since = 0;
    const missing = () => usedPieces(this.draft).filter(({ blobId }) => !blobId);
    this.folders ??= await foldersOf(this.draft.accountId);
    if (!this.folders.drafts) throw new Problem(400, "noFolder", t("There is no folder for drafts. Create a folder named Drafts."));
    if (this.draft.answers) {
      const { accountId, emailId } = this.draft.answers;
      const { list } = await call<Got<Ids>>("Email/get", { accountId, ids: [emailId], properties: ["messageId", "inReplyTo", "references"] }, patience());
      await this.note({ ...following(list[0] ?? {}), answers: undefined });
    }
    // files may be added meanwhile
    while (missing().length > 0 && this.draft.end !== "discarded") await Promise.all(missing().map((piece) => this.bring(piece)));
    const { draft } = this;
    await this.note({ isUntidy: true });
    type Made = { id: string; attachments?: { blobId: string; cid: string | null }[] };
    const answer = await call<SetAnswer<Made>>("Email/set", { accountId: draft.accountId, create: { draft: emailOf(draft, this.folders.drafts) } }, patience());
    const gone = answer.notCreated?.draft as { type: string; notFound?: string[] } | undefined;
    if (gone?.type === "blobNotFound" && mayRepeat) {
      await this.note({ pieces: this.withBlobs(({ blobId }) => (gone.notFound?.includes(blobId!) === false ? blobId : undefined)) });
      return this.store(false);
    }
    if (gone) this.folders = undefined;
    const { id, attachments = [] } = whole(answer).created!.draft;
    const used = usedPieces(draft);
    const [keys, files] = [used.filter(({ cid }) => !cid).map(({ key }) => key), attachments.filter(({ cid }) => !used.some((piece) => piece.cid === cid))];
    const anew = ({ key, cid }: Piece) => (cid ? attachments.find((part) => part.cid === cid) : files[keys.indexOf(key)])?.blobId;
    await this.note({ emailId: id, saved: draft.version, pieces: this.withBlobs((piece) => anew(piece) ?? piece.blobId) });
    if (draft.emailId) await call("Email/set", { accountId: draft.accountId, destroy: [draft.emailId] }, patience());
    if (!draft.isUntidy) await this.note({ isUntidy: false });
  }

  /** Destroys the versions that an answer which never came would have told of. */
  private async tidy() {
    const { accountId, messageId, emailId, firstId, end } = this.draft;
    this.folders ??= await foldersOf(accountId);
    const [, { list }] = await calls<[Queried, Got<{ id: string; messageId: string[] | null }>]>([
      ["Email/query", { accountId, filter: { inMailbox: this.folders.drafts }, sort: [{ property: "receivedAt", isAscending: false }], limit: 200 }],
      ["Email/get", { accountId, "#ids": from(0, "Email/query", "/ids"), properties: ["messageId"] }],
    ], patience());
    const others = list.filter((one) => (one.messageId?.[0] === messageId || one.id === firstId) && one.id !== emailId).map(({ id }) => id);
    const destroy = end === "discarded" && emailId ? [...others, emailId] : others;
    if (destroy.length > 0) await set("Email", { accountId, destroy }).catch((error: Problem) => (error.code === "notFound" ? undefined : Promise.reject(error)));
    await this.note({ isUntidy: false });
  }

  /** The editor is closed. The rest is done when the node can be reached. */
  close(end: Draft["end"]) {
    const isAtNode = !!(this.draft.emailId || this.draft.isUntidy);
    if (end === "discarded") this.uploads.forEach(({ stop }) => stop.abort());
    void this.note({ end, ...(end === "discarded" && { isUntidy: isAtNode, version: this.draft.version + 1 }) });
    this.saveIn(0);
  }

  /** This tab has nothing more to do with it. */
  async leave() {
    this.isOver = true;
    clearTimeout(this.timer);
    writings.delete(this.draft.id);
    revise();
    await forgetDraft(this.draft.id);
    this.release?.();
  }
}
