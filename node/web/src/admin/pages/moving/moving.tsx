// The page that leads through a move.

import { Alert, Anchor, Button, Code, Group, NativeSelect, Paper, Stack, Text, Title } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { type ReactNode, useState } from "react";

import { api, type Schemas, sentence } from "../../../shared/api/client";
import { span } from "../../../shared/format";
import { Empty, Loaded, ProblemAlert } from "../../../shared/parts/feedback";
import { Page } from "../../../shared/parts/page";
import { RemoveButton } from "../../../shared/parts/remove";
import { Sortable } from "../../parts/sortable";
import { Day } from "./day";
import { AddPeople } from "./people";
import { amountText, counted, isBusy, type Mover, PersonEditor, RunState, stageText } from "./person";
import { originText, type Plan, SourceEditor } from "./source";

type Amount = Schemas["MigrationAmount"];

export function MovingPage() {
  const plans = useQuery({ queryKey: ["migrations"], queryFn: () => api("get", "/migrations") });
  const [chosen, setChosen] = useState<string>();
  const [adding, setAdding] = useState(false);
  return (
    <Page title="Moving here" about="Mail, calendars and contacts are copied while people go on working at the old server. Then they are switched, one by one or all at once."
      actions={<Button variant={plans.data?.items.length ? "default" : "filled"} onClick={() => setAdding(true)}>New move</Button>}>
      <Loaded query={plans}>
        {({ items }) => {
          const plan = items.find((one) => one.id === chosen) ?? items.at(-1);
          if (!plan) return <Empty title="No move so far">From Exchange, Kerio Connect, Dovecot, Zimbra, Gmail, Microsoft 365 or any other IMAP server, or from files.</Empty>;
          return (
            <>
              {items.length > 1 && <NativeSelect label="Move" maw={360} data={items.map((one) => ({ value: one.id, label: one.settings.name }))} value={plan.id} onChange={(e) => setChosen(e.currentTarget.value)} />}
              <Move key={plan.id} plan={plan} />
            </>
          );
        }}
      </Loaded>
      {adding && <SourceEditor close={(saved) => { setAdding(false); setChosen(saved?.id ?? chosen); }} />}
    </Page>
  );
}

function Step({ title, actions, children }: { title: string; actions?: ReactNode; children: ReactNode }) {
  return (
    <Paper withBorder p="sm" component="section" aria-label={title}>
      <Group justify="space-between" align="flex-start">
        <Stack gap={6} flex="1 1 20rem" miw={0}>
          <Title order={2} size="h5">{title}</Title>
          {children}
        </Stack>
        {actions && <Group>{actions}</Group>}
      </Group>
    </Paper>
  );
}

function total(people: Mover[], of: (one: Mover) => Amount | undefined): Amount {
  const sum = (key: keyof Amount) => people.reduce((all, one) => all + (of(one)?.[key] ?? 0), 0);
  return { messages: sum("messages"), bytes: sum("bytes"), objects: sum("objects") };
}

/** What the last run has found new, and has not brought. */
function toCome({ progress }: Mover): Amount {
  const left = (key: keyof Amount) => Math.max(0, (progress.new?.[key] ?? 0) - (progress.job === "copy" ? (progress.done?.[key] ?? 0) : 0));
  return { messages: left("messages"), bytes: left("bytes"), objects: left("objects") };
}

