// The dialogs that link accounts to directory entries, merge them, and make them local.
import { Alert, Button, Checkbox, Code, Stack, Text } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { type ReactElement, useState } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { said, t } from "../../shared/language";
import { useKeepOpen } from "../../shared/parts/dialog";
import { Editor } from "../../shared/parts/editor";
import { Loaded } from "../../shared/parts/feedback";
import { Listing } from "../../shared/parts/listing";
import { useChange } from "../../shared/parts/sharing/home";
import { type Chosen, People } from "./people";

type LinkResult = Schemas["LinkResult"];
type LocalResult = Schemas["MakeLocalResult"];

/** The limits of one request. */
export const MAX_PAIRS = 2000;
const MAX_LOCAL_ACCOUNTS = 100;

/** A preview is read once, because it no longer applies after the change. */
const ONCE = { staleTime: "static", gcTime: 0 } as const;

export function describeCaveat(caveat: Schemas["LinkCaveat"]): string {
  const texts: Record<Schemas["LinkCaveat"], string> = {
    ambiguous: t("There are several matches."),
    names_differ: t("The personal names differ."),
    weak_evidence: t("This could be somebody else of the same name."),
    other_type: t("The type of mailbox differs."),
    entry_disabled: t("The new entry is disabled in the directory."),
    last_local_administrator: t(
      "No local full administrator would remain for when the directory is down.",
    ),
    loses_members: t("The group loses members."),
    administrator: t("Whoever controls the entry gains administrative rights."),
    stays_disabled: t("The account stays disabled until you enable it."),
    settings_lost: t(
      "The app passwords, devices, rules, shares and role of the removed account are dropped.",
    ),
    on_hold: t(
      "The removed account’s mailbox is on legal hold and stays retained. The hold extends to the account that stays.",
    ),
  };
  return texts[caveat];
}

function describeSetting(setting: Schemas["ConvertedSetting"]): string {
  const texts: Record<Schemas["ConvertedSetting"], string> = {
    sender_restrictions: t("Keeps its sender restrictions."),
    any_sender: t("Loses its sender restrictions, and accepts mail from everybody."),
    forwarding: t("Keeps its forwarding."),
    members: t("Keeps its members."),
    rule_values: t("Keeps the quotas, restrictions and retention periods of its account rules."),
    without_mailbox: t("Is hidden, and its mail protocols are turned off."),
  };
  return texts[setting];
}

const Refusal = ({ problem }: { problem: string }) => (
  <Text size="sm" c="red">
    {said(problem)}
  </Text>
);

function LinkResults({ results }: { results: LinkResult[] }): ReactElement {
  const notes = (result: LinkResult) =>
    [
      ...result.caveats.map(describeCaveat),
      result.lost_members.length > 0 &&
        t("Lost members: {names}.", { names: result.lost_members.join(", ") }),
      result.gained_groups.length > 0 &&
        t("Joins the groups {names}.", { names: result.gained_groups.join(", ") }),
      !!result.messages &&
        t("Items in the removed account’s mailbox: {n}.", { n: result.messages }),
    ]
      .filter(Boolean)
      .join(" ");
  return (
    <Listing
      dense
      label={t("Account matches")}
      rows={results}
      rowKey={({ pair }) => `${pair.keep} ${pair.other}`}
      columns={[
        { title: t("Account that stays"), cell: (result) => result.keep },
        { title: t("Account that is removed"), cell: (result) => result.other },
        {
          title: t("Resulting name and address"),
          cell: (result) => [result.name, result.mail].filter(Boolean).join(", ") || "—",
        },
        {
          title: t("Consequences"),
          cell: (result) =>
            result.problem ? <Refusal problem={result.problem} /> : notes(result) || "—",
        },
      ]}
    />
  );
}

