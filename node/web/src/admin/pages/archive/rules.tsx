import { Checkbox, Group, NativeSelect, NumberInput, Text, TextInput } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";

import { Base } from "../../../shared/api/base";
import { api, request, type Schemas } from "../../../shared/api/client";
import { plural, t } from "../../../shared/language";
import { Editor } from "../../../shared/parts/editor";
import { fieldError, Loaded } from "../../../shared/parts/feedback";
import { Listing } from "../../../shared/parts/listing";
import { Page } from "../../../shared/parts/page";
import { RemoveButton } from "../../../shared/parts/remove";
import { useRights } from "../../../shared/session";
import { type Erasure, ErasureCount, useErasureGuard, useIsCounting } from "../../parts/erasure";
import { Holds, Searchers } from "./holds";
import { DIRECTIONS, directionsInWords, Section, useDomainNames, useSave } from "./parts";

type Rules = Schemas["ArchiveRules"];
type Scope = Schemas["ArchiveScope"];
type Retention = Schemas["ArchiveRetention"];

/** Puts a rule in the place of another, among the rules of this moment: somebody else may have changed others. */
async function replaced<K extends keyof Rules>(kind: K, before?: Rules[K][number], after?: Rules[K][number]): Promise<Rules> {
  const rules = await api("get", "/archive/rules");
  const others = rules[kind].filter((one) => JSON.stringify(one) !== JSON.stringify(before));
  return { ...rules, [kind]: after ? [...others, after] : others };
}

async function replace<K extends keyof Rules>(kind: K, before?: Rules[K][number], after?: Rules[K][number]): Promise<Rules> {
  // The merge adds all other rules, and refuses the change of a rule that has been changed or deleted elsewhere.
  const only = (rule?: Rules[K][number]): Rules => ({ scopes: [], retention: [], [kind]: rule ? [rule] : [] });
  return api("put", "/archive/rules", { body: only(after), base: new Base(only(before)) });
}

async function countExpired(before?: Retention, after?: Retention): Promise<Erasure> {
  return request<Erasure>("post", "/archive/rules/preview", await replaced("retention", before, after));
}

function mailInWords({ direction, domain, address }: Retention): string {
  const kinds: Record<string, string> = { in: t("Incoming mail"), out: t("Outgoing mail"), internal: t("Internal mail"), relayed: t("Relayed mail") };
  const mail = kinds[direction ?? ""] ?? t("Mail|messages");
  const scope = domain ? t("{mail} in {domain}", { mail, domain }) : t("{mail} in all domains", { mail });
  return address ? t("{mail} from or to {address}", { mail: scope, address }) : scope;
}

export function ArchiveRulesPage() {
  const rules = useQuery({ queryKey: ["archive", "rules"], queryFn: () => api("get", "/archive/rules") });
  const { full } = useRights();
  const [scope, setScope] = useState<{ one?: Scope } | null>(null);
  const [retention, setRetention] = useState<{ one?: Retention } | null>(null);
  return (
    <Page title={t("Rules and legal holds")} about={t("Mail is archived with its envelope as soon as it is accepted. Archived mail cannot be modified, and only retention rules delete it.")}>
      <Loaded query={rules}>
        {({ scopes, retention: all }) => (
          <>
            <Section title={t("Archiving rules")} about={t("A rule for a specific domain overrides the rule for all domains.")} add={t("Add an archiving rule")} onAdd={() => setScope({})}>
              {scopes.length === 0 ? <Text c="dimmed">{t("Nothing is archived.")}</Text> : (
                <Listing label={t("Archiving rules")} rows={scopes} rowKey={(one) => one.domain ?? ""} onOpen={full ? (one) => setScope({ one }) : undefined}
                  columns={[
                    { title: t("Domain"), cell: (one) => one.domain ?? t("All domains") },
                    { title: t("Directions"), cell: (one) => directionsInWords(one.directions) || t("None|directions") },
                  ]} />
              )}
            </Section>
            <Section title={t("Retention rules")} about={t("If several rules match, the longest period applies. Mail that matches no rule is kept indefinitely.")} add={t("Add a retention rule")} onAdd={() => setRetention({})}>
              {all.length === 0 ? <Text c="dimmed">{t("All archived mail is kept indefinitely.")}</Text> : (
                <Listing label={t("Retention rules")} rows={all} rowKey={(one) => all.indexOf(one)} onOpen={full ? (one) => setRetention({ one }) : undefined}
                  columns={[
                    { title: t("Applies to"), cell: mailInWords },
                    { title: t("Retention period"), cell: (one) => (one.days ? plural(one.days, "{n} day", "{n} days", { n: String(one.days) }) : t("Unlimited")) },
                  ]} />
              )}
            </Section>
          </>
        )}
      </Loaded>
      <Holds />
      <Searchers />
      {scope && <ScopeEditor before={scope.one} close={() => setScope(null)} />}
      {retention && <RetentionEditor before={retention.one} close={() => setRetention(null)} />}
    </Page>
  );
}

