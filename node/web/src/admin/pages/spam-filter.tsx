// The training state of the Bayes classifier, the DNS block lists and the scores of the built-in rules.

import { Alert, Anchor, Button, Checkbox, Group, NumberInput, Switch, Table, Text, TextInput } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { type ReactElement, useState } from "react";

import { api, saveStored, type Schemas, staleSave } from "../../shared/api/client";
import { locale, said, t } from "../../shared/language";
import { Loaded, ProblemAlert } from "../../shared/parts/feedback";
import { Page } from "../../shared/parts/page";
import { useRights } from "../../shared/session";
import { Panel } from "./dashboard/panel";
import { SpamEvaluationPanel } from "./spam-evaluation";
import { SpamhausKeyForm } from "./spamhaus-key";

type View = Schemas["SpamFilterView"];
type List = Schemas["DnsblEntry"];
type ListEdit = [list: List, change: Partial<List>];
type Patch = Partial<Schemas["SpamFilterPatch"]> & { edit?: ListEdit };

interface SectionProps {
  view: View;
  save: (patch: Patch) => void;
}

const KEY = ["spam-filter"];

/** The API replaces all options of a list, so those that were not edited come from the stored one. */
function edited({ lists }: View, [{ zone, kind }, change]: ListEdit): List {
  const current = lists.find((one) => one.zone === zone && one.kind === kind);
  if (!current) throw staleSave();
  return { ...current, ...change };
}

function savePatch({ edit, ...patch }: Patch): Promise<View> {
  const body: Schemas["SpamFilterPatch"] = { rules: {}, lists: [], lists_declined: null, spamhaus_key: null, ...patch };
  if (!edit) return api("patch", "/spam-filter", { body });
  return saveStored("patch", "/spam-filter", (stored: View) => ({ ...body, lists: [edited(stored, edit)] }));
}

export function SpamFilterPage(): ReactElement {
  const queries = useQueryClient();
  const mayEvaluate = useRights().full;
  const filter = useQuery({ queryKey: KEY, queryFn: () => api("get", "/spam-filter") });
  // Adding a list also changes a setting and the go-live checklist, so all queries are refreshed.
  const change = useMutation({ mutationFn: savePatch, onSuccess: () => queries.invalidateQueries(), scope: { id: "spam-filter" } });
  return (
    <Page title={t("Spam scoring")} about={t("The spam score of a message is the sum of the scores of all matching rules and block lists. Changes take effect immediately.")}>
      <ProblemAlert error={change.error} />
      <Loaded query={filter}>
        {(view) => (
          <>
            <Training view={view} />
            {mayEvaluate && <SpamEvaluationPanel />}
            <BlockLists view={view} save={change.mutate} />
            <Rules view={view} save={change.mutate} />
          </>
        )}
      </Loaded>
    </Page>
  );
}

function Training({ view }: { view: View }): ReactElement {
  const queries = useQueryClient();
  const mayChange = useRights().full;
  const [progress, setProgress] = useState("");
  const trainInPortions = async (id: string): Promise<{ ham: number; spam: number }> => {
    const read = { ham: 0, spam: 0 };
    setProgress("");
    for (let offset: number | null = 0; offset !== null;) {
      const portion: Schemas["FolderTrainingResult"] = await api("post", "/domains/{id}/spam-training", { at: { id }, query: { offset } });
      read.ham += portion.ham;
      read.spam += portion.spam;
      offset = portion.next_offset ?? null;
      setProgress(t("{done} of {total} messages have been read. Keep this page open.", { done: offset ?? portion.total, total: portion.total }));
    }
    return read;
  };
  const train = useMutation({ mutationFn: trainInPortions, onSettled: () => queries.invalidateQueries({ queryKey: KEY }) });
  return (
    <Panel title={t("Bayes classifier")}>
      <Text size="sm">{t("A domain's classifier becomes active after {ham} legitimate and {spam} spam messages. It trains itself on the mail that users answer, file or move to Junk, also after a migration.", { ham: view.required_ham, spam: view.required_spam })}</Text>
      <ProblemAlert error={train.error} />
      {train.isPending && <Text size="sm" role="status">{progress}</Text>}
      {train.data && <Alert color="green">{t("{ham} legitimate and {spam} spam messages were read.", { ham: train.data.ham, spam: train.data.spam })}</Alert>}
      <Grid headings={[t("Domain"), t("Status"), t("Trained as legitimate"), t("Trained as spam"), t("Marked as not spam"), t("Marked as spam"), t("Actions")]}>
        {view.training.map((state) => (
          <Table.Tr key={state.domain}>
            <Table.Td>{state.name}</Table.Td>
            <Table.Td>{state.active ? t("In use") : t("Needs more training")}</Table.Td>
            {[state.ham, state.spam, state.marked_ham, state.marked_spam].map((count, column) => <Table.Td key={column}>{count.toLocaleString(locale)}</Table.Td>)}
            <Table.Td>{mayChange && <Button size="xs" variant="default" loading={train.isPending && train.variables === state.domain} onClick={() => train.mutate(state.domain)}>{t("Train on stored mail")}</Button>}</Table.Td>
          </Table.Tr>
        ))}
      </Grid>
    </Panel>
  );
}

