import { type InvalidateOptions, type InvalidateQueryFilters, type Query, QueryClient } from "@tanstack/react-query";

const isInFirstLoad = ({ state }: Query): boolean => state.data === undefined && state.fetchStatus === "fetching";

/**
 * Reloads a query that is invalidated during its first load. TanStack Query restarts only the loads of queries that have data, and would
 * otherwise keep a response from before the change. A query's `refetch` has the same limitation, so changes must invalidate the query.
 */
export class ReloadingQueryClient extends QueryClient {
  override invalidateQueries(filters?: InvalidateQueryFilters, options?: InvalidateOptions): Promise<void> {
    for (const query of this.getQueryCache().findAll(filters).filter(isInFirstLoad)) {
      // Without `cancelRefetch`, several invalidations share one reload.
      const reload = (): Promise<void> => super.invalidateQueries({ ...filters, predicate: (other) => other === query }, { cancelRefetch: false });
      // `fetch` joins the running load. If that fails or is cancelled, the query has no data that could be outdated.
      query.fetch().then(reload, () => undefined);
    }
    return super.invalidateQueries(filters, options);
  }
}
