import { Alert, Button, Group, List, Stack, Text } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";

import { Base } from "../../shared/api/base";
import { api, type Schemas } from "../../shared/api/client";
import { said, t } from "../../shared/language";
import { ProblemAlert } from "../../shared/parts/feedback";

interface OmissionsProps {
  omissions: Schemas["SourceOmissions"];
  /** The mail domain that can get the skipped domains as aliases. Without it, they are only listed. */
  aliasesFor?: string;
}

/** What a directory contains but does not provide. */
export function Omissions({ omissions, aliasesFor }: OmissionsProps) {
  return (
    <>
      <Problems title={t("Incomplete groups")} problems={omissions.incomplete_groups} />
      {omissions.skipped_domains.length > 0 && (
        <Alert color="yellow" variant="light" title={t("Skipped addresses")}>
          <Stack gap="xs">
            <Text size="sm">
              {t(
                "These domains are not hosted here. If you receive their mail, add them under Domains, as a domain or as a domain alias.",
              )}
            </Text>
            {omissions.skipped_domains.map((domain) => (
              <SkippedDomain key={domain.name} domain={domain} aliasesFor={aliasesFor} />
            ))}
          </Stack>
        </Alert>
      )}
      {omissions.skipped_accounts.length > 0 && (
        <Alert variant="light" title={t("Accounts without a mailbox")}>
          <Text size="sm">
            {t(
              "A service or administrator account gets a mailbox if it has an address in the directory.",
            )}
          </Text>
          <List size="sm">
            {omissions.skipped_accounts.map((one) => (
              <List.Item key={one.name}>
                {one.name} ({said(one.reason)})
              </List.Item>
            ))}
            {omissions.unlisted_accounts > 0 && (
              <List.Item>
                {t("Further accounts: {n}", { n: omissions.unlisted_accounts })}
              </List.Item>
            )}
          </List>
        </Alert>
      )}
    </>
  );
}

export function Problems({
  title,
  problems,
}: {
  title: string;
  problems: Schemas["SourceProblem"][];
}) {
  if (problems.length === 0) return null;
  return (
    <Alert color="yellow" variant="light" title={title}>
      <List size="sm" spacing="xs">
        {problems.map((one) => (
          <List.Item key={one.message} className="wrap">
            {said(one.message)}
            <br />
            {said(one.remedy)}
          </List.Item>
        ))}
      </List>
    </Alert>
  );
}

function SkippedDomain({
  domain,
  aliasesFor,
}: {
  domain: Schemas["SkippedDomainView"];
  aliasesFor?: string;
}) {
  const queries = useQueryClient();
  const add = useMutation({
    mutationFn: async () => {
      const host = (await api("get", "/domains")).find((one) => one.name === aliasesFor);
      if (!host) throw new Error(t("The mail domain no longer exists. Reload the page."));
      const body = {
        name: host.name,
        aliases: [...host.aliases, domain.name],
        primary: host.primary,
        description: host.description,
      };
      return api("put", "/domains/{id}", { at: { id: host.id }, body, base: new Base(host) });
    },
    onSuccess: () => queries.invalidateQueries(),
  });
  return (
    <>
      <Group justify="space-between" role="group" aria-label={domain.name}>
        <Text size="sm" className="wrap">
          {t("Addresses in {domain}: {n}", { domain: domain.name, n: domain.addresses })}
        </Text>
        {add.isSuccess && (
          <Text size="sm" role="status">
            {t("Added. The next synchronisation includes these addresses.")}
          </Text>
        )}
        {aliasesFor && !add.isSuccess && (
          <Button size="xs" variant="default" loading={add.isPending} onClick={() => add.mutate()}>
            {t("Add as domain alias")}
          </Button>
        )}
      </Group>
      <ProblemAlert error={add.error} />
    </>
  );
}