/** Previews the pairs, and applies exactly those. */
export function LinkDialog({
  pairs,
  close,
}: {
  pairs: Schemas["LinkPair"][];
  close: () => void;
}): ReactElement {
  const send = (dry_run: boolean) => api("post", "/account-links", { body: { pairs, dry_run } });
  const preview = useQuery({
    queryKey: ["link-preview", pairs],
    queryFn: () => send(true),
    ...ONCE,
  });
  const link = useChange(async () => {
    const refused = (await send(false)).filter((result) => result.problem);
    if (refused.length === 0) close();
    return refused;
  });
  return (
    <Editor
      title={t("Link accounts")}
      opened
      onClose={close}
      keep
      wide
      save={t("Link accounts")}
      busy={link.isPending}
      error={link.error}
      onSave={preview.data && !link.data ? () => link.mutate() : undefined}
    >
      {link.data?.length ? (
        <Stack>
          <Alert color="orange" variant="light" role="status">
            {t("These pairs were refused. All others have been applied.")}
          </Alert>
          <LinkResults results={link.data} />
        </Stack>
      ) : (
        <Stack>
          <Text size="sm">
            {t(
              "A linked user signs in with the password of the directory entry. The mail of a removed account is transferred into a folder of the account that stays.",
            )}
          </Text>
          <Loaded query={preview}>{(results) => <LinkResults results={results} />}</Loaded>
        </Stack>
      )}
    </Editor>
  );
}

/** Lets the administrator choose a pair that is not proposed. */
export function ManualLinkDialog({ close }: { close: () => void }): ReactElement {
  const [keep, setKeep] = useState<Chosen[]>([]);
  const [other, setOther] = useState<Chosen[]>([]);
  const [takesEntry, setTakesEntry] = useState(true);
  const [pairs, setPairs] = useState<Schemas["LinkPair"][]>();
  if (pairs) return <LinkDialog pairs={pairs} close={close} />;
  const next = () =>
    keep[0] &&
    other[0] &&
    setPairs([{ keep: keep[0].id, other: other[0].id, takes_entry: takesEntry }]);
  return (
    <Editor
      title={t("Link or merge other accounts")}
      opened
      onClose={close}
      save={t("Show the consequences")}
      onSave={next}
    >
      <Stack>
        <People
          title={t("Account that stays")}
          add={t("Find the account that stays")}
          none={t("No account is selected")}
          kinds={["user", "group"]}
          most={1}
          people={keep}
          set={setKeep}
          readOnly={false}
        />
        <People
          title={t("Account that is removed")}
          add={t("Find the account that is removed")}
          none={t("No account is selected")}
          kinds={["user", "group", "contact"]}
          most={1}
          self={keep[0]?.id}
          people={other}
          set={setOther}
          readOnly={false}
        />
        <Checkbox
          label={t("Take over the directory entry of the removed account")}
          checked={takesEntry}
          onChange={(e) => setTakesEntry(e.currentTarget.checked)}
        />
      </Stack>
    </Editor>
  );
}

export function RelinkButton({
  label,
  entries,
}: {
  label: string;
  entries: Schemas["FormerEntryView"][];
}): ReactElement {
  const [opened, setOpened] = useState(false);
  const relink = useChange(async () => {
    const body = { entries: entries.map(({ account, id }) => ({ account: account.id, id })) };
    const results = await api("post", "/former-entries/link", { body });
    const linked = results.filter((result) => !result.problem).length;
    if (linked === entries.length) setOpened(false);
    return t(
      "{n} of {total} accounts were linked. The entries of the others were not found or were refused.",
      { n: linked, total: entries.length },
    );
  });
  const open = () => {
    relink.reset();
    setOpened(true);
  };
  return (
    <>
      <Button variant="default" onClick={open}>
        {label}
      </Button>
      {opened && (
        <Editor
          title={label}
          opened
          onClose={() => setOpened(false)}
          save={t("Link accounts")}
          busy={relink.isPending}
          error={relink.error}
          onSave={() => relink.mutate()}
        >
          <Stack>
            <Text size="sm">
              {t(
                "The directory is synchronised, and the accounts are linked to these entries again. Local passwords stop working.",
              )}
            </Text>
            {relink.data && (
              <Alert color="orange" variant="light" role="status">
                {relink.data}
              </Alert>
            )}
            <Listing
              dense
              label={label}
              rows={entries}
              rowKey={(entry) => entry.account.id}
              columns={[
                { title: t("Existing account"), cell: (entry) => entry.account.name },
                { title: t("Former directory entry"), cell: (entry) => entry.dn },
              ]}
            />
          </Stack>
        </Editor>
      )}
    </>
  );
}

