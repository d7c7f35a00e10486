import { Group, Loader, Text } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";

import { request } from "../../../shared/api/client";
import type { SetupState } from "../../../shared/api/setup";
import { said, t } from "../../../shared/language";

/** What the node is doing while the answers are applied. */
export function Doing() {
  const state = useQuery({
    queryKey: ["setup", "progress"],
    queryFn: () => request<SetupState>("get", "/setup"),
    refetchInterval: 500, retry: false, gcTime: 0,
  });
  return (
    <Group role="status">
      <Loader size="sm" />
      <Text>{said(state.data?.progress ?? "") || t("Setting up")} …</Text>
    </Group>
  );
}
