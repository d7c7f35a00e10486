// The form changes a copy of the card field by field, and what differs is sent: all that it does not show stays.
import { Button, FileButton, Group, NativeSelect, Textarea, TextInput } from "@mantine/core";
import { type ReactNode, useState } from "react";

import { t } from "../../shared/language";
import { updateRebased } from "../groupware/concurrent";
import { Finder } from "../groupware/finder";
import { DateInput } from "../groupware/date-input";
import { type Folder, useFolders } from "../groupware/folders";
import { FolderChoice } from "../groupware/frame";
import { Dialog, Failure, Form, FormEnd, useAction } from "../groupware/parts";
import { PrivateBox } from "../groupware/privacy";
import { changing, create, difference, findPage, isSame, type Keyed, newKey, newUid, orNull } from "../groupware/records";
import { Tool } from "../shell/icon";
import { formatBirthday, parseBirthday } from "./birthday-text";
import { useMembers } from "./card";
import {
  addressesOf, all, birthdayOf, BRIEF, CARD, type Card, companyOf, type Component, type Entry, nameOfCard, partOf, photoOf, type Postal, usageOf, usageText, type Use, wholeName,
} from "./cards";
import { Portrait, scaled } from "./portrait";

type Draft = Partial<Card>;
type Change = (part: Draft) => void;

const without = <T,>(map: Keyed<T> | null | undefined, key: string) => Object.fromEntries(Object.entries(map ?? {}).filter(([other]) => other !== key));

/** With the first entry that `is` changed, added, or taken out. */
function withFirst<T extends object>(map: Keyed<T> | null | undefined, entry: T | undefined, is: (one: T) => boolean = () => true) {
  const [key, old] = Object.entries(map ?? {}).find(([, one]) => is(one)) ?? [newKey()];
  return orNull(entry ? { ...map, [key]: { ...old, ...entry } } : without(map, key));
}

function withPart(components: Component[] = [], kind: string, value: string): Component[] {
  const place = components.findIndex((one) => one.kind === kind);
  const others = components.filter((one) => one.kind !== kind);
  if (value) others.splice(place < 0 ? others.length : place, 0, { kind, value });
  return others;
}

function withUsage<T extends Entry>(entry: T, use: Use): T {
  const isFeature = use === "mobile" || use === "fax";
  const features = { ...without(without(entry.features, "mobile"), "fax"), ...(isFeature && { [use]: true }) };
  return { ...entry, features: orNull(features) ?? undefined, contexts: isFeature ? entry.contexts : use ? { [use]: true } : undefined };
}

function Field({ value, onChange, ...rest }: { value: string; onChange: (text: string) => void; label?: string; "aria-label"?: string; type?: string; required?: boolean }) {
  return <TextInput dir="auto" autoComplete="off" withAsterisk={false} {...rest} value={value} onChange={({ target }) => onChange(target.value)} />;
}

interface EntriesProps<T> {
  legend: string; add: string; uses: Use[]; blank: T; entries: Keyed<T> | null | undefined;
  onChange: (entries: Keyed<T>) => void;
  children: (entry: T, change: (entry: T) => void, label: string) => ReactNode;
}

function Entries<T extends Entry>({ legend, add, uses, blank, entries, onChange, children }: EntriesProps<T>) {
  return (
    <fieldset>
      <legend>{legend}</legend>
      {Object.entries(entries ?? {}).map(([key, entry], at) => {
        const [name, change] = [`${legend} ${at + 1}`, (next: T) => onChange({ ...entries, [key]: next })];
        return (
          <div key={key} className="con-entry" role="group" aria-label={name}>
            {children(entry, change, name)}
            <NativeSelect aria-label={t("Type")} data={uses.map((value) => ({ value, label: usageText(value) }))} value={usageOf(entry)}
              onChange={({ target }) => change(withUsage(entry, target.value as Use))} />
            <Tool icon="close" label={t("Remove {name}", { name })} onClick={() => onChange(without(entries, key))} />
          </div>
        );
      })}
      <button type="button" className="gw-plain gw-link con-add" onClick={({ currentTarget }) => {
        onChange({ ...entries, [newKey()]: blank });
        setTimeout(() => currentTarget.previousElementSibling?.querySelector("input")?.focus());
      }}>{add}</button>
    </fieldset>
  );
}

