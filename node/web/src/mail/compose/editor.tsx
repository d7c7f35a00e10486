// The window in which a message is written.
import { Menu } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { type KeyboardEvent, lazy, Suspense, useEffect, useId, useMemo, useRef, useState, useSyncExternalStore } from "react";
import type Squire from "squire-rte";

import { Problem } from "../../shared/api/client";
import { locale, t } from "../../shared/language";
import { Optional } from "../inbox/reading/optional";
import { sizeOf } from "../inbox/words";
import { ownAccount, useJmapSession } from "../jmap/session";
import { complain, notify } from "../notices";
import { timeZone } from "../preferences";
import { linkTo } from "../shell/address";
import { Icon, Tool } from "../shell/icon";
import { distinct, isSame, readAddresses, written } from "./addresses";
import { useCloseOnBack } from "./back-button";
import { Body } from "./body";
import { doubt, duplicateWarning, mistake, tooLarge } from "./checks";
import { type Field, FIELDS, filesOf, usedPieces } from "./draft";
import { isPicture, linesOf, loadSanitiser, textOf } from "./html";
import { claim } from "./keep";
import { compose } from "./open";
import { OptionsMenu, OptionsSummary } from "./options";
import { outbox } from "./outbox";
import { Recipients } from "./recipients";
import { choose, insertPicture } from "./rich";
import { carryOn, send } from "./send-loader";
import { usualTimes } from "./send-times";
import { distinctLabel } from "./sender-label";
import type { TemplateContent } from "./templates";
import { Lines } from "./toolbar";
import { IDENTITIES, type Identity, signatureHtml, signatureText, writerOf } from "./writers";
import { mayWorkLater, Writing } from "./writing";

const Later = lazy(() => import("./later"));
const Presence = lazy(() => import("../team/editor-presence"));
const TemplateBar = lazy(() => import("./template-bar"));

/** The signature and the hidden copies go with the identity. */
async function writeAs(writing: Writing, squire: Squire | null, before: Identity | undefined, next: Identity) {
  const { bcc, body, isPlain } = writing.draft;
  void writing.note({ hasNewSender: true });
  writing.change({ ...writerOf(next), bcc: distinct([...bcc.filter((one) => !before?.bcc?.some((old) => isSame(old, one))), ...(next.bcc ?? [])]) });
  if (isPlain) {
    const old = before ? signatureText(before) : "";
    const at = old ? body.indexOf(old) : body.search(/\n\n.*\n>|\n\n----- |$/);
    if (at >= 0) writing.change({ body: body.slice(0, at) + signatureText(next) + body.slice(at + old.length) });
  } else if (squire) {
    const [{ replaceSignature }] = await Promise.all([import("./signature"), loadSanitiser()]);
    const isReplaced = replaceSignature(squire.saveUndoState().getRoot(), before ? signatureHtml(before) : "", signatureHtml(next));
    if (!isReplaced) notify({ text: t("The signature was not replaced because you have edited it.") });
  }
}

function togglePlain(writing: Writing) {
  const { isPlain, body } = writing.draft;
  // the pictures of the text go along as files
  const pieces = usedPieces(writing.draft).map((piece) => ({ ...piece, cid: undefined }));
  writing.change({ isPlain: !isPlain, body: isPlain ? linesOf(body) : textOf(body), pieces });
}

function discard(writing: Writing) {
  const { draft, bytes } = writing;
  if (draft.version === 0 && !draft.emailId) return writing.close("discarded");
  // files that only the node has would go with it
  if (draft.pieces.some(({ key }) => !bytes.has(key))) notify({ text: t("Draft discarded.") });
  else {
    const undo = async () => {
      const id = `${draft.id}+`;
      const anew = { id, messageId: `x${draft.messageId}`, emailId: undefined, firstId: undefined, pieces: draft.pieces.map((piece) => ({ ...piece, blobId: undefined })) };
      new Writing({ ...draft, ...anew }, bytes, await claim(id)).change({});
      compose({ kind: "kept", id });
    };
    notify({ text: t("Draft discarded."), undo });
  }
  writing.close("discarded");
}

function statusOf({ draft, trouble, isSaved, isKept }: Writing): string {
  const isAway = !!trouble && mayWorkLater(trouble);
  if (draft.sending) return t("Sending…");
  if (isAway) return isKept ? t("Saved in this browser") : t("Not saved: keep this page open");
  return draft.emailId && isSaved ? t("Saved") : "";
}

/** `popOut` is defined while the editor is inline, below the conversation that it answers. */
interface Props { writing: Writing; isInFront: boolean; popOut?: () => void; show: (is: boolean) => void; done: () => void }