function Move({ plan }: { plan: Plan }) {
  const queries = useQueryClient();
  const at = { id: plan.id };
  const movers = useQuery({
    queryKey: ["movers", plan.id],
    queryFn: () => api("get", "/migrations/{id}/people", { at }),
    refetchInterval: (query) => (query.state.data?.items.some((one) => isBusy(one) || one.stage === "switching") ? 1000 : 10_000),
  });
  const [editing, setEditing] = useState<"source" | "people">();
  const [opened, setOpened] = useState<string>();
  const act = useMutation({ mutationFn: (action: () => Promise<unknown>) => action(), onSuccess: () => queries.invalidateQueries() });
  const people = movers.data?.items ?? [];
  const one = people.find((person) => person.account === opened);
  const isOpen = plan.state !== "finished";
  const button = (label: string, action: () => Promise<unknown>) => isOpen && <Button variant="default" disabled={people.length === 0} onClick={() => act.mutate(action)}>{label}</Button>;
  const run = (job: Schemas["MigrationJob"]) => () => api("post", "/migrations/{id}/runs", { at, body: { job } });
  const seconds = people.flatMap(({ progress }) => progress.seconds ?? []);
  const lasts = Math.max(0, ...seconds, seconds.reduce((all, own) => all + own, 0) / (plan.settings.at_once ?? 1));
  const copied = people.filter((person) => person.progress.copied).length;
  return (
    <>
      {!isOpen && <Alert variant="light" title="This move is finished">Its passwords are gone; its reports are below.</Alert>}
      <Step title="1. Where from" actions={isOpen && <Button variant="default" onClick={() => setEditing("source")}>Change</Button>}>
        {plan.settings.origins.map((origin, place) => <Text key={place} size="sm" className="wrap">{originText(origin)}</Text>)}
      </Step>
      <Step title="2. People" actions={isOpen && <Button variant={people.length ? "default" : "filled"} onClick={() => setEditing("people")}>Add people</Button>}>
        <Text size="sm">
          {people.length ? `${counted(people.length, "person moves", "people move")}.` : "Nobody so far."} Users, groups and aliases come
          by <Anchor component={Link} to="/import" inherit underline="always">importing what the old server exports</Anchor>, or
          from <Anchor component={Link} to="/sources" inherit underline="always">a directory</Anchor>.
        </Text>
      </Step>
      <Step title="3. Look and rehearse" actions={<>{button("Look", run("survey"))}{button("Rehearse", run("rehearsal"))}</>}>
        <Text size="sm" role="status">
          {people.some(({ progress }) => progress.folders)
            ? `Found: ${amountText(total(people, (person) => person.progress.found))}. Will come: ${amountText(total(people, toCome))}.`
            : "A look signs on and counts. A rehearsal also says what would not come, and how long it takes. Neither stores anything."}
          {seconds.length > 0 && ` Fetching it takes ${lasts < 60 ? "less than a minute" : `about ${span(lasts * 1000)}`}.`}
        </Text>
      </Step>
      <Step title="4. Copy" actions={<>
        {button("Copy once", run("copy"))}
        {plan.state !== "running" && button("Keep copying", () => api("post", "/migrations/{id}/start", { at }))}
        {(plan.state === "running" || people.some(isBusy)) && button("Stop", () => api("post", "/migrations/{id}/stop", { at }))}
      </>}>
        <Text size="sm" role="status">
          {copied} of {people.length} copied. {plan.state === "running" ? `What is new comes every ${counted(plan.settings.every_minutes ?? 60, "minute")}.` : "Each run brings only what is new."}
        </Text>
      </Step>
      {isOpen && (
        <Step title="5. The day itself">
          <Text size="sm">Who is switched gets mail here, and a last run. Open a person below to switch them alone.</Text>
          <Day plan={plan} people={people} />
        </Step>
      )}
      <ProblemAlert error={act.error} />
      {isOpen && <Failures plan={plan} people={people} act={act.mutate} />}
      <Loaded query={movers}>
        {({ items }) => items.length > 0 && (
          <Sortable label="People who move" rows={items} rowKey={(person) => person.account} onOpen={(person) => setOpened(person.account)} columns={[
            { title: "Person", cell: (person) => person.address, by: true },
            { title: "Works at", cell: stageText, by: true },
            { title: "Found", cell: ({ progress }) => (progress.folders ? amountText(progress.found) : "—"), by: ({ progress }) => progress.found?.bytes },
            { title: "Last run", cell: (person) => <RunState one={person} />, by: ({ progress }) => progress.activity },
            { title: "Did not come", cell: ({ progress }) => progress.problems || "—", by: ({ progress }) => progress.problems },
          ]} />
        )}
      </Loaded>
      <Group>
        {isOpen && (
          <RemoveButton label="Finish" what={plan.settings.name} onRemoved={() => undefined} remove={() => api("post", "/migrations/{id}/finish", { at })}
            consequence={`Nothing is fetched any more, and the passwords are removed. Mail of all its people is delivered here; ${people.filter((person) => person.stage !== "switched").length} of them have not had their last run.`} />
        )}
        <RemoveButton what={plan.settings.name} consequence="Its passwords and reports are removed, and mail of all its people is delivered here. What has come stays." onRemoved={() => undefined}
          remove={() => api("delete", "/migrations/{id}", { at })} />
      </Group>
      {editing === "source" && <SourceEditor plan={plan} close={() => setEditing(undefined)} />}
      {editing === "people" && <AddPeople plan={plan} close={() => setEditing(undefined)} />}
      {one && <PersonEditor plan={plan} one={one} close={() => setOpened(undefined)} />}
    </>
  );
}

/** Why runs failed: each reason once, as most of them hit everybody. */
function Failures({ plan, people, act }: { plan: Plan; people: Mover[]; act: (action: () => Promise<unknown>) => void }) {
  const failed = people.filter(({ progress }) => progress.activity === "failed");
  const reasons = [...new Set(failed.map(({ progress }) => progress.failure ?? ""))].slice(0, 3);
  return reasons.map((reason) => {
    const whose = failed.filter(({ progress }) => progress.failure === reason);
    const [, host, fingerprint] = /certificate of (\S+) is not trusted.*SHA-256 is ((?:[0-9A-F]{2}:){31}[0-9A-F]{2})/.exec(reason) ?? [];
    const origins = plan.settings.origins.map((origin) => {
      const isIt = origin.kind === "imap" ? origin.host === host : origin.kind === "dav" && origin.urls.some((url) => url.split(/[/:]+/)[1] === host);
      // what is trusted already is changed only by hand
      return isIt && origin.kind !== "files" && !origin.fingerprint ? { ...origin, fingerprint } : origin;
    });
    const trust = async () => {
      const at = { id: plan.id };
      await api("put", "/migrations/{id}", { at, body: { settings: { ...plan.settings, origins } } });
      await api("post", "/migrations/{id}/runs", { at, body: { job: "survey", users: whose.map((one) => one.account) } });
    };
    return (
      <Alert key={reason} color="red" variant="light" title={`Failed for ${whose.length === 1 ? whose[0]?.address : counted(whose.length, "person", "people")}`}>
        <Text size="sm" className="wrap">{sentence(reason)}</Text>
        {origins.some((origin, place) => origin !== plan.settings.origins[place]) && (
          <Stack gap="xs" mt="xs" align="flex-start">
            <Text size="sm">At the old server, <Code>openssl x509 -noout -fingerprint -sha256 -in FILE</Code> shows its own.</Text>
            <Button variant="default" onClick={() => act(trust)}>It is the same: trust it</Button>
          </Stack>
        )}
      </Alert>
    );
  });
}
