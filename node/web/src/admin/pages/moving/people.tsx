// Who is added to a move.

import { Alert, Anchor, Checkbox, NativeSelect, Radio, Stack, Text } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { useState } from "react";

import { api, sentence } from "../../../shared/api/client";
import { said, t } from "../../../shared/language";
import { Editor } from "../../../shared/parts/editor";
import { Loaded } from "../../../shared/parts/feedback";
import { useDomains } from "../../parts/accounts";
import { domainOption } from "../../parts/domain-name";
import { WithElements } from "../../parts/with-elements";
import { Sortable } from "../../parts/sortable";
import type { Plan } from "./source";
import { UserTable } from "./user-table";

export function AddPeople({ plan, close }: { plan: Plan; close: () => void }) {
  const queries = useQueryClient();
  const at = { id: plan.id };
  const hasFiles = plan.settings.origins.some((origin) => origin.kind === "files");
  const needsOwn = plan.settings.origins.some((origin) => (origin.kind === "imap" && origin.sign_on?.by === "own") || ((origin.kind === "dav" || origin.kind === "ews") && !origin.administrator));
  const [way, setWay] = useState(needsOwn ? "list" : hasFiles ? "found" : "domain");
  const domains = useDomains().data ?? [];
  const [domain, setDomain] = useState<string>();
  const [short, setShort] = useState(false);
  const [list, setList] = useState("");
  const found = useQuery({ queryKey: ["owners", plan.id], queryFn: () => api("get", "/migrations/{id}/found", { at }), enabled: way === "found" });
  const add = useMutation({
    mutationFn: async () => {
      if (way === "list") {
        await api("post", "/migrations/{id}/people/import", { at, body: { text: list, dry_run: false } });
        return api("get", "/migrations/{id}/people", { at });
      }
      const known = (found.data?.items ?? []).flatMap(({ user, login }) => (user ? [{ user, login }] : []));
      const body = way === "domain" ? { domain: domain ?? domains[0]?.id, short_names: short } : { people: known };
      return api("post", "/migrations/{id}/people", { at, body });
    },
    onSuccess: (all) => {
      queries.setQueryData(["movers", plan.id], all);
      close();
    },
  });
  return (
    <Editor title={t("Add users")} opened onClose={close} onSave={() => add.mutate()} save={t("Add")} busy={add.isPending || (way === "found" && found.isPending)} error={add.error}>
      <Radio.Group label={t("Users to add")} value={way} onChange={setWay}>
        <Stack gap="xs" mt="xs">
          {hasFiles && <Radio value="found" label={t("All users found in the source files")} />}
          <Radio value="domain" label={t("All users of a domain")} />
          <Radio value="list" label={t("Users from a list, with their passwords if required")} />
        </Stack>
      </Radio.Group>
      {way === "domain" && (
        <>
          <NativeSelect label={t("Domain")} data={domains.map(domainOption)} value={domain} onChange={(e) => setDomain(e.currentTarget.value)} />
          <Checkbox label={t("The source server uses usernames without the domain")} checked={short} onChange={(e) => setShort(e.currentTarget.checked)} />
        </>
      )}
      {way === "list" && <UserTable migrationId={plan.id} text={list} onChange={setList} />}
      {way === "found" && (
        <Loaded query={found}>
          {({ items, problems }) => (
            <>
              {problems.map((problem) => <Alert key={problem} color="yellow" variant="light">{said(sentence(problem))}</Alert>)}
              {items.length === 0 ? <Text>{t("No users were found in the source files.")}</Text> : (
                <Sortable label={t("Users found")} rows={items} rowKey={(one) => `${one.login} ${one.paths.join()}`} columns={[
                  { title: t("Source name"), cell: (one) => one.login, by: true },
                  { title: t("Target user"), cell: (one) => one.user ?? t("No match (skipped)"), by: true },
                  { title: t("Files"), cell: (one) => one.paths.join(", ") },
                ]} />
              )}
            </>
          )}
        </Loaded>
      )}
      <Text size="sm" c="dimmed">
        <WithElements text={t("The users must already exist on this server. If they do not, {link} first.")}
          elements={{ link: <Anchor component={Link} to="/import" inherit underline="always">{t("import them")}</Anchor> }} />
      </Text>
    </Editor>
  );
}
