// Proposed matches between accounts and new directory entries. An acquisition is the same list for two connections.
import { Button, Group, Select, Stack, Text } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { type ReactElement, useState } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { said, t } from "../../shared/language";
import { Confirm, Empty, Loaded } from "../../shared/parts/feedback";
import { Listing, Pages } from "../../shared/parts/listing";
import { Page } from "../../shared/parts/page";
import { useChange } from "../../shared/parts/sharing/home";
import {
  describeCaveat,
  LinkDialog,
  ManualLinkDialog,
  MAX_PAIRS,
  RelinkButton,
} from "../parts/account-links";

type Match = Schemas["AccountMatch"];

const PAGE_SIZE = 100;

const otherOf = (match: Match) => match.new ?? match.contacts[0];
const keyOf = (match: Match) => `${match.keep.id} ${otherOf(match).id}`;

/** Returns the pairs of as many whole matches as one request takes. The others stay in the list. */
function pairsOfOneRequest(matches: Match[]): Schemas["LinkPair"][] {
  const pairs: Schemas["LinkPair"][] = [];
  for (const match of matches) {
    if (pairs.length + match.pairs.length > MAX_PAIRS) break;
    pairs.push(...match.pairs);
  }
  return pairs;
}

function describeEvidence(evidence: Schemas["MatchEvidence"]): string {
  const texts: Record<Schemas["MatchEvidence"], string> = {
    same_entry: t("same entry"),
    sid_history: t("SID history"),
    address: t("same address"),
    name: t("same name"),
    similar_name: t("similar name"),
  };
  return texts[evidence];
}

export function AccountMatchesPage(): ReactElement {
  const [from, setFrom] = useState<string | null>(null);
  const [into, setInto] = useState<string | null>(null);
  const [isManual, setManual] = useState(false);
  const query = from && into ? { from, into } : {};
  const sources = useQuery({ queryKey: ["sources"], queryFn: () => api("get", "/sources") });
  const matches = useQuery({
    queryKey: ["account-matches", query],
    queryFn: () => api("get", "/account-matches", { query }),
  });
  const former = useQuery({
    queryKey: ["former-entries"],
    queryFn: () => api("get", "/former-entries"),
  });
  const connections = (sources.data ?? []).map((source) => ({
    value: source.id,
    label: source.name,
  }));
  // The entries are sorted by account. An account that has had several is linked on its own page.
  const unlinked = (former.data ?? []).filter(
    ({ is_local, account, dn }, at, all) =>
      is_local &&
      dn !== "" &&
      all[at - 1]?.account.id !== account.id &&
      all[at + 1]?.account.id !== account.id,
  );
  return (
    <Page
      title={t("Account matches")}
      about={t(
        "These directory entries and contacts probably belong to existing accounts. A linked account keeps its mail, rights and devices.",
      )}
      actions={
        <>
          {unlinked.length > 0 && (
            <RelinkButton
              label={t("Link local accounts again")}
              entries={unlinked.slice(0, MAX_PAIRS)}
            />
          )}
          <Button variant="default" onClick={() => setManual(true)}>
            {t("Link or merge other accounts")}
          </Button>
        </>
      }
    >
      {connections.length > 1 && (
        <Group align="flex-end">
          <Select
            label={t("Acquisition: old directory")}
            data={connections}
            value={from}
            onChange={(id) => {
              setFrom(id);
              if (id === into) setInto(null);
            }}
            clearable
          />
          <Select
            label={t("Acquisition: new directory")}
            data={connections.filter((one) => one.value !== from)}
            value={into}
            onChange={setInto}
            clearable
          />
        </Group>
      )}
      <Loaded query={matches}>
        {({ items, unmatched }) => (
          <>
            <Matches key={JSON.stringify(query)} items={items} />
            {unmatched > 0 && (
              <Text size="sm" c="dimmed">
                {t("Users without a new account: {n}", { n: unmatched })}
              </Text>
            )}
          </>
        )}
      </Loaded>
      {isManual && <ManualLinkDialog close={() => setManual(false)} />}
    </Page>
  );
}

