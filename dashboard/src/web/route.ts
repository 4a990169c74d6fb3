/** The view and its filters live in the URL fragment, `#/VIEW?NAME=VALUE`, so that every state has a link. */
import { useEffect, useState } from "preact/hooks";

export type Params = Readonly<Record<string, string | number | undefined>>;

export function currentRoute(): { view: string; params: Readonly<Record<string, string>> } {
  const [, view = "", query] = /^#\/([^?]*)(.*)/.exec(location.hash) ?? [];
  return { view, params: Object.fromEntries(new URLSearchParams(query)) };
}

/** Omits empty parameters. */
export function withQuery(path: string, params: Params): string {
  const given = Object.entries(params).flatMap(([name, value = ""]) => (value === "" ? [] : [[name, String(value)]]));
  return given.length === 0 ? path : `${path}?${new URLSearchParams(given).toString()}`;
}

export const linkTo = (view: string, params: Params = {}): string => withQuery(`#/${view}`, params);

/** Links to the first page of the current view, with some parameters changed. */
export function linkWith(changes: Params): string {
  const { view, params } = currentRoute();
  return linkTo(view, { ...params, offset: undefined, ...changes });
}

/** Renders the component again when the route changes. */
export function useRoute(): ReturnType<typeof currentRoute> {
  const [route, setRoute] = useState(currentRoute);
  useEffect(() => {
    const update = () => setRoute(currentRoute());
    update();
    addEventListener("hashchange", update);
    return () => removeEventListener("hashchange", update);
  }, []);
  return route;
}
