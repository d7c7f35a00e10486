// The users whom the directory has disabled or deleted, and the confirmation of their departures.

import { Alert, Button, Text, TextInput } from "@mantine/core";
import { useDebouncedValue } from "@mantine/hooks";
import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { type ReactElement, useState } from "react";

import { api } from "../../shared/api/client";
import { t } from "../../shared/language";
import { Editor } from "../../shared/parts/editor";
import { Confirm, Empty, Loaded, ProblemAlert } from "../../shared/parts/feedback";
import { Pages } from "../../shared/parts/listing";
import { Page } from "../../shared/parts/page";
import { useChange } from "../../shared/parts/sharing/home";
import { useRights } from "../../shared/session";
import { type Leaver, LeaverList, Timeline, UserTimeline } from "../parts/leaver-timeline";
import { ForAccount } from "../parts/permissions";

/** The page size of the API. */
const SIZE = 200;

export function LeaversPage(): ReactElement {
  const rights = useRights();
  const [search, setSearch] = useState("");
  const [words] = useDebouncedValue(search, 250);
  const [page, setPage] = useState(1);
  const [opened, setOpened] = useState<Leaver>();
  const list = useQuery({
    queryKey: ["leavers", "list", words, page],
    placeholderData: keepPreviousData,
    queryFn: () => api("get", "/leavers", { query: { search: words, offset: (page - 1) * SIZE } }),
  });
  // The button confirms everybody, so it is not offered for a part of the list.
  const unconfirmed = words || list.isPlaceholderData ? 0 : (list.data?.unconfirmed ?? 0);
  return (
    <Page
      title={t("Leavers")}
      about={t(
        "The directory has disabled or deleted these users. Each domain has its own leaver policy, under Mail flow › Domains.",
      )}
      actions={rights.full && unconfirmed > 0 && <ConfirmAll count={unconfirmed} />}
    >
      {unconfirmed > 0 && (
        <Alert color="orange" role="status">
          {t("Departures that wait for confirmation: {n}", { n: unconfirmed })}
        </Alert>
      )}
      <TextInput
        type="search"
        aria-label={t("Search")}
        placeholder={t("Search")}
        maw={420}
        value={search}
        onChange={(e) => {
          setSearch(e.currentTarget.value);
          setPage(1);
        }}
      />
      <Loaded query={list}>
        {({ items, total }) =>
          total === 0 ? (
            <Empty title={words ? t("Nothing matches") : t("There are no leavers")} />
          ) : (
            <>
              <LeaverList leavers={items} onOpen={setOpened} />
              <Pages total={total} size={SIZE} page={page} onPage={setPage} />
            </>
          )
        }
      </Loaded>
      {opened && (
        <ForAccount id={opened.id}>
          <Departure leaver={opened} close={() => setOpened(undefined)} />
        </ForAccount>
      )}
    </Page>
  );
}

function ConfirmAll({ count }: { count: number }): ReactElement {
  const [isAsking, setAsking] = useState(false);
  const confirm = useChange(
    () => api("post", "/leavers/confirm", { body: { dry_run: false } }),
    () => setAsking(false),
  );
  return (
    <>
      <Button onClick={() => setAsking(true)}>{t("Confirm all")}</Button>
      <Confirm
        opened={isAsking}
        title={t("Departures that wait for confirmation: {n}", { n: count })}
        action={t("Confirm all")}
        busy={confirm.isPending}
        error={confirm.error}
        onConfirm={() => confirm.mutate()}
        onClose={() => setAsking(false)}
      >
        <Text size="sm">
          {t(
            "The leaver policy then applies to these users. Steps that are overdue run within a minute.",
          )}
        </Text>
      </Confirm>
    </>
  );
}

function Departure({ leaver, close }: { leaver: Leaver; close: () => void }): ReactElement {
  const rights = useRights();
  const confirm = useChange(
    () => api("post", "/leavers/confirm", { body: { users: [leaver.id], dry_run: false } }),
    close,
  );
  const isRemoved = leaver.status === "removed";
  const isUnconfirmed = leaver.status === "mass_change" || leaver.status === "unconfirmed";
  return (
    <Editor
      title={leaver.mail}
      opened
      onClose={close}
      onSave={rights.changeAccounts && !isRemoved ? close : undefined}
      extra={
        rights.full &&
        isUnconfirmed && (
          <Button variant="default" loading={confirm.isPending} onClick={() => confirm.mutate()}>
            {t("Confirm this departure")}
          </Button>
        )
      }
    >
      {isRemoved ? (
        <Timeline leaver={leaver} />
      ) : (
        <UserTimeline user={leaver.id} readOnly={!rights.changeAccounts} />
      )}
      <ProblemAlert error={confirm.error} />
    </Editor>
  );
}