function DomainChoice({ value, set, error }: { value: string; set: (name: string) => void; error: unknown }) {
  const names = new Set([...useDomainNames(), value].filter(Boolean));
  return <NativeSelect label={t("Domain")} data={[{ value: "", label: t("All domains") }, ...names]} value={value} error={fieldError(error, "domain")} onChange={(e) => set(e.currentTarget.value)} data-autofocus />;
}

function ScopeEditor({ before, close }: { before?: Scope; close: () => void }) {
  const [domain, setDomain] = useState(before?.domain ?? "");
  const [directions, setDirections] = useState(before?.directions ?? DIRECTIONS.map((one) => one.value));
  const save = useSave(() => replace("scopes", before, { domain: domain || null, directions }), close);
  return (
    <Editor title={t("Archiving rule")} opened onClose={close} busy={save.isPending} error={save.error} onSave={() => save.mutate()}
      extra={before && <RemoveButton label={t("Delete rule")} what={t("for {name}", { name: before.domain ?? t("all domains") })} consequence={t("Mail that is already archived is not affected.")} onRemoved={close} remove={() => replace("scopes", before)} />}>
      <DomainChoice value={domain} set={setDomain} error={save.error} />
      <Checkbox.Group label={t("Directions")} description={t("Relayed mail goes from an unauthenticated sender to an external recipient, for example from a device or through an alias with an external target.")} value={directions} onChange={setDirections}>
        <Group mt="xs">{DIRECTIONS.map((one) => <Checkbox key={one.value} value={one.value} label={one.label} />)}</Group>
      </Checkbox.Group>
    </Editor>
  );
}

function RetentionEditor({ before, close }: { before?: Retention; close: () => void }) {
  const [domain, setDomain] = useState(before?.domain ?? "");
  const [address, setAddress] = useState(before?.address ?? "");
  const [direction, setDirection] = useState(before?.direction ?? "");
  const [days, setDays] = useState<number | string>(before ? before.days ?? "" : 3650);
  const rule = { domain: domain || null, address: address.trim() || null, direction: direction || null, days: days === "" ? null : Number(days) };
  const save = useSave(() => replace("retention", before, rule), close);
  const guard = useErasureGuard(() => countExpired(before, rule), () => save.mutate());
  const isCounting = useIsCounting();
  const error = guard.error ?? save.error;
  return (
    <Editor title={t("Retention rule")} opened onClose={close} busy={guard.isPending || save.isPending} error={error} onSave={guard.start}
      extra={before && <RemoveButton label={t("Delete rule")} what={t("for {name}", { name: before.domain ?? t("all domains") })} onRemoved={close} remove={() => replace("retention", before)} isLoading={isCounting}
        consequence={<ErasureCount id="rule" count={() => countExpired(before)}>{t("If a rule with a shorter period matches the same mail, that rule will apply.")}</ErasureCount>} />}>
      {guard.dialog}
      <DomainChoice value={domain} set={setDomain} error={error} />
      <TextInput label={t("Address")} description={t("Enter a sender or recipient, or leave empty to match all addresses.")} value={address} error={fieldError(error, "address")} onChange={(e) => setAddress(e.currentTarget.value)} autoCapitalize="none" />
      <NativeSelect label={t("Direction")} data={[{ value: "", label: t("Any") }, ...DIRECTIONS]} value={direction} onChange={(e) => setDirection(e.currentTarget.value)} />
      <NumberInput label={t("Retention period (days)")} description={t("Older archived mail is permanently deleted within hours. Leave empty to keep mail indefinitely.")} allowDecimal={false} allowNegative={false} hideControls
        value={days} onChange={setDays} error={fieldError(error, "days")} />
    </Editor>
  );
}