function Matches({ items }: { items: Match[] }): ReactElement {
  // A match without doubts is selected unless the administrator has decided otherwise.
  const [decided, setDecided] = useState<Record<string, boolean>>({});
  const [page, setPage] = useState(1);
  const [pairs, setPairs] = useState<Schemas["LinkPair"][]>();
  const [dismissed, setDismissed] = useState<Match>();
  const dismiss = useChange(
    (match: Match) =>
      api("post", "/account-matches/dismiss", {
        body: { keep: match.keep.id, other: otherOf(match).id },
      }),
    () => setDismissed(undefined),
  );
  const isChosen = (match: Match) => decided[keyOf(match)] ?? match.doubts.length === 0;
  const choose = (rows: Match[], on: boolean) => {
    // A doubtful match is selected only by itself.
    const affected = on && rows.length > 1 ? rows.filter((row) => row.doubts.length === 0) : rows;
    setDecided({ ...decided, ...Object.fromEntries(affected.map((row) => [keyOf(row), on])) });
  };
  const chosen = items.filter(isChosen);
  const shown = Math.min(page, Math.max(1, Math.ceil(items.length / PAGE_SIZE)));
  return (
    <Stack>
      {items.length === 0 ? (
        <Empty title={t("No matches are waiting")} />
      ) : (
        <>
          <Group>
            <Button
              disabled={chosen.length === 0}
              onClick={() => setPairs(pairsOfOneRequest(chosen))}
            >
              {t("Preview the selected matches ({n})", { n: chosen.length })}
            </Button>
          </Group>
          <Listing
            label={t("Account matches")}
            rows={items.slice((shown - 1) * PAGE_SIZE, shown * PAGE_SIZE)}
            rowKey={keyOf}
            choice={{ name: (match) => match.keep.name, isChosen, choose }}
            columns={[
              { title: t("Existing account"), cell: (match) => <Account account={match.keep} /> },
              {
                title: t("New account"),
                cell: (match) => (match.new ? <Account account={match.new} /> : "—"),
              },
              {
                title: t("Contacts"),
                cell: (match) =>
                  match.contacts
                    .map((contact) => contact.display_name || contact.name)
                    .join(", ") || "—",
              },
              {
                title: t("Evidence"),
                cell: (match) => match.evidence.map(describeEvidence).join(", "),
              },
              {
                title: t("Assessment"),
                cell: (match) =>
                  match.doubts.length === 0 ? (
                    t("Ready to link")
                  ) : (
                    <Text size="sm" c="orange">
                      {match.doubts.map(describeCaveat).join(" ")}
                    </Text>
                  ),
              },
              {
                title: t("Decision"),
                cell: (match) => (
                  <Button variant="subtle" size="compact-sm" onClick={() => setDismissed(match)}>
                    {t("Not the same")}
                  </Button>
                ),
              },
            ]}
          />
          <Pages total={items.length} size={PAGE_SIZE} page={shown} onPage={setPage} />
        </>
      )}
      {pairs && <LinkDialog pairs={pairs} close={() => setPairs(undefined)} />}
      {dismissed && (
        <Confirm
          opened
          title={t("Dismiss the match for {name}?", { name: dismissed.keep.name })}
          action={t("Dismiss match")}
          busy={dismiss.isPending}
          error={dismiss.error}
          onConfirm={() => dismiss.mutate(dismissed)}
          onClose={() => {
            dismiss.reset();
            setDismissed(undefined);
          }}
        >
          <Text>
            {t(
              "Both accounts stay. If the existing user is disabled, the new user receives the name and the addresses that its entry lists, but not the mailbox.",
            )}
          </Text>
        </Confirm>
      )}
    </Stack>
  );
}

function Account({ account }: { account: Schemas["LinkAccountView"] }): ReactElement {
  const details = [account.display_name, account.connection, said(account.disabled_because)].filter(
    Boolean,
  );
  return (
    <div>
      <Text size="sm" className="wrap">
        {account.name}
      </Text>
      <Text size="xs" c="dimmed" title={account.dn}>
        {details.join(" · ")}
      </Text>
    </div>
  );
}
