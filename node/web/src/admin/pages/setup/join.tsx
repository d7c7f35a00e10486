import { Table, Text, Textarea, TextInput } from "@mantine/core";
import { useDebouncedValue } from "@mantine/hooks";
import { useQuery } from "@tanstack/react-query";
import { useEffect } from "react";

import { request } from "../../../shared/api/client";
import type { SetupCode, SetupJoinCode } from "../../../shared/api/setup";
import { lines } from "../../../shared/format";
import { t } from "../../../shared/language";
import { fieldError } from "../../../shared/parts/feedback";
import { BranchChoice } from "../../parts/branch-choice";
import { WithElements } from "../../parts/with-elements";
import { withHost } from "./answers";
import type { StepProps } from "./wizard";

/** The invitation, and how this node is called and reached. An altered code is noticed here, before anything is sent to anybody. */
export function JoinStep({ answers, set, error }: StepProps) {
  const typed = answers.code.trim();
  const [code] = useDebouncedValue(typed, 250);
  const check = useQuery({
    queryKey: ["join-code", code],
    queryFn: () => request<SetupJoinCode>("post", "/setup/join-code", { code } satisfies SetupCode),
    enabled: code !== "",
    retry: false,
    gcTime: 0,
  });
  const addresses = check.data?.addresses;
  const isNew = addresses !== undefined && code === typed && answers.known?.code !== code;
  useEffect(() => {
    if (isNew) set({ ...answers, known: { code, addresses } });
  });
  const right = answers.known?.code === typed && typed !== "";
  return (
    <>
      <Text>
        <WithElements elements={{ command: <code>posthouse cluster invite</code> }}
          text={t("To create a code, click “Invite a node” under System › Cluster on an existing node, or run {command} there. Each code can be used once.")} />
      </Text>
      <Textarea label={t("Invite code")} value={answers.code} required autosize minRows={2} onChange={(e) => set({ ...answers, code: e.currentTarget.value })}
        error={(code === typed && check.error?.message) || fieldError(error, "join")} description={right ? undefined : t("Case and spaces are ignored.")}
        autoCapitalize="characters" autoComplete="off" spellCheck={false} classNames={{ input: "code" }} />
      {right && <Text size="sm" c="green" role="status">{t("The code is complete. This node will connect to {addresses}.", { addresses: answers.known?.addresses.join(", ") ?? "" })}</Text>}
      <TextInput label={t("Host name of this node")} description={t("The fully qualified name that mail clients and browsers connect to, such as mail2.example.com")}
        value={answers.host} required onChange={(e) => set(withHost(answers, e.currentTarget.value))}
        error={fieldError(error, "host")} autoCapitalize="none" spellCheck={false} />
      <TextInput label={t("Site")} description={t("The location of this node. Nodes in the same site hold replicas of each other’s mailboxes.")} placeholder={t("Same as the contacted node")}
        value={answers.site} maxLength={64} onChange={(e) => set({ ...answers, site: e.currentTarget.value })} error={fieldError(error, "site")} />
      {answers.site.trim() && <BranchChoice value={answers.independent} onChange={(independent) => set({ ...answers, independent })} />}
      <Textarea label={t("Addresses of this node")} description={t("The addresses that other nodes connect to, one per line, including the port. Leave empty to detect them automatically.")} placeholder="10.1.0.2:4041"
        value={answers.links} autosize minRows={1} onChange={(e) => set({ ...answers, links: e.currentTarget.value })} error={fieldError(error, "links[0]")}
        autoCapitalize="none" spellCheck={false} />
    </>
  );
}

export function JoinSummaryStep({ answers }: StepProps) {
  const rows: [string, string][] = [
    [t("Cluster addresses"), answers.known?.addresses.join(", ") ?? ""],
    [t("Host name"), answers.host.trim()],
    [t("Site"), answers.site.trim() || t("Same as the contacted node")],
    [t("Node addresses"), lines(answers.links).join(", ") || t("Detected automatically")],
  ];
  return (
    <>
      <Text>{t("Nothing has been saved or sent yet. Click “Join now” to send the code to the cluster and add this node to it.")}</Text>
      <Table aria-label={t("Summary")}>
        <Table.Tbody>
          {rows.map(([label, value]) => (
            <Table.Tr key={label}><Table.Th w="40%">{label}</Table.Th><Table.Td className="wrap">{value}</Table.Td></Table.Tr>
          ))}
        </Table.Tbody>
      </Table>
    </>
  );
}