/** Makes one account local, or all accounts of a directory connection. */
export function MakeLocalDialog({
  of,
  close,
}: {
  of: { accounts: [string] } | { source: string };
  close: () => void;
}): ReactElement {
  const [mustChange, setMustChange] = useState(true);
  const [enable, setEnable] = useState(false);
  // The passwords of the earlier parts must stay visible if a later part fails.
  const [done, setDone] = useState<LocalResult[]>([]);
  const send = (body: Schemas["MakeLocalInput"]) =>
    api("post", "/account-links/make-local", { body });
  const preview = useQuery({
    queryKey: ["make-local-preview", of, enable],
    queryFn: () => send({ ...of, enable, dry_run: true }),
    ...ONCE,
  });
  const queries = useQueryClient();
  const convert = useMutation({
    mutationFn: async (ids: string[]) => {
      for (let start = 0; start < ids.length; start += MAX_LOCAL_ACCOUNTS) {
        const results = await send({
          accounts: ids.slice(start, start + MAX_LOCAL_ACCOUNTS),
          enable,
          must_change: mustChange,
        });
        setDone((earlier) => [...earlier, ...results]);
      }
    },
    // After an error, the earlier parts have been converted all the same.
    onSettled: () => void queries.invalidateQueries(),
  });
  useKeepOpen(done.length > 0);
  const ids = preview.data?.map((result) => result.account.id) ?? [];
  return (
    <Editor
      title={t("Make local")}
      opened
      // The passwords that have not arrived yet would be lost.
      onClose={() => !convert.isPending && close()}
      keep
      save={t("Make local")}
      busy={convert.isPending}
      error={convert.error}
      onSave={ids.length > 0 && done.length === 0 ? () => convert.mutate(ids) : undefined}
    >
      {done.length > 0 ? (
        <Stack>
          <Alert color="orange" variant="light" role="status">
            {convert.isPending
              ? t("{done} of {total} processed", { done: done.length, total: ids.length })
              : t("Copy the passwords now. They are shown only once.")}
          </Alert>
          <LocalResults results={done} />
        </Stack>
      ) : (
        <Stack>
          <Text size="sm">
            {t(
              "The directory no longer controls a local account, even if the person leaves. Each enabled user gets a generated password.",
            )}
          </Text>
          <Checkbox
            label={t("Require a new password at the next sign-in")}
            checked={mustChange}
            onChange={(e) => setMustChange(e.currentTarget.checked)}
          />
          {"accounts" in of && (
            <Checkbox
              label={t("Enable the account if it is disabled")}
              checked={enable}
              onChange={(e) => setEnable(e.currentTarget.checked)}
            />
          )}
          <Loaded query={preview}>{(results) => <LocalResults results={results} />}</Loaded>
        </Stack>
      )}
    </Editor>
  );
}

function LocalResults({ results }: { results: LocalResult[] }): ReactElement {
  const notes = (result: LocalResult) =>
    [!result.enabled && describeCaveat("stays_disabled"), ...result.converted.map(describeSetting)]
      .filter(Boolean)
      .join(" ");
  return (
    <Listing
      dense
      label={t("Make local")}
      rows={results}
      rowKey={(result) => result.account.id}
      columns={[
        { title: t("Existing account"), cell: (result) => result.account.name },
        {
          title: t("Password"),
          cell: (result) => (result.password ? <Code>{result.password}</Code> : "—"),
        },
        {
          title: t("Consequences"),
          cell: (result) =>
            result.problem ? <Refusal problem={result.problem} /> : notes(result) || "—",
        },
      ]}
    />
  );
}
