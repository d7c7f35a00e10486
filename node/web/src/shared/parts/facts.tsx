import { SimpleGrid, Text } from "@mantine/core";
import type { ReactElement, ReactNode } from "react";

export type Fact = [label: string, value: ReactNode];

/** Shows labelled values in two columns, and omits the empty ones. */
export function Facts({ facts }: { facts: Fact[] }): ReactElement {
  return (
    <SimpleGrid component="dl" cols={{ base: 1, xs: 2 }} verticalSpacing="xs" m={0}>
      {facts.filter(([, value]) => value).map(([label, value]) => (
        <div key={label}>
          <Text component="dt" size="sm" c="dimmed">{label}</Text>
          <Text component="dd" size="sm" className="wrap">{value}</Text>
        </div>
      ))}
    </SimpleGrid>
  );
}
