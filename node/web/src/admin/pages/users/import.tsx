import { Alert, Button, Code, Group, List, Paper, Select, Stack, Switch, Text } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";

import { api, Problem, request, type Schemas } from "../../../shared/api/client";
import { plural, t } from "../../../shared/language";
import { useDomains } from "../../parts/accounts";
import { domainOption } from "../../parts/domain-name";
import { CharsetChoice, CharsetGuess } from "../../../shared/parts/charset";
import { Empty, Loaded, ProblemAlert } from "../../../shared/parts/feedback";
import { FileButton } from "../../../shared/parts/file-button";
import { Page } from "../../../shared/parts/page";
import { useRights } from "../../../shared/session";
import { FromDirectory } from "./import-directory";
import { ImportRun, type Table } from "./import-run";
import { useTemplates } from "./templates";

/** What a request may hold, less what stands around the table. */
export const LARGEST = 1_000_000;

const EXAMPLE = `Name;FullName;MailAddress;Groups;Password
anna;Anna Berg;anna.berg,info;staff;a good Passphrase 26
ben;Ben Clark;;staff;`;

/** The text of a table, whatever it was saved in. */
export async function textOf(file: File, charset?: string): Promise<Schemas["TableText"]> {
  if (file.size > LARGEST) throw new Problem(0, "large", t("The file is larger than 1 MB."), t("Split it into several files, and repeat the header line in each."));
  return request("post", `/users/import/text${charset ? `?charset=${encodeURIComponent(charset)}` : ""}`, file.slice());
}

/** Where the users come from: one table, or several where a directory has many. */
interface Origin {
  name: string;
  tables: string[];
  at: number;
  /** What stands out. */
  notes: string[];
  /** The file that it was, and how it was read. */
  saved?: { file: File; charset: string; guessed: boolean };
}

export function ImportPage() {
  const rights = useRights();
  const [file, setFile] = useState<Origin | null>(null);
  const [asking, setAsking] = useState(false);
  const [problem, setProblem] = useState<unknown>(null);
  // passwords were made then, which another table would throw away
  const [begun, setBegun] = useState(false);
  const choose = async (chosen: File | null, as?: string) => {
    if (!chosen) return;
    setProblem(null);
    try {
      const { text, charset, guessed } = await textOf(chosen, as);
      setFile({ name: chosen.name, tables: [text], at: performance.now(), notes: [], saved: { file: chosen, charset, guessed } });
    } catch (error) {
      setProblem(error);
    }
  };
  const take = (name: string, { tables, notes, disabled }: Schemas["DirectoryTable"]) => {
    setAsking(false);
    const leftOut = disabled > 0 ? [plural(disabled, "{n} user was skipped because the account is disabled in the directory.", "{n} users were skipped because they are disabled in the directory.")] : [];
    setFile({ name, tables, at: performance.now(), notes: [...notes, ...leftOut] });
  };
  return (
    <Page title={t("Import users")} about={t("Create local users from a CSV file. You see a preview of every line before anything is created.")}
      actions={!begun && <>
        {rights.full && <Button variant="default" onClick={() => setAsking(true)}>{t("From a directory")}</Button>}
        <FileButton onChange={(chosen) => void choose(chosen)} inputProps={{ "aria-label": t("User import file") }}>
          {(props) => <Button {...props} variant={file ? "default" : "filled"}>{file ? t("Choose another file") : t("Choose a file")}</Button>}
        </FileButton>
      </>}>
      <ProblemAlert error={problem} />
      {file?.saved && !begun && <CharsetChoice charset={file.saved.charset} onChange={(charset) => void choose(file.saved?.file ?? null, charset)} />}
      {file ? <Tables key={file.at} of={file} onBegin={() => setBegun(true)} /> : <Explanation />}
      {asking && <FromDirectory take={take} close={() => setAsking(false)} />}
    </Page>
  );
}

function Explanation() {
  return (
    <Paper withBorder p="md">
      <Stack gap="xs">
        <Text>{t("Save a spreadsheet as CSV, or use a user list exported from Microsoft 365, Google Workspace or Exchange. A header line names the columns, in any order:")}</Text>
        <Code block className="pre">{EXAMPLE}</Code>
        <Text size="sm">
          {t("Only Name is required. Other optional columns are Description, GivenName, Surname, Title, Department, Company, Office, Phone, Mobile, Fax, HomePhone, PostalAddress, Enabled, Quota, ItemLimit, ForwardTo and MailboxSite. Separate multiple values in a field with commas. Existing users are skipped, so you can import the same file again.")}
        </Text>
        <Text size="sm">
          {t("Import groups and aliases in the same way, after their users. You can use a CSV file with a Members or Target column, Kerio's users.cfg, the output of Zimbra's zmprov, or Postfix's aliases and virtual files. Dovecot's passwd-file is also supported.")}
        </Text>
      </Stack>
    </Paper>
  );
}

