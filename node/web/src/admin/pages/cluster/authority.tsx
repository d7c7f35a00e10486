import { Code, Group, List, Paper, Stack, Text } from "@mantine/core";

import { t } from "../../../shared/language";
import { OrderButton } from "../../parts/order";
import { useRights } from "../../../shared/session";
import { type Cluster, nodeName } from "./cluster";

/** The authority that certifies nodes, and its replacement. */
export function AuthorityPanel({ cluster }: { cluster: Cluster }) {
  const rights = useRights();
  const authority = cluster.authority;
  const rotating = authority.next_fingerprint !== "";
  return (
    <Paper withBorder p="md">
      <Stack>
        <Text>{t("Nodes authenticate each other with certificates from the cluster’s private certificate authority (CA). This CA is unrelated to the TLS certificate that mail clients see.")}</Text>
        <div>
          <Text size="sm" c="dimmed">{typeof authority.days === "number" ? t("SHA-256 fingerprint of the CA, {n} days left", { n: authority.days }) : t("SHA-256 fingerprint of the CA")}</Text>
          <Code block className="pre">{authority.fingerprint || "—"}</Code>
        </div>
        {rotating && (
          <div>
            <Text size="sm" c="dimmed">{t("Fingerprint of the new CA")}</Text>
            <Code block className="pre">{authority.next_fingerprint}</Code>
            {authority.waiting_for.length > 0 ? (
              <>
                <Text size="sm" mt="xs">{t("These nodes do not have a certificate from the new CA yet:")}</Text>
                <List size="sm">{authority.waiting_for.map((id) => <List.Item key={id}>{nodeName(cluster, id)}</List.Item>)}</List>
              </>
            ) : <Text size="sm" mt="xs">{t("All nodes have a certificate from the new CA.")}</Text>}
          </div>
        )}
        {rights.full && (
          <Group>
            {rotating
              ? <OrderButton label={t("Stop trusting the old CA")} title={t("Finish the CA rotation")} order={{ kind: "rotate_authority", finish: true }} />
              : <OrderButton label={t("Rotate the CA")} title={t("Rotate the cluster CA")} order={{ kind: "rotate_authority", finish: false }} />}
          </Group>
        )}
      </Stack>
    </Paper>
  );
}
