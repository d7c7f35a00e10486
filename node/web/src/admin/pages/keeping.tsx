import { Button, Group, Select, Text } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";

import { api } from "../../shared/api/client";
import { when } from "../../shared/format";
import { t } from "../../shared/language";
import { ProblemAlert } from "../../shared/parts/feedback";
import { confirmDiscard } from "../../shared/parts/form";
import { Page } from "../../shared/parts/page";
import { useChange } from "../../shared/parts/sharing/home";
import { useRights } from "../../shared/session";
import { useDomains } from "../parts/accounts";
import { ClockNotice } from "../parts/clock-notice";
import { Keeping } from "../parts/keeping";

export function KeepingPage() {
  const rights = useRights();
  const domains = useDomains().data ?? [];
  const [domain, setDomain] = useState("all");
  return (
    <Page title={t("Retention")} about={t("A retention policy sets how long deleted items can be recovered and when old mail is deleted. A user's policy (under Accounts › Users) overrides the domain's, which overrides the policy for all domains.")}>
      {rights.read && <ClockNotice mayConfirm={rights.full} />}
      <Select label={t("Applies to")} maw={420} value={domain} allowDeselect={false} onChange={(value) => value !== domain && confirmDiscard() && setDomain(value ?? "all")}
        data={[{ value: "all", label: t("All domains") }, ...domains.map(({ id, name }) => ({ value: id, label: name }))]} />
      <Keeping at={domain === "all" ? "" : `/domains/${domain}`} readOnly={!rights.full} />
      {rights.read && <LastRun mayRun={rights.full} />}
    </Page>
  );
}

function LastRun({ mayRun }: { mayRun: boolean }) {
  const { data: run, error } = useQuery({ queryKey: ["clean-out"], queryFn: () => api("get", "/retention/runs"), refetchInterval: (now) => (now.state.data?.asked ? 1000 : false) });
  const begin = useChange(() => api("post", "/retention/runs"));
  if (!run) return <ProblemAlert error={error} />;
  return (
    <>
      <Group>
        <Text size="sm" role="status">
          {run.at ? t("Last retention run: {time}. Messages deleted: {messages}; empty folders removed: {folders}.", { time: when(run.at), messages: run.messages ?? 0, folders: run.folders ?? 0 }) : t("Retention policies have not run in the last 30 days.")}
          {Boolean(run.failed) && ` ${t("Mailboxes that could not be processed: {n}. See System › Log.", { n: run.failed ?? 0 })}`}
        </Text>
        {mayRun && <Button variant="default" loading={begin.isPending || run.asked} onClick={() => begin.mutate()}>{t("Run now")}</Button>}
      </Group>
      <ProblemAlert error={begin.error} />
    </>
  );
}