function Tables({ of, onBegin }: { of: Origin; onBegin: () => void }) {
  const [part, setPart] = useState(0);
  // those that were looked at stay, with the passwords that were made there
  const [seen, setSeen] = useState([0]);
  const go = (to: number) => {
    setPart(to);
    if (!seen.includes(to)) setSeen([...seen, to]);
  };
  return (
    <Stack>
      {of.notes.length > 0 && <Alert color="yellow" variant="light" title={t("Warnings")}><List size="sm">{of.notes.map((note) => <List.Item key={note}>{note}</List.Item>)}</List></Alert>}
      {of.tables.length > 1 && (
        <Select label={t("Batch")} description={t("There are too many users for one import. Import each batch separately.")} allowDeselect={false} maw={420} value={String(part)} onChange={(value) => go(Number(value))}
          data={of.tables.map((_, at) => ({ value: String(at), label: t("{number} of {total}", { number: at + 1, total: of.tables.length }) }))} />
      )}
      {of.tables.length === 0 && <Empty title={t("There are no users")} />}
      {of.tables.map((text, at) => seen.includes(at) && (
        <div key={at} hidden={at !== part}><Chosen file={{ name: of.name, text, at: of.at + at }} guessed={of.saved?.guessed ? of.saved.charset : undefined} onBegin={onBegin} /></div>
      ))}
    </Stack>
  );
}

function Chosen({ file, guessed, onBegin }: { file: { name: string; text: string; at: number }; guessed?: string; onBegin: () => void }) {
  const domains = useDomains().data ?? [];
  const templates = useTemplates().data ?? [];
  const [domain, setDomain] = useState<string | null>(null);
  const [template, setTemplate] = useState<string | null>(null);
  const [generate, setGenerate] = useState(true);
  const [begun, setBegun] = useState(false);
  const [groups, setGroups] = useState(false);
  const [update, setUpdate] = useState(false);
  const table: Table = { text: file.text, domain, template, make_groups: groups, update_existing: update, guessed: !!guessed };
  const checked = useQuery({
    queryKey: ["import", file.at, domain, template, groups, update],
    queryFn: () => api("post", "/users/import", { body: { ...table, make: [] } }),
    staleTime: Infinity, gcTime: 0, retry: false,
  });
  return (
    <Stack>
      <Text className="wrap">{t("Users from {source}", { source: file.name })}</Text>
      <Group align="flex-end">
        {domains.length > 1 && (
          <Select label={t("Domain")} data={domains.map(domainOption)} allowDeselect={false} disabled={begun}
            value={domain ?? domains.find((one) => one.primary)?.id ?? null} onChange={setDomain} />
        )}
        {templates.length > 0 && (
          <Select label={t("Template")} placeholder={t("none")} clearable data={templates.map((one) => ({ value: one.id, label: one.name }))} value={template} onChange={setTemplate} disabled={begun} />
        )}
      </Group>
      <Switch label={t("Generate passwords for users who have none in the file")} description={t("You can download the passwords after the import. Otherwise these users cannot sign in with a password until you set one.")} checked={generate}
        disabled={begun} onChange={(e) => setGenerate(e.currentTarget.checked)} />
      <Switch label={t("Create missing groups that are named in the Groups column")} checked={groups} disabled={begun} onChange={(e) => setGroups(e.currentTarget.checked)} />
      <Switch label={t("Apply quotas, forwarding and disabled states to existing users")} checked={update} disabled={begun} onChange={(e) => setUpdate(e.currentTarget.checked)} />
      <Loaded query={checked}>
        {(report) => (
          <>
            {guessed && !begun && <CharsetGuess charset={guessed} names={report.rows.flatMap((row) => [row.name, row.display_name])} />}
            {report.unknown_columns.length > 0 && (
              <Alert color="yellow" variant="light" title={t("These unknown columns are ignored")}>{report.unknown_columns.join(", ")}</Alert>
            )}
            {report.notes.length > 0 && <Alert color="yellow" variant="light" title={t("Warnings")}><List size="sm">{report.notes.map((note) => <List.Item key={note}>{note}</List.Item>)}</List></Alert>}
            <ImportRun key={`${domain}-${template}-${groups}-${update}`} table={table} rows={report.rows} generate={generate} onBegin={() => { setBegun(true); onBegin(); }} />
          </>
        )}
      </Loaded>
    </Stack>
  );
}