function PostalFields({ postal, change }: { postal: Postal; change: (postal: Postal) => void }) {
  const field = (kind: string, label: string) => (
    <TextInput dir="auto" aria-label={label} placeholder={label} value={partOf(postal.components, kind)}
      onChange={({ target }) => change({ ...postal, full: undefined, components: withPart(postal.components, kind, target.value) })} />
  );
  return (
    <div className="con-postal">
      {field("name", t("Street"))}{field("postcode", t("Postcode"))}{field("locality", t("City"))}{field("region", t("State or region"))}{field("country", t("Country"))}
    </div>
  );
}

function Person({ draft, change }: { draft: Draft; change: Change }) {
  const photo = useAction();
  const setPhoto = (uri?: string) => change({ media: withFirst(draft.media, uri ? { kind: "photo", uri, mediaType: "image/jpeg" } : undefined, ({ kind }) => kind === "photo") });
  // a card that has only a whole name shows that as the first one
  const parts = draft.name?.components?.length ? draft.name.components : withPart([], "given", draft.name?.full ?? "");
  const name = (kind: string, label: string) => (
    <Field label={label} data-autofocus={kind === "given" || undefined} value={partOf(parts, kind)} onChange={(value) => {
      const components = withPart(parts, kind, value);
      change({ name: components.length > 0 ? { ...draft.name, components, full: wholeName(components).trim() } : null });
    }} />
  );
  const birthday = birthdayOf(draft);
  const digits = (value: number, length: number) => String(value).padStart(length, "0");
  const setBirthday = (text: string) => {
    const [year, month, day] = text.replace("--", "-").split("-").map((part) => Number(part) || undefined);
    change({ anniversaries: withFirst(draft.anniversaries, text ? { kind: "birth", date: { "@type": "PartialDate", year, month, day } } : undefined, ({ kind }) => kind === "birth") });
  };
  const [company] = all(draft.organizations);
  return (
    <>
      <Group>
        <Portrait card={draft} isLarge />
        <FileButton accept="image/jpeg,image/png,image/webp,image/gif,image/avif" inputProps={{ "aria-label": t("Photo") }} onChange={(file) => file && photo.run(async () => setPhoto(await scaled(file)))}>
          {(props) => <Button size="xs" variant="default" {...props}>{t("Choose a photo")}</Button>}
        </FileButton>
        {photoOf(draft) && <Button size="xs" variant="default" onClick={() => setPhoto()}>{t("Remove the photo")}</Button>}
      </Group>
      <Failure error={photo.error} />
      <div className="gw-row">{name("given", t("First name"))}{name("surname", t("Last name"))}</div>
      <div className="gw-row">
        <Field label={t("Company")} value={companyOf(draft)} onChange={(name) => change({ organizations: withFirst(draft.organizations, name || company?.units ? { name } : undefined) })} />
        <Field label={t("Job title")} value={all(draft.titles)[0]?.name ?? ""} onChange={(name) => change({ titles: withFirst(draft.titles, name ? { name } : undefined) })} />
      </div>
      <Entries legend={t("Email address")} add={t("Add an email address")} uses={["work", "private", ""]} blank={{ address: "" }} entries={draft.emails} onChange={(emails) => change({ emails })}>
        {(one, set, label) => <Field aria-label={label} value={one.address} onChange={(address) => set({ ...one, address: address.trim() })} />}
      </Entries>
      <Entries legend={t("Phone")} add={t("Add a phone number")} uses={["mobile", "work", "private", "fax", ""]} blank={{ number: "" }} entries={draft.phones} onChange={(phones) => change({ phones })}>
        {(one, set, label) => <Field type="tel" aria-label={label} value={one.number} onChange={(number) => set({ ...one, number })} />}
      </Entries>
      <Entries<Postal> legend={t("Postal address")} add={t("Add a postal address")} uses={["work", "private", ""]} blank={{}} entries={draft.addresses} onChange={(addresses) => change({ addresses })}>
        {(one, set) => <PostalFields postal={one} change={set} />}
      </Entries>
      <div className="gw-row">
        <DateInput label={t("Birthday")} onChange={setBirthday} format={formatBirthday} parse={parseBirthday}
          value={birthday ? `${birthday.year ? digits(birthday.year, 4) : "-"}-${digits(birthday.month, 2)}-${digits(birthday.day, 2)}` : ""} />
        <Field label={t("Website")} value={all(draft.links)[0]?.uri ?? ""} onChange={(uri) => change({ links: withFirst(draft.links, uri ? { uri } : undefined) })} />
      </div>
    </>
  );
}

