// The page that leads through a move.

import { Alert, Anchor, Button, Code, Group, NativeSelect, Paper, Stack, Text, Title } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { type ReactNode, useState } from "react";

import { Base } from "../../../shared/api/base";
import { api, type Schemas, sentence } from "../../../shared/api/client";
import { span } from "../../../shared/format";
import { plural, said, t } from "../../../shared/language";
import { Empty, Loaded, ProblemAlert } from "../../../shared/parts/feedback";
import { Page } from "../../../shared/parts/page";
import { RemoveButton } from "../../../shared/parts/remove";
import { WithElements } from "../../parts/with-elements";
import { Sortable } from "../../parts/sortable";
import { Counts } from "./counts";
import { Day } from "./day";
import { AddPeople } from "./people";
import { amountText, isBusy, type Mover, PersonEditor, RunState, stageText } from "./person";
import { originText, type Plan, SourceEditor } from "./source";

type Amount = Schemas["MigrationAmount"];

export function MovingPage() {
  const plans = useQuery({ queryKey: ["migrations"], queryFn: () => api("get", "/migrations") });
  const [chosen, setChosen] = useState<string>();
  const [adding, setAdding] = useState(false);
  return (
    <Page title={t("Migration")} about={t("Mail, calendars and contacts are copied while users continue to work on the source server. You then cut users over, individually or all at once.")}
      actions={<Button variant={plans.data?.items.length ? "default" : "filled"} onClick={() => setAdding(true)}>{t("New migration")}</Button>}>
      <Loaded query={plans}>
        {({ items }) => {
          const plan = items.find((one) => one.id === chosen) ?? items.at(-1);
          if (!plan) return <Empty title={t("There are no migrations")}>{t("You can migrate from Exchange, Kerio Connect, Dovecot, Zimbra, Gmail, Microsoft 365 or any other IMAP server, or from files.")}</Empty>;
          return (
            <>
              {items.length > 1 && <NativeSelect label={t("Migration")} maw={360} data={items.map((one) => ({ value: one.id, label: one.settings.name }))} value={plan.id} onChange={(e) => setChosen(e.currentTarget.value)} />}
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
      {!isOpen && <Alert variant="light" title={t("This migration is finished")}>{t("The stored passwords have been deleted. The reports are still available below.")}</Alert>}
      <Step title={t("1. Source")} actions={isOpen && <Button variant="default" onClick={() => setEditing("source")}>{t("Edit")}</Button>}>
        {plan.settings.origins.map((origin, place) => <Text key={place} size="sm" className="wrap">{originText(origin)}</Text>)}
      </Step>
      <Step title={t("2. Users")} actions={isOpen && <Button variant={people.length ? "default" : "filled"} onClick={() => setEditing("people")}>{t("Add users")}</Button>}>
        <Text size="sm">
          {people.length ? plural(people.length, "{n} user in this migration.", "{n} users in this migration.") : t("No users have been added yet.")}{" "}
          <WithElements text={t("Create users, groups and aliases by {importing}, or synchronise them from {directory}.")} elements={{
            importing: <Anchor component={Link} to="/import" inherit underline="always">{t("importing the source server’s export")}</Anchor>,
            directory: <Anchor component={Link} to="/sources" inherit underline="always">{t("a directory|after from")}</Anchor>,
          }} />
        </Text>
      </Step>
      <Step title={t("3. Connection test and dry run")} actions={<>{button(t("Test connection"), run("survey"))}{button(t("Dry run"), run("rehearsal"))}</>}>
        <Text size="sm" role="status">
          {people.some(({ progress }) => progress.folders)
            ? t("Found: {found}. To copy: {remaining}.", { found: amountText(total(people, (person) => person.progress.found)), remaining: amountText(total(people, toCome)) })
            : t("The connection test signs in and counts the items. A dry run also lists the items that cannot be migrated and estimates the duration. Neither stores any items.")}
          {seconds.length > 0 && ` ${lasts < 60 ? t("Estimated download time: less than a minute.") : t("Estimated download time: about {time}.", { time: span(lasts * 1000) })}`}
        </Text>
      </Step>
      <Step title={t("4. Copy")} actions={<>
        {button(t("Copy once"), run("copy"))}
        {plan.state !== "running" && button(t("Copy continuously"), () => api("post", "/migrations/{id}/start", { at }))}
        {(plan.state === "running" || people.some(isBusy)) && button(t("Stop"), () => api("post", "/migrations/{id}/stop", { at }))}
      </>}>
        <Text size="sm" role="status">
          {t("{copied} of {total} users copied.", { copied, total: people.length })} {plan.state === "running" ? plural(plan.settings.every_minutes ?? 60, "New items are copied every {n} minute.", "New items are copied every {n} minutes.") : t("Each run copies only new items.")}
        </Text>
        <Counts label={t("Items of all users")} counts={people.flatMap(({ progress }) => progress.counts ?? [])} />
      </Step>
      {isOpen && (
        <Step title={t("5. Cutover")}>
          <Text size="sm">{t("After cutover, a user’s mail is delivered to this server, and a final run copies the remaining items. To cut over a single user, open the user below.")}</Text>
          <Day plan={plan} people={people} />
        </Step>
      )}
      <ProblemAlert error={act.error} />
      {isOpen && <Failures plan={plan} people={people} act={act.mutate} />}
      <Loaded query={movers}>
        {({ items }) => items.length > 0 && (
          <Sortable label={t("Users in this migration")} rows={items} rowKey={(person) => person.account} onOpen={(person) => setOpened(person.account)} columns={[
            { title: t("User|account"), cell: (person) => person.address, by: true },
            { title: t("Active server"), cell: stageText, by: true },
            { title: t("Found"), cell: ({ progress }) => (progress.folders ? amountText(progress.found) : "—"), by: ({ progress }) => progress.found?.bytes },
            { title: t("Last run"), cell: (person) => <RunState one={person} />, by: ({ progress }) => progress.activity },
            { title: t("Not migrated"), cell: ({ progress }) => progress.problems || "—", by: ({ progress }) => progress.problems },
          ]} />
        )}
      </Loaded>
      <Group>
        {isOpen && (
          <RemoveButton label={t("Finish")} what={plan.settings.name} onRemoved={() => undefined} remove={() => api("post", "/migrations/{id}/finish", { at })}
            consequence={t("Copying stops, and the stored passwords are deleted. Mail for all users in this migration is delivered to this server; {n} of them have not had their final run.", { n: people.filter((person) => person.stage !== "switched").length })} />
        )}
        <RemoveButton label={t("Delete migration")} what={plan.settings.name} consequence={t("The stored passwords and reports are deleted, and mail for all users in this migration is delivered to this server. Migrated items are kept.")} onRemoved={() => undefined}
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
    const [, host, fingerprint] = /certificate of (\S+) is not trusted.*SHA-256 (?:fingerprint )?is ((?:[0-9A-F]{2}:){31}[0-9A-F]{2})/.exec(reason) ?? [];
    const origins = plan.settings.origins.map((origin) => {
      const urls: string[] = origin.kind === "dav" ? origin.urls : origin.kind === "ews" ? [origin.url] : [];
      const isIt = origin.kind === "imap" ? origin.host === host : urls.some((url) => url.split(/[/:]+/)[1] === host);
      // what is trusted already is changed only by hand
      return isIt && origin.kind !== "files" && !origin.fingerprint ? { ...origin, fingerprint } : origin;
    });
    const trust = async () => {
      const at = { id: plan.id };
      await api("put", "/migrations/{id}", { at, body: { settings: { ...plan.settings, origins } }, base: new Base(plan) });
      await api("post", "/migrations/{id}/runs", { at, body: { job: "survey", users: whose.map((one) => one.account) } });
    };
    return (
      <Alert key={reason} color="red" variant="light" title={whose.length === 1 ? t("Failed for {address}", { address: whose[0]?.address ?? "" }) : t("Failed for {n} users", { n: whose.length })}>
        <Text size="sm" className="wrap">{said(sentence(reason))}</Text>
        {origins.some((origin, place) => origin !== plan.settings.origins[place]) && (
          <Stack gap="xs" mt="xs" align="flex-start">
            <Text size="sm"><WithElements text={t("To compare the fingerprints, run {command} on the source server.")} elements={{ command: <Code>openssl x509 -noout -fingerprint -sha256 -in FILE</Code> }} /></Text>
            <Button variant="default" onClick={() => act(trust)}>{t("Trust this certificate")}</Button>
          </Stack>
        )}
      </Alert>
    );
  });
}