export function Editor({ writing, isInFront, popOut, show, done }: Props) {
  useSyncExternalStore(writing.subscribe, () => writing.shown);
  const { draft, trouble } = writing;
  const id = useId();
  const squire = useRef<Squire>(null);
  const session = useJmapSession();
  const all = useQuery(IDENTITIES).data ?? [];
  // a draft that was opened from somebody else's mailbox goes in their name
  const writers = draft.firstId && session?.accounts[draft.accountId]?.isPersonal === false ? all.filter(({ id }) => id === draft.identityId) : all;
  const senders = useMemo(() => all.map((one) => ({ label: written(one), signature: signatureText(one) })), [all]);
  const [hasRecipients] = useState(draft.to.length > 0);
  const [opened, setOpened] = useState<Field[]>(["to"]);
  const [isLarge, setLarge] = useState(false);
  const [complaint, setComplaint] = useState<string>();
  const [question, setQuestion] = useState<{ text: string; yes: string; run: () => void } | "later" | "insert" | "save">();
  /** Plain text is drawn anew when something else than typing has changed it. */
  const [round, setRound] = useState(0);
  const isSending = !!draft.sending;
  const isInOutbox = outbox.use().includes(writing);
  const isVisible = !isInOutbox && (isInFront || !!popOut);
  useEffect(() => {
    const focused = document.activeElement;
    if (isInOutbox && (focused === document.body || focused?.closest(".compose")?.id === id)) document.querySelector("main")?.focus();
  }, [isInOutbox, id]);
  useEffect(() => void (popOut && document.getElementById(id)?.scrollIntoView({ block: "nearest" })), []);

  const latest = useRef({ done, show });
  latest.current = { done, show };
  useEffect(() => {
    const at = draft.sending?.at;
    if (isSending) void carryOn(writing).then((hasGone) => {
      if (hasGone) return latest.current.done();
      latest.current.show(true);
      if (writing.draft.colleagueWarning) go(at ? new Date(at) : undefined);
    });
  }, [isSending, writing]);

  const take = (files: File[], intoText = false) => {
    const why = tooLarge(writing.draft, files, session);
    setComplaint(why);
    for (const file of why || writing.draft.sending ? [] : files) {
      if (intoText && squire.current && !writing.draft.isPlain && isPicture(file.type)) void insertPicture(squire.current, file);
      else writing.add(file, file.name);
    }
  };
  useEffect(() => {
    if (!isVisible) return undefined;
    const over = (event: DragEvent) => {
      if (!event.dataTransfer?.types.includes("Files")) return;
      event.preventDefault();
      event.stopPropagation();
      // An inline editor and a floating one can be visible together.
      const target = (event.target as Element).closest(".compose");
      const isForThis = target ? target.id === id : isInFront || !document.querySelector(".compose-desk .compose:not([hidden])");
      if (event.type !== "drop" || !isForThis) return;
      event.stopImmediatePropagation();
      take([...event.dataTransfer.files], !!(event.target as Element).closest(".compose-text"));
    };
    const stop = new AbortController();
    for (const name of ["dragover", "drop"] as const) addEventListener(name, over, { capture: true, signal: stop.signal });
    return () => stop.abort();
  });

  const takeTyped = () => {
    const fields = FIELDS.filter((field) => writing.draft.typed[field]?.trim());
    const whole = fields.map((field) => [field, distinct([...writing.draft[field], ...readAddresses(writing.draft.typed[field]!)])]);
    if (fields.length > 0) writing.change({ ...Object.fromEntries(whole), typed: {} });
  };
  const go = (at?: Date) => {
    if (writing.draft.sending) return;
    takeTyped();
    const [why, text] = [mistake(writing.draft), duplicateWarning(writing.draft) ?? doubt(writing.draft)];
    setComplaint(why);
    setQuestion(!why && text ? { text, yes: t("Send anyway"), run: () => send(writing, at) } : undefined);
    if (!why && !text) send(writing, at);
  };
  const close = () => {
    if (isSending) return show(false);
    // it would wait where nobody sees it
    if (trouble && !mayWorkLater(trouble) && !writing.isSaved) return show(false);
    takeTyped();
    writing.close("closed");
    // said only when it is known; a draft that is refused opens again
    if (writing.draft.version > 0) writing.save().then(() => writing.draft.emailId && notify({ text: t("Draft saved.") }), (error: unknown) => {
      if (mayWorkLater(error)) notify({ text: t("The draft will be saved when the connection is restored.") });
      writing.saveIn(0);
    });
    done();
  };
  useCloseOnBack(isVisible, close);
  const textElement = () => document.getElementById(id)?.querySelector<HTMLElement>(".compose-text");
  const answer = (run?: () => void) => {
    setQuestion(undefined);
    textElement()?.focus();
    run?.();
  };
  const insertTemplate = ({ html, text, files }: TemplateContent) => {
    const element = textElement();
    if (element instanceof HTMLTextAreaElement) {
      element.setRangeText(text, element.selectionStart, element.selectionEnd, "end");
      writing.change({ body: element.value });
    } else squire.current?.focus().insertHTML(html);
    take(files);
  };
  const onKeyDown = (event: KeyboardEvent) => {
    if (event.key !== "Escape" || event.defaultPrevented || (event.target as Element).closest('[role="menu"]')) return;
    event.preventDefault();
    if (question) answer();
    else close();
  };
  const onKeyDownCapture = (event: KeyboardEvent) => {
    if (!(event.ctrlKey || event.metaKey) || event.altKey || (event.key !== "Enter" && event.key !== "s")) return;
    event.preventDefault();
    event.stopPropagation();
    if (event.key === "s") writing.saveIn(0);
    else if (!event.repeat) go();
  };

  const title = draft.subject.trim() || t("New message");
  const sizeLabel = popOut ? t("Pop out") : t("Full screen");
  const labels = { to: t("To"), cc: t("Cc"), bcc: t("Bcc") };
  const isShown = (field: Field) => opened.includes(field) || draft[field].length > 0 || !!draft.typed[field];
  const refusal = complaint ?? (trouble instanceof Problem && !mayWorkLater(trouble) ? `${trouble.message} ${trouble.remedy}` : undefined);
  const plain = () => (draft.isPlain ? togglePlain(writing) : setQuestion({ text: t("Plain text removes all formatting, and images become attachments."), yes: t("Continue"), run: () => togglePlain(writing) }));
  return (
    <>
      {!isVisible && !isInOutbox && <button type="button" className="compose-tab" dir="auto" onClick={() => show(true)}>{title}</button>}
      <section id={id} className="compose" role="dialog" aria-label={title} hidden={!isVisible} data-large={(isLarge && !popOut) || undefined} onKeyDown={onKeyDown} onKeyDownCapture={onKeyDownCapture}>
        <div className="compose-head">
          <h2 dir="auto">{title}</h2>
          {!popOut && <Tool icon="down" label={t("Minimise")} onClick={() => show(false)} />}
          <button type="button" className="shell-tool compose-wide" aria-label={sizeLabel} title={sizeLabel} aria-pressed={popOut ? undefined : isLarge}
            onClick={() => (popOut ? [popOut(), show(true)] : setLarge(!isLarge))}>
            <Lines d="M14 5h5v5M19 5l-6 6M10 19H5v-5M5 19l6-6" />
          </button>
          <Tool icon="close" label={t("Save and close")} keys="Esc" onClick={close} />
        </div>
        <fieldset disabled={isSending}>
          {all.length > 1 && (
            <div className="compose-row">
              <label htmlFor={`${id}-from`}>{t("From")}</label>
              <select id={`${id}-from`} value={draft.identityId} onChange={(event) => {
                const [before, next] = [draft.identityId, event.currentTarget.value].map((wanted) => all.find(({ id }) => id === wanted));
                writeAs(writing, squire.current, before, next!).catch(complain);
                if (draft.isPlain) setRound(round + 1);
              }}>
                {!writers.some(({ id }) => id === draft.identityId) && <option value={draft.identityId} disabled>{written(draft.from)}</option>}
                {writers.map((one) => <option key={one.id} value={one.id}>{distinctLabel(senders[all.indexOf(one)], senders)}</option>)}
              </select>
            </div>
          )}
          {FIELDS.filter(isShown).map((field) => (
            <Recipients key={field} label={labels[field]} people={draft[field]} typed={draft.typed[field] ?? ""} autoFocus={field === "to" ? !hasRecipients : opened.includes(field)}
              type={(text) => {
                setOpened(distinctFields(opened, field));
                void writing.note({ typed: { ...writing.draft.typed, [field]: text } });
              }}
              change={(people, text) => {
                setOpened(distinctFields(opened, field));
                writing.change({ [field]: people, typed: { ...writing.draft.typed, [field]: text } });
              }}>
              {field === "to" && FIELDS.filter((other) => !isShown(other)).map((other) => (
                <button key={other} type="button" className="compose-more" onClick={() => setOpened([...opened, other])}>{labels[other]}</button>
              ))}
            </Recipients>
          ))}
          <div className="compose-row">
            <label htmlFor={`${id}-subject`}>{t("Subject")}</label>
            <input id={`${id}-subject`} dir="auto" autoComplete="off" value={draft.subject} onChange={(event) => writing.change({ subject: event.currentTarget.value })} />
          </div>
          <Body key={`${draft.isPlain}${round}`} writing={writing} squire={squire} take={take} hasFocus={hasRecipients && round === 0} />
          <Files writing={writing} onRemove={() => textElement()?.focus()} />
          <OptionsSummary draft={draft} />
        </fieldset>
        {draft.isSuperseded && <p className="compose-bar" data-wrong role="alert">{t("This draft was changed, sent or deleted elsewhere.")}</p>}
        {draft.repliesTo && draft.repliesTo.accountId !== ownAccount() && <Optional><Presence writing={writing} /></Optional>}
        {refusal && <p className="compose-bar" data-wrong role="alert">{refusal}</p>}
        <Suspense>
          {question === "later" && <Later done={(at) => answer(at && (() => go(at)))} />}
          {(question === "insert" || question === "save") && <TemplateBar key={question} action={question} writing={writing} insert={insertTemplate} done={() => answer()} />}
        </Suspense>
        {typeof question === "object" && (
          <div className="compose-bar" role="alertdialog" aria-label={question.text}>
            <span>{question.text}</span>
            <button type="button" className="shell-button" onClick={() => answer(question.run)}>{question.yes}</button>
            <button type="button" className="shell-button" autoFocus onClick={() => answer()}>{t("Keep writing")}</button>
          </div>
        )}
        <div className="compose-foot">
          <div className="compose-send">
            <button type="button" disabled={isSending} title={`${t("Send")} (${t("Ctrl+Enter")})`} onClick={() => go()}>{t("Send")}</button>
            <Menu position="top-start" shadow="md" returnFocus={false} withInitialFocusPlaceholder={false}>
              <Menu.Target><button type="button" disabled={isSending} aria-label={t("Send later")} title={t("Send later")}><Icon name="up" size={18} /></button></Menu.Target>
              <Menu.Dropdown>
                {usualTimes().map((at) => (
                  <Menu.Item key={at.getTime()} onClick={() => go(at)}>
                    {at.toLocaleString(locale, { weekday: "long", day: "numeric", month: "short", hour: "numeric", minute: "2-digit", timeZone: timeZone() })}
                  </Menu.Item>
                ))}
                <Menu.Item onClick={() => setQuestion("later")}>{t("Another time…")}</Menu.Item>
                <Menu.Divider />
                <Menu.Item component="a" {...linkTo("/settings/waiting")}>{t("Scheduled messages")}</Menu.Item>
              </Menu.Dropdown>
            </Menu>
          </div>
          <Tool icon="clip" label={t("Attach files")} disabled={isSending} onClick={() => choose(take)} />
          <OptionsMenu writing={writing} togglePlain={plain} openTemplates={setQuestion} onClose={() => document.activeElement?.closest('[role="menu"]') && textElement()?.focus()} />
          <span role="status">{statusOf(writing)}</span>
          {isSending && !draft.sending?.submitted && writing.progress.size > 0 && (
            <button type="button" className="shell-button" onClick={() => void writing.note({ sending: undefined }).then(() => writing.saveIn(0))}>{t("Keep writing")}</button>
          )}
          <Tool icon="trash" label={t("Discard")} disabled={isSending} onClick={() => {
            const run = () => [discard(writing), done()];
            const isFinal = draft.pieces.some(({ key }) => !writing.bytes.has(key)) && !!draft.emailId;
            if (isFinal) setQuestion({ text: t("The draft and its attachments will be deleted."), yes: t("Discard"), run });
            else run();
          }} />
        </div>
      </section>
    </>
  );
}

const distinctFields = (all: Field[], field: Field) => (all.includes(field) ? all : [...all, field]);

function Files({ writing, onRemove }: { writing: Writing; onRemove: () => void }) {
  const files = filesOf(writing.draft);
  if (files.length === 0) return null;
  return (
    <ul className="compose-files" aria-label={t("Attachments")}>
      {files.map(({ key, name, size }) => (
        <li key={key}>
          <Icon name="clip" size={16} />
          <span dir="auto" title={name}>{name}</span>
          {writing.progress.has(key) ? <progress aria-label={name} value={writing.progress.get(key)} /> : <small>{sizeOf(size)}</small>}
          <Tool icon="close" label={t("Remove {name}", { name })} onClick={() => { onRemove(); writing.remove(key); }} />
        </li>
      ))}
    </ul>
  );
}
