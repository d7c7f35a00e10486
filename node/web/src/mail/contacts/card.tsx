import { Button, Group, Text } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import type { ReactNode } from "react";

import { plural, t } from "../../shared/language";
import { compose } from "../compose/open";
import { Failure, Linked } from "../groupware/parts";
import { isPrivate } from "../groupware/privacy";
import { attempt, FRESH } from "../groupware/records";
import { notify } from "../notices";
import { withStored, WORKS_OFFLINE } from "../offline/fallback";
import { storedMembers } from "../offline/stored-contacts";
import { addressesOf, all, birthdayOf, birthdayText, CARD, type Card, emailsOf, type Entry, isAddressMember, membersOf, nameOfCard, postalText, usageOf, usageText } from "./cards";
import { flatMembers } from "./group-recipients";
import { Portrait } from "./portrait";

export const useMembers = (accountId: string, card: Partial<Card>) =>
  useQuery({
    queryKey: [CARD, "members", accountId, card.members], enabled: card.kind === "group", ...FRESH, ...WORKS_OFFLINE,
    queryFn: ({ queryKey }) => withStored(queryKey, membersOf(accountId, card), () => storedMembers(accountId, card)),
  });

function write(cards: Card[]) {
  const to = cards.flatMap((card) => addressesOf(card).slice(0, 1).map((email) => ({ name: nameOfCard(card), email })));
  const left = cards.length - to.length;
  if (left > 0) notify({ text: plural(left, "{n} member has no email address and was skipped.", "{n} members have no email address and were skipped.") });
  compose({ kind: "new", to });
}

const Line = ({ label, children }: { label: string; children: ReactNode }) => <><dt>{label}</dt><dd>{children}</dd></>;
const labelled = (what: string, entry: Entry) => (usageOf(entry) ? `${what} · ${usageText(usageOf(entry))}` : what);

interface Props { accountId: string; card: Card; onChoose: (id: string) => void; onEdit?: () => void; onMerge?: () => void; onRemove?: () => void }

export function CardView({ accountId, card, onChoose, onEdit, onMerge, onRemove }: Props) {
  const members = useMembers(accountId, card);
  const [company] = all(card.organizations);
  const position = [...all(card.titles), ...(company?.units ?? []), company].map((one) => one?.name).filter(Boolean).join(" · ");
  const birthday = birthdayOf(card);
  const manager = card["posthouse.invalid:manager"];
  // a group of the company has an address of its own
  const recipients = addressesOf(card).length > 0 ? [card] : (members.data ?? []);
  const hasSubgroups = recipients.some((one) => one !== card && one.kind === "group");
  const writeToAll = async () => write(hasSubgroups ? await flatMembers(accountId, card) : recipients);
  return (
    <article className="con-card" aria-labelledby="con-name">
      <header>
        <Portrait card={card} isLarge />
        <div>
          <h2 id="con-name" tabIndex={-1}><bdi>{nameOfCard(card)}</bdi></h2>
          {position && <Text c="dimmed" size="sm"><bdi>{position}</bdi></Text>}
          {isPrivate(card.privacy) && <Text c="dimmed" size="sm">{t("Private")}</Text>}
          <Group gap="xs" mt="xs">
            {(hasSubgroups || recipients.some((one) => addressesOf(one).length > 0)) && <Button size="xs" onClick={() => attempt(writeToAll())}>{card.kind === "group" ? t("Email everyone") : t("Write a message")}</Button>}
            {onEdit && <Button size="xs" variant="default" onClick={onEdit}>{t("Edit")}</Button>}
            {onMerge && <Button size="xs" variant="default" onClick={onMerge}>{t("Merge|contacts")}</Button>}
            {onRemove && <Button size="xs" variant="default" onClick={onRemove}>{t("Delete")}</Button>}
          </Group>
        </div>
      </header>
      <dl>
        {emailsOf(card).map((one, at) => (
          <Line key={at} label={labelled(t("Email address"), one)}>
            <button type="button" className="gw-plain gw-link" dir="ltr" onClick={() => compose({ kind: "new", to: [{ name: nameOfCard(card), email: one.address }] })}>{one.address}</button>
          </Line>
        ))}
        {all(card.phones).map((one, at) => (
          <Line key={at} label={labelled(t("Phone"), one)}>
            <a className="gw-link" dir="ltr" href={`tel:${one.number.replace("(0)", one.number.includes("+") ? "" : "0").replace(/[^\d+]/g, "")}`}>{one.number.replace(/^tel:/, "")}</a>
          </Line>
        ))}
        {all(card.addresses).map((one, at) => <Line key={at} label={labelled(t("Postal address"), one)}><span className="gw-text" dir="auto">{postalText(one)}</span></Line>)}
        {manager && <Line label={t("Manager|of a person")}><button type="button" className="gw-plain gw-link" onClick={() => onChoose(manager.id)}><bdi>{manager.name}</bdi></button></Line>}
        {all(card.links).map(({ uri }, at) => <Line key={at} label={t("Website")}><Linked text={uri} /></Line>)}
        {all(card.nicknames).map(({ name }, at) => <Line key={at} label={t("Nickname")}><bdi>{name}</bdi></Line>)}
        {birthday && <Line label={t("Birthday")}>{birthdayText(birthday)}</Line>}
        {all(card.notes).map(({ note }, at) => <Line key={at} label={t("Notes")}><Linked text={note} /></Line>)}
      </dl>
      <Failure error={members.error} again={members.refetch} />
      {card.kind === "group" && (
        <ul className="gw-list" aria-label={t("Members")}>
          {members.data?.map((member) => (
            <li key={member.id}>
              <button type="button" className="gw-plain gw-entry" onClick={() => (isAddressMember(member.id) ? write([member]) : onChoose(member.id))}>
                <Portrait card={member} /><span><b className="gw-cut"><bdi>{nameOfCard(member)}</bdi></b><span className="gw-cut gw-dim">{addressesOf(member)[0]}</span></span>
              </button>
            </li>
          ))}
        </ul>
      )}
    </article>
  );
}