function BlockLists({ view, save }: SectionProps): ReactElement {
  const mayChange = useRights().full;
  const kinds = { addresses: t("IP addresses"), domains: t("Sender and link domains") };
  return (
    <Panel title={t("DNS block lists")} link={{ to: "/filter", label: t("Add or remove other lists") }}>
      <Text size="sm">{t("A list's operator sees the IP addresses or domains in your incoming mail. Many operators limit free use, and commercial use may require a subscription. By adding a list, you accept its terms of use.")}</Text>
      <Grid headings={[t("DNS zone"), t("Type"), t("Status"), t("Own score"), t("Description")]}>
        {view.lists.map((list) => (
          <Table.Tr key={list.kind + list.zone}>
            <Table.Td className="wrap">{list.zone}</Table.Td>
            <Table.Td>{kinds[list.kind]}</Table.Td>
            <Table.Td><Switch aria-label={t("Query {name}", { name: list.zone })} checked={list.enabled} disabled={!mayChange} onChange={(event) => save({ edit: [list, { enabled: event.currentTarget.checked }] })} /></Table.Td>
            <Table.Td><ScoreInput name={list.zone} score={list.score ?? null} placeholder={t("By rule")} save={(score) => save({ edit: [list, { score }] })} /></Table.Td>
            <Table.Td><DescriptionInput name={list.zone} text={list.description ?? ""} save={(description) => save({ edit: [list, { description }] })} /></Table.Td>
          </Table.Tr>
        ))}
        {view.suggested_lists.map(({ zone, kind, website }) => (
          <Table.Tr key={zone}>
            <Table.Td>{zone}</Table.Td>
            <Table.Td>{kinds[kind]}</Table.Td>
            <Table.Td colSpan={3}>
              <Group gap="sm">
                <Anchor size="sm" href={website} target="_blank" rel="noreferrer">{t("Operator and terms of use")}</Anchor>
                {mayChange && <Button size="xs" variant="default" onClick={() => save({ lists: [{ zone, kind, enabled: true }] })}>{t("Accept terms and add")}</Button>}
              </Group>
            </Table.Td>
          </Table.Tr>
        ))}
      </Grid>
      {!view.lists.some((list) => list.enabled) && <Checkbox label={t("This server does not use DNS block lists")} checked={view.lists_declined} disabled={!mayChange} onChange={(event) => save({ lists_declined: event.currentTarget.checked })} />}
      {mayChange && <SpamhausKeyForm hasKey={view.has_spamhaus_key ?? false} />}
    </Panel>
  );
}

function Rules({ view, save }: SectionProps): ReactElement {
  return (
    <Panel title={t("Built-in rules")}>
      <Text size="sm">{t("A score of 0 disables a rule. Clear the field to restore the default.")}</Text>
      <Grid headings={[t("Rule"), t("Description"), t("Own score")]}>
        {view.rules.map(({ name, description, score, default_score }) => (
          <Table.Tr key={name}>
            <Table.Td>{name}</Table.Td>
            <Table.Td>{said(description)}</Table.Td>
            <Table.Td><ScoreInput name={name} score={score === default_score ? null : score} placeholder={(default_score / 10).toLocaleString(locale)} save={(changed) => save({ rules: { [name]: changed } })} /></Table.Td>
          </Table.Tr>
        ))}
      </Grid>
    </Panel>
  );
}

function Grid({ headings, children }: { headings: string[]; children: ReactElement[] | ReactElement[][] }): ReactElement {
  return (
    <Table.ScrollContainer minWidth={560} type="native" tabIndex={0}>
      <Table>
        <Table.Thead><Table.Tr>{headings.map((heading) => <Table.Th key={heading}>{heading}</Table.Th>)}</Table.Tr></Table.Thead>
        <Table.Tbody>{children}</Table.Tbody>
      </Table>
    </Table.ScrollContainer>
  );
}

/** Edits the description of a list, and saves it when the field loses the focus. */
function DescriptionInput({ name, text, save }: { name: string; text: string; save: (text: string) => void }): ReactElement {
  const finish = (entered: string): void => {
    if (entered !== text) save(entered);
  };
  return <TextInput key={text} aria-label={t("Description of {name}", { name })} size="xs" miw={160} disabled={!useRights().full} defaultValue={text} onBlur={(event) => finish(event.currentTarget.value.trim())} />;
}

/** Edits a score that the API gives in tenths of a point, and saves it when the field loses the focus. */
function ScoreInput({ name, score, placeholder, save }: { name: string; score: number | null; placeholder: string; save: (score: number | null) => void }): ReactElement {
  const finish = (text: string): void => {
    const changed = text === "" ? null : Math.round(Number(text) * 10);
    if (changed !== score && !Number.isNaN(changed)) save(changed);
  };
  return <NumberInput key={score} aria-label={t("Score of {name}", { name })} size="xs" w={100} hideControls decimalScale={1} clampBehavior="strict" min={-100} max={100} disabled={!useRights().full}
    defaultValue={score === null ? "" : score / 10} placeholder={placeholder} onBlur={(event) => finish(event.currentTarget.value)} />;
}
