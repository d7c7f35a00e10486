import { Button, Group, Select, Text } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";

import { api } from "../../shared/api/client";
import { when } from "../../shared/format";
import { ProblemAlert } from "../../shared/parts/feedback";
import { confirmDiscard } from "../../shared/parts/form";
import { Page } from "../../shared/parts/page";
import { useChange } from "../../shared/parts/sharing/home";
import { useRights } from "../../shared/session";
import { useDomains } from "../parts/accounts";
import { Keeping } from "../parts/keeping";

export function KeepingPage() {
  const rights = useRights();
  const domains = useDomains().data ?? [];
  const [domain, setDomain] = useState("all");
  return (
    <Page title="Retention" about="A retention policy sets how long deleted items can be recovered and when old mail is deleted. A user's policy (under Accounts › Users) overrides the domain's, which overrides the policy for all domains.">
      <Select label="Applies to" maw={420} value={domain} allowDeselect={false} onChange={(value) => value !== domain && confirmDiscard() && setDomain(value ?? "all")}
        data={[{ value: "all", label: "All domains" }, ...domains.map(({ id, name }) => ({ value: id, label: name }))]} />
      <Keeping at={domain === "all" ? "" : `/domains/${domain}`} readOnly={!rights.full} />
      {rights.read && <LastRun mayRun={rights.full} />}
    </Page>
  );
}

function LastRun({ mayRun }: { mayRun: boolean }) {
  const { data: run, error } = useQuery({ queryKey: ["clean-out"], queryFn: () => api("get", "/clean-out"), refetchInterval: (now) => (now.state.data?.asked ? 1000 : false) });
  const begin = useChange(() => api("post", "/clean-out"));
  if (!run) return <ProblemAlert error={error} />;
  return (
    <>
      <Group>
        <Text size="sm" role="status">
          {run.at ? `Last retention run: ${when(run.at)}. Messages deleted: ${run.messages}; empty folders removed: ${run.folders}.` : "Retention policies have not run in the last 30 days."}
          {Boolean(run.failed) && ` Mailboxes that could not be processed: ${run.failed}. See System › Log.`}
        </Text>
        {mayRun && <Button variant="default" loading={begin.isPending || run.asked} onClick={() => begin.mutate()}>Run now</Button>}
      </Group>
      <ProblemAlert error={begin.error} />
    </>
  );
}
