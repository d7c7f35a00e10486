// The text of a message. It is a document of the node's, with a policy of its own, in a frame in which no script runs:
// nothing of it ever becomes part of our document. The page reaches in to measure it, and to hear keys and clicks.
import { useLayoutEffect, useRef, useState } from "react";

import { Problem } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import { compose } from "../../compose/open";
import { complain } from "../../notices";
import { preferences } from "../../preferences";
import { ask } from "../asking";
import { longTime } from "../words";
import { reflow, undoReflow } from "./reflow";

const SANDBOX = "allow-same-origin allow-popups allow-popups-to-escape-sandbox";
/** Mail that is too wide is made smaller down to this, and scrolls sideways beyond. */
const SMALLEST = 0.6;
/** Mail that would be scaled below this is reflowed first. */
const LEGIBLE = 0.75;
/** The margin that the view has at its far side, which what overflows does not count. */
const MARGIN = 16;
/** Mail that is taller scrolls within its frame. */
const TALLEST = 100_000;
/** How often a mail may change its own size between two things that the reader does. */
const CHANGES = 20;
/** The width in pixels that fits on both A4 and Letter paper. */
const PAPER_WIDTH = 680;

function fit(holder: HTMLElement, frame: HTMLIFrameElement, root: HTMLElement, room = holder.clientWidth) {
  if (room === 0) return;
  // measured in a frame without height, so that what is as tall as its window does not grow for ever
  root.style.setProperty("overflow-y", "hidden", "important");
  Object.assign(frame.style, { width: `${room}px`, height: "1px" });
  const wide = () => Math.max(root.scrollWidth, root.ownerDocument.body.scrollWidth);
  undoReflow(root);
  if (wide() * LEGIBLE > room) {
    reflow(root, room);
    // A table that must scroll anyway is easier to read with its original columns.
    if (wide() * SMALLEST > room) undoReflow(root);
  }
  const scale = wide() > room ? Math.max(SMALLEST, room / (wide() + MARGIN)) : 1;
  frame.style.width = `${Math.round(room / scale)}px`;
  const tall = Math.max(root.scrollHeight, root.ownerDocument.body.scrollHeight);
  const bar = wide() > frame.clientWidth ? 18 : 0;
  const height = Math.min(tall + 1, TALLEST) + bar;
  Object.assign(frame.style, { height: `${height}px`, transform: scale < 1 ? `scale(${scale})` : "" });
  holder.style.height = `${Math.ceil(height * scale)}px`;
  if (root.scrollHeight > height) root.style.setProperty("overflow-y", "auto", "important");
}

/** Follows a link within the message without adding to the browser's history. */
function scrollToAnchor(view: Document, id: string): void {
  const decoded = new URLSearchParams(`id=${id}`).get("id")!;
  const target = view.getElementById(id) ?? view.getElementById(decoded) ?? (/^(top)?$/i.test(id) ? view.body : null);
  target?.closest("details")?.setAttribute("open", "");
  // An expanded quote changes the height of the frame first.
  requestAnimationFrame(() => target?.scrollIntoView());
}

function onLink(event: MouseEvent) {
  const link = (event.target as Element).closest?.<HTMLAnchorElement>("a[href], area[href]");
  if (!link || event.button > 1) return;
  const host = link.dataset.realHost;
  const href = link.getAttribute("href")!;
  if (href.startsWith("#")) scrollToAnchor(link.ownerDocument, href.slice(1));
  else if (link.protocol === "mailto:") compose({ kind: "mailto", url: link.href });
  else if (host) ask({ kind: "link", href: link.href, host, text: link.textContent?.trim().slice(0, 200) ?? "" });
  else return;
  event.preventDefault();
}

function attach(holder: HTMLElement, frame: HTMLIFrameElement, inner: Document): () => void {
  let changes = 0;
  let width = holder.clientWidth;
  const refit = () => {
    changes = 0;
    fit(holder, frame, inner.documentElement);
  };
  const observer = new ResizeObserver(() => requestAnimationFrame(() => {
    if (!inner.defaultView) return;
    if (width !== (width = holder.clientWidth)) refit();
    else if (++changes <= CHANGES) fit(holder, frame, inner.documentElement);
  }));
  refit();
  observer.observe(holder);
  observer.observe(inner.body);
  inner.addEventListener("toggle", refit, true);
  inner.defaultView!.addEventListener("load", refit);
  inner.addEventListener("click", onLink);
  inner.addEventListener("auxclick", onLink);
  // an open menu closes as on a click anywhere else
  inner.addEventListener("mousedown", () => frame.dispatchEvent(new MouseEvent("mousedown", { bubbles: true })));
  inner.addEventListener("keydown", (event) => {
    const { key, ctrlKey, altKey, metaKey, shiftKey } = event;
    const copy = { key, ctrlKey, altKey, metaKey, shiftKey, modifierAltGraph: event.getModifierState("AltGraph"), bubbles: true, cancelable: true };
    if (!frame.dispatchEvent(new KeyboardEvent("keydown", copy))) event.preventDefault();
  });
  const fitPaper = () => fit(holder, frame, inner.documentElement, PAPER_WIDTH);
  addEventListener("beforeprint", fitPaper);
  addEventListener("afterprint", refit);
  return () => {
    observer.disconnect();
    removeEventListener("beforeprint", fitPaper);
    removeEventListener("afterprint", refit);
  };
}

