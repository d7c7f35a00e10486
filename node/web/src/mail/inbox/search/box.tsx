import { useEffect, useRef, useState } from "react";
import { createPortal } from "react-dom";

import { t } from "../../../shared/language";
import { focusContent } from "../../shell/focus";
import { Icon, Tool } from "../../shell/icon";
import { useKeys } from "../../shell/keys";
import { headRoom } from "../../shell/state";
import { ask } from "../asking";
import type { Account } from "../data/account";
import { go, type Place, place } from "../place";
import { conditionOf } from "./filter";
import { ANYWHERE, type Term, termsOf, textOf } from "./terms";

/** Letters from which on it searches while one types. */
const ENOUGH = 3;
/** A key starts its search at once, unless it follows the previous key within this many milliseconds. Such keys lead to one search. */
const PAUSE = 40;

/** Where an empty box leads back to. */
let before: Place | undefined;

function search(words: string) {
  const here = place.get();
  const isSearching = here.words !== undefined;
  if (!isSearching) before = { ...here, emailId: undefined };
  if (words.trim() === "") return void (isSearching && go(before ?? { accountId: here.accountId, folder: "inbox" }, true));
  if (words !== here.words) go({ accountId: here.accountId, folder: "search", words, scope: here.scope }, isSearching);
}

export function SearchBox({ account, here }: { account: Account; here: Place }) {
  const room = headRoom.use();
  const field = useRef<HTMLInputElement>(null);
  const timer = useRef<ReturnType<typeof setTimeout>>(undefined);
  const typedAt = useRef<number>(-Infinity);
  const [text, setText] = useState(here.words ?? "");
  /** What the box itself has asked for last: typing may be ahead of it. */
  const sent = useRef(here.words);
  useEffect(() => {
    if (here.words !== sent.current) setText((sent.current = here.words) ?? "");
  }, [here.words]);
  useEffect(() => () => clearTimeout(timer.current), []);
  useKeys({ "/": () => field.current?.select() });

  const send = (words: string) => {
    clearTimeout(timer.current);
    sent.current = words.trim() === "" ? undefined : words;
    search(words);
  };
  const type = (words: string) => {
    setText(words);
    clearTimeout(timer.current);
    const terms = termsOf(words);
    // three letters of Chinese are a whole sentence
    const isEnough = ({ value, field, group }: Term): boolean => (group ? group.terms.slice(-1).some(isEnough) : value.length >= ENOUGH || (!!field && /^(me|no|\d+\w)$/.test(value)))
      || /[\u0e00-\u0eff\u3040-\u9fff\uac00-\ud7af]/.test(value);
    const isBurst = performance.now() - typedAt.current < PAUSE;
    typedAt.current = performance.now();
    if (words !== "" && !(terms.length > 0 && isEnough(terms.at(-1)!))) return;
    if (isBurst) timer.current = setTimeout(() => send(words), PAUSE);
    else send(words);
  };
  const finish = (words: string) => {
    setText(words);
    send(words);
    focusContent();
  };
  return room && createPortal(
    <form role="search" className="mail-search" onSubmit={(event) => { event.preventDefault(); finish(text); }}>
      <Icon name="search" size={18} />
      <input ref={field} type="search" dir="auto" aria-label={t("Search mail")} placeholder={t("Search mail")} value={text} maxLength={500} autoComplete="off"
        autoCapitalize="none" spellCheck={false} onChange={(event) => type(event.currentTarget.value)}
        onKeyDown={(event) => {
          if (event.key === "Escape") finish("");
          else if (event.key === "ArrowDown") focusContent();
        }} />
      {text !== "" && <Tool icon="close" label={t("Clear search")} onClick={() => finish("")} />}
      <Tool icon="filter" label={t("Advanced search")} onClick={() => ask({ kind: "search", account, words: text, search: finish })} />
    </form>,
    room,
  );
}

function meaningOf({ field, value, not, group }: Term, isNested = false): string {
  const states: Record<string, string | undefined> = {
    "is unread": t("Unread"), "is read": t("Read|state"), "is starred": t("Starred"), "is answered": t("Answered"), "has attachment": t("With attachment"),
    [`in ${ANYWHERE}`]: t("With Trash and Junk"),
  };
  const fields: Record<string, string | undefined> = {
    from: t("From|sender"), to: t("To|recipient"), cc: t("Cc"), bcc: t("Bcc"), label: t("Label"), subject: t("Subject"), body: t("Text"), file: t("Attachment name"), in: t("Folder"),
    older_than: t("Older than"), newer_than: t("Newer than"), before: t("Before"), after: t("Since"), larger: t("Larger than"), smaller: t("Smaller than"),
  };
  const parts = group?.terms.map((term) => meaningOf(term, true)).join(` ${group.operator === "OR" ? t("or") : t("and")} `);
  const text = parts === undefined ? (states[`${field} ${value.toLowerCase()}`] ?? (field ? `${fields[field] ?? field}: ${value}` : value)) : isNested || not ? `(${parts})` : parts;
  return not ? t("Not: {what}", { what: text }) : text;
}

/** How the search was understood. */
export function Chips({ accounts, here }: { accounts: Account[]; here: Place }) {
  const terms = termsOf(here.words ?? "");
  return (
    <div className="mail-chips">
      {terms.map((term, at) => {
        const isUnderstood = accounts.some((account) => conditionOf(term, account));
        const text = isUnderstood ? meaningOf(term) : t("Not understood: {what}", { what: textOf([term]) });
        return (
          <button key={at} type="button" data-wrong={!isUnderstood || undefined} aria-label={t("Remove {name}", { name: text })}
            onClick={() => search(textOf(terms.filter((other) => other !== term)))}>
            <bdi>{text}</bdi><Icon name="close" size={13} />
          </button>
        );
      })}
      {!terms.some(({ field, not }) => field === "in" && !not) && (
        <button type="button" data-link onClick={() => search(textOf([...terms, { field: "in", value: ANYWHERE }]))}>{t("Include Trash and Junk")}</button>
      )}
    </div>
  );
}
