import { useMutation } from "@tanstack/react-query";

import { raw } from "../../shared/api/client";

/** Saves an API response under the name that the server gives it. Unlike a link, it lets the page show progress and errors. */
export function useDownload() {
  return useMutation({
    mutationFn: async (path: string) => {
      const response = await raw("get", path);
      const link = document.createElement("a");
      link.href = URL.createObjectURL(await response.blob());
      link.download = /filename="([^"]+)"/.exec(response.headers.get("Content-Disposition") ?? "")?.[1] ?? "";
      link.click();
      setTimeout(() => URL.revokeObjectURL(link.href), 10_000);
      return link.download;
    },
  });
}