function Members({ accountId, stored, draft, change }: { accountId: string; stored: Draft; draft: Draft; change: Change }) {
  const [added, setAdded] = useState<Card[]>([]);
  const known = new Map([...(useMembers(accountId, stored).data ?? []), ...added].map((card) => [card.uid, card]));
  const { folders: books } = useFolders("AddressBook");
  // A colleague can be both in Company and among the user's own contacts.
  const detailOf = (card: Card) => [addressesOf(card)[0], books?.find((book) => book.accountId === accountId && card.addressBookIds?.[book.id])?.title].filter(Boolean).join(" · ");
  const get = { properties: [...BRIEF.properties, "addressBookIds"] };
  const find = async (text: string, signal: AbortSignal) => (await findPage<Card>(CARD, accountId, { filter: { text }, limit: 8 }, get, signal)).list
    .filter(({ uid, kind }) => uid && kind !== "group").map((card) => ({ key: card.id, name: nameOfCard(card), detail: detailOf(card), value: card }));
  const add = ([card]: Card[]) => { setAdded([...added, card]); change({ members: { ...draft.members, [card.uid!]: true } }); };
  return (
    <>
      <Field label={t("Name|person")} required data-autofocus value={draft.name?.full ?? ""} onChange={(full) => change({ name: { full } })} />
      <Finder label={t("Add a member")} placeholder={t("Name or address")} queryKey={[CARD, "found", accountId]} find={find} hint={t("Choose one from the list.")} onChoose={add} />
      <ul className="gw-list con-members" aria-label={t("Members")}>
        {Object.keys(draft.members ?? {}).flatMap((uid) => known.get(uid) ?? []).map((card) => (
          <li key={card.id}>
            <Portrait card={card} /><bdi className="gw-cut">{nameOfCard(card)}</bdi>
            <Tool icon="close" label={t("Remove {name}", { name: nameOfCard(card) })} onClick={() => change({ members: orNull(without(draft.members, card.uid!)) })} />
          </li>
        ))}
      </ul>
    </>
  );
}

/** Without the rows that were left empty. */
function tidy(draft: Draft): Draft {
  const filled = <T,>(map: Keyed<T> | null | undefined, has: (one: T) => unknown) => orNull(Object.fromEntries(Object.entries(map ?? {}).filter(([, one]) => has(one))));
  return {
    ...draft, emails: filled(draft.emails, (one) => one.address), phones: filled(draft.phones, (one) => one.number.trim()),
    addresses: filled(draft.addresses, (one) => one.components?.length || one.full),
  };
}

interface Props { card: Draft; book: Folder; books: Folder[]; onSaved: (book: Folder, id: string) => void; onClose: () => void }

export function CardEditor({ card, book: first, books, onSaved, onClose }: Props) {
  const [draft, setDraft] = useState(card);
  const [book, setBook] = useState(first);
  const [uid] = useState(newUid);
  const change: Change = (part) => setDraft((now) => ({ ...now, ...part }));
  const action = useAction();
  const isGroup = card.kind === "group";
  const save = async () => {
    const record = { ...tidy(draft), addressBookIds: { [book.id]: true } };
    if (nameOfCard(record) === nameOfCard({})) throw new Error(t("Enter a name, a company or an email address."));
    const wrong = addressesOf(record).find((address) => !addressesOf(card).includes(address) && !/^[^@\s]+@[^@\s]+$/.test(address));
    if (wrong) throw new Error(t("“{address}” is not a valid email address. Use the form name@example.com.", { address: wrong }));
    const id = await changing(CARD, async () => {
      if (!card.id) return create(CARD, book.accountId, { "@type": "Card", version: "1.0", uid, ...record });
      await updateRebased(CARD, book.accountId, card.id, card, difference({ ...tidy(card) }, record));
      return card.id;
    });
    onSaved(book, id);
  };
  const title = card.id ? (isGroup ? t("Edit group") : t("Edit contact")) : isGroup ? t("New group") : t("New contact");
  return (
    <Dialog title={title} size="lg" changed={!isSame(draft, card)} onClose={onClose}>
      <Form onSubmit={() => action.run(save)}>
        {isGroup ? <Members accountId={book.accountId} stored={card} draft={draft} change={change} /> : <Person draft={draft} change={change} />}
        <Textarea label={t("Notes")} dir="auto" rows={2} resize="vertical" value={all(draft.notes)[0]?.note ?? ""}
          onChange={({ target: { value: note } }) => change({ notes: withFirst(draft.notes, note ? { note } : undefined) })} />
        <PrivateBox privacy={draft.privacy} onChange={(privacy) => change({ privacy })} />
        <FolderChoice label={t("Address book")} folders={books} accountId={card.id || isGroup ? book.accountId : undefined} value={book} onChange={setBook} />
        <FormEnd action={action} onCancel={onClose} />
      </Form>
    </Dialog>
  );
}
