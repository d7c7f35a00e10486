import { Anchor, Container, Stack, Text, Title } from "@mantine/core";
import { Link } from "@tanstack/react-router";

import { t } from "../../shared/language";

const ADDRESS: string | undefined = import.meta.env.VITE_SOURCE_URL;

/** Where the source is. Whoever runs a changed version builds with VITE_SOURCE_URL set to its source. */
export function SourcePage() {
  return (
    <Container size="sm" py="xl">
      <Stack>
        <Title order={1} size="h2">{t("Source code")}</Title>
        <Text>
          {t("Posthouse is free software: you may use, study, share and change it under the GNU Affero General Public License, version 3 or later. It comes without any warranty.")}
        </Text>
        {ADDRESS ? (
          <Text>{t("Source code of the running version:")} <Anchor href={ADDRESS} rel="noreferrer">{ADDRESS}</Anchor></Text>
        ) : (
          <Text>
            {t("Every user who accesses this node over the network is entitled to the source code of the running version. Ask the administrator of this node for it.")}
          </Text>
        )}
        <Anchor component={Link} to="/">{t("Back")}</Anchor>
      </Stack>
    </Container>
  );
}