/** The document of a frame, if it is the view of a message and has been read to its end. */
function viewIn(frame: HTMLIFrameElement): Document | undefined {
  const inner = frame.contentDocument;
  return inner?.documentElement?.dataset.kind && inner.readyState !== "loading" ? inner : undefined;
}

function applyFontPreference(view: Document): void {
  if (preferences().fixedWidthFont && view.documentElement.dataset.kind === "plain") view.body.style.font = "14px/1.5 ui-monospace, monospace";
}

export interface Seen { isCut: boolean; sheet?: string }

interface Props {
  address: string;
  title: string;
  /** Changes the document once, before it is measured and displayed. */
  prepare: (view: Document) => void;
  onSeen?: (seen: Seen) => void;
}

/** Give it the address as its key: a frame that changes its address adds to the browser's history. */
export function Frame({ address, title, prepare, onSeen }: Props) {
  const holder = useRef<HTMLDivElement>(null);
  const frame = useRef<HTMLIFrameElement>(null);
  const [state, setState] = useState<"coming" | "shown" | "failed">("coming");
  const hasFailed = state === "failed";
  useLayoutEffect(() => {
    const element = frame.current;
    if (!element) return;
    let detach: (() => void) | undefined;
    const look = (event?: Event) => {
      const inner = viewIn(element);
      if (detach || (!inner && !event)) return;
      clearInterval(timer);
      setState(inner ? "shown" : "failed");
      if (!inner) return;
      applyFontPreference(inner);
      prepare(inner);
      if (inner.querySelector("a[data-path]")) import("./file-shares").then(({ showFileSharePaths }) => showFileSharePaths(inner), complain);
      detach = attach(holder.current!, element, inner);
      onSeen?.({ isCut: "cut" in inner.documentElement.dataset, sheet: inner.documentElement.dataset.sheet });
    };
    // `load` waits for the last picture
    const timer = setInterval(look, 10);
    element.addEventListener("load", look);
    return () => {
      clearInterval(timer);
      element.removeEventListener("load", look);
      detach?.();
    };
  }, [hasFailed, onSeen]);
  if (hasFailed) {
    return (
      <div className="mail-note" role="alert">
        <p>{t("The text of this message cannot be loaded at the moment.")}</p>
        <button type="button" onClick={() => setState("coming")}>{t("Try again")}</button>
      </div>
    );
  }
  return <div className="mail-frame" ref={holder} data-state={state}><iframe ref={frame} src={address} title={title} sandbox={SANDBOX} referrerPolicy="no-referrer" /></div>;
}

/** The server prints each date in the sender's time zone, as in `2026-12-21 06:47:55 UTC` or `2026-12-21 01:47:55-05:00`. */
function localiseDates(view: Document): void {
  for (const field of view.querySelectorAll(".posthouse-head bdi")) {
    const [, day, time, offset] = /^(\d{4}-\d\d-\d\d) ([\d:]{8}) ?(UTC|[+-]\d\d:\d\d)$/.exec(field.textContent) ?? [];
    const date = `${day}T${time}${offset === "UTC" ? "Z" : offset}`;
    if (day && !Number.isNaN(Date.parse(date))) field.textContent = longTime(date);
  }
}

/** Prints a document of its own: a frame within a page would be printed as a box, and cut. */
export function print(address: string) {
  document.querySelector(".mail-print")?.remove();
  const frame = Object.assign(document.createElement("iframe"), { className: "mail-print", src: address, title: t("Print"), tabIndex: -1 });
  frame.setAttribute("sandbox", "allow-same-origin allow-modals");
  frame.onload = () => {
    const view = viewIn(frame);
    if (!view) return complain(new Problem(0, "view", t("The text of this message cannot be loaded at the moment.")));
    localiseDates(view);
    applyFontPreference(view);
    frame.contentWindow!.print();
  };
  document.body.append(frame);
}
