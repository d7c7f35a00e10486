import { Checkbox, Group, NativeSelect, NumberInput, Text, TextInput } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { Editor } from "../../../shared/parts/editor";
import { fieldError, Loaded } from "../../../shared/parts/feedback";
import { Listing } from "../../../shared/parts/listing";
import { Page } from "../../../shared/parts/page";
import { RemoveButton } from "../../../shared/parts/remove";
import { useRights } from "../../../shared/session";
import { Holds, Searchers } from "./holds";
import { DIRECTIONS, directionsInWords, Section, useDomainNames, useSave } from "./parts";

type Rules = Schemas["ArchiveRules"];
type Scope = Schemas["ArchiveScope"];
type Retention = Schemas["ArchiveRetention"];

/** Puts a rule in the place of another, among the rules of this moment: somebody else may have changed others. */
async function replace<K extends keyof Rules>(kind: K, before?: Rules[K][number], after?: Rules[K][number]) {
  const rules = await api("get", "/archive/rules");
  const others = rules[kind].filter((one) => JSON.stringify(one) !== JSON.stringify(before));
  return api("put", "/archive/rules", { body: { ...rules, [kind]: after ? [...others, after] : others } });
}

const mailInWords = (rule: Retention) =>
  [rule.direction ? `${directionsInWords([rule.direction])} mail` : "Mail", rule.domain ? `of ${rule.domain}` : "of all domains", rule.address && `from or to ${rule.address}`].filter(Boolean).join(" ");

export function ArchiveRulesPage() {
  const rules = useQuery({ queryKey: ["archive", "rules"], queryFn: () => api("get", "/archive/rules") });
  const { full } = useRights();
  const [scope, setScope] = useState<{ one?: Scope } | null>(null);
  const [retention, setRetention] = useState<{ one?: Retention } | null>(null);
  return (
    <Page title="Rules and holds" about="The archive takes mail in the moment that it is accepted, with its envelope. Nobody can change it there; only retention erases from it.">
      <Loaded query={rules}>
        {({ scopes, retention: all }) => (
          <>
            <Section title="What is archived" about="A rule for one domain stands in place of the one for all." add="Archive mail" onAdd={() => setScope({})}>
              {scopes.length === 0 ? <Text c="dimmed">Nothing is archived.</Text> : (
                <Listing label="What is archived" rows={scopes} rowKey={(one) => one.domain ?? ""} onOpen={full ? (one) => setScope({ one }) : undefined}
                  columns={[
                    { title: "Domain", cell: (one) => one.domain ?? "All domains" },
                    { title: "Mail", cell: (one) => directionsInWords(one.directions) || "None" },
                  ]} />
              )}
            </Section>
            <Section title="Retention" about="The longest rule that fits counts. Mail that no rule fits stays for ever." add="Add a rule" onAdd={() => setRetention({})}>
              {all.length === 0 ? <Text c="dimmed">All mail stays for ever.</Text> : (
                <Listing label="Retention" rows={all} rowKey={(one) => all.indexOf(one)} onOpen={full ? (one) => setRetention({ one }) : undefined}
                  columns={[
                    { title: "Mail", cell: mailInWords },
                    { title: "Stays", cell: (one) => (one.days ? `${one.days} days` : "For ever") },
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
  return <NativeSelect label="Domain" data={[{ value: "", label: "All domains" }, ...names]} value={value} error={fieldError(error, "domain")} onChange={(e) => set(e.currentTarget.value)} data-autofocus />;
}

function ScopeEditor({ before, close }: { before?: Scope; close: () => void }) {
  const [domain, setDomain] = useState(before?.domain ?? "");
  const [directions, setDirections] = useState(before?.directions ?? DIRECTIONS.map((one) => one.value));
  const save = useSave(() => replace("scopes", before, { domain: domain || null, directions }), close);
  return (
    <Editor title="What is archived" opened onClose={close} busy={save.isPending} error={save.error} onSave={() => save.mutate()}
      extra={before && <RemoveButton what="this rule" consequence="What is in the archive stays there." onRemoved={close} remove={() => replace("scopes", before)} />}>
      <DomainChoice value={domain} set={setDomain} error={save.error} />
      <Checkbox.Group label="Mail" description="Relayed is what goes outside from somebody who is not signed on: devices, and aliases that lead outside." value={directions} onChange={setDirections}>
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
  return (
    <Editor title="Retention" opened onClose={close} busy={save.isPending} error={save.error} onSave={() => save.mutate()}
      extra={before && <RemoveButton what="this rule" consequence="If a shorter rule fits the same mail, that one counts from now on." onRemoved={close} remove={() => replace("retention", before)} />}>
      <DomainChoice value={domain} set={setDomain} error={save.error} />
      <TextInput label="Address" description="Sender or recipient. Empty: any" value={address} error={fieldError(save.error, "address")} onChange={(e) => setAddress(e.currentTarget.value)} autoCapitalize="none" />
      <NativeSelect label="Direction" data={[{ value: "", label: "Any" }, ...DIRECTIONS]} value={direction} onChange={(e) => setDirection(e.currentTarget.value)} />
      <NumberInput label="Days" description="Empty: for ever. Archived mail that is older is erased within hours, for good." allowDecimal={false} allowNegative={false} hideControls
        value={days} onChange={setDays} error={fieldError(save.error, "days")} />
    </Editor>
  );
}
